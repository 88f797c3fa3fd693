// The rate limit for RocksDB's flushes. A memtable that is written as fast as the disk takes it
// makes each log sync take ten times as long. But flushes that are slower than the log stall its
// writes. So the limit stays above the log's rate. For the writing thread only.
#pragma once

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <utility>

namespace raftkv::storage {

class FlushRate {
 public:
  // Spreads a memtable over a quarter of a second.
  static constexpr int64_t kBytesPerSecondMin = int64_t{128} << 20;

  // Counts a write of the log that has ended at `now_us`, on a monotonic clock. True if
  // bytes_per_second() has changed.
  bool count(uint64_t bytes, uint64_t now_us) {
    bytes_ += bytes;
    if (now_us - began_us_ < kWindowUs) return false;
    const double seconds = static_cast<double>(now_us - std::exchange(began_us_, now_us)) / 1e6;
    const double log_rate = static_cast<double>(std::exchange(bytes_, 0)) / seconds;
    // The limit halves in a second, and not at once: a stall makes the log seem slow.
    const double faded = static_cast<double>(limit_) * std::exp2(-seconds);
    const auto wanted = static_cast<int64_t>(std::max(2 * log_rate, faded));
    const int64_t before = std::exchange(limit_, std::max(wanted, kBytesPerSecondMin));
    return limit_ != before;
  }
  int64_t bytes_per_second() const { return limit_; }

 private:
  static constexpr uint64_t kWindowUs = 100'000;

  uint64_t began_us_ = 0;
  uint64_t bytes_ = 0;  // since then
  int64_t limit_ = kBytesPerSecondMin;
};

}  // namespace raftkv::storage
