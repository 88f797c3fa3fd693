// Is preloaded into a server under test, and delays each sync by the number of microseconds in the
// eight-byte file that CHAOS_SYNC_FILE names.
#include <fcntl.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cstdint>
#include <cstdlib>

namespace {

int64_t delay_us() {
  static const int file = open(std::getenv("CHAOS_SYNC_FILE"), O_RDONLY | O_CLOEXEC);
  int64_t us = 0;
  if (pread(file, &us, sizeof us, 0) != sizeof us) std::abort();
  return us;
}

// Sleeps in short steps, so that the end of the fault also ends a sync in progress.
int delayed_sync(long call, int fd) {
  constexpr int64_t kStepUs = 50'000;
  for (int64_t waited_us = 0; waited_us < delay_us(); waited_us += kStepUs) usleep(kStepUs);
  return static_cast<int>(syscall(call, fd));
}

}  // namespace

extern "C" int fsync(int fd) {
  return delayed_sync(SYS_fsync, fd);
}

extern "C" int fdatasync(int fd) {
  return delayed_sync(SYS_fdatasync, fd);
}
