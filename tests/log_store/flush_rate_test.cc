#include "storage/log/rocksdb/flush_rate.h"

#include <gtest/gtest.h>

namespace raftkv::storage {
namespace {

TEST(FlushRate, StaysAboveTheRateOfTheLogAndFallsBackSlowly) {
  constexpr int64_t kMiB = 1 << 20;
  FlushRate rate;
  uint64_t now_us = 1'000'000;
  const auto write = [&](int64_t bytes_per_second, int milliseconds) {
    for (int i = 0; i < milliseconds; ++i) {
      rate.count(static_cast<uint64_t>(bytes_per_second / 1000), now_us += 1000);
    }
    return rate.bytes_per_second();
  };
  EXPECT_EQ(write(50 * kMiB, 1000), FlushRate::kBytesPerSecondMin);
  EXPECT_GT(write(500 * kMiB, 200), 900 * kMiB);
  EXPECT_GT(write(0, 300), 500 * kMiB) << "a stall must not lower the limit below the log's rate";
  EXPECT_EQ(write(kMiB, 4000), FlushRate::kBytesPerSecondMin);
}

}  // namespace
}  // namespace raftkv::storage
