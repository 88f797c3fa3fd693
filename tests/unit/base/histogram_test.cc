#include "base/histogram.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <cmath>
#include <random>
#include <vector>

namespace raftkv {
namespace {

using FineHistogram = Histogram<7, 42>;

TEST(Histogram, IsZeroWhenEmpty) {
  EXPECT_EQ(FineHistogram().quantile_estimate(0.5), 0);
}

TEST(Histogram, IsExactForSmallValues) {
  FineHistogram histogram;
  for (uint64_t i = 1; i <= 100; ++i) histogram.add(i);
  EXPECT_EQ(histogram.quantile_estimate(0.0), 1);
  EXPECT_EQ(histogram.quantile_estimate(0.5), 50);
  EXPECT_EQ(histogram.quantile_estimate(0.99), 99);
  EXPECT_EQ(histogram.quantile_estimate(1.0), 100);
}

TEST(Histogram, IsWithinOnePercentOfASortedListOverTheWholeRange) {
  std::mt19937_64 random(1);
  std::vector<uint64_t> sorted;
  FineHistogram one;
  FineHistogram two;
  for (int i = 0; i < 20'000; ++i) {
    const auto value = static_cast<uint64_t>(
        std::exp(std::uniform_real_distribution<double>(0, std::log(3.6e12))(random)));
    sorted.push_back(value);
    (i % 2 == 0 ? one : two).add(value);
  }
  one.add_all(two);
  EXPECT_EQ(one.count(), sorted.size());
  std::sort(sorted.begin(), sorted.end());
  for (const double share : {0.001, 0.1, 0.5, 0.9, 0.99, 0.999}) {
    const auto rank = static_cast<size_t>(std::ceil(share * static_cast<double>(sorted.size())));
    const auto truth = static_cast<double>(sorted[rank - 1]);
    EXPECT_NEAR(static_cast<double>(one.quantile_estimate(share)), truth, truth * 0.01) << share;
  }
}

TEST(Histogram, CountsRepeatedValuesAndClampsWhatIsOutOfRange) {
  FineHistogram histogram;
  histogram.add(0, 3);
  histogram.add(UINT64_MAX);
  EXPECT_EQ(histogram.count(), 4U);
  EXPECT_EQ(histogram.quantile_estimate(0.75), 0);
  EXPECT_GT(histogram.quantile_estimate(1.0), FineHistogram::kEnd / 2);
  EXPECT_LT(histogram.quantile_estimate(1.0), FineHistogram::kEnd);
}

TEST(DurationHistogram, KnowsQuantilesToWithinAFifth) {
  DurationHistogram histogram;
  EXPECT_EQ(histogram.quantile(0.5), 0);
  for (uint64_t us = 1; us <= 1000; ++us) histogram.add(us);
  EXPECT_NEAR(static_cast<double>(histogram.quantile(0.5)), 500, 100);
  EXPECT_NEAR(static_cast<double>(histogram.quantile(0.99)), 990, 200);
  EXPECT_EQ(histogram.below(64), 63);
  EXPECT_EQ(histogram.below(512), 511);
  EXPECT_EQ(histogram.sum(), 500'500);
  DurationHistogram later = histogram;
  later.add(uint64_t{1} << 60);
  EXPECT_EQ(later.since(histogram).count(), 1);
}

TEST(Histogram, HasOneBucketForEachPowerOfTwoIfItDividesNone) {
  Histogram<0, 3> histogram;
  for (uint64_t value = 0; value < 10; ++value) histogram.add(value);
  EXPECT_EQ(std::vector(histogram.buckets().begin(), histogram.buckets().end()),
            (std::vector<uint64_t>{1, 1, 2, 6}));
}

}  // namespace
}  // namespace raftkv
