#include "storage/disk/sync_directory.h"

#include <fcntl.h>
#include <unistd.h>

#include "base/descriptor.h"
#include "storage/disk/file_error.h"

namespace raftkv::storage {

Result<> sync_directory(const std::string& path) {
  Descriptor directory(::open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (directory.valid() && ::fsync(directory.get()) == 0) return {};
  const int error = errno;
  Result<> failure = file_operation_error(directory.valid() ? "sync" : "open", path, error);
  directory.close();
  errno = error;
  return failure;
}

}  // namespace raftkv::storage
