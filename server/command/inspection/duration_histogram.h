// Counts durations in buckets, four for each power of two, so that a quantile is off by a fifth at
// most. The owner chooses the unit of time.
#pragma once

#include <algorithm>
#include <array>
#include <bit>
#include <cstddef>
#include <cstdint>

namespace raftkv::server {

class DurationHistogram {
 public:
  static constexpr size_t kBuckets = 128;
  // Longer durations count as this one.
  static constexpr uint64_t kEnd = uint64_t{1} << 33;

  void add(uint64_t duration) {
    ++counts_[bucket_of(duration)];
    ++count_;
    sum_ += duration;
  }

  void add_all(const DurationHistogram& other) {
    for (size_t i = 0; i < kBuckets; ++i) counts_[i] += other.counts_[i];
    count_ += other.count_;
    sum_ += other.sum_;
  }

  uint64_t count() const { return count_; }
  uint64_t sum() const { return sum_; }
  // How many durations were less than this one, which must be a power of two of at least 4.
  uint64_t below(uint64_t duration) const {
    uint64_t count = 0;
    for (size_t i = 0; i < bucket_of(duration); ++i) count += counts_[i];
    return count;
  }

  // The durations that were added after `before`, an earlier copy of this histogram.
  DurationHistogram since(const DurationHistogram& before) const {
    DurationHistogram news = *this;
    for (size_t i = 0; i < kBuckets; ++i) news.counts_[i] -= before.counts_[i];
    news.count_ -= before.count_;
    news.sum_ -= before.sum_;
    return news;
  }

  // The duration that this part of all durations did not exceed (0.99: 99 of a hundred). 0 if there
  // are none.
  uint64_t quantile(double part) const {
    const auto wanted = static_cast<uint64_t>(part * static_cast<double>(count_));
    uint64_t seen = 0;
    for (size_t i = 0; i < kBuckets; ++i) {
      seen += counts_[i];
      if (seen > wanted) return end_of(i);
    }
    return 0;
  }

 private:
  static size_t bucket_of(uint64_t duration) {
    if (duration < 4) return duration;
    const auto power = static_cast<size_t>(std::bit_width(duration)) - 1;
    return std::min(4 * (power - 1) + ((duration >> (power - 2)) & 3), kBuckets - 1);
  }
  static uint64_t end_of(size_t bucket) {
    if (bucket < 4) return bucket + 1;
    return (bucket % 4 + 5) << (bucket / 4 - 1);
  }

  std::array<uint64_t, kBuckets> counts_{};
  uint64_t count_ = 0;
  uint64_t sum_ = 0;
};

}  // namespace raftkv::server
