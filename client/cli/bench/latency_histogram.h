// Counts latencies in buckets that get wider with the value. The memory is fixed, and percentiles
// are exact to 1 %.
#pragma once

#include <chrono>
#include <cstdint>
#include <vector>

namespace raftkv::client {

class LatencyHistogram {
 public:
  LatencyHistogram();

  void add(std::chrono::nanoseconds latency, uint64_t times = 1);
  void merge(const LatencyHistogram& other);

  uint64_t count() const { return count_; }
  // The latency that a `share` (0 to 1) of all operations did not exceed; 0 if there are none.
  std::chrono::nanoseconds percentile(double share) const;

 private:
  std::vector<uint64_t> buckets_;
  uint64_t count_ = 0;
};

}  // namespace raftkv::client
