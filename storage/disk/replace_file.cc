#include "storage/disk/replace_file.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <cstring>
#include <filesystem>

#include "storage/disk/sync_directory.h"
#include "storage/disk/write_all.h"

namespace raftkv::storage {

Result<> replace_file(const std::string& path, std::string_view content, unsigned mode) {
  struct stat old{};
  const bool exists = ::stat(path.c_str(), &old) == 0;
  const std::string draft = path + ".tmp";
  const auto failed = [&] {
    const int error = errno;
    ::unlink(draft.c_str());
    return make_error(code_of_errno(error),
                      fmt::format("could not write {}: {}", path, std::strerror(error)));
  };
  const int fd = ::open(draft.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, mode);
  if (fd < 0) return failed();
  const bool kept_rights = !exists || ::fchmod(fd, old.st_mode & 07777) == 0;
  const bool written = kept_rights && write_all(fd, content) && ::fsync(fd) == 0;
  const int error = errno;
  ::close(fd);
  errno = error;
  if (!written || ::rename(draft.c_str(), path.c_str()) != 0) return failed();
  const std::string directory = std::filesystem::path(path).parent_path();
  return sync_directory(directory.empty() ? "." : directory);
}

}  // namespace raftkv::storage
