// For LD_PRELOAD: advances a server's clocks by the nanoseconds in the file CLOCK_FILE, a macro.
// The file is mapped, so a change takes effect at once.
#define _GNU_SOURCE
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

static const volatile int64_t* ahead_ns;

__attribute__((constructor)) static void map_clock_file(void) {
  void* mapped = mmap(NULL, sizeof *ahead_ns, PROT_READ, MAP_SHARED, open(CLOCK_FILE, O_RDONLY), 0);
  if (mapped == MAP_FAILED) abort();
  ahead_ns = mapped;
}

// Redis schedules the update of its LRU clock by CLOCK_MONOTONIC. RaftKV's log runs on
// CLOCK_BOOTTIME, and its threads pass times of CLOCK_MONOTONIC to the kernel.
int clock_gettime(clockid_t clock, struct timespec* time) {
  const int result = syscall(SYS_clock_gettime, clock, time);
  if (result == 0 && ahead_ns != NULL && (clock == CLOCK_REALTIME || clock == STEADY_CLOCK)) {
    const int64_t ns = time->tv_nsec + *ahead_ns;
    time->tv_sec += ns / 1000000000;
    time->tv_nsec = ns % 1000000000;
  }
  return result;
}

int gettimeofday(struct timeval* restrict time, void* restrict zone) {
  struct timespec now;
  const int result = clock_gettime(CLOCK_REALTIME, &now);
  *time = (struct timeval){.tv_sec = now.tv_sec, .tv_usec = now.tv_nsec / 1000};
  return result;
}
