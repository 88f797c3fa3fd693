// A token bucket that limits the bytes per second of several transfers together. Not thread-safe.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>

namespace raftkv {

// Times are nanoseconds of one clock. Bandwidth left unused in the last kBurstNs may be spent in a
// burst.
class RateLimiter {
 public:
  static constexpr uint64_t kBurstNs = 20'000'000;
  // Pieces of a slow transfer are made small, so that they come at least this often.
  static constexpr uint64_t kPiecesPerSecond = 20;
  static constexpr size_t kPieceBytesMin = 4096;

  // 0: no limit.
  explicit RateLimiter(uint64_t bytes_per_s) : rate_(bytes_per_s) {}

  uint64_t rate() const { return rate_; }
  void set_rate(uint64_t bytes_per_s) { rate_ = bytes_per_s; }

  // How long to wait before the next piece, 0 if it may be sent now.
  uint64_t delay_ns(uint64_t now_ns) const {
    return rate_ == 0 || next_allowed_ns_ <= now_ns ? 0 : next_allowed_ns_ - now_ns;
  }
  // Accounts for a piece that is sent.
  void take(size_t bytes, uint64_t now_ns) {
    if (rate_ == 0) return;
    const uint64_t earliest = now_ns > kBurstNs ? now_ns - kBurstNs : 0;
    next_allowed_ns_ =
        std::max(next_allowed_ns_, earliest) +
        static_cast<uint64_t>(1e9 * static_cast<double>(bytes) / static_cast<double>(rate_));
  }
  size_t piece_bytes(size_t wanted) const {
    if (rate_ == 0) return wanted;
    return std::min<uint64_t>(wanted, std::max<uint64_t>(kPieceBytesMin, rate_ / kPiecesPerSecond));
  }

 private:
  uint64_t rate_;
  uint64_t next_allowed_ns_ = 0;
};

}  // namespace raftkv
