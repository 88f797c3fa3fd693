// How a test controls a library that is preloaded into a server.
#pragma once

#include <fcntl.h>
#include <sys/mman.h>
#include <unistd.h>

#include <atomic>
#include <cstdint>
#include <cstdio>
#include <cstdlib>

// Maps the eight-byte file that the environment variable names, so that changes to the file take
// effect immediately. Aborts if that fails.
inline const std::atomic<int64_t>* map_number(const char* variable) {
  const char* path = std::getenv(variable);
  const int fd = path != nullptr ? open(path, O_RDONLY | O_CLOEXEC) : -1;
  void* memory = fd < 0 ? MAP_FAILED : mmap(nullptr, sizeof(int64_t), PROT_READ, MAP_SHARED, fd, 0);
  if (memory == MAP_FAILED) {
    std::perror(variable);
    std::abort();
  }
  close(fd);
  return static_cast<const std::atomic<int64_t>*>(memory);
}
