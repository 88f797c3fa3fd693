#include "server/health/monitor.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "server/health/event_watch.h"
#include "tests/support/fake_host.h"

namespace raftkv::server {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;
using testing::SizeIs;

constexpr uint64_t kSecond = 1'000'000;

struct MonitorTest : testing::Test {
  void pass(uint64_t us) {
    host.monotonic_us_field += us;
    host.wall_us_field += us;
    monitor.tick(host.monotonic_us_field);
  }
  // Gives the monitor the facts that node `from` sends.
  void hear(uint64_t from, const NodeReport& report) {
    monitor.on_side_message(from, encode_node_report(report));
  }

  test::FakeHost host;
  ProcessStatus process;
  std::vector<std::pair<uint64_t, std::string>> sent;
  HealthMonitor monitor{host, process, "127.0.0.1:8001", [this](uint64_t to, std::string note) {
                          sent.emplace_back(to, std::move(note));
                        }};
};

TEST_F(MonitorTest, ReportsToEachOtherMemberTwiceASecond) {
  pass(kSecond / 2);
  sent.clear();
  for (int i = 0; i < 4; ++i) pass(kSecond / 2);
  EXPECT_THAT(sent, SizeIs(8));
  EXPECT_EQ(sent[0].first, 2);
  EXPECT_EQ(sent[1].first, 3);
  EXPECT_EQ(decode_node_report(sent[0].second)->http, "127.0.0.1:8001");
}

TEST_F(MonitorTest, ProbesAnIdleDiskAndReportsItAfterThreeSlowSyncs) {
  for (int second = 0; second < 12; ++second) {
    EXPECT_FALSE(monitor.needs_disk_probe());
    pass(kSecond);
  }
  for (int sync = 0; sync < 3; ++sync) {
    EXPECT_TRUE(monitor.needs_disk_probe());
    EXPECT_EQ(monitor.own().speed->sync_us, 0u);
    ++process.syncs;
    process.sync_us += 900'000;
    pass(kSecond);
    pass(kSecond);
  }
  EXPECT_EQ(decode_node_report(sent.back().second)->speed->sync_us, 900'000u);
}

TEST_F(MonitorTest, OnlyLongWaitsForACpuCount) {
  for (const uint64_t timeslices : {1000, 10}) {
    for (int second = 0; second < 5; ++second) {
      process.cpu.runnable_us += 600'000;
      process.cpu.running_us += 150'000;
      process.cpu.timeslices += timeslices;
      pass(kSecond);
    }
    EXPECT_EQ(monitor.own().speed->cpu_wait_percent, timeslices == 10 ? 60u : 0u);
    EXPECT_EQ(monitor.own().speed->cpu_is_busy, timeslices == 10) << "15% of the available 40%";
  }
}

TEST_F(MonitorTest, CountsWhatTheLastSecondBrought) {
  pass(kSecond);
  host.stats_field.commands_processed += 500;
  process.replies.add(3000);
  pass(kSecond);
  const Sample& sample = monitor.history().samples().back();
  EXPECT_EQ(sample.commands, 500);
  EXPECT_NEAR(static_cast<double>(sample.p99_us), 3000, 600);
  // CONFIG RESETSTAT resets the counters.
  host.stats_field.reset();
  pass(kSecond);
  EXPECT_EQ(monitor.history().samples().back().commands, 0);
  EXPECT_EQ(monitor.history().samples().back().p99_us, 0);
}

TEST_F(MonitorTest, CountsTheErrorsOfAllNodesButNoRedirects) {
  pass(kSecond);
  host.stats_field.errors = {{"MOVED", 50}, {"WRONGTYPE", 1}};
  hear(2, {.errors = 4});
  pass(kSecond + 1000);
  EXPECT_EQ(monitor.own().errors, 1U) << "a single error is not rounded away";
  EXPECT_EQ(monitor.history().samples().back().errors, 5);
  pass(kSecond);
  EXPECT_EQ(monitor.own().errors, 0U);
}

TEST_F(MonitorTest, ContinuesMeasuringWhenTheClockIsSetBack) {
  for (int i = 0; i < 5; ++i) pass(kSecond);
  host.wall_us_field -= 3 * kSecond;
  pass(kSecond);
  EXPECT_THAT(monitor.history().samples(), SizeIs(3)) << "those of the future are forgotten";
  EXPECT_EQ(monitor.history().samples().back().second, host.wall_us_field / kSecond);
}

TEST_F(MonitorTest, AFollowerShowsWhatTheLeaderMeasures) {
  host.lead(2);
  pass(kSecond);
  hear(2, {.commands = 70, .median_us = 5, .p99_us = 9, .followers = {{1, 0}, {3, 44}}});
  hear(3, {.commands = 30, .p99_us = 1000});
  pass(kSecond);
  const Sample& sample = monitor.history().samples().back();
  EXPECT_EQ(sample.leader, 2);
  EXPECT_EQ(sample.commands, 100);
  EXPECT_EQ(sample.p99_us, 9);
  EXPECT_EQ(sample.behind, 44);
  EXPECT_EQ(monitor.cluster().members[2].behind, 44);
}

TEST_F(MonitorTest, AMemberThatSendsNoReportIsSilent) {
  host.lead(2);
  pass(kSecond);
  hear(3, {});
  EXPECT_TRUE(monitor.cluster().members[2].answers);
  pass(kSecond);
  EXPECT_TRUE(monitor.cluster().members[2].answers);
  pass(kSecond);
  EXPECT_FALSE(monitor.cluster().members[2].answers);
  EXPECT_EQ(monitor.cluster().members[2].silent_us, 2 * kSecond);
  EXPECT_TRUE(monitor.cluster().members[1].answers) << "this node hears it as its leader";
}

TEST_F(MonitorTest, ANewMemberIsSilentOnlySinceItWasAdded) {
  pass(kSecond);
  pass(40 * kSecond);
  host.members_field.push_back(host.members_field.back());
  host.members_field.back().id = 4;
  pass(kSecond);
  pass(6 * kSecond);
  EXPECT_EQ(monitor.cluster().members.back().silent_us, 6 * kSecond);
}

TEST_F(MonitorTest, ALateReportDoesNotPutAClockBack) {
  pass(kSecond);
  const uint64_t now_us = host.wall_us_field;
  hear(2, {.wall_us = now_us + 3 * kSecond});
  hear(2, {.wall_us = now_us + kSecond});
  EXPECT_EQ(monitor.cluster().members[1].clock_us, 3 * static_cast<int64_t>(kSecond));
  for (int i = 0; i < 8; ++i) hear(2, {.wall_us = now_us - kSecond});
  EXPECT_EQ(monitor.cluster().members[1].clock_us, -static_cast<int64_t>(kSecond))
      << "it was set back";
}

TEST_F(MonitorTest, KnowsForHowLongAMemberHasBeenBehind) {
  for (uint64_t commit = 100; commit <= 120; ++commit) {
    host.status_field.commit = host.applied_field = commit;
    pass(kSecond);
  }
  hear(2, {.applied = 120});
  hear(3, {.applied = 105});
  EXPECT_EQ(monitor.cluster().members[1].behind_s, 0);
  EXPECT_EQ(monitor.cluster().members[2].behind_s, 14);
}

TEST_F(MonitorTest, ReportsTheLastMinutesSyncs) {
  host.disk_field.sync_histogram = std::vector<uint64_t>(18);
  host.disk_field.sync_histogram[10] = 99;  // up to 102 ms
  pass(kSecond);
  EXPECT_EQ(monitor.own().sync_minute_p99_us, 0) << "one of a hundred is not known yet";
  ++host.disk_field.sync_histogram[10];
  pass(kSecond);
  EXPECT_GT(monitor.own().sync_minute_p99_us, 50'000);
  for (int i = 0; i < 61; ++i) pass(kSecond);
  EXPECT_EQ(monitor.own().sync_minute_p99_us, 0);
}

TEST_F(MonitorTest, ReportsTheSettingsThatOthersShouldHaveToo) {
  host.settings_field = {{"maxclients", "77"}, {"dir", "/data"}};
  host.numbers_field.memory_max_bytes = 5000;
  pass(kSecond);
  EXPECT_EQ(monitor.own().settings, (NodeReport::Settings{{"maxclients", "77"}}));
  EXPECT_EQ(monitor.own().memory_max_bytes, 5000);
}

TEST_F(MonitorTest, OnlyRespondingMembersCountAsLagging) {
  host.status_field.last = 1000;
  host.status_field.peers[0].match = 990;
  host.status_field.peers[1].active = false;
  pass(kSecond);
  EXPECT_EQ(monitor.history().samples().back().behind, 10);
  EXPECT_EQ(monitor.cluster().members[1].behind, 10);
  EXPECT_EQ(monitor.cluster().members[2].behind, std::nullopt);
}

TEST_F(MonitorTest, ALeaderUsesItsOwnViewOfWhoResponds) {
  for (raft::PeerStatus& peer : host.status_field.peers) peer.match = 1;
  pass(kSecond);
  host.status_field.peers[0].active = false;
  hear(2, {});
  EXPECT_FALSE(monitor.cluster().members[1].answers);
  EXPECT_TRUE(monitor.cluster().members[2].answers);
}

TEST_F(MonitorTest, ANewLeaderDoesNotReviveADeadMember) {
  pass(60 * kSecond);
  for (raft::PeerStatus& peer : host.status_field.peers) peer.match = 0;
  hear(2, {});
  pass(kSecond);
  EXPECT_TRUE(monitor.cluster().members[1].answers);
  EXPECT_FALSE(monitor.cluster().members[2].answers);
  EXPECT_THAT(monitor.own().followers, SizeIs(1));
}

TEST_F(MonitorTest, AFollowerUsesTheLeadersViewOfWhoResponds) {
  host.lead(2);
  pass(kSecond);
  hear(3, {});
  hear(2, {.followers = {{1, 0}}});
  EXPECT_TRUE(monitor.cluster().members[2].answers) << "n2 did not say that it leads";
  hear(2, {.followers = {{1, 0}}, .leader = 2});
  EXPECT_FALSE(monitor.cluster().members[2].answers);
  hear(2, {.followers = {{1, 0}, {3, 0}}, .leader = 2});
  EXPECT_TRUE(monitor.cluster().members[2].answers);
  hear(2, {.followers = {{3, 0}}, .leader = 2});
  EXPECT_FALSE(monitor.cluster().members[0].answers)
      << "this node hears n2, but n2 does not hear it";
}

TEST_F(MonitorTest, AMemberThatOnlyThisNodeMissesAnswersAndIsNamedToTheOthers) {
  host.lead(2);
  const auto unheard_after = [this](int seconds) {
    for (int i = 0; i < seconds; ++i) {
      hear(2, {.followers = {{1, 0}, {3, 0}}, .leader = 2});
      pass(kSecond);
    }
    return decode_node_report(sent.back().second)->unreachable_peers;
  };
  // n3 was down for long, and has reached the leader first.
  pass(60 * kSecond);
  EXPECT_THAT(unheard_after(3), IsEmpty());
  EXPECT_THAT(unheard_after(1), ElementsAre(3));
  EXPECT_TRUE(monitor.cluster().members[2].answers);
  hear(2, {.followers = {{1, 0}}, .leader = 2});
  EXPECT_FALSE(monitor.cluster().members[2].answers) << "the leader misses it, too";
  hear(3, {});
  EXPECT_THAT(unheard_after(1), IsEmpty());
}

TEST_F(MonitorTest, ALeaderReportsForHowLongItsOldestWriteHasWaited) {
  // Under load there always is an entry that is not applied yet.
  for (uint64_t index = 1; index <= 10; ++index) {
    host.status_field.last = index;
    host.applied_field = index - 1;
    pass(kSecond);
    EXPECT_LE(monitor.own().write_wait_us, kSecond);
  }
  for (int i = 0; i < 5; ++i) pass(kSecond);
  EXPECT_GE(monitor.own().write_wait_us, 5 * kSecond);
  host.lead(2);
  pass(kSecond);
  EXPECT_EQ(monitor.own().write_wait_us, 0);
  EXPECT_EQ(monitor.own().leader, 2);
}

TEST_F(MonitorTest, ReportsThatWritesAreHeldBackOrRefused) {
  pass(kSecond);
  EXPECT_FALSE(monitor.own().pauses_writes || monitor.own().lacks_memory);
  host.pause_field.hold_writes(host.monotonic_us_field + 5 * kSecond);
  host.stats_field.memory_refusals = 1;
  pass(kSecond);
  EXPECT_TRUE(monitor.own().pauses_writes && monitor.own().lacks_memory);
  for (int i = 0; i < 10; ++i) pass(kSecond);
  EXPECT_FALSE(monitor.own().pauses_writes || monitor.own().lacks_memory);
}

TEST_F(MonitorTest, ReportsForAMinuteThatAClientWasDropped) {
  const auto reported = [this] { return decode_node_report(sent.back().second)->drops_clients; };
  pass(kSecond);
  EXPECT_FALSE(reported());
  host.stats_field.output_limit_disconnections = 1;
  pass(kSecond);
  pass(50 * kSecond);
  EXPECT_TRUE(reported());
  pass(10 * kSecond);
  EXPECT_FALSE(reported());
}

TEST_F(MonitorTest, AFollowerHasCaughtUpOnceItHasWhatItsLeaderHad) {
  host.lead(2);
  host.applied_field = 50;
  pass(kSecond);
  EXPECT_FALSE(monitor.caught_up()) << "nobody knows how far the leader is";
  hear(2, {.commit = 100});
  pass(kSecond);
  EXPECT_FALSE(monitor.caught_up());
  host.applied_field = 100;
  hear(2, {.commit = 200});
  pass(kSecond);
  EXPECT_TRUE(monitor.caught_up());
  host.lead(0);
  pass(kSecond);
  EXPECT_TRUE(monitor.caught_up()) << "it stays so";
}

TEST_F(MonitorTest, ReportsOfNonMembersAreIgnored) {
  hear(9, {.commands = 5});
  pass(kSecond);
  EXPECT_EQ(monitor.history().samples().back().commands, 0);
  EXPECT_FALSE(monitor.on_side_message(2, "\x01"));
}

struct EventWatchTest : testing::Test {
  void lead(uint64_t leader, uint64_t term) {
    host.lead(leader);
    host.status_field.term = term;
    now_us += kSecond;
    if (watch.leader_changed(term, leader)) watch.on_leadership(host.status_field, now_us);
  }

  test::FakeHost host;
  uint64_t now_us = kSecond;
  std::vector<std::string> told;
  EventWatch watch{
      [this](Severity, std::string_view, const std::string& text) { told.push_back(text); }};
};

TEST_F(EventWatchTest, ReportsWhoLeadsAndWhyNot) {
  lead(2, 5);
  lead(2, 5);
  lead(0, 5);
  lead(0, 6);
  lead(1, 6);
  EXPECT_THAT(told,
              ElementsAre("n2 is the leader in term 5.",
                          "The leader, n2, is not responding; an election will follow.",
                          "n1 (this node) is the leader in term 6, after 2.0 s without a leader."));
  told.clear();
  host.status_field.last = host.status_field.durable = 7;
  lead(0, 6);
  EXPECT_THAT(told, ElementsAre(HasSubstr("a quorum did not respond")));
  lead(1, 7);
  told.clear();
  host.status_field.last = 8;
  lead(0, 7);
  EXPECT_THAT(told, ElementsAre(HasSubstr("its disk did not complete an fsync")));
  lead(1, 8);
  told.clear();
  lead(3, 9);
  EXPECT_THAT(told, ElementsAre(HasSubstr("another node started an election in term 9"),
                                "n3 is the leader in term 9."));
}

TEST_F(EventWatchTest, ARemovedNodeDoesNotMissItsLeader) {
  lead(2, 5);
  std::vector<Member> others(1);
  others[0].id = 2;
  watch.on_membership({.self = MembershipState::kRemoved}, others, now_us);
  told.clear();
  lead(0, 5);
  EXPECT_THAT(told, ElementsAre());
}

TEST_F(EventWatchTest, ReportsThatAnElectionIsALeadershipTransfer) {
  const auto told_in = [this](uint64_t term, uint64_t next_leader) {
    told.clear();
    lead(0, term);
    lead(next_leader, term);
    return told.at(0);
  };
  lead(1, 5);
  watch.on_message({.from = 2, .to = 1, .term = 6, .body = raft::VoteRequest{.transfer = true}});
  EXPECT_THAT(told_in(6, 2), HasSubstr("n1 (this node) is transferring leadership"));
  watch.on_message({.from = 2, .to = 1, .term = 6, .body = raft::TimeoutNow{}});
  EXPECT_THAT(told_in(7, 3), HasSubstr("n2 is transferring leadership"));
  // This node declines, and later the leader fails.
  watch.on_message({.from = 3, .to = 1, .term = 7, .body = raft::TimeoutNow{}});
  watch.on_message({.from = 2, .to = 1, .term = 8, .body = raft::VoteRequest{}});
  EXPECT_THAT(told_in(8, 2), HasSubstr("A node started an election in term 8"));
}

TEST_F(EventWatchTest, RateLimitsSlownessEvents) {
  host.disk_field.sync_histogram = std::vector<uint64_t>(18);
  watch.tick(host, now_us);
  host.disk_field.sync_histogram[10] = 5;  // up to 102 ms
  watch.tick(host, now_us += kSecond);
  EXPECT_THAT(told, IsEmpty());
  host.disk_field.sync_histogram[11] = 1;
  watch.tick(host, now_us += kSecond);
  EXPECT_THAT(told, IsEmpty()) << "its duration is not known yet";
  watch.record_slowest_sync(190'000);
  watch.tick(host, now_us += kSecond);
  EXPECT_THAT(told, ElementsAre("The slowest log fsync took 190 ms (1 fsync took over 100 ms)."));
  told.clear();
  host.disk_field.sync_histogram[11] = 4;
  watch.record_slowest_sync(150'000);
  watch.tick(host, now_us += kSecond);
  EXPECT_THAT(told, IsEmpty());
  watch.record_slowest_sync(300);
  watch.tick(host, now_us += 10 * kSecond);
  EXPECT_THAT(told, ElementsAre("The slowest log fsync took 150 ms (3 fsyncs took over 100 ms)."));
  told.clear();
  watch.on_turn(99'999, now_us);
  watch.on_turn(250'000, now_us);
  watch.on_turn(250'000, now_us + kSecond);
  EXPECT_THAT(told, ElementsAre(HasSubstr("blocked for 250 ms")));
}

TEST_F(EventWatchTest, ReportsOnceWhoseDataDiffered) {
  ClusterStatus cluster{.self = 1};
  for (uint64_t id = 1; id <= 3; ++id) cluster.members.push_back({.id = id});
  watch.on_members(cluster);
  cluster.members[0].report = {.differed_s = 0};
  cluster.members[1].report = {.differed_s = 1'600'000'000};
  cluster.members[2].report = {.differed_s = 0};
  watch.on_members(cluster);
  EXPECT_THAT(told, IsEmpty()) << "that of n2 is older than what this node knows of it";
  cluster.members[0].report->differed_s = 1'700'000'000;
  cluster.members[2].report->differed_s = 1'700'000'000;
  watch.on_members(cluster);
  EXPECT_THAT(told, ElementsAre(HasSubstr("n3's data diverged from the other nodes")));
  watch.on_members(cluster);
  EXPECT_THAT(told, SizeIs(1));
  cluster.members[2].report->differed_s += 60;
  watch.on_members(cluster);
  EXPECT_THAT(told, SizeIs(2)) << "it has happened again";
}

TEST_F(EventWatchTest, ReportsWhoHasDeletedAllKeys) {
  watch.on_flush("FLUSHALL", "10.0.0.7:51234", 17, now_us);
  EXPECT_THAT(
      told,
      ElementsAre("All keys were deleted by FLUSHALL from client 10.0.0.7:51234 at log index 17."));
  told.clear();
  for (uint64_t i = 20; i < 23; ++i) watch.on_flush("FLUSHDB", "10.0.0.8:1", i, now_us += kSecond);
  watch.tick(host, now_us);
  EXPECT_THAT(told, IsEmpty());
  watch.tick(host, now_us += 10 * kSecond);
  EXPECT_THAT(told, ElementsAre("All keys in one database were deleted by FLUSHDB from client "
                                "10.0.0.8:1 at log index 20 (the first of 3 flushes)."));
}

TEST(EventLog, TruncatesALongText) {
  EventLog log;
  log.add(7, Severity::kNote, "x", std::string(1 << 20, 'y'));
  EXPECT_THAT(log.all().back().text, SizeIs(EventLog::kTextBytesMax));
  EXPECT_LT(log.all().back().text.capacity(), 4 * EventLog::kTextBytesMax);
}

TEST(EventLog, GivesEachEventATimeOfItsOwnAndForgetsTheOldest) {
  EventLog log;
  for (size_t i = 0; i < EventLog::kEventsMax + 5; ++i) log.add(7, Severity::kNote, "x", "y");
  EXPECT_EQ(log.all().size(), EventLog::kEventsMax);
  EXPECT_EQ(log.all().front().time_us, 12);
  EXPECT_EQ(log.after(log.all().back().time_us), log.all().end());
  EXPECT_EQ(log.after(log.all().back().time_us - 2) + 2, log.all().end());
}

}  // namespace
}  // namespace raftkv::server
