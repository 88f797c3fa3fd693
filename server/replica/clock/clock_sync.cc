#include "server/replica/clock/clock_sync.h"

#include <algorithm>
#include <string>
#include <utility>

#include "base/wire.h"
#include "server/replica/format/side_message.h"

namespace raftkv::server {
namespace {

// The type of the side message. The wall clock follows, in microseconds.
constexpr auto kWallClockMessageType = static_cast<uint8_t>(SideMessageType::kWallClock);
// Reported wall clock times are capped at this, about the year 20,000, so that sums fit in 63 bits.
constexpr uint64_t kWallUsMax = uint64_t{1} << 59;

constexpr uint64_t kReportIntervalUs = 500'000;
constexpr uint64_t kSteerIntervalUs = 100'000;
// If the known clocks disagree at a cold start, the leader waits this long for the other voters.
constexpr uint64_t kColdStartWaitUs = 2'000'000;
// A skew of this size is corrected by a reset. A smaller one may be due to a change of leaders,
// because each follows its own wall clock within the tolerance.
constexpr int64_t kClockStepUsMin = 2 * WallClocks::kToleranceUs;
// The skew must last this long, so that reports from before a clock was corrected do not count.
constexpr uint64_t kClockStepWaitUs = 2 * WallClocks::kReadingLifeUs;

}  // namespace

void ClockSync::begin_leading() {
  first_index_ = consensus_.last_index();
  leads_since_us_ = next_us_ = consensus_.monotonic_us();
  step_us_ = 0;
}

void ClockSync::advance() {
  due_reset_.reset();
  if (consensus_.leading()) return steer();
  if (consensus_.leader() != 0) report();
}

void ClockSync::report() {
  const raft::Term term = consensus_.term();
  if (std::exchange(reported_in_term_, term) == term && consensus_.monotonic_us() < next_us_)
    return;
  next_us_ = consensus_.monotonic_us() + kReportIntervalUs;
  std::string message;
  put_byte(message, kWallClockMessageType);
  put_varint(message, consensus_.ports().now_wall_us());
  consensus_.send_side_message(consensus_.leader(), std::move(message));
}

void ClockSync::on_side_message(raft::NodeId from, std::string_view message,
                                raft::MonotonicUs arrived_us) {
  WireReader in(message);
  if (in.byte("the message's type") != kWallClockMessageType) return;
  const auto wall_us = static_cast<int64_t>(std::min(in.varint("the wall clock"), kWallUsMax));
  if (!in.failed()) clocks_.record(from, wall_us, arrived_us);
}

std::optional<WallClocks::Verdict> ClockSync::estimate() const {
  return clocks_.estimate(consensus_.membership().membership.voters, consensus_.id(),
                          static_cast<int64_t>(consensus_.ports().now_wall_us()),
                          consensus_.monotonic_us());
}

void ClockSync::steer() {
  // Waits until earlier terms are applied, because they may contain a ClockReset entry.
  if (state_.applied_index() < first_index_) return;
  const LogClock& clock = consensus_.clock();
  if (clock.known() && consensus_.monotonic_us() < next_us_) return;
  consensus_.tick();  // the wall clock is read now, and the turn may have begun long ago
  next_us_ = consensus_.monotonic_us() + kSteerIntervalUs;
  const auto verdict = estimate();
  if (!verdict) return correct(0, /*confirmed=*/false);
  const int64_t epoch_us = state_.unix_epoch() * 1000;
  const auto now_us = static_cast<int64_t>(clock.now_us());
  const int64_t right_us =
      std::clamp(now_us, verdict->earliest_us + epoch_us, verdict->latest_us + epoch_us);
  if (clock.known()) return correct(right_us - now_us, verdict->confirmed);
  const bool waited = consensus_.monotonic_us() >= leads_since_us_ + kColdStartWaitUs;
  if (verdict->confirmed || verdict->complete || waited) {
    consensus_.start_clock_at(static_cast<uint64_t>(std::max(now_us, right_us)));
  }
}

// `behind_us`: how far the cluster's Unix time is behind the wall clocks of a quorum.
void ClockSync::correct(int64_t behind_us, bool confirmed) {
  const int64_t step_us = step_for(behind_us, confirmed);
  // Slewing towards a large step would shorten every TTL by a tenth.
  consensus_.steer_clock_by(step_us == 0 ? behind_us : 0);
  if (step_us_ == 0 || (step_us > 0) != (step_us_ > 0)) step_since_us_ = consensus_.monotonic_us();
  step_us_ = step_us;
  // A step back cannot wait: until then, a lock with an absolute expiry time would expire early.
  // A sole voter has no reports that could be outdated.
  const uint64_t wait_us = step_us > 0 && !consensus_.is_sole_voter() ? kClockStepWaitUs : 0;
  if (step_us == 0 || consensus_.monotonic_us() < step_since_us_ + wait_us) return;
  // The keys of a slot move arrive with Unix times of the source, which may not have stepped yet.
  if (state_.shard().imports_slots()) return;
  due_reset_ = ClockReset{.unix_epoch = state_.unix_epoch() - step_us / 1000};
}

// The part of the skew to correct by a reset. A step back only undoes earlier steps forward, which
// the wall clocks have since revoked; anything more is the operator's decision. It also needs the
// leader's own clock, because delayed reports look like clocks that were set back.
int64_t ClockSync::step_for(int64_t behind_us, bool confirmed) const {
  if (!consensus_.options().auto_clock_reset) return 0;
  if (behind_us >= kClockStepUsMin) return behind_us;
  const int64_t back_us = std::min(-behind_us, -state_.unix_epoch() * 1000);
  return confirmed && back_us >= kClockStepUsMin ? -back_us : 0;
}

int64_t ClockSync::skew_us() const {
  if (!consensus_.clock().known()) return 0;
  const uint64_t since_tick_us = consensus_.ports().now_monotonic_us() - consensus_.monotonic_us();
  return static_cast<int64_t>(consensus_.log_now_us() + since_tick_us -
                              consensus_.ports().now_wall_us()) -
         state_.unix_epoch() * 1000;
}

std::optional<ClockReset> ClockSync::reset() const {
  const auto verdict = estimate();
  if (!consensus_.clock().known() || !verdict || !verdict->confirmed) return std::nullopt;
  return ClockReset{.unix_epoch = state_.unix_epoch() + skew_us() / 1000};
}

}  // namespace raftkv::server
