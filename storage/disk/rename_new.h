#pragma once

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <string>

namespace raftkv::storage {

// Renames a file, unless `to` exists. False: errno says why.
[[nodiscard]] inline bool rename_new(const std::string& from, const std::string& to) {
  if (::renameat2(AT_FDCWD, from.c_str(), AT_FDCWD, to.c_str(), RENAME_NOREPLACE) == 0) return true;
  if (errno != EINVAL) return false;
  // NFS, SMB and many FUSE file systems do not support RENAME_NOREPLACE. There, create an empty
  // file with O_EXCL, which fails if the name is taken, and replace that.
  const int holder = ::open(to.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
  if (holder < 0) return false;
  ::close(holder);
  return ::rename(from.c_str(), to.c_str()) == 0;
}

}  // namespace raftkv::storage
