// The clock for the time that a leader writes into its entries. It follows the monotonic clock: it
// never stands still, and while this node leads it neither jumps nor goes backwards.
//
// Why not simply the wall clock? Somebody may set that back (then every TTL would freeze until it
// has caught up) or forward (then locks would expire early). It is least reliable just after a
// machine has started. The leader's time enters the log, and the log's time never goes back. So:
// - A leader steers its clock towards its wall clock, by at most a tenth of the time that passes.
// - A follower uses the leader's time, which each message has, and ignores its own wall clock. So a
//   new leader goes on with the time of the last one.
// - A node that has not heard the time since its start has only its wall clock. That counts only if
//   the node is elected by others that have not heard the time either. Then all nodes were down,
//   and nobody knows for how long.
#pragma once

#include <algorithm>
#include <cstdint>

namespace raftkv::server {

class LogClock {
 public:
  // Advances the clock to the monotonic time `monotonic_us`. `floor_us` is the time of the last log
  // entry. Returns the log's time, in microseconds since 1970.
  uint64_t advance(uint64_t monotonic_us, uint64_t wall_us, uint64_t floor_us, bool leads) {
    const uint64_t elapsed = monotonic_us - std::min(monotonic_us, monotonic_us_);
    monotonic_us_ += elapsed;
    if (known_) {
      now_us_ += elapsed;
      if (leads) steer(wall_us, elapsed / kSteerDivisor);
    } else {
      now_us_ = wall_us;
      known_ = leads;
    }
    now_us_ = std::max(now_us_, floor_us);
    return now_us_;
  }

  // A message has arrived which was sent when the leader's clock showed `time_us`. `first`: it is
  // the first message from this leader, or this node does not know the time yet and the sender
  // does.
  void hear(uint64_t time_us, bool first) {
    if (first || time_us >= now_us_) {
      known_ = true;
      now_us_ = time_us;
      listen_anew();
      return;
    }
    // The message took some time, or this clock is ahead of the leader's, or both. The quickest
    // message of a second has the smallest difference, and this clock is set back by that.
    ahead_us_ = std::min(ahead_us_, now_us_ - time_us);
    if (monotonic_us_ < listened_since_us_ + kListenUs) return;
    now_us_ -= ahead_us_;
    listen_anew();
  }

  uint64_t now_us() const { return now_us_; }
  // Whether the time is that of a leader: of this node, or of one that it has heard.
  bool known() const { return known_; }

 private:
  static constexpr uint64_t kSteerDivisor = 10;
  static constexpr uint64_t kListenUs = 1'000'000;

  void steer(uint64_t wall_us, uint64_t most) {
    if (wall_us > now_us_) {
      now_us_ += std::min(wall_us - now_us_, most);
    } else {
      now_us_ -= std::min(now_us_ - wall_us, most);
    }
  }
  void listen_anew() {
    listened_since_us_ = monotonic_us_;
    ahead_us_ = UINT64_MAX;
  }

  bool known_ = false;  // now_us_ is a leader's time, and not just this node's wall clock
  uint64_t monotonic_us_ = 0;
  uint64_t now_us_ = 0;
  uint64_t listened_since_us_ = 0;
  uint64_t ahead_us_ = UINT64_MAX;  // the smallest difference to the leader's time since then
};

}  // namespace raftkv::server
