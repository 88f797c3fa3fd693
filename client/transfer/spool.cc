#include "client/transfer/spool.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <system_error>

#include "storage/disk/write_all.h"

namespace raftkv::client {

Result<> Spool::open(const std::string& folder) {
  folder_ = folder;
  std::string path = folder + "/raftkv-migrate-" + std::string(6, 'X');
  file_ = Descriptor(mkostemp(path.data(), O_CLOEXEC));
  if (file_.get() < 0 || unlink(path.c_str()) != 0) return failure();
  return {};
}

Result<> Spool::write(std::string_view bytes) {
  if (!storage::write_all(file_.get(), bytes)) return failure();
  const std::lock_guard lock(mutex_);
  written_ += bytes.size();
  changed_.notify_one();
  return {};
}

void Spool::close() {
  const std::lock_guard lock(mutex_);
  closed_ = true;
  changed_.notify_one();
}

Result<size_t> Spool::read(char* to, size_t size) {
  constexpr uint64_t kFreedAtOnce = uint64_t{16} << 20;
  std::unique_lock lock(mutex_);
  changed_.wait(lock, [this] { return closed_ || read_ < written_; });
  size = std::min<uint64_t>(size, written_ - read_);
  lock.unlock();
  const ssize_t count = pread(file_.get(), to, size, static_cast<off_t>(read_));
  if (count < 0) return failure();
  if (read_ - freed_bytes_ >= kFreedAtOnce) {
    // On a file system without holes the file just grows.
    static_cast<void>(fallocate(file_.get(), FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
                                static_cast<off_t>(freed_bytes_), kFreedAtOnce));
    freed_bytes_ += kFreedAtOnce;
  }
  lock.lock();
  read_ += static_cast<uint64_t>(count);
  return static_cast<size_t>(count);
}

uint64_t Spool::unread() const {
  const std::lock_guard lock(mutex_);
  return written_ - read_;
}

std::unexpected<Error> Spool::failure() const {
  return std::unexpected<Error>(
      fmt::format("could not use a temporary file in {}: {} (specify a different --spool_dir)",
                  folder_, std::generic_category().message(errno)));
}

}  // namespace raftkv::client
