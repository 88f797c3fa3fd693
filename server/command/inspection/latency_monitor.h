// The latest latency spikes of each event, as LATENCY shows them. Only the longest of each second
// is kept.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <string>
#include <string_view>

namespace raftkv::server {

class LatencyMonitor {
 public:
  static constexpr size_t kSamplesMax = 160;

  struct Sample {
    uint64_t time_s = 0;
    uint64_t ms = 0;
  };
  struct Event {
    std::deque<Sample> samples;  // the oldest first, never empty
    uint64_t worst_ms = 0;       // ever
  };
  using Events = std::map<std::string, Event, std::less<>>;

  // 0: nothing is recorded.
  uint64_t threshold_ms() const { return threshold_ms_; }
  void set_threshold_ms(uint64_t ms) { threshold_ms_ = ms; }

  // `kind` must be one of a few names: there is no limit on their number.
  void add(std::string_view kind, uint64_t us, uint64_t time_s);
  const Events& events() const { return events_; }
  // Both return how many kinds they have reset. `kind` may be in any case.
  size_t forget(std::string_view kind);
  size_t forget_all();

 private:
  Events events_;
  uint64_t threshold_ms_ = 0;
};

}  // namespace raftkv::server
