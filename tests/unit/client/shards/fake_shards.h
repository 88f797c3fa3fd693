// A loop for the state machines of a slot move, with three shards that are only their reports.
// Shard 1 has all slots. Each action takes a millisecond and succeeds, unless a test intervenes.
#pragma once

#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <functional>
#include <map>
#include <string>
#include <vector>

#include "client/shards/core/mover.h"

namespace raftkv::client {

class FakeShards {
 public:
  struct Performed {
    std::string name;  // as for `on`
    MoverAction action;
  };

  FakeShards() {
    Topology topology{.cluster_id = "d"};
    for (const uint32_t number : {1, 2, 3}) {
      const ShardNode node{1, "host", static_cast<uint16_t>(7000 + number), "host", 1};
      topology.shards[number] = {
          .grant = {.token = 100 + number}, .shard_id = "c", .nodes = {node}};
    }
    topology.slots.assign(SlotSet::all(), {.shard = 1, .epoch = 1});
    for (const auto& [number, info] : topology.shards)
      shards[number] = {
          .number = number, .record = {.number = number, .topology = topology}, .self = info};
  }

  // Returns the machine's error, or "done".
  template <typename Machine>
  std::string run(Machine& machine) {
    seen.reports = shards;
    while (performed.size() < 20'000) {
      const Result<MoverAction> action = machine.next(seen);
      if (!action) return action.error().text;
      if (action->kind == MoverAction::Kind::kDone) return "done";
      perform(*action);
    }
    return "it does not end";
  }

  ShardRecord& record(uint32_t shard) { return shards.at(shard).record; }
  // As a mover would that has begun earlier.
  void begin_import(uint32_t target, const SlotSet& slots, int64_t idle_ms) {
    const uint64_t epoch = raise_epoch(slots);
    learn(target, record(owner_of(slots)).topology);
    record(target).importing = slots;
    record(target).import_epoch = epoch;
    shards.at(target).import_idle_ms = idle_ms;
  }
  uint64_t raise_epoch(const SlotSet& slots) { return assign(slots, owner_of(slots)); }
  void hand_off(const SlotSet& slots, uint32_t target) {
    assign(slots, target);
    if (gossips) learn(target, record(1).topology);
  }
  void give(const SlotSet& slots, uint32_t owner) {
    for (auto& [number, shard] : shards) shard.record.topology.slots.assign(slots, {owner, 1});
  }

  std::vector<MoverAction> all(const std::string& name) const {
    std::vector<MoverAction> actions;
    for (const Performed& one : performed) {
      if (one.name == name) actions.push_back(one.action);
    }
    return actions;
  }
  size_t count(const std::string& name) const { return all(name).size(); }

  // Runs before an action has its effect; an error replaces that effect. The names are "read 1",
  // "read all", "FENCE 1" and the like, "copy", "catch up", "final" and "close".
  std::map<std::string, std::function<Result<>()>> on;
  std::map<uint32_t, ShardReport> shards;
  std::map<uint32_t, int64_t> clock_lead_ms;
  bool gossips = true;
  MoverObservation seen{.link = {.keys = 42, .caught_up = true, .replication_id = "feed"}};
  std::vector<Performed> performed;

 private:
  static std::string name_of(const MoverAction& action) {
    using enum MoverAction::Kind;
    static const std::map<MoverAction::Kind, std::string> kNames = {{kReadAll, "read all"},
                                                                    {kCopySnapshot, "copy"},
                                                                    {kCatchUp, "catch up"},
                                                                    {kFinalBatch, "final"},
                                                                    {kCloseLink, "close"}};
    if (kNames.contains(action.kind)) return kNames.at(action.kind);
    return (action.command.empty() ? "read" : action.command[1]) + " " +
           std::to_string(action.shard);
  }

  void perform(const MoverAction& action) {
    const std::string name = name_of(action);
    performed.push_back({name, action});
    seen.began_at = seen.now += action.delay;
    const Result<> allowed = on.contains(name) ? on.at(name)() : Result<>();
    seen.now += std::chrono::milliseconds(1);
    seen.result = allowed ? Result<int64_t>(execute(action)) : std::unexpected(allowed.error());
  }

  int64_t execute(const MoverAction& action) {
    using enum MoverAction::Kind;
    if (action.kind == kRead || action.kind == kFind) read(action.shard);
    if (action.kind == kReadAll)
      std::ranges::for_each(std::array{1, 2, 3}, [this](int n) { read(n); });
    if (action.kind == kFinalBatch) seen.link.offset = action.offset;
    const std::vector<std::string>& words = action.command;
    if (words.empty()) return 0;
    const auto slots_at = [&words](size_t i) { return SlotSet::parse(words[i]).value(); };
    if (words[1] == "FENCE") return static_cast<int64_t>(raise_epoch(slots_at(2)));
    if (words[1] == "LEARN") learn(action.shard, Topology::decode(words[2]).value());
    if (words[1] == "HANDOFF") hand_off(slots_at(2), std::stoi(words[4]));
    if (words[1] == "IMPORT") {
      EXPECT_TRUE(record(action.shard).importing.empty() && !record(action.shard).cleaning);
      record(action.shard).importing = slots_at(3);
      record(action.shard).import_epoch = std::stoull(words[4]);
    }
    return words[1] == "PAUSE" ? 777 : 0;
  }

  void read(uint32_t shard) {
    ShardReport& report = seen.reports[shard] = shards.at(shard);
    report.asked_at = seen.began_at;
    report.answered_at = seen.now;
    report.time_ms = seen.began_at.count() + clock_lead_ms[shard];
  }

  uint32_t owner_of(const SlotSet& slots) {
    return record(1).topology.slots.at(slots.ranges()[0].first).shard;
  }
  uint64_t assign(const SlotSet& slots, uint32_t owner) {
    SlotMap& map = record(owner_of(slots)).topology.slots;
    const uint64_t epoch = map.newest(slots).epoch + 1;
    map.assign(slots, {.shard = owner, .epoch = epoch});
    return epoch;
  }
  void learn(uint32_t shard, const Topology& topology) {
    ShardRecord& own = record(shard);
    own.topology.merge(topology);
    if (own.topology.slots.newest(own.importing).epoch > own.import_epoch) own.importing = {};
  }
};

}  // namespace raftkv::client
