// How much time of the loop and of the disk is left to work that can wait.
#include "server/replica/core/background_budget.h"

#include <gtest/gtest.h>

#include "server/replica/dataset/snapshot_manager.h"

namespace raftkv::server {
namespace {

constexpr uint64_t kMiB = uint64_t{1} << 20;

TEST(BackgroundBudget, WhileOthersAreBusyATenthOfTheTimeIsItsOwn) {
  BackgroundBudget pace(500);
  pace.ended(10'000);
  EXPECT_EQ(pace.slice_us(10'900), 100U);
  EXPECT_EQ(pace.slice_us(11'800), 200U);
}

TEST(BackgroundBudget, AnIdleLoopGetsTheMinimumSlice) {
  BackgroundBudget pace(500);
  pace.ended(10'000);
  EXPECT_EQ(pace.slice_us(10'001), 20U);
}

TEST(BackgroundBudget, ASliceIsCappedAfterALongPause) {
  BackgroundBudget pace(500);
  EXPECT_EQ(pace.slice_us(1'000'000), 500U);
  pace.ended(1'000'000);
  EXPECT_EQ(pace.slice_us(9'000'000), 500U);
  EXPECT_EQ(BackgroundBudget(0).slice_us(9'000'000), 0U);
}

TEST(BackgroundBudget, ABackwardClockStepCountsAsZero) {
  BackgroundBudget pace(500);
  pace.ended(10'000);
  EXPECT_EQ(pace.slice_us(9'000), 20U);
}

TEST(SnapshotRate, ASmallDatasetIsWrittenGently) {
  EXPECT_EQ(SnapshotManager::write_rate(100 * kMiB, 64 * kMiB), 16 * kMiB);
}

TEST(SnapshotRate, ALargerOneInAMinuteIfThatIsAllowed) {
  EXPECT_EQ(SnapshotManager::write_rate(60 * 40 * kMiB, 64 * kMiB), 40 * kMiB);
  EXPECT_EQ(SnapshotManager::write_rate(60 * 400 * kMiB, 64 * kMiB), 64 * kMiB);
}

TEST(SnapshotRate, WhatIsAllowedIsNeverExceededAndNoLimitMeansUnthrottled) {
  EXPECT_EQ(SnapshotManager::write_rate(100 * kMiB, kMiB), kMiB);
  EXPECT_EQ(SnapshotManager::write_rate(60 * 400 * kMiB, 0), 0U);
}

}  // namespace
}  // namespace raftkv::server
