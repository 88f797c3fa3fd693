// The clock for the time that a leader writes into its entries. It follows the monotonic clock: it
// never stands still, and while this node leads it neither jumps nor goes backwards.
//
// Why not simply the wall clock? Somebody may set that back (then every TTL would freeze until it
// has caught up) or forward (then locks would expire early). It is least reliable just after a
// machine has started. The leader's time enters the log, and the log's time never goes back. So:
// - A leader steers its clock towards the wall clocks of a quorum (clock_sync.h), by at most 10 %.
// - A follower uses the leader's time, sent with each message, and ignores its own wall clock. So a
//   new leader goes on with the time of the last one.
// - A node that has just started does not know the time until it is told. If no voter of its quorum
//   does, all nodes were down, and only the wall clocks can tell for how long.
#pragma once

#include <algorithm>
#include <cstdint>

namespace raftkv::server {

class LogClock {
 public:
  // Advances the clock to the monotonic time `monotonic_us`. `floor_us` is the time of the last log
  // entry. While the time is unknown, the clock shows that.
  void advance(uint64_t monotonic_us, uint64_t floor_us) {
    const uint64_t elapsed = monotonic_us - std::min(monotonic_us, monotonic_us_);
    // Rounded so that the result does not depend on the number of calls: copies of a clock agree.
    const auto most =
        static_cast<int64_t>((monotonic_us_ % kSteerDivisor + elapsed) / kSteerDivisor);
    monotonic_us_ += elapsed;
    const int64_t correction = std::clamp(steer_us_, -most, most);
    steer_us_ -= correction;
    now_us_ =
        std::max(known_ ? now_us_ + elapsed + static_cast<uint64_t>(correction) : 0, floor_us);
  }

  // For a leader: the clock runs faster or slower until it has gained `us`, which may be negative.
  void steer_by(int64_t us) { steer_us_ = us; }
  // Sets the clock and makes it known(), as a leader does after all nodes were down.
  void start_at(uint64_t time_us) {
    known_ = true;
    now_us_ = time_us;
  }

  // Synchronizes with a message that was sent when the leader's clock showed `time_us`. `first`: it
  // is the first from this leader, or only the sender knows the time.
  void on_leader_time(uint64_t time_us, bool first) {
    if (first || time_us >= now_us_) {
      start_at(time_us);
      restart_window();
      return;
    }
    // This clock is later than the message's time: by network delay, by running ahead, or both.
    // Once a second it is set back by the smallest difference seen, which includes the least delay.
    ahead_us_ = std::min(ahead_us_, now_us_ - time_us);
    if (monotonic_us_ < window_start_us_ + kWindowUs) return;
    now_us_ -= ahead_us_;
    restart_window();
  }

  // In microseconds. It is the Unix time unless the clock was reset: see Databases::unix_epoch().
  uint64_t now_us() const { return now_us_; }
  // True if the time comes from a leader, be it this node or another.
  bool known() const { return known_; }

 private:
  static constexpr uint64_t kSteerDivisor = 10;
  static constexpr uint64_t kWindowUs = 1'000'000;

  void restart_window() {
    window_start_us_ = monotonic_us_;
    ahead_us_ = UINT64_MAX;
  }

  bool known_ = false;
  int64_t steer_us_ = 0;
  uint64_t monotonic_us_ = 0;
  uint64_t now_us_ = 0;
  uint64_t window_start_us_ = 0;
  uint64_t ahead_us_ = UINT64_MAX;  // the smallest lead over the leader's time in this window
};

}  // namespace raftkv::server
