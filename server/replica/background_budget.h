// How long a turn may spend on work that can wait, such as walking the cut for a snapshot or a
// digest. It gets a tenth of the loop's time while clients need the loop, and all idle time. So
// clients hardly notice it, although a write passes the loop several times before it is answered,
// and waits for one such slice each time.
#pragma once

#include <algorithm>
#include <cstdint>

namespace raftkv::server {

class BackgroundBudget {
 public:
  // No turn spends more than `most_us`.
  explicit BackgroundBudget(uint64_t most_us) : most_us_(most_us) {}

  // How many microseconds the next slice may take. `now` is on the clock of ended(). A slice gets a
  // ninth of the time since the last one, but at least so much that the work makes progress in an
  // idle loop.
  uint64_t slice_us(uint64_t now) const {
    return std::min(most_us_,
                    std::max((now - std::min(now, ended_us_)) / kOthersPerSlice, kLeastUs));
  }
  void ended(uint64_t now) { ended_us_ = now; }

 private:
  static constexpr uint64_t kOthersPerSlice = 9;
  static constexpr uint64_t kLeastUs = 20;

  const uint64_t most_us_;
  uint64_t ended_us_ = 0;
};

}  // namespace raftkv::server
