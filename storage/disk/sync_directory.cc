#include "storage/disk/sync_directory.h"

#include <fcntl.h>
#include <unistd.h>

#include "storage/disk/file_error.h"

namespace raftkv::storage {

Result<> sync_directory(const std::string& path) {
  const int fd = ::open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  if (fd < 0) return file_operation_error("open", path);
  Result<> synced;
  if (::fsync(fd) != 0) synced = file_operation_error("sync", path);
  ::close(fd);
  return synced;
}

}  // namespace raftkv::storage
