#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "server/health/event_watch.h"
#include "server/health/monitor.h"
#include "server/stats/shard_status.h"
#include "tests/support/fake_host.h"

namespace raftkv::server {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;
using testing::Not;

// Shard 2 of three. It has the slots 100 to 199, and shard 3 has none.
struct ShardHost : test::FakeHost {
  ShardHost() {
    own.record.number = 2;
    own.record.shared_version = 7;
    for (const uint32_t number : {1, 2, 3}) own.record.topology.shards[number] = {};
    own.record.topology.slots.assign(SlotSet::all(), {.shard = 1});
    own.record.topology.slots.assign(SlotSet({100, 199}), {.shard = 2});
  }
  ShardStatus shard() const override { return own; }

  ShardStatus own{
      .phase = ShardPhase::kServing,
      .number = 2,
      .contacts = {{.shard = 1, .shared_version = 7}, {.shard = 3, .shared_version = 7}}};
};

struct ShardHealth : testing::Test {
  void SetUp() override { pass(1); }
  void pass(int seconds) {
    for (int i = 0; i < seconds; ++i) {
      host.monotonic_us_field += 1'000'000;
      host.wall_us_field += 1'000'000;
      monitor.tick(host.monotonic_us_field);
      watch.on_shards(monitor.cluster());
    }
  }
  // The findings if the other members were well.
  std::vector<Finding> found() const {
    ClusterStatus cluster = monitor.cluster();
    cluster.members = {{.id = cluster.self, .behind = behind, .report = NodeReport{}}};
    return findings(cluster);
  }
  Finding first() const { return found().front(); }
  std::vector<std::string> new_events() {
    pass(1);
    return std::exchange(events, {});
  }

