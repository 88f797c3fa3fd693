#include "server/command/inspection/latency_monitor.h"

#include "server/command/core/local_text.h"

namespace raftkv::server {

void LatencyMonitor::add(std::string_view kind, uint64_t us, uint64_t time_s) {
  const uint64_t ms = us / 1000;
  if (threshold_ms_ == 0 || ms < threshold_ms_) return;
  auto found = events_.find(kind);
  if (found == events_.end()) found = events_.emplace(kind, Event()).first;
  Event& event = found->second;
  event.worst_ms = std::max(event.worst_ms, ms);
  if (!event.samples.empty() && event.samples.back().time_s == time_s) {
    event.samples.back().ms = std::max(event.samples.back().ms, ms);
    return;
  }
  event.samples.push_back({time_s, ms});
  if (event.samples.size() > kSamplesMax) event.samples.pop_front();
}

size_t LatencyMonitor::forget(std::string_view kind) {
  return std::erase_if(events_, [&](const auto& event) { return same_word(event.first, kind); });
}

size_t LatencyMonitor::forget_all() {
  const size_t count = events_.size();
  events_.clear();
  return count;
}

}  // namespace raftkv::server
