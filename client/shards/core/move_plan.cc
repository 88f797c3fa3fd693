#include "client/shards/core/move_plan.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>

#include "client/shards/core/shard_report.h"

namespace raftkv::client {
namespace {

using SlotCounts = std::map<uint32_t, size_t>;  // by shard

SlotCounts slot_counts_of(const Topology& topology) {
  SlotCounts counts;
  for (const uint32_t shard : topology.live_shards())
    counts[shard] = topology.slots.slots_of(shard).size();
  return counts;
}

size_t& smallest_count(SlotCounts& counts) {
  return std::ranges::min_element(counts, {}, &SlotCounts::value_type::second)->second;
}

// A shard gives away its highest slots, so the ranges stay few.
MovePlan plan_to_reach(const Topology& topology, SlotCounts goals) {
  SlotCounts counts = slot_counts_of(topology);
  MovePlan plan;
  for (auto& [from, has] : counts) {
    const SlotSet owned = topology.slots.slots_of(from);
    uint16_t slot = kSlotCount;
    for (auto& [to, gets] : counts) {
      SlotSet slots;
      while (has > goals[from] && gets < goals[to]) {
        if (!owned.contains(--slot)) continue;
        slots.add({slot, slot});
        --has;
        ++gets;
      }
      if (!slots.empty()) plan.push_back({from, to, slots});
    }
  }
  return plan;
}

}  // namespace

std::string move_text(const SlotMove& move) {
  return fmt::format("shard {} -> {}  {} {}", move.from, move.to,
                     move.slots.size() == 1 ? "slot" : "slots", slots_text(move.slots));
}

MovePlan plan_move(const Topology& topology, const SlotSet& slots, uint32_t to) {
  MovePlan plan;
  for (const uint32_t from : topology.live_shards()) {
    const SlotSet owned = slots & topology.slots.slots_of(from);
    if (from != to && !owned.empty()) plan.push_back({from, to, owned});
  }
  return plan;
}

MovePlan plan_rebalance(const Topology& topology) {
  SlotCounts goals = slot_counts_of(topology);
  while (!goals.empty()) {
    size_t& most = std::ranges::max_element(goals, {}, &SlotCounts::value_type::second)->second;
    size_t& fewest = smallest_count(goals);
    if (most - fewest <= 1) break;
    --most;
    ++fewest;
  }
  return plan_to_reach(topology, goals);
}

MovePlan plan_removal(const Topology& topology, uint32_t shard) {
  SlotCounts goals = slot_counts_of(topology);
  size_t left = goals[shard];
  goals.erase(shard);
  for (; left > 0; --left) ++smallest_count(goals);
  return plan_to_reach(topology, goals);
}

}  // namespace raftkv::client
