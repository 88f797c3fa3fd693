// For LD_PRELOAD: once the file SWITCH_PATH exists, all threads of a process together write at most
// BYTES_PER_S to regular files. Both are macros.
#define _GNU_SOURCE
#include <errno.h>
#include <pthread.h>
#include <stdint.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

// Waits until the disk would have written these bytes, after those of earlier calls.
static ssize_t throttled(int fd, ssize_t bytes) {
  static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
  static int64_t busy_until_ns;
  const int64_t second_ns = 1000000000;
  struct stat file;
  if (bytes <= 0 || fstat(fd, &file) != 0 || !S_ISREG(file.st_mode)) return bytes;
  if (access(SWITCH_PATH, F_OK) != 0) return bytes;
  struct timespec at;
  clock_gettime(CLOCK_MONOTONIC, &at);
  const int64_t now_ns = at.tv_sec * second_ns + at.tv_nsec;
  pthread_mutex_lock(&mutex);
  if (busy_until_ns < now_ns) busy_until_ns = now_ns;
  busy_until_ns += bytes * second_ns / BYTES_PER_S;
  at = (struct timespec){.tv_sec = busy_until_ns / second_ns, .tv_nsec = busy_until_ns % second_ns};
  pthread_mutex_unlock(&mutex);
  while (clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &at, NULL) == EINTR) continue;
  return bytes;
}

ssize_t write(int fd, const void* data, size_t size) {
  return throttled(fd, syscall(SYS_write, fd, data, size));
}

ssize_t writev(int fd, const struct iovec* parts, int count) {
  return throttled(fd, syscall(SYS_writev, fd, parts, count));
}

ssize_t pwrite(int fd, const void* data, size_t size, off_t offset) {
  return throttled(fd, syscall(SYS_pwrite64, fd, data, size, offset));
}

ssize_t pwrite64(int fd, const void* data, size_t size, off64_t offset) {
  return throttled(fd, syscall(SYS_pwrite64, fd, data, size, offset));
}
