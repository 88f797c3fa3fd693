#include "storage/disk/file_remover.h"

#include <fcntl.h>
#include <pthread.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <chrono>
#include <filesystem>
#include <utility>

#include "storage/disk/file_error.h"
#include "storage/disk/sync_directory.h"

namespace raftkv::storage {
namespace {

using Clock = std::chrono::steady_clock;

// After each step the thread pauses for this multiple of the step's duration.
constexpr int kPausePerStep = 3;

// True if the file can't be seen from anywhere else: it has no name, and no other descriptor refers
// to it. The kernel grants a lease for writing only then. Without leases the answer is no. The
// lease is given back at once, because without a name nobody can open the file any more.
bool is_open_only_here(int fd, off_t& bytes) {
  struct stat file_stat = {};
  if (::fstat(fd, &file_stat) != 0 || file_stat.st_nlink != 0) return false;
  bytes = file_stat.st_size;
  return ::fcntl(fd, F_SETLEASE, F_WRLCK) == 0 && ::fcntl(fd, F_SETLEASE, F_UNLCK) == 0;
}

}  // namespace

FileRemover::~FileRemover() {
  {
    const std::lock_guard lock(mutex_);
    stopping_ = true;
  }
  wake_.notify_one();
  if (thread_.joinable()) thread_.join();
  for (const UnlinkedFile& file : files_) ::close(file.fd);
}

Result<> FileRemover::remove(const std::string& path) {
  const int fd = ::open(path.c_str(), O_WRONLY | O_CLOEXEC | O_NOFOLLOW);
  if (fd < 0 && errno == ENOENT) return {};
  if (::unlink(path.c_str()) != 0 && errno != ENOENT) {
    auto error = file_operation_error("remove", path);
    if (fd >= 0) ::close(fd);
    return error;
  }
  remove_unlinked(fd, std::filesystem::path(path).parent_path().string());
  return {};
}

void FileRemover::remove_unlinked(int fd, std::string directory) {
  const std::lock_guard lock(mutex_);
  files_.push_back({.fd = fd, .directory = std::move(directory)});
  if (thread_.joinable()) {
    wake_.notify_one();
    return;
  }
  thread_ = std::thread([this] { run(); });
  pthread_setname_np(thread_.native_handle(), "file-remover");
}

void FileRemover::run() {
  std::unique_lock lock(mutex_);
  while (true) {
    wake_.wait(lock, [this] { return stopping_ || !files_.empty(); });
    if (stopping_) return;
    const UnlinkedFile file = std::move(files_.front());
    files_.pop_front();
    lock.unlock();
    // Ignore a failed sync: at worst the unneeded file reappears after a crash.
    (void)sync_directory(file.directory);
    if (file.fd >= 0) {
      shorten(file.fd);
      ::close(file.fd);
    }
    lock.lock();
  }
}

void FileRemover::shorten(int fd) {
  off_t bytes = 0;
  if (!is_open_only_here(fd, bytes)) return;
  constexpr auto kStep = static_cast<off_t>(kStepBytes);
  while (bytes > kStep) {
    const auto begun = Clock::now();
    bytes -= kStep;
    if (::ftruncate(fd, bytes) != 0 || ::fsync(fd) != 0) return;
    if (!pause(kPausePerStep * (Clock::now() - begun))) return;
  }
}

// Sleeps for `length`. Returns false, early, if this object is shutting down.
bool FileRemover::pause(Clock::duration length) {
  std::unique_lock lock(mutex_);
  return !wake_.wait_for(lock, length, [this] { return stopping_; });
}

}  // namespace raftkv::storage
