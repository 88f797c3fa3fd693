// Counts values in buckets that get wider with the value, as HdrHistogram does. The memory is
// fixed. The owner chooses the unit, and does the locking.
#pragma once

#include <algorithm>
#include <array>
#include <bit>
#include <cmath>
#include <cstddef>
#include <cstdint>
#include <span>

namespace raftkv {

// Each power of two is divided into 2^kSubBits equal buckets.
template <size_t kSubBits, size_t kRangeBits>
class Histogram {
 public:
  // Values from here on count in the last bucket.
  static constexpr uint64_t kEnd = uint64_t{1} << kRangeBits;

  void add(uint64_t value, uint64_t times = 1) {
    counts_[bucket_of(value)] += times;
    count_ += times;
    sum_ += value * times;
  }

  void add_all(const Histogram& other) {
    for (size_t i = 0; i < kBuckets; ++i) counts_[i] += other.counts_[i];
    count_ += other.count_;
    sum_ += other.sum_;
  }

  uint64_t count() const { return count_; }
  uint64_t sum() const { return sum_; }
  std::span<const uint64_t> buckets() const { return counts_; }
  // How many values were less than `bound`, a power of two below kEnd.
  uint64_t below(uint64_t bound) const {
    uint64_t count = 0;
    for (size_t i = 0; i < bucket_of(bound); ++i) count += counts_[i];
    return count;
  }

  // The values that were added after `before`, an earlier copy of this histogram.
  Histogram since(const Histogram& before) const {
    Histogram added = *this;
    for (size_t i = 0; i < kBuckets; ++i) added.counts_[i] -= before.counts_[i];
    added.count_ -= before.count_;
    added.sum_ -= before.sum_;
    return added;
  }

  // An upper bound for more than `share` of the values (0.99: p99): the end of a
  // bucket. `share` is less than 1. Returns 0 if there are no values.
  uint64_t quantile(double share) const {
    if (count_ == 0) return 0;
    return bucket_lower_bound(
        bucket_at_rank(static_cast<uint64_t>(share * static_cast<double>(count_)) + 1) + 1);
  }

  // Estimates a quantile as the middle of its bucket (nearest-rank method), where quantile() gives
  // an upper bound. `share` is from 0 to 1. Returns 0 if there are no values.
  uint64_t quantile_estimate(double share) const {
    if (count_ == 0) return 0;
    const auto rank = static_cast<uint64_t>(std::ceil(share * static_cast<double>(count_)));
    const size_t bucket = bucket_at_rank(std::max<uint64_t>(rank, 1));
    return (bucket_lower_bound(bucket) + bucket_lower_bound(bucket + 1)) / 2;
  }

 private:
  static constexpr size_t kSubBuckets = size_t{1} << kSubBits;
  static constexpr size_t kBuckets = (kRangeBits - kSubBits + 1) * kSubBuckets;

  static size_t bucket_of(uint64_t value) {
    if (value < kSubBuckets) return value;
    const size_t shift = static_cast<size_t>(std::bit_width(value)) - 1 - kSubBits;
    return std::min<size_t>(shift * kSubBuckets + (value >> shift), kBuckets - 1);
  }
  static uint64_t bucket_lower_bound(size_t bucket) {
    if (bucket < kSubBuckets) return bucket;
    return uint64_t{bucket % kSubBuckets + kSubBuckets} << (bucket / kSubBuckets - 1);
  }
  // Returns the bucket of the `rank`th smallest value, counting from 1.
  size_t bucket_at_rank(uint64_t rank) const {
    size_t bucket = 0;
    for (uint64_t seen = counts_[0]; seen < rank && bucket + 1 < kBuckets;)
      seen += counts_[++bucket];
    return bucket;
  }

  std::array<uint64_t, kBuckets> counts_{};
  uint64_t count_ = 0;
  uint64_t sum_ = 0;
};

// For the server's metrics: 1 KiB, and a quantile is off by a fifth at most.
using DurationHistogram = Histogram<2, 33>;

}  // namespace raftkv
