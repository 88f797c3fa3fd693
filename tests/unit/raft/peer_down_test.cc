// Fast failover: what a follower does when its leader is reported down.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <vector>

#include "tests/unit/raft/cluster.h"

namespace raftkv::raft::test {
namespace {

constexpr uint64_t kStagger = kTimeout / 20;

// A node of three that has just heard its leader in term 1. Its log has one entry.
Host follower_of(NodeId leader, NodeId id) {
  Host host(options_for(id, kThree), kStart - kTimeout);
  host.tick_to(kStart);
  host.hears(leader, 1, append(0, 0, {1}));
  host.take_sent();
  return host;
}

bool grants_pre_vote(Host& host, NodeId candidate, Index last_index = 1) {
  host.take_sent();
  host.hears(candidate, 2, VoteRequest{.pre = true, .last_index = last_index, .last_term = 1});
  return host.take<VoteReply>().at(0).granted;
}

void report_down(Cluster& cluster, NodeId leader, const std::vector<NodeId>& followers) {
  for (const NodeId id : followers) cluster[id]->peer_down(leader);
}

TEST(PeerDown, AFollowerGrantsVotesOnceItsLeaderIsDown) {
  Host host = follower_of(1, 3);
  ASSERT_FALSE(grants_pre_vote(host, 2));
  host->peer_down(1);
  EXPECT_TRUE(grants_pre_vote(host, 2));
  host.hears(2, 2, VoteRequest{.last_index = 1, .last_term = 1});
  EXPECT_TRUE(host.take<VoteReply>().at(0).granted);
  EXPECT_GE(host->next_deadline(), host.now() + kTimeout) << "it would disturb the election";
}

TEST(PeerDown, AFollowerGrantsNoVoteUntilTheLeaseIsOver) {
  Host host = follower_of(1, 3);
  host.hears(1, 1, Heartbeat{.round = 1, .lease_us = kLease});
  host->peer_down(1);
  host.advance(kLease - 1);
  EXPECT_FALSE(grants_pre_vote(host, 2));
  host.hears(2, 2, VoteRequest{.last_index = 1, .last_term = 1});
  EXPECT_FALSE(host.take<VoteReply>().at(0).granted);
  host.advance(1);
  EXPECT_TRUE(grants_pre_vote(host, 2));
}

TEST(PeerDown, TheTurnsOfTheVotersBeginWhenTheLeaseIsOver) {
  Host host = follower_of(1, 3);
  host.hears(1, 1, Heartbeat{.round = 1, .lease_us = 5 * kStagger});
  host->peer_down(1);
  EXPECT_EQ(host->next_deadline(), kStart + 5 * kStagger + kStagger / 2 + kStagger);
}

TEST(PeerDown, AFollowerWithAShorterElectionTimeoutDoesNotCampaignWithinTheLease) {
  Host host = follower_of(1, 2);
  host.hears(1, 1, Heartbeat{.round = 1, .lease_us = 3 * kTimeout});
  EXPECT_EQ(host->next_deadline(), kStart + 3 * kTimeout);
  host.tick_to(kStart + 3 * kTimeout - 1);
  EXPECT_EQ(host->role(), Role::kFollower);
  host.advance_to_deadline();
  EXPECT_EQ(host->role(), Role::kPreCandidate);
}

TEST(PeerDown, AFalseReportDelaysTheNextLeaderByTheLeaseAndNoMore) {
  constexpr uint64_t kLongLease = 5 * kStagger;
  Cluster cluster(3, [](Options& options) { options.lease_us = options.id == 1 ? kLongLease : 0; });
  cluster.make_leader(1).run(kHeartbeat).isolate(1);
  report_down(cluster, 1, {2, 3});
  cluster.run(kStagger);
  ASSERT_TRUE(cluster[1]->lease_valid());
  EXPECT_EQ(cluster[2]->term(), cluster[1]->term());
  cluster.run(kLongLease);
  EXPECT_FALSE(cluster[1]->lease_valid());
  EXPECT_EQ(cluster[2]->role(), Role::kLeader);
}

TEST(PeerDown, AReportAboutAnotherNodeChangesNothing) {
  Host host = follower_of(1, 3);
  const MonotonicUs deadline = host->next_deadline();
  host->peer_down(2);
  EXPECT_EQ(host->next_deadline(), deadline);
  EXPECT_FALSE(grants_pre_vote(host, 2));
}

TEST(PeerDown, ARestartedNodeKeepsThePromiseThatItMayHaveMade) {
  Host host = follower_of(1, 3);
  host.restart();
  host.hears(1, 1, Heartbeat{.round = 1});  // the promise may have been to a later leader
  host->peer_down(1);
  EXPECT_FALSE(grants_pre_vote(host, 2));
}

TEST(PeerDown, AMessageOfTheLeaderCancelsTheReport) {
  Host host = follower_of(1, 3);
  host->peer_down(1);
  host.hears(1, 1, Heartbeat{.round = 1});
  EXPECT_GE(host->next_deadline(), host.now() + kTimeout);
  EXPECT_FALSE(grants_pre_vote(host, 2));
}

TEST(PeerDown, TheVotersTakeTurnsByTheirIds) {
  Host first = follower_of(1, 2);
  Host second = follower_of(1, 3);
  first->peer_down(1);
  second->peer_down(1);
  EXPECT_EQ(first->next_deadline(), kStart + kStagger / 2);
  EXPECT_EQ(second->next_deadline(), first->next_deadline() + kStagger);
  first.advance_to_deadline();
  EXPECT_EQ(first->role(), Role::kPreCandidate);
  EXPECT_EQ(first->next_deadline(), second->next_deadline() + kStagger);
}

TEST(PeerDown, EarlyPreVotesEndAfterOneTimeoutAndDoNotDelayTheTimer) {
  Host host = follower_of(1, 2);
  const MonotonicUs timer = host->next_deadline();
  host->peer_down(1);
  while (host->next_deadline() < kStart + kTimeout) host.advance_to_deadline();
  EXPECT_THAT(host.take<VoteRequest>(3), testing::SizeIs(10));
  EXPECT_EQ(host->next_deadline(), timer);
}

TEST(PeerDown, ANodeThatMayNotLeadOnlyVotes) {
  Host host = follower_of(1, 2);
  host->set_fitness(Fitness::kUnfit);
  host->peer_down(1);
  host.advance_to_deadline();
  EXPECT_EQ(host->role(), Role::kFollower);
  EXPECT_TRUE(grants_pre_vote(host, 3));
}

TEST(PeerDown, ACandidateWaitsForItsVotes) {
  Host host = follower_of(1, 2);
  host->peer_down(1);
  host.advance_to_deadline();
  host.hears(3, 2, VoteReply{.pre = true, .granted = true});
  ASSERT_EQ(host->role(), Role::kCandidate);
  EXPECT_GE(host->next_deadline(), host.now() + kTimeout);
}

TEST(PeerDown, AGrantedPreVotePostponesTheOwnTurn) {
  Host host = follower_of(1, 3);
  host->peer_down(1);
  host.tick_to(host->next_deadline() - 1);
  ASSERT_TRUE(grants_pre_vote(host, 2));
  EXPECT_EQ(host->next_deadline(), host.now() + 2 * kStagger);
}

TEST(PeerDown, OfTwoPreVotesThatCrossTheOneWithTheShorterLogOrTheHigherIdIsWithdrawn) {
  const auto role_after_granting = [](NodeId id, NodeId rival, Index rival_last_index) {
    Host host = follower_of(1, id);
    host->peer_down(1);
    host.advance_to_deadline();
    EXPECT_TRUE(grants_pre_vote(host, rival, rival_last_index));
    return host->role();
  };
  EXPECT_EQ(role_after_granting(2, 3, 1), Role::kPreCandidate);
  EXPECT_EQ(role_after_granting(3, 2, 1), Role::kFollower);
  EXPECT_EQ(role_after_granting(2, 3, 2), Role::kFollower);
}

TEST(PeerDown, TheFirstVoterLeadsAfterOneElection) {
  Cluster cluster(5);
  const Term term = cluster.make_leader(1)[1]->term();
  report_down(cluster.stop(1), 1, {2, 3, 4, 5});
  EXPECT_EQ(cluster.run(kStagger).leader(), 2U);
  EXPECT_EQ(cluster.run(4 * kTimeout)[2]->term(), term + 1);
}

TEST(PeerDown, TheNextVoterLeadsIfTheFirstHasAShorterLog) {
  Cluster cluster(3);
  cluster.make_leader(1).cut(1, 2);
  ASSERT_TRUE(cluster[1].propose("x"));
  report_down(cluster.settle().stop(1), 1, {2, 3});
  EXPECT_EQ(cluster.run(2 * kStagger).leader(), 3U);
}

TEST(PeerDown, APreVoteIsRepeatedForAVoterThatGetsItsReportLate) {
  Cluster cluster(3);
  cluster.make_leader(1).stop(1);
  cluster[3]->set_fitness(Fitness::kUnfit);
  report_down(cluster, 1, {2});
  ASSERT_EQ(cluster.run(3 * kStagger).leader(), 0U);
  report_down(cluster, 1, {3});
  EXPECT_EQ(cluster.run(2 * kStagger).leader(), 2U);
}

TEST(PeerDown, FalseReportsToAMinorityCauseNoElection) {
  Cluster cluster(5);
  const Term term = cluster.make_leader(1)[1]->term();
  report_down(cluster.cut(1, 2).cut(1, 3), 1, {2, 3});
  cluster.run(4 * kTimeout).heal().run(kTimeout);
  for (NodeId id = 1; id <= 5; id++) {
    EXPECT_EQ(cluster[id]->leader(), 1U);
    EXPECT_EQ(cluster[id]->term(), term);
  }
}

}  // namespace
}  // namespace raftkv::raft::test
