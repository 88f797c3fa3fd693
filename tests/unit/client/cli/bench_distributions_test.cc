#include <gtest/gtest.h>

#include <cmath>
#include <vector>

#include "client/bench/distributions.h"

namespace raftkv::client {
namespace {

using namespace std::chrono_literals;

constexpr int kDistributionDraws = 50'000;

// Allows five standard deviations.
void expect_frequency(int count, double probability) {
  const double mean = kDistributionDraws * probability;
  EXPECT_NEAR(count, mean, 5 * std::sqrt(mean * (1 - probability)));
}

TEST(BenchArrivals, EvenOnesHaveAConstantIntervalAlsoBelowAMillisecond) {
  std::mt19937_64 random(1);
  ArrivalSchedule schedule(Arrivals::kEven, 25us);
  for (int i = 0; i < 100; ++i) EXPECT_EQ(schedule.take(random).count(), i * 25'000);
  EXPECT_EQ(schedule.interval_max().count(), 25'000);
}

TEST(BenchArrivals, RandomOnesKeepTheRateAndHaveExponentialIntervals) {
  std::mt19937_64 random(1);
  ArrivalSchedule schedule(Arrivals::kRandom, 200us);
  int short_intervals = 0;
  int long_intervals = 0;
  for (int i = 0; i < kDistributionDraws; ++i) {
    const auto due = schedule.take(random);
    if (schedule.next() - due < 20us) ++short_intervals;
    if (schedule.next() - due > 600us) ++long_intervals;
  }
  EXPECT_NEAR(static_cast<double>(schedule.next().count()) / kDistributionDraws, 200'000, 4000);
  expect_frequency(short_intervals, 1 - std::exp(-0.1));
  expect_frequency(long_intervals, std::exp(-3.0));
}

TEST(BenchKeys, EachKeyIsDrawnAsOftenAsZipfsLawSays) {
  std::mt19937_64 random(1);
  for (const double exponent : {0.0, 0.5, 1 - 1e-15, 1.0, 1.5, 4.0}) {
    SCOPED_TRACE(exponent);
    std::vector<int> counts(6);
    for (int i = 0; i < kDistributionDraws; ++i) {
      ++counts.at(static_cast<size_t>(draw_zipf(std::ssize(counts), exponent, random)));
    }
    double total = 0;
    for (size_t rank = 1; rank <= counts.size(); ++rank) total += std::pow(rank, -exponent);
    for (size_t rank = 1; rank <= counts.size(); ++rank) {
      expect_frequency(counts[rank - 1], std::pow(rank, -exponent) / total);
    }
  }
}

TEST(BenchKeys, TheSmallestAndTheLargestKeyspaceWork) {
  std::mt19937_64 random(1);
  constexpr int64_t kKeys = 999'999'999'999;
  int in_first_quarter = 0;
  for (int i = 0; i < kDistributionDraws; ++i) {
    ASSERT_EQ(draw_zipf(1, 0.5, random), 0);
    if (draw_zipf(kKeys, 0.5, random) < kKeys / 4) ++in_first_quarter;
  }
  expect_frequency(in_first_quarter, 0.5);
}

}  // namespace
}  // namespace raftkv::client
