#include "storage/log/rocksdb/flush_rate.h"

#include <gtest/gtest.h>

#include <chrono>

#include "storage/log/rocksdb/flush_pacer.h"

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

TEST(FlushPacer, HoldsWritesToTheCurrentLimit) {
  constexpr int64_t kMiB = 1 << 20;
  const auto pacer = make_flush_pacer(1024 * kMiB);
  pacer->SetBytesPerSecond(100 * kMiB);
  const auto began = std::chrono::steady_clock::now();
  for (int i = 0; i < 10; ++i) pacer->Request(kMiB, rocksdb::Env::IO_HIGH, nullptr);
  // Up to 20 ms of unused bandwidth are available at once.
  EXPECT_GE(std::chrono::steady_clock::now() - began, std::chrono::milliseconds(79));
}

}  // namespace
}  // namespace raftkv::storage
