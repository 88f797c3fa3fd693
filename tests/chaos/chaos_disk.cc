// Is preloaded into a server under test, and delays each sync by the number of microseconds in the
// file that CHAOS_SYNC_FILE names.
#include <sys/syscall.h>
#include <unistd.h>

#include "tests/chaos/mapped_number.h"

namespace {

// Sleeps in short steps, so that the end of the fault also ends a sync in progress.
int delayed_sync(long call, int fd) {
  constexpr int64_t kStepUs = 50'000;
  static const std::atomic<int64_t>* const delay_us = map_number("CHAOS_SYNC_FILE");
  for (int64_t waited_us = 0; waited_us < *delay_us; waited_us += kStepUs) usleep(kStepUs);
  return static_cast<int>(syscall(call, fd));
}

}  // namespace

extern "C" int fsync(int fd) {
  return delayed_sync(SYS_fsync, fd);
}

extern "C" int fdatasync(int fd) {
  return delayed_sync(SYS_fdatasync, fd);
}
