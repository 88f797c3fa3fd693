#include "storage/snapshot/snapshot_output.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <utility>

#include "storage/disk/file_error.h"
#include "storage/disk/sync_directory.h"

namespace raftkv::storage {
namespace {

// The offset, the length and the memory of a direct write must be multiples of this.
constexpr size_t kPageBytes = 4096;

size_t whole_pages(size_t bytes) {
  return std::max((bytes + kPageBytes - 1) / kPageBytes, size_t{1}) * kPageBytes;
}

}  // namespace

SnapshotOutput::SnapshotOutput(std::string directory, std::string path, size_t step_bytes)
    : directory_(std::move(directory)),
      path_(std::move(path)),
      temporary_(path_ + kTemporarySuffix),
      step_bytes_(whole_pages(step_bytes)) {}

SnapshotOutput::~SnapshotOutput() {
  if (fd_ < 0) return;
  close();
  ::unlink(temporary_.c_str());
}

void SnapshotOutput::close() {
  ::close(std::exchange(fd_, -1));
}

// Creates the temporary file, with O_DIRECT if the file system supports it. Dirty pages in the page
// cache would be written by the next commit of the file system's journal, and an fsync of the Raft
// log would wait for all of them. Besides, they will not be read soon.
Result<> SnapshotOutput::open() {
  fd_ = ::open(temporary_.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0644);
  if (fd_ < 0) return file_operation_error("create", temporary_);
  direct_ = ::fcntl(fd_, F_SETFL, O_DIRECT) == 0;
  buffer_.reset(static_cast<char*>(std::aligned_alloc(kPageBytes, step_bytes_)));
  if (buffer_ == nullptr) {
    return make_error(ErrorCode::kIo, fmt::format("could not allocate a buffer to write {}: {}",
                                                  temporary_, std::strerror(errno)));
  }
  return {};
}

Result<> SnapshotOutput::append(std::string_view bytes) {
  while (!bytes.empty()) {
    const size_t count = std::min(step_bytes_ - buffered_, bytes.size());
    std::memcpy(buffer_.get() + buffered_, bytes.data(), count);
    bytes.remove_prefix(count);
    buffered_ += count;
    appended_ += count;
    if (buffered_ < step_bytes_) continue;
    RAFTKV_TRY(write_step());
  }
  return {};
}

Result<> SnapshotOutput::write_step() {
  RAFTKV_TRY(write_all({buffer_.get(), buffered_}));
  if (!direct_ && buffered_ == step_bytes_) {
    RAFTKV_TRY(write_back());
  }
  buffered_ = 0;
  return {};
}

Result<> SnapshotOutput::write_all(std::string_view bytes) {
  while (!bytes.empty()) {
    const ssize_t count = ::write(fd_, bytes.data(), bytes.size());
    if (count < 0 && errno == EINTR) continue;
    // Retry without O_DIRECT: some file systems accept the flag but refuse the writes, and the
    // file's last write is not a whole page.
    if (count < 0 && errno == EINVAL && stop_direct()) continue;
    if (count < 0) return file_operation_error("write", temporary_);
    bytes.remove_prefix(static_cast<size_t>(count));
    written_ += static_cast<uint64_t>(count);
  }
  return {};
}

// Turns O_DIRECT off. False if it was off already, or if fcntl() fails.
bool SnapshotOutput::stop_direct() {
  return std::exchange(direct_, false) && ::fcntl(fd_, F_SETFL, 0) == 0;
}

// Starts the write-back of the last step, and waits for the step before it. So at most two steps
// are dirty or being written at any time. This is not a sync, but it leaves less to do for one.
Result<> SnapshotOutput::write_back() {
  const auto wait =
      SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER;
  const auto step = static_cast<off64_t>(step_bytes_);
  const off64_t start = static_cast<off64_t>(written_) - step;
  int result = ::sync_file_range(fd_, start, step, SYNC_FILE_RANGE_WRITE);
  if (result == 0 && start >= step) result = ::sync_file_range(fd_, start - step, step, wait);
  // Ignore the errors that say that the file system does not support sync_file_range().
  if (result != 0 && errno != ENOSYS && errno != EOPNOTSUPP && errno != EINVAL) {
    return file_operation_error("flush", temporary_);
  }
  return {};
}

Result<> SnapshotOutput::commit() {
  RAFTKV_TRY(write_step());
  if (::fdatasync(fd_) != 0) return file_operation_error("sync", temporary_);
  if (::rename(temporary_.c_str(), path_.c_str()) != 0)
    return file_operation_error("rename", temporary_);
  close();
  return sync_directory(directory_);
}

}  // namespace raftkv::storage
