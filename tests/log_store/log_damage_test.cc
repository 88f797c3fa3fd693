// What every log store does with damaged entries: it reports them, and discards them when it is
// told to. Also what the store remembers of a discarded log until it has the entries again.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "tests/log_store/log_contract.h"

namespace raftkv::storage {
namespace {

using testing::ElementsAre;
using testing::IsEmpty;

using DamagedStore = LogStoreContract;

INSTANTIATE_TEST_SUITE_P(Stores, DamagedStore, all_stores(), name_of_store);

TEST_P(DamagedStore, ADamagedEntryIsReportedAndNothingIsChanged) {
  start();
  fill(store(), 9);
  write(store(), Write().append(membership_entry(10, 1, 70)).append(11, 1));
  world_->damage_and_restart(4);
  for (int life = 0; life < 3; ++life) {
    const auto refused = store().recover();
    ASSERT_FALSE(refused);
    ASSERT_TRUE(store().damage());
    EXPECT_EQ(refused.error().text, store().damage()->text);
    EXPECT_THAT(refused.error().text, testing::HasSubstr("log entry 4"));
    EXPECT_EQ(refused.error().code, ErrorCode::kCorruption);
    EXPECT_EQ(store().damage()->membership, membership(70)) << "it stands behind the damage";
    world_->restart();
  }
}

TEST_P(DamagedStore, AnIntactLogReportsNoDamage) {
  start();
  fill(store(), 3);
  world_->reopen();
  EXPECT_FALSE(store().damage());
}

TEST_P(DamagedStore, ADamagedLogThatIsGivenUpRemembersItsVoteAndHowFarItWent) {
  start();
  fill(store(), 9);
  write(store(), Write().hard_state(5, 3, 8));
  const raft::RecoveredState recovered = give_up_damaged(4);
  EXPECT_EQ(recovered.repair_until, 9);
  EXPECT_EQ(recovered.first_index, 1);
  EXPECT_EQ(recovered.last_index, 0);
  EXPECT_EQ(recovered.hard_state, (raft::HardState{.term = 5, .vote = 3, .commit = 0}));
  EXPECT_THAT(contents(store(), recovered).entries, IsEmpty());
  EXPECT_FALSE(store().damage());
}

TEST_P(DamagedStore, ADamagedLogBeginsBehindTheNewestSnapshot) {
  start();
  fill(store(), 9);
  write(store(), Write().hard_state(1, 1, 8).compact(6, 1, 5));
  const raft::RecoveredState recovered = give_up_damaged(8);
  EXPECT_EQ(recovered.snapshot, snapshot(6, 1));
  EXPECT_EQ(recovered.first_index, 7);
  EXPECT_EQ(recovered.last_index, 6);
  EXPECT_EQ(recovered.base_term, 1);
  EXPECT_EQ(recovered.last_time_us, time_of(6));
  EXPECT_EQ(recovered.repair_until, 9);
  EXPECT_EQ(recovered.hard_state.commit, 6);
}

TEST_P(DamagedStore, WhatWasLostIsRememberedUntilTheLogHasReachedItAgain) {
  start();
  fill(store(), 9);
  give_up_damaged(9);
  EXPECT_EQ(world_->reopen().repair_until, 9) << "an emptied log lost its memory";
  for (raft::Index index = 1; index <= 8; ++index) {
    write(store(), Write().append(index, 1, "again"));
    const raft::RecoveredState recovered = world_->reopen();
    EXPECT_EQ(recovered.repair_until, 9);
    EXPECT_EQ(recovered.lost_term, 1);
    EXPECT_EQ(recovered.last_index, index);
  }
  write(store(), Write().append(9, 1, "again"));
  EXPECT_EQ(world_->reopen().repair_until, 0);
  write(store(), Write().append(4, 3));
  EXPECT_EQ(world_->reopen().repair_until, 0) << "what was once reached was not lost";
}

// The log of a later leader has all entries that were committed before.
TEST_P(DamagedStore, AShorterLogOfALaterTermCompletesTheRepair) {
  start();
  fill(store(), 9);
  give_up_damaged(9);
  write(store(), Write().append(1, 1, "again"));
  EXPECT_EQ(world_->reopen().repair_until, 9);
  write(store(), Write().append(2, 2, "later"));
  EXPECT_EQ(world_->reopen().repair_until, 0);
}

TEST_P(DamagedStore, AnInstalledSnapshotMayCoverWhatWasLost) {
  start();
  fill(store(), 9);
  give_up_damaged(2);
  write(store(), Write().install(8, 1));
  EXPECT_EQ(world_->reopen().repair_until, 9);
  write(store(), Write().install(9, 1));
  EXPECT_EQ(world_->reopen().repair_until, 0);
}

TEST_P(DamagedStore, DamageDuringARepairKeepsTheRecordOfTheLoss) {
  start();
  fill(store(), 9);
  give_up_damaged(2);
  write(store(), Write().append(1, 1).append(2, 1).append(3, 1));
  const raft::RecoveredState recovered = give_up_damaged(3);
  EXPECT_EQ(recovered.repair_until, 9);
  EXPECT_EQ(recovered.lost_term, 1);
  EXPECT_EQ(recovered.last_index, 0);
}

TEST_P(DamagedStore, ADiscardedLogIsEmptyFromItsBeginningAndRemembersWhatItHeld) {
  start();
  fill(store(), 9);
  write(store(), Write().hard_state(4, 2, 9).compact(8, 1, 6));
  world_->reopen();
  const auto discarded = store().discard_log(Discard::kAll);
  ASSERT_TRUE(discarded) << discarded.error();
  const auto again = store().recover();
  ASSERT_TRUE(again) << again.error();
  for (const raft::RecoveredState& recovered : {*again, world_->reopen()}) {
    EXPECT_EQ(recovered.repair_until, 9);
    EXPECT_EQ(recovered.first_index, 1);
    EXPECT_EQ(recovered.last_index, 0);
    EXPECT_EQ(recovered.snapshot.index, 0);
    EXPECT_EQ(recovered.hard_state, (raft::HardState{.term = 4, .vote = 2, .commit = 0}));
  }
  EXPECT_THAT(store().snapshots(), IsEmpty());
  write(store(), Write().append(1, 5, "anew"));
  EXPECT_THAT(log(), ElementsAre(describe(entry(1, 5, "anew"))));
}

}  // namespace
}  // namespace raftkv::storage
