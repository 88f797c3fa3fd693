#include "storage/log/rocksdb/slow_unlink.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <filesystem>

namespace raftkv::storage {
namespace {

// Opens `path` if it is a regular file larger than FileRemover::kStepBytes; returns -1 otherwise.
int open_if_large(const std::string& path) {
  const int fd = ::open(path.c_str(), O_WRONLY | O_CLOEXEC | O_NOFOLLOW);
  struct stat metadata = {};
  if (fd < 0) return -1;
  if (::fstat(fd, &metadata) == 0 && S_ISREG(metadata.st_mode) &&
      static_cast<uint64_t>(metadata.st_size) > FileRemover::kStepBytes) {
    return fd;
  }
  ::close(fd);
  return -1;
}

}  // namespace

rocksdb::IOStatus SlowUnlink::DeleteFile(const std::string& name, const rocksdb::IOOptions& options,
                                         rocksdb::IODebugContext* debug) {
  const int fd = open_if_large(name);
  rocksdb::IOStatus deleted = FileSystemWrapper::DeleteFile(name, options, debug);
  if (fd < 0) return deleted;
  if (deleted.ok()) {
    remover_.remove_unlinked(fd, std::filesystem::path(name).parent_path().string());
  } else {
    ::close(fd);
  }
  return deleted;
}

}  // namespace raftkv::storage