  ShardHost host;
  ShardRecord& record = host.own.record;
  ShardContact& third = host.own.contacts.back();
  uint64_t behind = 0;
  ProcessStatus process;
  HealthMonitor monitor{host, process, "", [](uint64_t, const std::string&) {}};
  std::vector<std::string> events;
  EventWatch watch{
      [this](Severity, std::string_view, std::string text) { events.push_back(text); }};
};

TEST_F(ShardHealth, AShardThatServesNoKeysIsNotWell) {
  EXPECT_EQ(found().size(), 1);
  for (const auto& [phase, rule] : {std::pair(ShardPhase::kWaiting, Rule::kShardWaiting),
                                    std::pair(ShardPhase::kDetached, Rule::kShardDetached),
                                    std::pair(ShardPhase::kJoining, Rule::kShardJoining)}) {
    host.own.phase = phase;
    EXPECT_EQ(first().rule, rule);
    EXPECT_THAT(new_events(), ElementsAre(HasSubstr("not serving any keys")));
  }
  behind = 1000;
  EXPECT_NE(first().rule, Rule::kShardJoining) << "the shard may have joined long ago";
}

TEST_F(ShardHealth, AShardThatHasLeftMissesNobody) {
  host.own.phase = ShardPhase::kLeft;
  third.silent_us = 60'000'000;
  pass(1);
  EXPECT_EQ(first().rule, Rule::kWell);
  EXPECT_EQ(found().back().rule, Rule::kShardLeft);
}

TEST_F(ShardHealth, ASilentShardIsAnErrorIfItHasSlots) {
  third.silent_us = 2'000'000;
  EXPECT_THAT(new_events(), IsEmpty()) << "a failover";
  third.silent_us = 12'000'000;
  EXPECT_THAT(new_events(), ElementsAre("Shard 3 is not responding."));
  EXPECT_EQ(first().severity, Severity::kWarning);
  record.topology.slots.assign(SlotSet({0, 9}), {.shard = 3});
  EXPECT_EQ(first().severity, Severity::kError);
  EXPECT_EQ(first().what,
            "Shard 3 has not responded to shard 2 for 12 s. Its 10 slots may be unavailable.");
  third = {.shard = 3};
  EXPECT_THAT(new_events(), IsEmpty()) << "a new leader has not heard it either";
  third.shared_version = 7;
  EXPECT_THAT(new_events(), ElementsAre("Shard 3 is responding again."));
}

TEST_F(ShardHealth, AFollowerKnowsWhatItsLeaderHears) {
  host.lead(2);
  host.own.contacts.clear();
  const ShardSummary own{.keys = 5,
                         .backup_age_s = 0,
                         .backup_locations = {"/b"},
                         .unavailable = {{3, NodeHealth::kLoading}}};
  const NodeReport report{.leader = 2,
                          .shard_links = {{.shard = 2, .heard = true, .summary = own},
                                          {.shard = 1},
                                          {3, true, 9'000'000, 8'000'000}}};
  monitor.on_side_message(2, encode_node_report(report));
  pass(1);
  EXPECT_EQ(monitor.cluster().shard_links, report.shard_links);
  EXPECT_THAT(first().what, HasSubstr("9 s. It may be missing the latest changes to users"));
}

TEST_F(ShardHealth, TheWorstProblemOfAnotherShardIsTheHeadline) {
  third.summary = {.severity = Severity::kWarning, .problem = "n2 is down."};
  pass(1);
  EXPECT_EQ(first().rule, Rule::kShardUnhealthy);
  EXPECT_THAT(first().what, HasSubstr("Shard 3 reports: n2 is down."));
  host.own.contacts.front().summary = {.severity = Severity::kError,
                                       .problem = "The disk is full."};
  pass(1);
  EXPECT_EQ(first().what, "Shard 1 reports: The disk is full. 2 shards report problems.");
  EXPECT_THAT(monitor.own().shard_links.front().summary->problem, Not(HasSubstr("reports")))
      << "it would circle";
}

TEST_F(ShardHealth, AShardIsNotUnhealthyBecauseAnotherOneIsSilent) {
  host.own.contacts.front().silent_us = 12'000'000;
  pass(1);
  ClusterStatus cluster = monitor.cluster();
  cluster.members = {{.id = cluster.self}};
  const ShardSummary summary = summarize_shard(cluster);
  EXPECT_EQ(summary.severity, Severity::kNote);
  EXPECT_THAT(summary.problem, HasSubstr("Shard 1 has not responded to shard 2"));
}

TEST_F(ShardHealth, ASilenceThatOnlyAnotherShardNoticesIsAWarning) {
  third.summary = {.severity = Severity::kNote, .problem = "Shard 1 has not responded to shard 3."};
  pass(1);
  EXPECT_EQ(first().severity, Severity::kWarning);
  EXPECT_THAT(first().what, HasSubstr("Shard 3 reports: Shard 1 has not responded"));
  host.own.contacts.front().silent_us = 12'000'000;
  pass(1);
  EXPECT_EQ(std::ranges::count(found(), Rule::kShardUnhealthy, &Finding::rule), 0);
}

TEST_F(ShardHealth, TheShardWithTheFewestSpareNodesCounts) {
  ClusterStatus cluster = monitor.cluster();
  cluster.members = {{.id = 1}, {.id = 2}, {.id = 3}};
  cluster.shard_links[1].summary = cluster.shard_links[2].summary = {.spare_nodes = 1};
  EXPECT_THAT(findings(cluster).front().what, testing::EndsWith("One node can be stopped safely."));
  cluster.shard_links[2].summary->spare_nodes = 0;
  EXPECT_THAT(findings(cluster).front().what,
              HasSubstr("Do not stop any node. Shard 3 has the fewest"));
  cluster.shard_links[1].summary.reset();
  EXPECT_THAT(findings(cluster).front().what,
              HasSubstr("Do not stop any node. The state of shard 1"));
}

TEST_F(ShardHealth, AMembersCommandInAdviceSelectsTheShard) {
  ClusterStatus cluster = monitor.cluster();
  cluster.members = {{.id = 1}, {.id = 2}, {.id = 3, .answers = false, .silent_us = 9'000'000}};
  EXPECT_THAT(findings(cluster),
              testing::Contains(testing::Field(
                  &Finding::advice, HasSubstr("run 'raftkv-cli members replace --shard 2'."))));
  cluster.members[2].last_error = {PeerError::Code::kLostData, 3};
  EXPECT_THAT(findings(cluster),
              testing::Contains(testing::Field(
                  &Finding::advice, HasSubstr("raftkv-cli members replace --shard 2 --id 3"))));
}

TEST_F(ShardHealth, AShardWithSlotsNeedsEachBackupThatAnotherShardHas) {
  host.own.contacts.front().summary = {.backup_age_s = 3, .backup_locations = {"/b"}};
  third.summary.emplace();
  pass(1);
  EXPECT_THAT(first().what, HasSubstr("Shard 2 has no backup at /b"));
  EXPECT_EQ(std::ranges::count(found(), Rule::kShardBackup, &Finding::rule), 1)
      << "shard 3 has no slots";
  EXPECT_EQ(backup_of_all_shards(monitor.cluster()).age_s, std::nullopt);
}

TEST_F(ShardHealth, ABackupFromBeforeAMoveIsAWarning) {
  ClusterStatus cluster = monitor.cluster();
  cluster.members = {{.id = cluster.self}};
  cluster.shard.record.topology.slots.assign(
      SlotSet({0, 9}),
      {.shard = 2, .handoff_ms = static_cast<int64_t>(cluster.now_s - 100) * 1000});
  cluster.backups.all = {{.location = "/b", .max_age_s = 86'400, .age_s = 200}};
  EXPECT_THAT(findings(cluster).front().what,
              HasSubstr("received slots 100 s ago, and its most recent backup"));
  cluster.backups.all.front().age_s = 90;
  EXPECT_EQ(findings(cluster).front().rule, Rule::kWell);
}

TEST_F(ShardHealth, AShardIsOutdatedOnlyIfItLacksOneChangeForLong) {
  for (int i = 0; i < 10; ++i) {
    third.shared_version = record.shared_version++;
    host.own.contacts.front().shared_version = record.shared_version;
    pass(1);
    EXPECT_EQ(first().rule, Rule::kWell);
  }
  pass(5);
  EXPECT_THAT(first().what, HasSubstr("Shard 3 has not applied a change"));
  third.shared_version = host.own.contacts.front().shared_version = record.shared_version + 1;
  pass(6);
  EXPECT_THAT(first().what, HasSubstr("Shard 2 has not applied a change"));
}

TEST_F(ShardHealth, AnImportWithoutAMoverIsAWarning) {
  record.importing = SlotSet({0, 9});
  EXPECT_EQ(first().rule, Rule::kWell);
  EXPECT_EQ(found().back().what, "Shard 2 is importing 10 slots (0-9).");
  host.own.import_idle_ms = 61'000;
  EXPECT_EQ(first().rule, Rule::kStalledImport);
}

TEST_F(ShardHealth, EachStepOfAMigrationIsAnEvent) {
  record.importing = SlotSet({0, 9});
  record.import_epoch = 1;
  EXPECT_THAT(new_events(), ElementsAre("Shard 2 started importing 10 slots (0-9)."));
  record.import_epoch = 2;
  EXPECT_THAT(new_events(), ElementsAre(HasSubstr("aborted"), HasSubstr("started importing")));
  record.topology.slots.assign(std::exchange(record.importing, {}), {.shard = 2});
  record.import_epoch = 0;
  EXPECT_THAT(new_events(), ElementsAre("Shard 2 took over 10 slots (0-9) from shard 1."));
  record.topology.slots.assign(SlotSet({100, 100}), {.shard = 3});
  record.cleaning = true;
  EXPECT_THAT(new_events(), ElementsAre("Shard 2 handed off 1 slot (100) to shard 3.",
                                        HasSubstr("started cleaning up keys")));
  EXPECT_EQ(found().back().rule, Rule::kCleanup);
  record.cleaning = false;
  EXPECT_THAT(new_events(), ElementsAre(HasSubstr("finished cleaning up keys")));
}

TEST(ShardLinks, AShardThatLacksAChangeOfTheUsersIsNotHealthy) {
  ShardLink link{.shard = 2, .heard = true, .summary = ShardSummary()};
  EXPECT_TRUE(is_healthy(link));
  link.outdated_us = 60'000'000;
  EXPECT_FALSE(is_healthy(link));
}

}  // namespace
}  // namespace raftkv::server
