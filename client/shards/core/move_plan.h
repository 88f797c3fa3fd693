// Which slots go where. A plan follows from the slot map and the rules of the change streams, so a
// new run goes on where an interrupted one has stopped.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "base/shard/change_rule.h"
#include "base/shard/topology.h"

namespace raftkv::client {

struct SlotMove {
  uint32_t from = 0;
  uint32_t to = 0;
  SlotSet slots{};
};
// "shard 1 -> 4  slots 4096-5460"
std::string move_text(const SlotMove& move);

// At most one move for each pair of shards, because each costs a snapshot of its source.
using MovePlan = std::vector<SlotMove>;

// Leaves out the slots that are there already.
MovePlan plan_move(const Topology& topology, const SlotSet& slots, uint32_t to);
// The fewest slots after which the shards' counts differ by at most one. The range of a rule is
// never split, so with rules the counts may differ by the size of a range.
MovePlan plan_rebalance(const Topology& topology, std::span<const ChangeRule> rules);
// Gives the slots of `shard` to those with the fewest. Requires another shard.
MovePlan plan_removal(const Topology& topology, std::span<const ChangeRule> rules, uint32_t shard);

// A warning if overlapping rules tie more slots together than any one of them covers; else empty.
std::string overlap_warning(std::span<const ChangeRule> rules);
// Why the shards' slot counts still differ by more than one after plan_rebalance(); else empty.
std::string imbalance_reason(Topology topology, std::span<const ChangeRule> rules);

}  // namespace raftkv::client
