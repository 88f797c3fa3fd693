#include "storage/snapshot/snapshot_directory.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <system_error>

#include "storage/disk/file_error.h"
#include "storage/disk/sync_directory.h"
#include "storage/snapshot/snapshot_output.h"
#include "storage/snapshot/snapshot_thread.h"

namespace raftkv::storage {
namespace {

namespace fs = std::filesystem;

class DiskFile : public SnapshotFile {
 public:
  DiskFile(int fd, uint64_t size, std::string path)
      : fd_(fd), size_(size), path_(std::move(path)) {}
  ~DiskFile() override { ::close(fd_); }
  DiskFile(const DiskFile&) = delete;
  DiskFile& operator=(const DiskFile&) = delete;

  uint64_t size() const override { return size_; }
  Result<size_t> read_at(uint64_t offset, char* to, size_t size) const override {
    size_t done = 0;
    while (done < size) {
      const ssize_t count = ::pread(fd_, to + done, size - done, static_cast<off_t>(offset + done));
      if (count < 0 && errno == EINTR) continue;
      if (count < 0) return file_operation_error("read", path_);
      if (count == 0) break;
      done += static_cast<size_t>(count);
    }
    return done;
  }

 private:
  const int fd_;
  const uint64_t size_;
  const std::string path_;
};

// Calls visit(name, entry) for each entry of the directory; an error ends it.
template <typename Visit>
Result<> for_each_entry(const std::string& path, Visit visit) {
  std::error_code error;
  for (fs::directory_iterator it(path, error), end; !error && it != end; it.increment(error)) {
    visit(it->path().filename().string(), *it);
  }
  if (error) return file_operation_error("list", path, error.value());
  return {};
}

bool is_leftover(std::string_view name) {
  SnapshotId id;
  if (!name.ends_with(SnapshotOutput::kTemporarySuffix)) return false;
  name.remove_suffix(std::strlen(SnapshotOutput::kTemporarySuffix));
  return parse_snapshot_name(name, id);
}

// Creates `path` and its missing parents, accessible only to this user.
void create_private_directories(const fs::path& path) {
  if (::mkdir(path.c_str(), 0700) == 0 || errno != ENOENT || !path.has_parent_path()) return;
  create_private_directories(path.parent_path());
  ::mkdir(path.c_str(), 0700);
}

}  // namespace

Result<std::unique_ptr<SnapshotDirectory>> SnapshotDirectory::open(const std::string& path) {
  std::error_code error;
  fs::create_directories(path, error);
  if (error) return file_operation_error("create", path, error.value());
  RAFTKV_TRY(sync_directory(
      fs::path(path).parent_path().empty() ? "." : fs::path(path).parent_path().string()));
  Result<> visited;
  const auto listed = for_each_entry(path, [&](const std::string& name, const auto& entry) {
    if (!is_leftover(name)) return;
    std::error_code failure;
    fs::remove(entry.path(), failure);
    if (failure) visited = file_operation_error("remove", entry.path().string(), failure.value());
  });
  if (!listed) return std::unexpected(listed.error());
  if (!visited) return std::unexpected(visited.error());
  return std::unique_ptr<SnapshotDirectory>(new SnapshotDirectory(path));
}

std::unique_ptr<SnapshotWriter> SnapshotDirectory::write(SnapshotId id,
                                                         SnapshotWriterOptions options) {
  // If the directory was deleted, this snapshot may be the only way to save the data.
  if (::access(path_.c_str(), F_OK) != 0) create_private_directories(path_);
  auto sink = std::make_unique<SnapshotOutput>(path_, path_of(id), options.step_bytes);
  return start_snapshot_thread(std::move(sink), std::move(options));
}

Result<std::shared_ptr<const SnapshotFile>> SnapshotDirectory::open(SnapshotId id) const {
  return open_by_path(snapshot_name(id));
}

Result<std::shared_ptr<const SnapshotFile>> SnapshotDirectory::open_by_path(
    const std::string& name) const {
  return open_snapshot_file(path_ + "/" + name);
}

Result<std::shared_ptr<const SnapshotFile>> open_snapshot_file(const std::string& path) {
  const int fd = ::open(path.c_str(), O_RDONLY | O_CLOEXEC);
  if (fd < 0) return file_operation_error("open", path);
  struct stat file_stat = {};
  if (::fstat(fd, &file_stat) != 0) {
    const int error = errno;
    ::close(fd);
    return file_operation_error("stat", path, error);
  }
  ::posix_fadvise(fd, 0, 0, POSIX_FADV_SEQUENTIAL);
  return std::make_shared<const DiskFile>(fd, static_cast<uint64_t>(file_stat.st_size), path);
}

Result<std::vector<SnapshotInfo>> SnapshotDirectory::list() const {
  std::vector<SnapshotInfo> found;
  Result<> visited;
  const auto listed = for_each_entry(path_, [&](const std::string& name, const auto& entry) {
    SnapshotInfo info;
    if (!parse_snapshot_name(name, info.id)) return;
    std::error_code error;
    info.bytes = entry.file_size(error);
    if (error) visited = file_operation_error("stat", entry.path().string(), error.value());
    found.push_back(info);
  });
  if (!listed) return std::unexpected(listed.error());
  if (!visited) return std::unexpected(visited.error());
  std::ranges::sort(found, [](const auto& a, const auto& b) { return b.id < a.id; });
  return found;
}

Result<> SnapshotDirectory::remove(SnapshotId id) {
  return remover_.remove(path_of(id));
}

}  // namespace raftkv::storage
