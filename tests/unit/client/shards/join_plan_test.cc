#include "client/shards/core/join_plan.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

namespace raftkv::client {
namespace {

// Listens on port 7000 + `number` of `host`.
GroupFacts empty_group(uint32_t number, const std::string& host = "new") {
  GroupFacts group;
  group.number = number;
  group.phase = ShardPhase::kWaiting;
  const auto port = static_cast<uint16_t>(7000 + number);
  group.self = {.shard_id = host + std::to_string(number), .nodes = {{1, host, port, host, port}}};
  group.cluster_version = group.supported_version = kShardRecoveryVersion;
  return group;
}

// One of the two shards of the cluster "old".
GroupFacts old_shard(uint32_t number) {
  GroupFacts shard = empty_group(number, "old");
  shard.phase = ShardPhase::kServing;
  shard.keys = 5;
  shard.record = {.number = number, .shared_version = 1};
  Topology& topology = shard.record.topology;
  topology = {"old", {{1, empty_group(1, "old").self}, {2, empty_group(2, "old").self}}};
  topology.slots.assign(SlotSet::all(), {.shard = 1, .epoch = 1});
  topology.slots.assign(*SlotSet::parse("8192-16383"), {.shard = 2, .epoch = 1});
  return shard;
}

GroupFacts restored_shard(uint32_t number) {
  GroupFacts shard = old_shard(number);
  shard.self = empty_group(number).self;
  shard.phase = ShardPhase::kDetached;
  shard.record.detached = true;
  shard.record.data_time_ms = 1;
  return shard;
}

GroupFacts outdated_shard(uint32_t number) {
  GroupFacts shard = old_shard(number);
  shard.phase = ShardPhase::kDetached;
  shard.record.detached = shard.record.replaced = true;
  return shard;
}

struct Join : JoinFacts, JoinOptions {
  Join(JoinCommand what, const std::vector<GroupFacts>& joining) {
    command = what;
    groups = joining;
    new_cluster_id = "new";
    cluster = old_shard(1).record.topology;
    shards = {{1, old_shard(1)}, {2, std::unexpected("shard 2 is down")}};
  }
};

enum Verdict : uint8_t { kAccepted, kNeedsForce, kRefused };

struct JoinRow {
  Verdict verdict;
  const char* text;  // in the summary and in the error
  void (*change)(Join&);
};

void check_joins(const Join& base, const std::vector<JoinRow>& rows) {
  for (const auto& [verdict, text, change] : rows) {
    Join join = base;
    change(join);
    for (const bool force : {false, true}) {
      join.force = force;
      const auto plan = plan_join(join, join);
      EXPECT_EQ(plan.has_value(), verdict == kAccepted || (verdict == kNeedsForce && force))
          << text;
      EXPECT_THAT(
          plan ? plan->data.text + plan->notes + plan->topology.encode() : plan.error().text,
          testing::HasSubstr(text));
    }
  }
}

TEST(JoinPlan, CreatesAClusterOfEmptyShards) {
  check_joins(
      Join(JoinCommand::kCreate, {empty_group(1), empty_group(2)}),
      {
          {kAccepted, "slots 8192 16383 2", [](Join&) {}},
          {kRefused, "specified twice", [](Join& j) { j.groups[1] = j.groups[0]; }},
          {kRefused, "shard 1 is missing",
           [](Join& j) { j.groups = {empty_group(2), empty_group(3)}; }},
          {kRefused, "on its own", [](Join& j) { j.groups.pop_back(); }},
          {kRefused, "must be empty", [](Join& j) { j.groups[0].keys = 1; }},
          {kRefused, "import mode", [](Join& j) { j.groups[1].is_migrating = true; }},
          {kRefused, "databases = 4", [](Join& j) { j.groups[1].databases = "4"; }},
          {kRefused, "cluster version", [](Join& j) { ++j.groups[1].cluster_version; }},
          {kRefused, "not part of the cluster", [](Join& j) { j.groups[0] = old_shard(1); }},
          {kNeedsForce, "defines user a",
           [](Join& j) { j.groups[1].definitions["user a"] = "on"; }},
      });
}

TEST(JoinPlan, CreatesAClusterOfRestoredShards) {
  check_joins(
      Join(JoinCommand::kCreate, {restored_shard(1), restored_shard(2)}),
      {
          {kAccepted, "8192-16383: rolled back", [](Join&) {}},
          {kAccepted, "is not superseded", [](Join&) {}},
          {kRefused, "different cluster",
           [](Join& j) { j.groups[1].record.topology.cluster_id = "x"; }},
          {kNeedsForce, "owns slots 8192-16383", [](Join& j) { j.groups[1] = empty_group(2); }},
          {kNeedsForce, "keys for slots 8192-16383", [](Join& j) { j.groups.pop_back(); }},
          {kNeedsForce, "import mode", [](Join& j) { j.groups[1].is_migrating = true; }},
          {kNeedsForce, "may be serving its slots",
           [](Join& j) { j.groups[1] = outdated_shard(2); }},
      });
}

TEST(JoinPlan, SupersedesARunningClusterOnlyIfItIsNamed) {
  Join join(JoinCommand::kCreate, {restored_shard(1), restored_shard(2)});
  join.supersede = true;
  join.predecessors = {{.record = old_shard(1).record}};
  check_joins(join, {
                        {kAccepted, "keep them stopped: old:1",
                         [](Join& j) { j.predecessors[0].unreachable = {{"old", 1}}; }},
                        {kRefused, "add --predecessor old:7002",
                         [](Join& j) { j.predecessors[0].serving = {old_shard(2)}; }},
                        {kRefused, "may be running at old:1",
                         [](Join& j) { j.predecessors[0].unconfirmed = {{"old", 1}}; }},
                        {kAccepted, "Cluster staging is superseded",
                         [](Join& j) {
                           j.forget_predecessors = true;
                           j.predecessors[0].serving = {old_shard(2)};
                           j.predecessors.push_back({old_shard(1).record, true});
                           j.predecessors[1].record.topology.cluster_id = "staging";
                         }},
                    });
  join.predecessors[0] = {old_shard(1).record, true, {old_shard(2)}};
  EXPECT_EQ(plan_join(join, join).value().stopping.size(), 1U);
  check_joins(join, {
                        {kAccepted, "shard 2 stops serving: old:7002", [](Join&) {}},
                        {kRefused, "before 1.2",
                         [](Join& j) { j.predecessors[0].serving[0].supported_version = 0; }},
                        {kNeedsForce, "cannot confirm",
                         [](Join& j) { j.predecessors[0].unconfirmed = {{"old", 1}}; }},
                    });
}

TEST(JoinPlan, AddsAnEmptyShard) {
  check_joins(Join(JoinCommand::kAdd, {empty_group(3)}),
              {
                  {kAccepted, "new3", [](Join&) {}},
                  {kRefused, "already in use", [](Join& j) { j.groups = {empty_group(2)}; }},
                  {kRefused, "must be empty", [](Join& j) { j.groups[0].keys = 1; }},
                  {kRefused, "password", [](Join& j) { j.shards[1]->has_own_password = true; }},
                  {kRefused, "import mode", [](Join& j) { j.shards[1]->is_migrating = true; }},
                  {kNeedsForce, "breaks Sidekiq",
                   [](Join& j) { j.application_risk = {"it breaks Sidekiq", "Fix it"}; }},
              });
}

TEST(JoinPlan, ReplacesALostShard) {
  check_joins(
      Join(JoinCommand::kReplace, {restored_shard(2)}),
      {
          {kAccepted, "8192-16383: rolled back", [](Join&) {}},
          {kAccepted, "8192-16383: no data", [](Join& j) { j.groups = {empty_group(2)}; }},
          {kRefused, "still serving", [](Join& j) { j.shards[2] = old_shard(2); }},
          {kRefused, "replace both", [](Join& j) { j.shards[1] = j.shards[2]; }},
          {kRefused, "different cluster",
           [](Join& j) { j.groups[0].record.topology.cluster_id = "x"; }},
          {kNeedsForce, "was reverted", [](Join& j) { j.groups = {outdated_shard(2)}; }},
          {kNeedsForce, "change stream", [](Join& j) { j.cluster.shards[2].rules_digest = 7; }},
          {kNeedsForce, "migration", [](Join& j) { j.shards[1]->is_migrating = true; }},
          {kNeedsForce, "cluster version", [](Join& j) { ++j.groups[0].cluster_version; }},
          {kNeedsForce, "receiving slots 0-99",
           [](Join& j) {
             j.shards[1]->record.topology.slots.assign(*SlotSet::parse("0-99"), {2, 2, 5});
           }},
      });
}

}  // namespace
}  // namespace raftkv::client
