#include "server/process/persistence/final_snapshot_wait.h"

#include <gtest/gtest.h>

#include <algorithm>

namespace raftkv::server {
namespace {

// The snapshot writes one key per second, and stalls after `written_max` keys.
uint64_t seconds_waited(bool extensible, uint64_t keys, uint64_t written_max = UINT64_MAX) {
  FinalSnapshotWait wait(0, extensible);
  for (uint64_t second = 0;; ++second) {
    const uint64_t done = std::min(second, written_max);
    if (done == keys || !wait.is_worthwhile({done, keys, done}, second * 1'000'000)) return second;
  }
}

TEST(FinalSnapshotWait, ASnapshotThatFitsTheLimitIsAwaited) {
  EXPECT_EQ(seconds_waited(/*extensible=*/false, 9), 9u);
}

TEST(FinalSnapshotWait, ASnapshotThatCannotFinishIsAbandonedEarly) {
  EXPECT_EQ(seconds_waited(/*extensible=*/false, 12), 3u);
}

TEST(FinalSnapshotWait, ASnapshotThatNeverBeginsIsAbandonedAtTheLimit) {
  EXPECT_EQ(seconds_waited(/*extensible=*/false, 12, 0), 10u);
}

TEST(FinalSnapshotWait, AnExtensibleWaitEndsOnlyWithoutProgress) {
  EXPECT_EQ(seconds_waited(/*extensible=*/true, 300), 300u);
  EXPECT_EQ(seconds_waited(/*extensible=*/true, 300, 50), 60u);
}

}  // namespace
}  // namespace raftkv::server
