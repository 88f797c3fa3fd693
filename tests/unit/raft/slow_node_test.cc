// Elections and transfers with slow disks and links, and the fitness to lead.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <set>

#include "tests/unit/raft/cluster.h"

namespace raftkv::raft::test {
namespace {

constexpr uint64_t kSlowSync = 1'900 * kMs;

// Node 2 of three, campaigning in term 1. Its own vote is not durable yet.
Host syncing_candidate() {
  Host host(options_for(2, kThree), kStart);
  host.set_autosync(false);
  host.advance_to_deadline();
  host.hears(1, 1, VoteReply{.pre = true, .granted = true});
  host.take_sent();
  return host;
}

// The same node after a slow sync, when its campaign has timed out.
Host slow_pre_candidate() {
  Host host = syncing_candidate();
  host.advance(kSlowSync);
  host.sync();
  host.advance(2 * (kTimeout + kSlowSync));
  host.take_sent();
  EXPECT_EQ(host->role(), Role::kPreCandidate);
  return host;
}

TEST(SlowNode, NeitherStartsNorAnswersAPreVoteWhileItSyncsItsVote) {
  Host host = syncing_candidate();
  host.advance(kSlowSync);
  host.hears(3, 2, VoteRequest{.pre = true});
  EXPECT_THAT(host.take_sent(), testing::IsEmpty());
  host.sync();
  EXPECT_GE(host->next_deadline(), host.now() + kTimeout + kSlowSync);
}

TEST(SlowNode, ALateVoteElectsALeaderThatAllowsForLateReplies) {
  Host host = syncing_candidate();
  host.sync();
  host.advance(2 * kTimeout);
  ASSERT_EQ(host->role(), Role::kPreCandidate);
  host.hears(3, 1, VoteReply{.granted = true});
  host.advance(2 * kTimeout);
  EXPECT_EQ(host->role(), Role::kLeader);
  host.advance(kTimeout);
  EXPECT_EQ(host->role(), Role::kFollower);
}

TEST(SlowNode, OfTwoCrossingPreVotesOneIsWithdrawn) {
  Host host(options_for(2, kThree), kStart);
  host.advance_to_deadline();
  host.hears(3, 1, VoteRequest{.pre = true});
  EXPECT_EQ(host->role(), Role::kPreCandidate);
  host.hears(1, 1, VoteRequest{.pre = true});
  EXPECT_EQ(host->role(), Role::kFollower);
}

TEST(SlowNode, AWithdrawnPreVoteIsNotRepeatedWhileTheRivalSyncsItsVote) {
  Host host = slow_pre_candidate();
  for (const Term next : {2U, 3U}) {
    host.hears(1, next, VoteRequest{.pre = true});
    ASSERT_NE(host->role(), Role::kPreCandidate);
    EXPECT_GE(host->next_deadline(), host.now() + kTimeout + kSlowSync) << "before term " << next;
    host.hears(3, next, VoteRequest{});
    host.advance(kSlowSync);
    host.sync();
    host.advance(2 * (kTimeout + kSlowSync));
    ASSERT_EQ(host->role(), Role::kPreCandidate);
  }
}

// Node 1 receives nothing, so it repeats its pre-vote forever. The replies of node 3 are late.
TEST(SlowNode, ARivalThatCannotWinDoesNotPreventAnElection) {
  constexpr int kStepsPerTimeout = 10;
  constexpr int kRoundTripSteps = 25;
  Host host = slow_pre_candidate();
  std::set<int> grant_steps;
  for (int step = 0; step < 100 * kStepsPerTimeout && host->term() == 1; ++step) {
    if (!host.take<VoteRequest>(3).empty()) grant_steps.insert(step + kRoundTripSteps);
    if (step % (2 * kStepsPerTimeout) == 0) host.hears(1, 2, VoteRequest{.pre = true});
    if (grant_steps.contains(step)) host.hears(3, 2, VoteReply{.pre = true, .granted = true});
    host.advance(kTimeout / kStepsPerTimeout);
  }
  EXPECT_EQ(host->term(), 2U);
}

TEST(SlowNode, ATransferWaitsForTheSyncsOfItsTarget) {
  Cluster cluster(3);
  cluster.make_leader(1)[2].set_autosync(false);
  ASSERT_TRUE(cluster[1].propose("a"));
  ASSERT_TRUE(cluster[1]->transfer(2));
  for (const char* write : {"the entry", "the vote"}) {
    cluster.run(kSlowSync);
    ASSERT_EQ(cluster[1]->status().transfer_target, 2U) << write;
    cluster[2].sync();
  }
  EXPECT_EQ(cluster.settle().leader(), 2U);
}

TEST(SlowNode, ATransferToAHungDiskEnds) {
  Cluster cluster(3);
  cluster.make_leader(1)[2].set_autosync(false);
  ASSERT_TRUE(cluster[1].propose("a"));
  ASSERT_TRUE(cluster[1]->transfer(2));
  cluster.run(Options().timeout_with_syncs_us(3) + kHeartbeat);
  EXPECT_TRUE(cluster[1].propose("b"));
  cluster[1]->set_ratings({{2, cluster[2]->status().fitness}});
  ASSERT_TRUE(cluster[1]->transfer(2));
  EXPECT_TRUE(cluster.run(kTimeout + kHeartbeat)[1].propose("c")) << "the hang is known by now";
}

TEST(SlowNode, ALeaderSurvivesAWriteThatTakesThreeOfItsUsualSyncs) {
  Cluster cluster(3);
  cluster.make_leader(1)[1].set_autosync(false);
  for (const uint64_t syncs : {1, 3, 4}) {
    ASSERT_TRUE(cluster[1].propose("a"));
    EXPECT_EQ(cluster.run(syncs * kSlowSync)[1]->is_leader(), syncs <= 3);
    cluster[1].sync();
  }
}

TEST(SlowNode, ASoleVoterRemainsTheLeaderWhileItsDiskHangs) {
  Host host(options_for(1, {1}), kStart);
  host.pump();
  host.set_autosync(false);
  ASSERT_TRUE(host.propose("a"));
  host.advance(10 * kSlowSync);
  EXPECT_TRUE(host->is_leader());
}

TEST(SlowNode, KnowsForHowLongItsDiskHasFinishedNoWrite) {
  Host host(options_for(1, {1}), kStart);
  host.pump();
  host.set_autosync(false);
  host.advance(kSlowSync);
  EXPECT_EQ(host->status().disk_wait_us, 0U) << "it has nothing to write";
  ASSERT_TRUE(host.propose("a") && host.propose("b"));
  host.advance(kSlowSync);
  EXPECT_EQ(host->status().disk_wait_us, kSlowSync);
  host.sync(1);
  EXPECT_EQ(host->status().disk_wait_us, 0U) << "it is busy, but makes progress";
}

TEST(SlowNode, AProbeRevealsAHungDiskOnAnIdleNode) {
  Cluster cluster(3);
  cluster.make_leader(1)[2].set_autosync(false);
  EXPECT_EQ(cluster.run(2 * kSlowSync)[2]->status().fitness, Fitness::kFit);
  cluster[2]->probe_disk();
  EXPECT_EQ(cluster.run(2 * kSlowSync)[2]->status().fitness, Fitness::kUnfit);
}

TEST(FitnessToLead, AFitNodeIsElectedFirst) {
  for (uint64_t seed = 0; seed < 40; ++seed) {
    Cluster cluster(3, [seed](Options& options) { options.random_seed = seed; });
    cluster.make_leader(1).stop(1);
    if (seed % 2 == 0) {
      cluster[2]->set_ratings({{2, Fitness::kSlow}});
    } else {
      cluster[2]->set_fitness(Fitness::kImpaired);
    }
    if (seed < 20) {
      for (const NodeId id : {2, 3}) cluster[id]->peer_down(1);
    }
    EXPECT_TRUE(cluster.run(5 * kTimeout)[3]->is_leader()) << seed;
  }
}

TEST(FitnessToLead, AnImpairedNodeLeadsIfNoOtherCanButAnUnfitNodeNever) {
  Cluster cluster(3);
  cluster.make_leader(1).stop(1);
  for (const NodeId id : {2, 3}) cluster[id]->set_fitness(Fitness::kUnfit);
  const Term term = cluster[2]->term();
  EXPECT_EQ(cluster.run(20 * kTimeout)[2]->term(), term);
  cluster[2]->set_fitness(Fitness::kImpaired);
  EXPECT_TRUE(cluster.run(5 * kTimeout)[2]->is_leader());
}

TEST(FitnessToLead, ACandidateThatBecomesUnfitDoesNotTakeOffice) {
  Host host = syncing_candidate();
  host.sync();
  host->set_fitness(Fitness::kUnfit);
  host.hears(3, 1, VoteReply{.granted = true});
  EXPECT_FALSE(host->is_leader());
}

TEST(FitnessToLead, ATransferGoesToASlowNodeOnlyIfTheOthersDecline) {
  for (const Fitness third : {Fitness::kFit, Fitness::kImpaired}) {
    Cluster cluster(3);
    cluster.make_leader(1)[3]->set_fitness(third);
    for (const NodeId id : kThree) cluster[id]->set_ratings({{2, Fitness::kSlow}});
    ASSERT_TRUE(cluster[1]->transfer(0));
    EXPECT_EQ(cluster.run(kHeartbeat).leader(), third == Fitness::kFit ? 3U : 2U);
  }
}

}  // namespace
}  // namespace raftkv::raft::test
