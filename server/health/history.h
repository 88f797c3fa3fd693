// The last ten minutes of a cluster, a sample a second: what the page draws when it opens.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>

namespace raftkv::server {

// One second, as this node saw it. Times are 0 if there was nothing to measure.
struct Sample {
  uint64_t second = 0;     // Unix time
  uint64_t leader = 0;     // 0: none
  uint64_t commands = 0;   // in that second, of all nodes
  uint64_t median_us = 0;  // of the leader's replies (NodeReport)
  uint64_t p99_us = 0;
  uint64_t sync_p99_us = 0;  // on the slowest disk
  uint64_t behind = 0;       // entries, of the follower that is behind most
  uint64_t commit = 0;       // the leader's index
  uint64_t errors = 0;       // error replies in that second, of all nodes
  uint64_t hits = 0;         // these two: likewise
  uint64_t misses = 0;
  uint64_t evictions = 0;  // these three: from the leader's NodeReport
  uint64_t evicted_idle_s = 0;
  uint64_t protected_bytes = 0;
};

class SampleHistory {
 public:
  static constexpr size_t kSamplesMax = 600;

  // The sample must be later than all earlier samples.
  void add(const Sample& sample) {
    samples_.push_back(sample);
    if (samples_.size() > kSamplesMax) samples_.pop_front();
  }
  // Drops the samples from `second` on. Needed when the wall clock was set back.
  void forget_since(uint64_t second) {
    while (!samples_.empty() && samples_.back().second >= second) samples_.pop_back();
  }
  // The oldest first.
  const std::deque<Sample>& samples() const { return samples_; }

 private:
  std::deque<Sample> samples_;
};

}  // namespace raftkv::server
