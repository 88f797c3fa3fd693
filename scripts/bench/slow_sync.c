// For LD_PRELOAD: adds DELAY_US, a macro, to each fsync and fdatasync, as a network disk would. With the macro
// EMULATED, the delay replaces the sync, so that processes behave as if each had its own disk.
#define _GNU_SOURCE
#include <errno.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static void delay(void) {
  // By default the kernel may prolong a sleep by 50 us. The thread's other timers keep that slack.
  const unsigned long slack_ns = prctl(PR_GET_TIMERSLACK);
  prctl(PR_SET_TIMERSLACK, 1UL);
  struct timespec left = {.tv_sec = DELAY_US / 1000000, .tv_nsec = DELAY_US % 1000000 * 1000L};
  while (clock_nanosleep(CLOCK_MONOTONIC, 0, &left, &left) == EINTR) continue;
  prctl(PR_SET_TIMERSLACK, slack_ns);
}

#ifndef EMULATED
#define EMULATED 0
#endif

int fsync(int fd) {
  delay();
  return EMULATED ? 0 : syscall(SYS_fsync, fd);
}

int fdatasync(int fd) {
  delay();
  return EMULATED ? 0 : syscall(SYS_fdatasync, fd);
}
