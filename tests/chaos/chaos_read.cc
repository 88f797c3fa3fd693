// Is preloaded into a server under test, and blocks chosen reads. The file that CHAOS_READ_FILE
// names has a part of a path and an offset. Reads of matching files that include that offset wait
// until this rule is changed or deleted.
#include <dlfcn.h>
#include <unistd.h>

#include <array>
#include <cstdio>
#include <cstdlib>
#include <cstring>

namespace {

bool is_blocked(int fd, off64_t offset, size_t size) {
  if (offset < 0) return false;  // not a regular file
  std::FILE* const rule = std::fopen(std::getenv("CHAOS_READ_FILE"), "re");
  if (rule == nullptr) return false;
  std::array<char, 256> part{};
  long long first = 0;
  const bool in_range = std::fscanf(rule, "%255s %lld", part.data(), &first) == 2 &&
                        offset <= first && first - offset < static_cast<long long>(size);
  std::fclose(rule);
  std::array<char, 32> link{};
  std::snprintf(link.data(), link.size(), "/proc/self/fd/%d", fd);
  std::array<char, 4096> path{};
  return in_range && readlink(link.data(), path.data(), path.size() - 1) > 0 &&
         std::strstr(path.data(), part.data()) != nullptr;
}

void wait_until_allowed(int fd, off64_t offset, size_t size) {
  while (is_blocked(fd, offset, size)) usleep(10'000);
}

}  // namespace

// The labels avoid a conflict with the inline definitions of _FORTIFY_SOURCE.
ssize_t blocking_read(int fd, void* to, size_t size) __asm__("read");
ssize_t blocking_pread(int fd, void* to, size_t size, off64_t offset) __asm__("pread64");

ssize_t blocking_read(int fd, void* to, size_t size) {
  static const auto next = reinterpret_cast<decltype(&blocking_read)>(dlsym(RTLD_NEXT, "read"));
  wait_until_allowed(fd, lseek64(fd, 0, SEEK_CUR), size);
  return next(fd, to, size);
}

ssize_t blocking_pread(int fd, void* to, size_t size, off64_t offset) {
  static const auto next = reinterpret_cast<decltype(&blocking_pread)>(dlsym(RTLD_NEXT, "pread64"));
  wait_until_allowed(fd, offset, size);
  return next(fd, to, size, offset);
}
