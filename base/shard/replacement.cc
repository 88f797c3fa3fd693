#include "base/shard/replacement.h"

#include <algorithm>
#include <utility>

namespace raftkv {
namespace {

// A replaced Raft group may have raised epochs that no other shard has heard of, but never this
// far.
constexpr uint64_t kReplacedEpochStep = uint64_t{1} << 32;

}  // namespace

// The term is left out, so the shard raises its revision as soon as it has joined.
void list_group(Topology& topology, uint32_t number, ShardInfo group, uint64_t token) {
  const ShardInfo* before = topology.find(number);
  group.grant = {.generation = before != nullptr ? before->grant.generation + 1 : 0,
                 .token = token};
  group.revision = group.term = 0;
  topology.shards[number] = std::move(group);
}

bool is_listed(const ShardRecord& record, const Topology& topology) {
  return !record.detached && record.topology.cluster_id == topology.cluster_id &&
         topology.is_live(record.number) &&
         topology.find(record.number)->grant == record.self().grant;
}

ReplacementPlan plan_replacement(const Topology& granted, std::span<const ShardRecord> survivors,
                                 const std::map<uint32_t, ShardRecord>& replacements) {
  ReplacementPlan plan{.topology = {.cluster_id = granted.cluster_id, .shards = granted.shards}};
  SlotMap& slots = plan.topology.slots;
  for (const ShardRecord& survivor : survivors) {
    plan.topology.merge(survivor.topology);
    plan.shared_version =
        std::max({plan.shared_version, survivor.shared_version, survivor.required_version});
  }
  // Restored data may have a handoff that no survivor has heard of. A salvaged log may end with one
  // that was undone, so the survivors win a tie.
  for (const auto& [number, record] : replacements) {
    if (record.topology.cluster_id == granted.cluster_id) slots.merge(record.topology.slots);
  }
  // A survivor's own log decides about its slots, whatever the others have heard.
  for (const ShardRecord& survivor : survivors) {
    for (const auto& [range, owner] : survivor.topology.slots.ranges()) {
      if (owner.shard == survivor.number) slots.assign(SlotSet(range), owner);
    }
  }
  for (const auto& [number, record] : replacements) {
    // An earlier replacement may have served, too, without being heard.
    const uint64_t step = kReplacedEpochStep * granted.find(number)->grant.generation;
    const SlotMap before = slots;
    for (auto [range, owner] : before.ranges()) {
      owner.epoch += step;
      if (owner.shard == number) slots.assign(SlotSet(range), owner);
    }
  }
  return plan;
}

SlotCoverage coverage_of(const ShardRecord& replacement, uint32_t number, const SlotMap& planned) {
  const SlotSet slots = planned.slots_of(number);
  if (replacement.is_alone()) return {.missing = slots};
  const SlotSet partial = slots & replacement.importing;
  SlotCoverage coverage{.missing = slots - replacement.owned() - partial,
                        .partial = partial,
                        .unsearched = slots - replacement.owned()};
  const int64_t gained_ms = replacement.topology.slots.newest(replacement.owned()).handoff_ms;
  for (const auto& [range, owner] : planned.ranges()) {
    // These have been at another shard since.
    if (owner.shard == number && owner.handoff_ms > gained_ms) coverage.unsearched.add(range);
  }
  for (const RestoredSlots& searched : replacement.restored)
    coverage.unsearched = coverage.unsearched - searched.slots;
  return coverage;
}

}  // namespace raftkv
