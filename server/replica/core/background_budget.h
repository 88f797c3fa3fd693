// The time budget for background work, such as the scan for a snapshot or a digest: a tenth of the
// loop's time under load, and all idle time. The share is small because a write needs several turns
// before it is answered, and waits for one slice in each. Main thread only.
#pragma once

#include <algorithm>
#include <cstdint>

namespace raftkv::server {

class BackgroundBudget {
 public:
  // No turn spends more than `max_us`.
  explicit BackgroundBudget(uint64_t max_us) : max_us_(max_us) {}

  // Returns the microseconds for the next slice: a ninth of the time since the last one, but at
  // least kMinUs, so that an idle loop makes progress. `now` is on the clock of ended().
  uint64_t slice_us(uint64_t now) const {
    return std::min(max_us_,
                    std::max((now - std::min(now, ended_us_)) / kForegroundToSliceRatio, kMinUs));
  }
  void ended(uint64_t now) { ended_us_ = now; }

 private:
  static constexpr uint64_t kForegroundToSliceRatio = 9;
  static constexpr uint64_t kMinUs = 20;

  const uint64_t max_us_;
  uint64_t ended_us_ = 0;
};

}  // namespace raftkv::server
