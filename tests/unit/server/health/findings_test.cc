#include "server/health/findings.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace raftkv::server {
namespace {

using testing::ElementsAre;
using testing::Field;
using testing::HasSubstr;
using testing::Not;
using testing::SizeIs;
using testing::StartsWith;

// The facts about a cluster of so many voters, as its leader, node 1, sees them.
ClusterStatus cluster_of(uint64_t nodes) {
  ClusterStatus cluster{.self = 1, .leader = 1};
  for (uint64_t id = 1; id <= nodes; ++id)
    cluster.members.push_back({.id = id, .report = NodeReport{}});
  return cluster;
}

void silence(ClusterStatus& cluster, std::initializer_list<uint64_t> ids, uint64_t seconds = 12) {
  for (uint64_t id : ids) {
    cluster.members[id - 1].answers = false;
    cluster.members[id - 1].silent_us = seconds * 1'000'000;
  }
}

Finding first(const ClusterStatus& cluster) {
  return findings(cluster).front();
}

TEST(Findings, TheSummaryHasTheAgesOfTheNewestAndOldestRestorePoints) {
  ClusterStatus cluster = cluster_of(3);
  cluster.backups.all = {{.location = "/b", .age_s = 19, .window_s = 600}};
  EXPECT_THAT(first(cluster).what,
              HasSubstr("newest restore point is 19 s old, and its oldest is 10 min old."));
}

TEST(Findings, AMaxmemoryThatDoesNotFitAMemberIsReportedWithTheSafeFigure) {
  ClusterStatus cluster = cluster_of(3);
  for (MemberStatus& member : cluster.members) {
    member.report->usable_bytes = uint64_t{4} << 30;
    member.report->memory_max_bytes = 900 << 20;
  }
  EXPECT_THAT(first(cluster).what, StartsWith("All is well"));
  cluster.members[2].report->usable_bytes = 1 << 30;
  EXPECT_THAT(first(cluster).what, HasSubstr("On n3, maxmemory is 900.00M, but only 742.00M"));
}

TEST(Findings, AConsumerGroupThatFallsBehindIsReported) {
  ClusterStatus cluster = cluster_of(3);
  cluster.change_streams = {{.rule = {.stream = "s", .bytes_max = 1000},
                             .bytes = 1001,
                             .events = 100,
                             .groups = 1,
                             .slowest_group = "g",
                             .backlog = 80,
                             .backlog_bytes = 799}};
  ChangeStreamStatus& stream = cluster.change_streams[0];
  EXPECT_THAT(first(cluster).what, StartsWith("All is well"));
  stream.backlog_bytes = 800;
  EXPECT_THAT(first(cluster).what, HasSubstr("'g' is 80 events behind on the change stream 's'"));
  stream.backlog_bytes = 1001;
  stream.rule.keep = true;
  EXPECT_THAT(first(cluster).what, HasSubstr("writes to matching keys are refused"));
  EXPECT_EQ(first(cluster).severity, Severity::kError);
  stream.oldest_pending = {.id = "5-1", .consumer = "'gone'", .idle_ms = 60'000};
  EXPECT_THAT(first(cluster).advice, HasSubstr("5-1, was delivered to the consumer 'gone'"));
  EXPECT_THAT(first(cluster).advice, HasSubstr("XAUTOCLAIM 's' 'g' CONSUMER 30000 0"));
  stream.backlog_bytes = 0;
  stream.dropped = 7;
  stream.dropped_age_s = 3599;
  EXPECT_THAT(first(cluster).what, HasSubstr("has dropped 7 unacknowledged events"));
  stream.groups = 0;
  EXPECT_THAT(first(cluster).what, StartsWith("All is well"));
  stream.groups = 1;
  stream.dropped_age_s = 3600;
  EXPECT_THAT(first(cluster).what, StartsWith("All is well"));
}

TEST(Findings, AVerySlowVoterIsNamedAndDoesNotCountAsASpare) {
  for (const auto& [speed, rule] :
       {std::pair(NodeSpeed{.sync_us = 900'000}, Rule::kDiskSlow),
        {{.quorum_round_trip_us = 300'000}, Rule::kLinkSlow},
        {{.cpu_wait_percent = 80, .quorum_round_trip_us = 300'000}, Rule::kCpuSlow}}) {
    for (const uint64_t nodes : {3, 5}) {
      ClusterStatus cluster = cluster_of(nodes);
      cluster.members[1].report->speed = speed;
      ASSERT_THAT(findings(cluster), ElementsAre(Field(&Finding::rule, rule)));
      EXPECT_EQ(first(cluster).node, 2u);
      EXPECT_THAT(first(cluster).what,
                  HasSubstr(nodes == 3 ? "Do not stop any node" : "One node can be stopped"));
      cluster.leader = 0;
      EXPECT_EQ(first(cluster).rule, rule);
    }
  }
}

TEST(Findings, ASlowDiskOfAnOlderReleaseDoesNotCountAsASpare) {
  ClusterStatus cluster = cluster_of(3);
  cluster.members[1].report->sync_p99_us = 900'000;
  EXPECT_EQ(first(cluster).rule, Rule::kDiskSlow);
  EXPECT_THAT(first(cluster).what, HasSubstr("Do not stop any node"));
}

TEST(Findings, AQuietClusterIsReportedInOneSentence) {
  EXPECT_THAT(findings(cluster_of(3)), SizeIs(1));
  EXPECT_EQ(first(cluster_of(3)).severity, Severity::kGood);
  EXPECT_EQ(
      first(cluster_of(3)).what,
      "All is well: n1 is the leader; 3 of 3 nodes are reachable. One node can be stopped safely.");
  EXPECT_EQ(first(cluster_of(5)).what,
            "All is well: n1 is the leader; 5 of 5 nodes are reachable. Two nodes can be stopped "
            "safely.");
  EXPECT_EQ(first(cluster_of(1)).what,
            "All is well: n1 is the leader and the only node. Stopping it will cause an outage.");
}

TEST(Findings, ANamedNodeReplacesItself) {
  ClusterStatus cluster = cluster_of(3);
  silence(cluster, {3});
  cluster.members[2].name = "kv-2";
  EXPECT_THAT(first(cluster).advice,
              HasSubstr("Its node name is kv-2. If its disk is lost, start the node"));
}

TEST(Findings, ASilentNodeIsNamedAndWhatMayStillFail) {
  ClusterStatus cluster = cluster_of(3);
  silence(cluster, {3});
  EXPECT_EQ(first(cluster).severity, Severity::kWarning);
  EXPECT_EQ(first(cluster).what,
            "n3 has not responded for 12 s. n1 is the leader; 2 of 3 nodes are reachable. Do not "
            "stop another node.");
  cluster = cluster_of(5);
  silence(cluster, {2}, 300);
  EXPECT_EQ(first(cluster).what,
            "n2 has not responded for 5 min. n1 is the leader; 4 of 5 nodes are reachable. One "
            "more node can be stopped safely.");
}

TEST(Findings, WithoutAMajorityItSaysWhomToStart) {
  ClusterStatus cluster = cluster_of(3);
  cluster.leader = 0;
  silence(cluster, {2, 3});
  EXPECT_EQ(first(cluster).severity, Severity::kError);
  EXPECT_EQ(first(cluster).what,
            "No quorum: n2 and n3 have not responded for 12 s. n1 cannot serve reads or writes.");
  EXPECT_THAT(first(cluster).advice, StartsWith("Start one of n2 and n3"));
  EXPECT_THAT(first(cluster).advice, HasSubstr("--force_new_cluster"));
  // A leader that has not noticed this yet can't write either.
  cluster.leader = 1;
  EXPECT_THAT(first(cluster).what, HasSubstr("No quorum"));
  cluster = cluster_of(2);
  silence(cluster, {2});
  EXPECT_THAT(first(cluster).advice, HasSubstr("Start n2,"));
}

TEST(Findings, AnElectionIsNoReasonToActUnlessItLasts) {
  ClusterStatus cluster = cluster_of(3);
  cluster.leader = 0;
  cluster.leaderless_us = 500'000;
  EXPECT_EQ(first(cluster).severity, Severity::kWarning);
  EXPECT_THAT(first(cluster).what, HasSubstr("electing"));
  cluster.leaderless_us = 7'000'000;
  EXPECT_EQ(first(cluster).severity, Severity::kError);
  EXPECT_THAT(first(cluster).what, HasSubstr("No leader for 7 s"));
}

TEST(Findings, ANodeThatAloneHearsNoLeaderDoesNotSpeakForTheOthers) {
  ClusterStatus cluster = cluster_of(3);
  cluster.leader = 0;
  cluster.leaderless_us = 7'000'000;
  silence(cluster, {2}, 7);
  cluster.members[2].report->leader = 2;
  EXPECT_EQ(first(cluster).severity, Severity::kWarning);
  EXPECT_EQ(first(cluster).what,
            "n1 has had no contact with the leader, n2, for 7 s. n1 cannot serve reads or writes.");
  cluster.members[2].report->leader = 0;
  EXPECT_THAT(first(cluster).what, HasSubstr("No leader for 7 s"));
}

TEST(Findings, ANodeThatOnlyTheLeaderMissesIsMissing) {
  ClusterStatus cluster = cluster_of(3);
  cluster.leader = 2;
  silence(cluster, {3}, 0);
  EXPECT_EQ(first(cluster).what,
            "n3 is not responding to the leader. n2 is the leader; 2 of 3 nodes are reachable. Do "
            "not stop another node.");
  EXPECT_EQ(first(cluster).advice, "Fix the network between n3 and n2.");
}

TEST(Findings, AllIsNotWellWhileWritesWait) {
  ClusterStatus cluster = cluster_of(3);
  NodeReport& leader = *cluster.members[0].report;
  leader.leader = 1;
  leader.write_wait_us = 2'900'000;
  EXPECT_EQ(first(cluster).severity, Severity::kGood);
  leader.write_wait_us = 22'000'000;
  EXPECT_EQ(first(cluster).severity, Severity::kError);
  EXPECT_EQ(first(cluster).what, "Writes are stalled: the oldest write has been waiting for 22 s.");
  EXPECT_THAT(first(cluster).advice, HasSubstr("a slow command"));
  cluster.members[1].behind = cluster.members[2].behind = 1;
  EXPECT_THAT(first(cluster).advice, HasSubstr("n2 and n3 have not persisted the write"));
  leader.pauses_writes = true;
  EXPECT_THAT(first(cluster).what, HasSubstr("n1 has paused all writes"));
  leader.long_script = true;
  EXPECT_THAT(first(cluster).advice, HasSubstr("SCRIPT KILL"));
  // What a node said of its writes before another one led.
  cluster.members[0].report->leader = 2;
  EXPECT_EQ(first(cluster).severity, Severity::kGood);
}

TEST(Findings, AllIsNotWellIfVotersDoNotHearEachOther) {
  ClusterStatus cluster = cluster_of(3);
  cluster.members[1].report->unreachable_peers = {3};
  cluster.members[2].report->unreachable_peers = {2};
  EXPECT_EQ(first(cluster).severity, Severity::kWarning);
  EXPECT_THAT(first(cluster).what, HasSubstr("n2 cannot reach n3; n3 cannot reach n2."));
  cluster.members[2].role = MemberRole::kLearner;
  EXPECT_EQ(first(cluster).severity, Severity::kGood) << "no election needs a learner";
  cluster.members[2].role = MemberRole::kVoter;
  silence(cluster, {3});
  EXPECT_THAT(findings(cluster),
              ElementsAre(Field(&Finding::what, HasSubstr("has not responded"))));
}

TEST(Findings, ANodeWithAFullDiskDoesNotMakeUpForAnother) {
  ClusterStatus cluster = cluster_of(5);
  cluster.members[2].report->disk_full = true;
  EXPECT_THAT(first(cluster).what, HasSubstr("One node can be stopped safely."));
  silence(cluster, {2});
  EXPECT_THAT(first(cluster).what, HasSubstr("Do not stop another node."));
}

TEST(Findings, AWarningAlsoSaysWhoLeadsAndWhetherANodeMayBeTakenDown) {
  ClusterStatus cluster = cluster_of(3);
  cluster.members[1].report->open_to_network = true;
  EXPECT_THAT(first(cluster).what, HasSubstr("mode is off. n1 is the leader; 3 of 3 nodes are "
                                             "reachable. One node can be stopped safely."));
  cluster.members[1].report->unreachable_peers = {3};
  EXPECT_THAT(first(cluster).what, HasSubstr("Do not stop any node."));
  cluster = cluster_of(4);
  cluster.members[3].report->loading = true;
  EXPECT_THAT(first(cluster).what, HasSubstr("Do not stop any node."));
  cluster.members[3].role = MemberRole::kLearner;
  EXPECT_THAT(first(cluster).what, HasSubstr("One node can be stopped safely."));
}

TEST(Findings, NoNodeMayBeStoppedWhileAFutureVoterCatchesUp) {
  ClusterStatus cluster = cluster_of(4);
  cluster.members[3].role = MemberRole::kLearner;
  cluster.members[3].awaits_promotion = true;
  EXPECT_THAT(first(cluster).what, HasSubstr("Do not stop any node."));
}

TEST(Findings, AMemberHasLoadedOnlyOnceItHasReplayedTheLog) {
  ClusterStatus cluster = cluster_of(5);
  for (MemberStatus& member : cluster.members) member.report->applied = 7;
  cluster.members[1].report.reset();
  cluster.members[2].report->applied = 0;
  cluster.members[3].report->loading = true;
  cluster.members[4].behind_s = 60;
  EXPECT_EQ(loaded_members(cluster), std::set<uint64_t>{1});
}

TEST(Findings, LearnersDoNotCount) {
  ClusterStatus cluster = cluster_of(4);
  cluster.members[3].role = MemberRole::kLearner;
  EXPECT_THAT(first(cluster).what, HasSubstr("One node can be stopped safely."));
  silence(cluster, {4});
  EXPECT_EQ(first(cluster).what,
            "n4, a learner, has not responded for 12 s. n1 is the leader; 3 of 3 voters are "
            "reachable, but the learner is not. One node can be stopped safely.");
}

TEST(Findings, TheSummaryNamesTheLearnerThatLacksTheLeast) {
  ClusterStatus cluster = cluster_of(5);
  cluster.members[3].role = cluster.members[4].role = MemberRole::kLearner;
  cluster.members[3].behind = 30;
  cluster.members[4].behind = 12;
  EXPECT_EQ(first(cluster).what,
            "All is well: n1 is the leader; 3 of 3 voters and 2 of 2 learners are reachable. n5 is "
            "12 log entries behind. One node can be stopped safely.");
}

TEST(Findings, AReplacementWaitsForTheLearnerAndNotForTheOldVoter) {
  ClusterStatus cluster = cluster_of(4);
  cluster.members[3].role = MemberRole::kLearner;
  silence(cluster, {3, 4});
  cluster.members[2].last_error = {PeerError::Code::kNotListening, 0, "connection refused"};
  const auto all = findings(cluster);
  ASSERT_THAT(all, SizeIs(2));
  EXPECT_THAT(all[0].what,
              StartsWith("n4, a learner, has not responded for 12 s. n1 is the leader; 2 of 3"));
  EXPECT_EQ(all[1].advice, "Restart n3, unless n4 is replacing it.");
}

TEST(Findings, OnlyANodeThatIsKnownToBeDownIsSimplyStarted) {
  ClusterStatus cluster = cluster_of(3);
  silence(cluster, {3});
  cluster.members[2].last_error = {PeerError::Code::kNotListening, 0, "connection refused"};
  EXPECT_THAT(first(cluster).advice, StartsWith("Restart n3."));
  cluster.members[2].last_error = peer_failure("no connection in time");
  EXPECT_THAT(first(cluster).advice, StartsWith("If n3 is running, check that its peer port"));
}

TEST(Findings, ADiskThatHangsIsTheCauseWhateverFollowsFromIt) {
  ClusterStatus cluster = cluster_of(3);
  cluster.members[2].report->disk_wait_us = 6'000'000;
  const auto only_the_disk = ElementsAre(
      Field(&Finding::what, HasSubstr("The disk on n3 is hung: no write has completed for 6 s.")));
  cluster.members[2].behind_s = 42;
  EXPECT_THAT(findings(cluster), only_the_disk);
  EXPECT_THAT(first(cluster).what, HasSubstr("Do not stop any node."));
  cluster.leader = 0;
  EXPECT_THAT(findings(cluster), only_the_disk) << "it has stepped down";
  cluster.leader = 1;
  silence(cluster, {3}, 0);
  EXPECT_THAT(findings(cluster), only_the_disk)
      << "it can't store the new term, so it does not reply";
  silence(cluster, {3}, 12);
  EXPECT_EQ(first(cluster).rule, Rule::kSilent) << "its last report is out of date";
}

TEST(Findings, AFullDiskExplainsWhyANodeDoesNotAnswerTheLeader) {
  ClusterStatus cluster = cluster_of(3);
  cluster.members[2].report->disk_full = true;
  silence(cluster, {3}, 0);
  EXPECT_THAT(findings(cluster), ElementsAre(Field(&Finding::rule, Rule::kDiskFull)));
  silence(cluster, {3}, 12);
  EXPECT_EQ(first(cluster).rule, Rule::kSilent) << "its last report is out of date";
}

TEST(Findings, FullDisksExplainWhyThereIsNoLeaderIfNoQuorumHasSpace) {
  ClusterStatus cluster = cluster_of(3);
  cluster.leader = 0;
  cluster.leaderless_us = 7'000'000;
  cluster.members[1].report->disk_full = true;
  EXPECT_EQ(first(cluster).rule, Rule::kLeader);
  cluster.members[2].report->disk_full = true;
  EXPECT_EQ(first(cluster).severity, Severity::kError);
  EXPECT_THAT(first(cluster).what,
              StartsWith("The disk on n2 is full or nearly full. There is no leader"));
}

TEST(Findings, DeletedFilesExplainWhyThereIsNoLeader) {
  ClusterStatus cluster = cluster_of(1);
  cluster.leader = 0;
  cluster.leaderless_us = 7'000'000;
  cluster.members[0].report = {.disk_full = true, .files_lost = true};
  EXPECT_THAT(findings(cluster), ElementsAre(Field(&Finding::rule, Rule::kLostData)));
  EXPECT_THAT(first(cluster).advice, StartsWith("Do not restart the node"));
}

TEST(Findings, TheFullDiskOfTheLeaderExplainsWhyABackupSeemsLate) {
  ClusterStatus cluster = cluster_of(3);
  cluster.backups.all = {{.location = "/backups", .max_age_s = 60, .age_s = 600}};
  EXPECT_EQ(first(cluster).rule, Rule::kBackup);
  cluster.members[0].report->disk_full = true;
  EXPECT_THAT(findings(cluster), ElementsAre(Field(&Finding::rule, Rule::kDiskFull)));
}

TEST(Findings, AFullDiskExplainsWhyANodeIsBehind) {
  ClusterStatus cluster = cluster_of(3);
  cluster.members[2].report->disk_full = true;
  cluster.members[2].behind_s = 42;
  EXPECT_THAT(findings(cluster), ElementsAre(Field(&Finding::rule, Rule::kDiskFull)));
  EXPECT_THAT(first(cluster).what, HasSubstr("Do not stop any node."));
}

TEST(Findings, ASilentNodeIsNamedIfTheOthersCannotElectALeader) {
  ClusterStatus cluster = cluster_of(3);
  cluster.leader = 0;
  cluster.leaderless_us = 7'000'000;
  cluster.members[0].report->disk_full = true;
  silence(cluster, {2});
  EXPECT_THAT(findings(cluster), ElementsAre(Field(&Finding::rule, Rule::kDiskFull),
                                             Field(&Finding::rule, Rule::kSilent)));
}

TEST(Findings, AFailedHandshakeHasItsOwnAdvice) {
  ClusterStatus cluster = cluster_of(3);
  silence(cluster, {3});
  cluster.members[2].last_error =
      peer_refusal("we refuse it: its data directory was replaced", "replace the node");
  EXPECT_THAT(first(cluster).what,
              StartsWith("n3 is running, but the peer handshake fails (we refuse it: its data "
                         "directory was replaced). n1 is the leader"));
  EXPECT_EQ(first(cluster).advice, "Replace the node.");
  cluster.members[2].last_error = peer_refusal("two nodes claim the id 1");
  EXPECT_THAT(first(cluster).advice, StartsWith("The nodes will reconnect"));
  cluster.members[2].last_error = peer_refusal("another secret", "give both the same");
  silence(cluster, {2});
  EXPECT_THAT(first(cluster).what, StartsWith("No quorum: n3 is running, but"));
  EXPECT_EQ(first(cluster).advice, "Give both the same.");
}

TEST(Findings, WithoutAMajorityALostDirectoryCannotBeReplaced) {
  ClusterStatus cluster = cluster_of(3);
  cluster.leader = 0;
  silence(cluster, {2, 3});
  cluster.members[1].last_error = {PeerError::Code::kLostData, 2};
  EXPECT_THAT(
      first(cluster).what,
      StartsWith("No quorum: n2 has lost its data directory, and n3 has not responded for 12 s."));
  EXPECT_THAT(first(cluster).advice, StartsWith("Start n3. If the original data directory of n2"));
  cluster.members[2].last_error = {PeerError::Code::kLostData, 3};
  EXPECT_THAT(first(cluster).what,
              StartsWith("No quorum: n2 and n3 have lost their data directories."));
  EXPECT_THAT(first(cluster).advice, HasSubstr("--force_new_cluster' on n1"));
  cluster.members[2].last_error = peer_refusal("another secret", "give both the same");
  EXPECT_EQ(first(cluster).advice, "Give both the same.") << "that brings the majority back";
}

TEST(Findings, ANewNodeAtTheAddressOfAMemberIsToReplaceIt) {
  ClusterStatus cluster = cluster_of(3);
  silence(cluster, {3});
  cluster.members[2].address = "c:7001";
  cluster.members[2].peer_address = "c:17001";
  cluster.members[2].last_error = {PeerError::Code::kOtherNode, 4};
  EXPECT_THAT(first(cluster).what,
              StartsWith("n4 is waiting to join at n3's address. n1 is the leader"));
  EXPECT_THAT(first(cluster).advice,
              HasSubstr("members replace --id 3 --new_id 4 --client c:7001 --peer c:17001"));
  silence(cluster, {2});
  EXPECT_EQ(first(cluster).rule, Rule::kMajority) << "a replacement needs a quorum";
  cluster.members[1].answers = true;
  cluster.members[2].last_error = {PeerError::Code::kOtherNode, 2};
  EXPECT_EQ(first(cluster).rule, Rule::kRefused) << "n2 is a member";
}

TEST(Findings, ASilenceOfLessThanASecondHasNoDuration) {
  ClusterStatus cluster = cluster_of(3);
  silence(cluster, {3}, 0);
  cluster.members[2].last_error = {PeerError::Code::kNotListening, 0, "connection refused"};
  EXPECT_THAT(first(cluster).what, StartsWith("n3 has not responded (connection refused)."));
}

TEST(Findings, OnlyWithALeaderTheMembersAreBeingChanged) {
  ClusterStatus cluster = cluster_of(3);
  cluster.changing = true;
  EXPECT_EQ(findings(cluster).back().rule, Rule::kChanging);
  cluster.leader = 0;
  EXPECT_THAT(findings(cluster), ElementsAre(Field(&Finding::rule, Rule::kLeader)));
}

TEST(Findings, AFounderSaysWhichNodeToStart) {
  ClusterStatus cluster = cluster_of(3);
  cluster.awaited_founders = "n3";
  EXPECT_THAT(first(cluster).advice, Not(HasSubstr("Start n")));
  cluster.members[2].last_error = {PeerError::Code::kNotListening, 0, "connection refused"};
  EXPECT_THAT(first(cluster).advice, StartsWith("Start n3. "));
}

TEST(Findings, ANodeThatLoadsIsNotElecting) {
  ClusterStatus cluster = cluster_of(1);
  cluster.leader = 0;
  cluster.members[0].report->loading = true;
  for (const uint64_t seconds : {0, 40}) {
    cluster.leaderless_us = seconds * 1'000'000;
    EXPECT_THAT(findings(cluster), SizeIs(1));
    EXPECT_EQ(first(cluster).what,
              "n1 is loading its data. There is no leader, so reads and writes are unavailable.");
    EXPECT_THAT(first(cluster).advice,
                StartsWith("Wait for loading to finish. To see the progress"));
  }
  cluster = cluster_of(3);
  cluster.leader = 0;
  cluster.members[0].report->loading = true;
  EXPECT_EQ(first(cluster).rule, Rule::kLeader) << "the others can be elected";
}

TEST(Findings, ANonMemberGetsOnlyThatFinding) {
  ClusterStatus cluster = cluster_of(0);
  cluster.own_state = MembershipState::kWaiting;
  EXPECT_THAT(findings(cluster),
              ElementsAre(Field(&Finding::what, HasSubstr("is waiting to be added"))));
  cluster.own_state = MembershipState::kRemoved;
  EXPECT_THAT(findings(cluster), ElementsAre(Field(&Finding::severity, Severity::kError)));
}

TEST(Findings, TheGravestComesFirst) {
  ClusterStatus cluster = cluster_of(3);
  silence(cluster, {2});
  cluster.members[2].report->loading = true;
  cluster.members[0].report->disk_full = true;
  const auto all = findings(cluster);
  ASSERT_THAT(all, SizeIs(3));
  EXPECT_THAT(all[0].what, HasSubstr("The disk on n1 is full or nearly full: writes are refused."));
  EXPECT_THAT(all[1].what, HasSubstr("n2 has not responded"));
  EXPECT_THAT(all[2].what, HasSubstr("n3 is loading"));
}

TEST(Findings, AFullDiskWithFreeSpaceSuggestsAQuota) {
  ClusterStatus cluster = cluster_of(3);
  NodeReport& report = *cluster.members[0].report;
  report.disk_full = true;
  report.needed_bytes = 2 << 20;
  report.free_bytes = 1 << 20;
  EXPECT_THAT(findings(cluster).at(0).advice, HasSubstr("once 2.00M of disk space is free"));
  EXPECT_THAT(findings(cluster).at(0).advice, HasSubstr("Enlarge the disk"));
  report.free_bytes = 3 << 20;
  const std::string advice = findings(cluster).at(0).advice;
  EXPECT_THAT(advice, HasSubstr("3.00M free, so a disk quota"));
  EXPECT_THAT(advice, HasSubstr("Raise the limit"));
  EXPECT_THAT(advice, testing::Not(HasSubstr("Enlarge the disk")));
}

TEST(Findings, NotesLeaveTheClusterHealthy) {
  ClusterStatus cluster = cluster_of(4);
  cluster.members[0].report->release = "0.1.0";
  cluster.members[1].report->release = "0.2.0";
  const auto all = findings(cluster);
  ASSERT_THAT(all, SizeIs(3));
  EXPECT_EQ(all[0].severity, Severity::kGood);
  EXPECT_THAT(all[1].what, HasSubstr("4 voters tolerates no more"));
  EXPECT_EQ(all[2].what, "n1 is running release 0.1.0, but n2 is running 0.2.0.");
}

// The findings about a cluster of three, without those that say that all is well.
struct FindingsOfThree : testing::Test {
  FindingsOfThree() { cluster.now_s = 1'700'000'000; }
  NodeReport& told(uint64_t id) { return *cluster.members[id - 1].report; }
  // The only finding, without the words on who leads.
  Finding only() {
    std::vector<Finding> all = findings(cluster);
    std::erase_if(all, [](const Finding& one) { return one.severity == Severity::kGood; });
    EXPECT_THAT(all, SizeIs(1));
    if (all.empty()) return {};
    all[0].what = all[0].what.substr(0, all[0].what.find(" n1 is the leader; "));
    return all[0];
  }

  ClusterStatus cluster = cluster_of(3);
};

TEST_F(FindingsOfThree, ANodeThatStaysBehindIsNamedHoweverFewTheEntriesAre) {
  cluster.members[1].behind = 3;
  cluster.members[1].behind_s = 10;
  EXPECT_THAT(findings(cluster), SizeIs(1));
  cluster.members[1].behind_s = 42;
  EXPECT_EQ(only().what, "n2 is 3 log entries and 42 s behind.");
  EXPECT_EQ(only().rule, Rule::kBehind);
  EXPECT_EQ(only().node, 2);
  cluster.members[1] = {.id = 2, .behind = 200'000, .report = NodeReport{}};
  EXPECT_EQ(only().what, "n2 is 200000 log entries behind.");
}

TEST_F(FindingsOfThree, TheClockThatDiffersFromMostIsNamed) {
  for (uint64_t id = 1; id <= 3; ++id) told(id).wall_us = 1;
  cluster.members[0].clock_us = 0;
  cluster.members[1].clock_us = 100'000;
  cluster.members[2].clock_us = 2'300'000;
  EXPECT_EQ(only().what, "n3's clock is 2.2 s ahead of n2's clock.");
  // What n1 sees if its own clock is wrong.
  cluster.members[1].clock_us = 9'000'000;
  cluster.members[2].clock_us = 9'010'000;
  EXPECT_EQ(only().what, "n1's clock is 9.0 s behind n2's clock.");
  // An older release does not send the time of its clock.
  told(1).wall_us = 0;
  EXPECT_THAT(findings(cluster), SizeIs(1));
}

TEST_F(FindingsOfThree, TheClustersTimeIsWrongIfAQuorumOfClocksSaysSo) {
  for (uint64_t id = 1; id <= 3; ++id) told(id).wall_us = 1;
  cluster.clock_skew_us = 60'000'000;
  EXPECT_THAT(only().what,
              testing::StartsWith("The cluster's time is 60 s ahead of the voters' clocks"));
  EXPECT_THAT(only().advice, HasSubstr("RAFT.RESETCLOCK CONFIRM"));
  EXPECT_THAT(only().advice, HasSubstr("Otherwise, correct the clocks"));
  cluster.members[1].clock_us = cluster.members[2].clock_us = 60'000'000;
  EXPECT_EQ(only().what, "n1's clock is 60.0 s behind n2's clock.");
}

TEST_F(FindingsOfThree, SettingsThatDifferAreReportedWithTheirValues) {
  for (uint64_t id = 1; id <= 3; ++id) told(id).settings = {{"maxclients", "10000"}};
  EXPECT_THAT(findings(cluster), SizeIs(1));
  told(2).settings["maxclients"] = "500";
  EXPECT_EQ(only().what,
            "The setting maxclients differs between nodes: 10000 on n1 and n3, 500 on n2.");
  EXPECT_EQ(only().severity, Severity::kNote);
  EXPECT_THAT(only().advice, HasSubstr("each node uses its own"));
  told(2).settings = {{"maxclients", "10000"}, {"max_entry_bytes", "1"}};
  told(3).settings["max_entry_bytes"] = "2";
  EXPECT_THAT(only().advice, HasSubstr("the leader's value takes precedence"));
  told(3).settings.erase("max_entry_bytes");
  // A release that does not know a setting does not count as different.
  told(2).settings.clear();
  EXPECT_THAT(findings(cluster), SizeIs(1));
  for (uint64_t id = 1; id <= 3; ++id) {
    told(id).settings = {{"requirepass", id == 3 ? "(none)" : "(not shown)"}};
  }
  EXPECT_EQ(only().severity, Severity::kWarning) << "a failover would lock clients out";
}

TEST_F(FindingsOfThree, MemoryIsJudgedByTheMemberThatHasLeast) {
  told(1).memory_bytes = 950;
  told(1).memory_max_bytes = 4000;
  EXPECT_THAT(findings(cluster), SizeIs(1));
  told(3).memory_max_bytes = 1000;
  EXPECT_EQ(only().what, "The dataset uses 950B of the 1000B allowed by maxmemory on n3.");
  EXPECT_EQ(only().severity, Severity::kWarning);
  told(1).memory_bytes = 1000;
  EXPECT_THAT(only().what, HasSubstr("writes that need more memory are refused"));
  EXPECT_EQ(only().severity, Severity::kError);
  told(3).settings["maxmemory-policy"] = "allkeys-lru";
  EXPECT_THAT(findings(cluster), SizeIs(1)) << "a cache is meant to be full";
}

TEST_F(FindingsOfThree, TheMemberThatLowersMaxmemoryIsNamedEvenIfItIsALearnerThatIsDown) {
  for (uint64_t id = 1; id <= 3; ++id) {
    told(id).wall_us = 1;
    told(id).memory_max_bytes = 1000;
  }
  told(3).memory_max_bytes = 990;
  EXPECT_THAT(findings(cluster), SizeIs(1));
  told(3).memory_max_bytes = 500;
  const std::string what = only().what;
  EXPECT_EQ(what,
            "The maxmemory setting on n3 limits the dataset to 500B on all nodes, although n1 and "
            "n2 would allow 1000B.");
  cluster.members[2].role = MemberRole::kLearner;
  cluster.members[2].answers = false;
  EXPECT_THAT(findings(cluster), testing::Contains(testing::Field(&Finding::what, what)));
}

TEST_F(FindingsOfThree, ARefusedWriteIsAnErrorOnlyIfSmallWritesAreRefusedToo) {
  told(1).memory_bytes = 500;
  told(1).memory_max_bytes = 1000;
  told(1).lacks_memory = true;
  EXPECT_THAT(only().what,
              HasSubstr("500B of the 1000B allowed by maxmemory on n1. A command was just"));
  EXPECT_EQ(only().severity, Severity::kWarning);
  told(1).memory_bytes = 990;
  EXPECT_EQ(only().severity, Severity::kError);
  told(1).settings["maxmemory-policy"] = "allkeys-lru";
  EXPECT_EQ(only().severity, Severity::kWarning);
  told(1).settings["maxmemory-policy"] = "volatile-lru";
  EXPECT_EQ(only().severity, Severity::kError);
}

TEST_F(FindingsOfThree, VotersThatShareAMachineFailTogether) {
  told(1).machine = "a";
  told(2).machine = "b";
  told(3).machine = "c";
  EXPECT_THAT(findings(cluster), SizeIs(1));
  told(3).machine = "b";
  EXPECT_EQ(
      only().what,
      "n2 and n3 run on the same machine. If that machine fails, writes will be unavailable.");
  told(1).machine = "b";
  EXPECT_THAT(only().what, HasSubstr("All voters run on the same machine"));
  // In a cluster of five, two voters may fail.
  cluster = cluster_of(5);
  told(1).machine = told(2).machine = "a";
  EXPECT_THAT(findings(cluster), SizeIs(1));
  told(3).machine = "a";
  EXPECT_EQ(only().rule, Rule::kOneMachine);
}

TEST_F(FindingsOfThree, NodesThatAreOpenToTheirNetworkAreReportedInOneSentence) {
  for (uint64_t id = 1; id <= 3; ++id) told(id).open_to_network = true;
  EXPECT_THAT(only().what, HasSubstr("n1, n2 and n3 allow anyone on their network to read"));
  EXPECT_EQ(only().severity, Severity::kWarning);
}

TEST_F(FindingsOfThree, NodesWithTheSameLimitOnOpenFilesShareANote) {
  for (uint64_t id = 1; id <= 3; ++id) {
    told(id).clients_max_by_fd_limit = 768;
    told(id).settings["maxclients"] = "10000";
  }
  EXPECT_EQ(
      only().what,
      "The open-file limit on n1, n2 and n3 allows only 768 clients, but maxclients is 10000.");
}

TEST_F(FindingsOfThree, EachTroubleOfANodeHasARule) {
  const auto rule_of = [this](auto set) {
    cluster.members[1].report = NodeReport{};
    set(told(2));
    const Finding finding = only();
    EXPECT_EQ(finding.node, 2);
    EXPECT_THAT(finding.what, HasSubstr("n2"));
    EXPECT_NE(finding.advice, "");
    return rule_name(finding.rule);
  };
  EXPECT_EQ(rule_of([](NodeReport& n2) { n2.disk_full = true; }), "disk-full");
  EXPECT_EQ(rule_of([](NodeReport& n2) { n2.free_bytes = 500 << 20; }), "disk-space");
  EXPECT_THAT(only().what, HasSubstr("below the warning threshold of 1.00G"));
  EXPECT_EQ(rule_of([](NodeReport& n2) { n2.sync_minute_p99_us = 30'000; }), "disk-slow");
  EXPECT_EQ(rule_of([](NodeReport& n2) { n2.snapshot_error = "no room"; }), "snapshot");
  EXPECT_EQ(rule_of([](NodeReport& n2) {
              n2.log_bytes = uint64_t{5} << 30;
              n2.snapshot_log_bytes = uint64_t{1} << 30;
            }),
            "snapshot");
  EXPECT_EQ(rule_of([](NodeReport& n2) {
              n2.resident_bytes = 950;
              n2.usable_bytes = 1000;
            }),
            "process-memory");
  EXPECT_EQ(rule_of([](NodeReport& n2) {
              n2.clients = 95;
              n2.settings["maxclients"] = "100";
            }),
            "clients");
  EXPECT_EQ(rule_of([](NodeReport& n2) { n2.open_to_network = true; }), "open");
  EXPECT_EQ(rule_of([](NodeReport& n2) {
              n2.clients_max_by_fd_limit = 768;
              n2.settings["maxclients"] = "10000";
            }),
            "open-files");
  EXPECT_EQ(rule_of([](NodeReport& n2) { n2.repairing = true; }), "repairing");
  EXPECT_EQ(rule_of([](NodeReport& n2) { n2.differed_s = 1'699'990'000; }), "differed");
  told(2) = {.differed_s = 1'600'000'000};
  EXPECT_THAT(findings(cluster), SizeIs(1)) << "that is long ago";
}

TEST(Findings, WhyANodeIsSilentIsReportedIfItIsKnown) {
  ClusterStatus cluster = cluster_of(3);
  silence(cluster, {3});
  cluster.members[2].last_error = {PeerError::Code::kNotListening, 0, "connection refused"};
  EXPECT_THAT(first(cluster).what,
              HasSubstr("n3 has not responded for 12 s (connection refused). n1 is the leader"));
  EXPECT_EQ(first(cluster).node, 3);
}

TEST(NodeReport, SurvivesARoundTrip) {
  const NodeReport cluster{.release = "0.1.0",
                           .http = "127.0.0.1:8001",
                           .uptime_s = 1,
                           .applied = 2,
                           .commit = 3,
                           .free_bytes = 4,
                           .memory_bytes = 5,
                           .loading = true,
                           .disk_full = true,
                           .commands = 6,
                           .median_us = 7,
                           .p99_us = 8,
                           .sync_p99_us = 9,
                           .followers = {{2, 10}, {3, 11}},
                           .wall_us = 12,
                           .sync_minute_p99_us = 13,
                           .memory_max_bytes = 14,
                           .resident_bytes = 15,
                           .usable_bytes = 16,
                           .clients = 17,
                           .log_bytes = 18,
                           .snapshot_log_bytes = 19,
                           .differed_s = 20,
                           .open_to_network = true,
                           .repairing = true,
                           .machine = "0f8d",
                           .snapshot_error = "no room",
                           .proxy_error = "it refuses us",
                           .proxy_lacks_secret = true,
                           .clients_max_by_fd_limit = 21,
                           .settings = {{"read_mode", "lease"}, {"timeout", "0"}},
                           .leader = 22,
                           .write_wait_us = 23,
                           .pauses_writes = true,
                           .lacks_memory = true,
                           .long_script = true,
                           .unreachable_peers = {24, 25},
                           .disk_wait_us = 26,
                           .replica_problem = "it lags",
                           .rolled_back = true,
                           .tls_expiring_authority = "CN=ca",
                           .tls_missing_host = "n1",
                           .files_lost = true,
                           .needed_bytes = 28,
                           .disk_contents = "1.00G in log",
                           .keys = 27,
                           .errors = 0};
  const std::string note = encode_node_report(cluster);
  EXPECT_EQ(decode_node_report(note), cluster);
  // Another kind of message, and one that is cut off.
  EXPECT_EQ(decode_node_report("\x01" + note.substr(1)), std::nullopt);
  EXPECT_EQ(decode_node_report(std::string_view(note).substr(0, note.size() - 1)), std::nullopt);
  EXPECT_EQ(decode_node_report(""), std::nullopt);
}

}  // namespace
}  // namespace raftkv::server
