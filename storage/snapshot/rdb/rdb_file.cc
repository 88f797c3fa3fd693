#include "storage/snapshot/rdb/rdb_file.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <utility>

namespace raftkv::storage {

Result<RdbFile> RdbFile::open(const std::string& path) {
  const int fd = ::open(path.c_str(), O_RDONLY | O_CLOEXEC);
  if (fd < 0) return make_error(ErrorCode::kIo, std::strerror(errno));
  struct stat file_stat = {};
  RdbFile file(fd);
  if (::fstat(fd, &file_stat) != 0) return make_error(ErrorCode::kIo, std::strerror(errno));
  if (!S_ISREG(file_stat.st_mode)) {
    return make_error(
        ErrorCode::kRefused,
        S_ISDIR(file_stat.st_mode)
            ? "not a regular file (to turn a backup into an RDB file, use 'raftkv-cli restore')"
            : "not a regular file (pipes are not supported, because the input is read twice)");
  }
  file.left_ = static_cast<uint64_t>(file_stat.st_size);
  return file;
}

RdbFile::RdbFile(RdbFile&& other) noexcept
    : fd_(std::exchange(other.fd_, -1)), left_(other.left_) {}

RdbFile::~RdbFile() {
  if (fd_ >= 0) ::close(fd_);
}

Result<size_t> RdbFile::read(char* to, size_t size) {
  ssize_t count = 0;
  do {
    count = ::read(fd_, to, size);
  } while (count < 0 && errno == EINTR);
  if (count < 0) return make_error(ErrorCode::kIo, std::strerror(errno));
  const auto read = static_cast<size_t>(count);
  left_ -= std::min<uint64_t>(left_, read);
  return read;
}

}  // namespace raftkv::storage
