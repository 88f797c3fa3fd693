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
    uint64_t worst_ms = 0;       // of all samples, including dropped ones
  };
  using Events = std::map<std::string, Event, std::less<>>;

  // Delays shorter than this are not recorded. 0 turns the monitor off.
  void set_threshold_ms(uint64_t ms) { threshold_ms_ = ms; }

  // Records a delay if it reaches the threshold. `kind` must come from a small fixed set, because
  // nothing limits the number of kinds that are stored.
  void add(std::string_view kind, uint64_t us, uint64_t time_s);
  const Events& events() const { return events_; }
  // LATENCY RESET of one event (case-insensitive) or of all. Both return how many were removed.
  size_t forget(std::string_view kind);
  size_t forget_all();

 private:
  Events events_;
  uint64_t threshold_ms_ = 0;
};

}  // namespace raftkv::server
