#include "server/process/loop/standby.h"

#include <poll.h>
#include <pthread.h>
#include <sys/eventfd.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <optional>
#include <system_error>
#include <utility>

#include "base/check.h"

namespace raftkv::server {

Standby::Standby(PeerLoop& loop, Options options)
    : loop_(loop), options_(std::move(options)), stop_descriptor_(eventfd(0, EFD_CLOEXEC)) {
  RAFTKV_CHECK(stop_descriptor_ >= 0, "eventfd: " + std::generic_category().message(errno));
  RAFTKV_CHECK(pthread_getcpuclockid(pthread_self(), &main_cpu_clock_) == 0,
               "could not get the main thread's CPU clock");
  thread_ = std::thread([this] { run(); });
  pthread_setname_np(thread_.native_handle(), "standby");
}

Standby::~Standby() {
  stopping_ = true;
  RAFTKV_CHECK(eventfd_write(stop_descriptor_, 1) == 0,
               "eventfd_write: " + std::generic_category().message(errno));
  thread_.join();
  close(stop_descriptor_);
}

void Standby::run() {
  std::optional<uint64_t> away_at;  // main_turns_ when the last stall began
  while (!stopping_) {
    const uint64_t main_turns = main_turns_;
    const bool has_work = wait_for_work();
    // Waits takeover_delay_us only before the first turn of a stall. After that each wait ends with
    // a turn, which also checks for how long the main thread has been blocked.
    if (away_at != main_turns) {
      if (!has_work) continue;
      sleep(options_.takeover_delay_us);
      if (main_turns != main_turns_) continue;
      away_at = main_turns;
    }
    take_turn(main_turns);
  }
}

bool Standby::wait_for_work() {
  const uint64_t now = options_.now_us();
  const uint64_t deadline = deadline_us_;
  if (deadline <= now) return true;
  return sleep(std::min(deadline - now, options_.wait_us_max), loop_.descriptor()) ||
         deadline_us_ <= options_.now_us();
}

// Waits up to `us`, until stopped, or until the descriptor `or_readable` is readable. True if it
// is.
bool Standby::sleep(uint64_t us, int or_readable) {
  constexpr uint64_t kSchedulingJitterUs = 10'000;
  const uint64_t due_us = options_.now_us() + us;
  pollfd watched[] = {{or_readable, POLLIN, 0}, {stop_descriptor_, POLLIN, 0}};
  // Rounded up, because a turn before the deadline would find nothing to do.
  const int ready = poll(watched, 2, static_cast<int>((us + 999) / 1000));
  if (const uint64_t now_us = options_.now_us(); now_us > due_us + kSchedulingJitterUs)
    overslept_us_ += now_us - due_us;
  return ready > 0 && watched[0].revents != 0;
}

void Standby::take_turn(uint64_t main_turns) {
  const std::lock_guard lock(loop_.lock());
  if (main_turns != main_turns_ || stopping_) return;
  timespec cpu{};
  clock_gettime(main_cpu_clock_, &cpu);
  loop_.run();
  deadline_us_ = options_.turn(static_cast<uint64_t>(cpu.tv_sec * 1'000'000 + cpu.tv_nsec / 1000));
  // The main thread may be about to wait for input that this turn has consumed.
  loop_.wake_main();
}

}  // namespace raftkv::server
