// A node whose log was damaged. Until it has again what it may have acknowledged, it must not help
// to elect a leader without these entries.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "tests/unit/raft/cluster.h"

namespace raftkv::raft::test {
namespace {

using testing::SizeIs;

// Node 1 had entries 1 to 3 and has lost them.
Host damaged() {
  Host host(options_for(1, kThree), kStart, {1, 1, 2}, {.term = 2, .vote = 0, .commit = 2});
  host.disk().lose_log();
  host.restart();
  EXPECT_TRUE(host->status().repairing);
  EXPECT_EQ(host->last_index(), 0U);
  return host;
}

// The last lost entry had index 3 and term 2.
TEST(Repair, VotesAsIfItStillHadWhatItLost) {
  Term term = 5;
  const auto votes_for_a_log_to = [&term](Index index, Term last_term) {
    Host host = damaged();
    host.advance(2 * kTimeout);
    bool granted = true;
    for (const bool pre : {true, false}) {
      host.take_sent();
      host.hears(2, term, VoteRequest{.pre = pre, .last_index = index, .last_term = last_term});
      granted = granted && host.take<VoteReply>(2).at(0).granted;
    }
    EXPECT_EQ(host->term(), term) << "terms spread in any case";
    EXPECT_EQ(host->status().vote, granted ? 2U : 0U);
    return granted;
  };
  EXPECT_FALSE(votes_for_a_log_to(0, 0));
  EXPECT_FALSE(votes_for_a_log_to(9, 1));
  EXPECT_FALSE(votes_for_a_log_to(2, 2));
  EXPECT_TRUE(votes_for_a_log_to(3, 2));
  EXPECT_TRUE(votes_for_a_log_to(1, 3));
}

TEST(Repair, OfHalfALogIsNotForgottenByAVote) {
  Host host = damaged();
  host.hears(2, 3, append(0, 0, {1, 1}));
  host.advance(2 * kTimeout);
  host.take_sent();
  host.hears(3, 9, VoteRequest{.last_index = 2, .last_term = 1});
  EXPECT_FALSE(host.take<VoteReply>(3).at(0).granted) << "as much as is back, but not all";
}

TEST(Repair, DoesNotCampaign) {
  Host host = damaged();
  for (int i = 0; i < 5; i++) {
    host.advance_to_deadline();
    EXPECT_EQ(host->role(), Role::kFollower);
  }
  EXPECT_EQ(host.take_sent().size(), 0U);
  host.hears(2, 2, Heartbeat{.round = 1});
  host.hears(2, 2, TimeoutNow{});
  EXPECT_EQ(host->role(), Role::kFollower) << "not even on its leader's word";
}

TEST(Repair, OfAGroupOfOneWaits) {
  Host host(options_for(1, {1}), kStart, {1, 1}, {.term = 1, .vote = 1, .commit = 2});
  host.disk().lose_log();
  host.restart();
  host.advance(10 * kTimeout);
  EXPECT_EQ(host->role(), Role::kFollower);
}

TEST(Repair, AnswersAppendsTruthfully) {
  Host host = damaged();
  host.hears(2, 2, append(3, 2, {2}));
  const AppendReply refusal = host.take<AppendReply>(2).at(0);
  EXPECT_FALSE(refusal.accepted);
  EXPECT_EQ(refusal.hint_index, 0U);
  host.hears(2, 2, append(0, 0, {1, 1}));
  EXPECT_EQ(host.take<AppendReply>(2).at(0).match, 2U);
}

TEST(Repair, TakesACommitIndexBeyondItsLogAsFarAsItGoes) {
  Host host = damaged();
  host.hears(2, 2, append(0, 0, {1, 1}));
  host.hears(2, 2, Heartbeat{.commit = 3, .round = 1});
  EXPECT_EQ(host->commit_index(), 2U);
}

TEST(Repair, EndsWhenTheLostEndIsDurableAgain) {
  Host host = damaged();
  host.hears(2, 3, append(0, 0, {1, 1}));
  EXPECT_TRUE(host->status().repairing);
  host.set_autosync(false);
  host.hears(2, 3, append(2, 1, {2}));
  EXPECT_TRUE(host->status().repairing) << "there, but not durable";
  host.sync();
  EXPECT_FALSE(host->status().repairing);
  host.set_autosync(true);
  host.advance(2 * kTimeout);
  host.take_sent();
  host.hears(3, 9, VoteRequest{.last_index = 9, .last_term = 4});
  EXPECT_TRUE(host.take<VoteReply>(3).at(0).granted);
}

// The entries that were lost and are missing in the leader's log were never committed. The repair
// ends although nothing follows the new leader's first entry.
TEST(Repair, EndsWithAShorterLogOfALaterTerm) {
  Host host = damaged();
  host.hears(2, 3, append(0, 0, {1}));
  EXPECT_TRUE(host->status().repairing);
  host.hears(2, 3, append(1, 1, {3}, 2));
  EXPECT_FALSE(host->status().repairing);
  EXPECT_EQ(host->last_index(), 2U);
  host.advance_to_deadline();
  EXPECT_EQ(host->role(), Role::kPreCandidate);
}

TEST(Repair, EndsWithASnapshotThatReachesFarEnough) {
  Host host = damaged();
  host.hears(2, 3, Heartbeat{.round = 1});
  ASSERT_TRUE(host.restore(snapshot_of(2, 1, members(kThree))));
  EXPECT_TRUE(host->status().repairing);
  ASSERT_TRUE(host.restore(snapshot_of(3, 2, members(kThree))));
  EXPECT_FALSE(host->status().repairing);
}

TEST(Repair, ContinuesAfterARestart) {
  Host host = damaged();
  host.hears(2, 3, append(0, 0, {1, 1}));
  host.restart();
  EXPECT_TRUE(host->status().repairing);
  EXPECT_EQ(host->last_index(), 2U);
}

TEST(Repair, ANodeWithAnOldCopyOfItsLogNeitherAnswersNorVotes) {
  Options options = options_for(1, kThree);
  options.aborts_if_rolled_back = false;
  Host host(options, kStart, {1, 1}, {.term = 1, .vote = 0, .commit = 0});
  host.hears(2, 1, Heartbeat{.commit = 3, .round = 1});
  EXPECT_TRUE(host->status().rolled_back);
  EXPECT_TRUE(host.take<HeartbeatReply>(2).empty());
  host.hears(3, 2, Heartbeat{.commit = 0, .round = 1});
  EXPECT_EQ(host->status().term, 1U);
  EXPECT_TRUE(host->status().rolled_back);
}

TEST(RepairDeathTest, UndetectedLogLossIsFatal) {
  Host host(options_for(1, kThree), kStart, {1, 1}, {.term = 1, .vote = 0, .commit = 0});
  EXPECT_DEATH(host.hears(2, 1, Heartbeat{.commit = 3, .round = 1}), "the disk lost it");
}

// The term has not changed, so the leader believes that its follower still has all entries.
TEST(Repair, ALeaderNoticesThatItsFollowerLostItsLog) {
  Cluster cluster(3);
  const NodeId leader = cluster.elect();
  const NodeId hurt = leader % 3 + 1;
  for (int i = 0; i < 5; i++) ASSERT_TRUE(cluster[leader].propose("x"));
  cluster.run(kHeartbeat);
  const Term term = cluster[leader]->term();
  cluster[hurt].disk().lose_log();
  cluster.restart(hurt);
  EXPECT_TRUE(cluster[hurt]->status().repairing);
  cluster.run(4 * kHeartbeat);
  EXPECT_FALSE(cluster[hurt]->status().repairing);
  EXPECT_THAT(cluster[hurt].commands(), SizeIs(5));
  EXPECT_EQ(cluster[leader]->term(), term);
  EXPECT_TRUE(cluster[leader]->is_leader());
}

TEST(Repair, ALeaderSendsASnapshotToAFollowerThatLostItsLog) {
  Cluster cluster(3);
  const NodeId leader = cluster.elect();
  const NodeId hurt = leader % 3 + 1;
  for (int i = 0; i < 5; i++) ASSERT_TRUE(cluster[leader].propose("x"));
  cluster.run(kHeartbeat);
  cluster[leader].compact();
  cluster[hurt].disk().lose_log();
  cluster.restart(hurt);
  cluster.run(4 * kHeartbeat);
  EXPECT_FALSE(cluster[hurt]->status().repairing);
  EXPECT_EQ(cluster[hurt]->snapshot_index(), cluster[leader]->snapshot_index());
}

TEST(Repair, OfAMajorityIsDoneByTheOneThatHasEverything) {
  Cluster cluster(3);
  const NodeId whole = cluster.elect();
  for (int i = 0; i < 5; i++) ASSERT_TRUE(cluster[whole].propose("x"));
  cluster.run(kHeartbeat);
  for (NodeId id = 1; id <= 3; id++) {
    if (id != whole) cluster[id].disk().lose_log();
    cluster.restart(id);
  }
  EXPECT_EQ(cluster.elect(), whole);
  cluster.run(4 * kHeartbeat);
  for (NodeId id = 1; id <= 3; id++) {
    EXPECT_FALSE(cluster[id]->status().repairing);
    EXPECT_THAT(cluster[id].commands(), SizeIs(5));
  }
}

// Two nodes have lost an entry that they had acknowledged, and the third one never had it.
TEST(Repair, OfAMajorityWaitsForWhatWasAcknowledged) {
  Cluster cluster(3);
  const NodeId leader = cluster.elect();
  const NodeId behind = leader % 3 + 1;
  cluster.stop(behind);
  ASSERT_TRUE(cluster[leader].propose("acknowledged"));
  cluster.settle();
  for (NodeId id = 1; id <= 3; id++) {
    if (id != behind) cluster[id].disk().lose_log();
    cluster.restart(id);
  }
  cluster.resume(behind);
  EXPECT_EQ(cluster.elect(), 0U);
}

// An entry is on the leader and on one follower, which loses it. That follower must not elect the
// third node, which has never had the entry.
TEST(Repair, WhatWasAcknowledgedIsNotVotedAway) {
  Cluster cluster(3);
  const NodeId leader = cluster.elect();
  const NodeId hurt = leader % 3 + 1;
  const NodeId behind = hurt % 3 + 1;
  cluster.stop(behind);
  ASSERT_TRUE(cluster[leader].propose("acknowledged"));
  cluster.settle();
  ASSERT_THAT(cluster[leader].commands(), SizeIs(1));
  cluster.stop(leader);
  cluster[hurt].disk().lose_log();
  cluster.restart(hurt);
  cluster.resume(behind);
  EXPECT_EQ(cluster.elect(), 0U) << "the entry is on the stopped node only";
  cluster.resume(leader);
  ASSERT_NE(cluster.elect(), 0U);
  cluster.run(4 * kHeartbeat);
  for (NodeId id = 1; id <= 3; id++) {
    EXPECT_THAT(cluster[id].commands(), testing::ElementsAre("acknowledged"));
    EXPECT_FALSE(cluster[id]->status().repairing);
  }
}

}  // namespace
}  // namespace raftkv::raft::test
