#include "server/health/preferred_leader.h"

#include <gtest/gtest.h>

#include <functional>
#include <utility>

namespace raftkv::server {
namespace {

// Node 1 leads, and the election timeout is 400 ms.
class LeaderPriority : public testing::Test {
 protected:
  LeaderPriority() {
    for (const uint64_t priority : {50, 60, 70}) {
      cluster_.members.push_back(
          {.id = cluster_.members.size() + 1, .report = NodeReport{.leader_priority = priority}});
    }
  }

  // The successor, and after how many seconds it was chosen; zeros if none was within an hour.
  using Choice = std::pair<uint64_t, uint64_t>;
  Choice next_choice(const std::function<void(uint64_t second)>& each_second = [](uint64_t) {}) {
    for (uint64_t second = 0; second < 3600; ++second) {
      each_second(second);
      now_us_ += 1'000'000;
      if (const uint64_t id = preferred_.successor(cluster_, options_, now_us_).id)
        return {id, second};
    }
    return {};
  }

  ClusterStatus cluster_{.self = 1, .leader = 1};
  PreferredLeader preferred_;
  PreferredLeader::Options options_{.election_timeout_us = 400'000};
  uint64_t now_us_ = 0;
};

TEST_F(LeaderPriority, TheHighestTakesOverAfterTenSeconds) {
  EXPECT_EQ(next_choice(), Choice(3, 10));
}

TEST_F(LeaderPriority, ALeaderStaysAmongEquals) {
  cluster_.members[0].report->leader_priority = 70;
  EXPECT_EQ(next_choice(), Choice());
}

TEST_F(LeaderPriority, AnUnhealthyVoterIsPassedOver) {
  const MemberStatus healthy = cluster_.members[2];
  const std::function<void(MemberStatus&)> troubles[] = {
      [](MemberStatus& n3) { n3.role = MemberRole::kLearner; },
      [](MemberStatus& n3) { n3.answers = false; },
      [](MemberStatus& n3) { n3.silent_us = 2'000'000; },
      [](MemberStatus& n3) { n3.behind_s = 2; },
      [](MemberStatus& n3) { n3.report.reset(); },
      [](MemberStatus& n3) { n3.report->fitness = raft::Fitness::kImpaired; },
      [](MemberStatus& n3) { n3.report->hangs_for_us = 1; },
      [](MemberStatus& n3) { n3.report->link_flaps = true; },
      [](MemberStatus& n3) { n3.report->loading = true; },
      [](MemberStatus& n3) { n3.report->repairing = true; },
      [](MemberStatus& n3) { n3.report->disk_full = true; },
      [](MemberStatus& n3) { n3.report->disk_wait_us = 400'000; },
      [](MemberStatus& n3) { n3.report->unreachable_peers = {2}; }};
  for (const auto& trouble : troubles) {
    trouble(cluster_.members[2] = healthy);
    EXPECT_EQ(next_choice().first, 2u) << &trouble - troubles;
  }
}

TEST_F(LeaderPriority, ANodeRatesOnlyItsOwnSpeed) {
  for (MemberStatus& member : cluster_.members) member.report->loading = true;
  EXPECT_EQ(rate_fitness(cluster_).at(1), raft::Fitness::kFit);
  EXPECT_EQ(rate_fitness(cluster_).at(2), raft::Fitness::kImpaired);
  cluster_.members[0].report->link_flaps = true;
  EXPECT_EQ(rate_fitness(cluster_).at(1), raft::Fitness::kSlow);
}

TEST_F(LeaderPriority, VotersThatComeAndGoAreNeverChosen) {
  const auto flap = [this](uint64_t second) {
    cluster_.members[1].answers = cluster_.members[2].answers = second % 10 != 0;
  };
  EXPECT_EQ(next_choice(flap), Choice());
}

TEST_F(LeaderPriority, OnlyAnUndisturbedLeaderTransfersLeadership) {
  cluster_.leader = 2;
  EXPECT_EQ(next_choice(), Choice());
  cluster_.leader = 1;
  cluster_.changing = true;
  EXPECT_EQ(next_choice(), Choice());
  cluster_.changing = false;
  cluster_.members[0].report->pauses_writes = true;
  EXPECT_EQ(next_choice(), Choice());
}

TEST_F(LeaderPriority, RepeatedHandOversBecomeRareUntilAnHourHasPassedWithoutOne) {
  for (const uint64_t seconds : {10, 20, 40, 80, 160, 320, 640, 640}) {
    EXPECT_EQ(next_choice(), Choice(3, seconds));
  }
  now_us_ += PreferredLeader::kBackoffResetUs;
  EXPECT_EQ(next_choice(), Choice(3, 10));
}

class SlowLeader : public LeaderPriority {
 protected:
  static constexpr NodeSpeed kSlowSpeeds[] = {
      {.sync_us = 900'000}, {.cpu_wait_percent = 60}, {.quorum_round_trip_us = 300'000}};

  SlowLeader() {
    for (MemberStatus& member : cluster_.members) member.report = NodeReport{.speed = NodeSpeed{}};
  }
  NodeReport& node(uint64_t id) { return *cluster_.members[id - 1].report; }
};

TEST_F(SlowLeader, HandsOverToAFastVoterWithBackoff) {
  uint64_t seconds = 4;
  for (const NodeSpeed& speed : kSlowSpeeds) {
    node(1).speed = speed;
    node(2).speed = kSlowSpeeds[0];
    EXPECT_EQ(next_choice(), Choice(3, seconds *= 2));
  }
  options_.replaces_slow_leader = false;
  EXPECT_EQ(next_choice(), Choice());
}

TEST_F(SlowLeader, StaysIfAllAreSlowOrTheOthersAreUnknown) {
  for (const NodeSpeed& speed : kSlowSpeeds) {
    node(1).speed = node(2).speed = speed;
    node(3).speed.reset();
    EXPECT_EQ(next_choice(), Choice());
  }
}

TEST_F(SlowLeader, StaysIfItsLoadIsTheCause) {
  node(1).speed = {.cpu_wait_percent = 60, .quorum_round_trip_us = 90'000, .cpu_is_busy = true};
  EXPECT_EQ(next_choice(), Choice());
  node(1).speed = {.quorum_round_trip_us = 90'000, .network_is_busy = true};
  EXPECT_EQ(next_choice(), Choice());
}

TEST_F(SlowLeader, ThatIsThrottledHandsOverOnlyToAMuchLargerQuota) {
  node(1).speed = {.cpu_wait_percent = 60, .cpu_is_busy = true, .cpu_quota_percent = 15};
  node(2).speed = node(3).speed = NodeSpeed{.cpu_quota_percent = 15};
  EXPECT_EQ(next_choice(), Choice());
  node(3).speed = NodeSpeed{};
  EXPECT_EQ(next_choice().first, 3u);
}

TEST_F(SlowLeader, APriorityOutweighsDistanceButNoFault) {
  node(3).leader_priority = 1;
  for (const NodeSpeed& speed : kSlowSpeeds) {
    node(3).speed = speed;
    EXPECT_EQ(next_choice(), Choice());
  }
  node(3).speed = {.quorum_round_trip_us = 70'000};
  EXPECT_EQ(next_choice().first, 3u);
  cluster_.self = cluster_.leader = 3;
  EXPECT_EQ(next_choice(), Choice());
}

}  // namespace
}  // namespace raftkv::server
