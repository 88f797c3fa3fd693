#include "client/shards/core/move_plan.h"

#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <map>

#include "client/shards/core/shard_report.h"

namespace raftkv::client {
namespace {

// The ranges that can only move as a whole, in ascending order. Overlapping ranges are joined.
std::vector<SlotRange> indivisible_ranges(std::span<const ChangeRule> rules) {
  std::multimap<uint16_t, uint16_t> sorted;
  for (const ChangeRule& rule : rules) sorted.emplace(rule.slots.first, rule.slots.last);
  std::vector<SlotRange> ranges;
  for (const auto& [first, last] : sorted) {
    if (!ranges.empty() && ranges.back().contains(first)) {
      ranges.back().last = std::max(ranges.back().last, last);
    } else if (first != last) {
      ranges.push_back({first, last});
    }
  }
  return ranges;
}

// The distribution that a plan is to reach. Each indivisible range is a block with a target shard.
// The other slots are free: they are interchangeable, so only their number per shard is decided.
class SlotGoals {
 public:
  SlotGoals(const Topology& topology, std::span<const ChangeRule> rules) {
    for (const uint32_t shard : topology.live_shards())
      free_slots_[shard] = topology.slots.slots_of(shard);
    for (const SlotRange range : indivisible_ranges(rules)) {
      const uint32_t owner = topology.slots.at(range.first).shard;
      blocks_.push_back({range, owner, owner});
      goals_[owner].in_blocks += blocks_.back().size();
      free_slots_[owner] = free_slots_[owner] - SlotSet(range);
    }
    for (const auto& [shard, slots] : free_slots_) goals_[shard].free = slots.size();
  }

  // Each step lowers the sum of the squared slot counts, so the steps come to an end. Whether a
  // step is possible depends only on the distribution, so a second run finds none.
  void balance() {
    for (bool improved = !goals_.empty(); improved;) improved = shift_free_slot() || shift_block();
  }

  // The largest blocks go first, so that smaller blocks and free slots can even out the result.
  void drain(uint32_t shard) {
    size_t left = goals_[shard].free;
    goals_.erase(shard);
    std::ranges::stable_sort(blocks_, std::greater(), &Block::size);
    for (Block& block : blocks_) {
      if (block.from == shard) give_to_smallest(block);
    }
    for (; left > 0; --left) ++goals_[smallest()].free;
  }

  // A shard gives away its highest free slots, so the ranges stay few.
  MovePlan plan() const {
    std::map<uint32_t, int64_t> surplus;
    for (const auto& [shard, slots] : free_slots_) surplus[shard] = std::ssize(slots);
    for (const auto& [shard, goal] : goals_) surplus[shard] -= static_cast<int64_t>(goal.free);
    MovePlan moves;
    for (const auto& [from, owned] : free_slots_) {
      uint16_t slot = kSlotCount;
      for (const auto& [to, goal] : goals_) {
        SlotSet slots;
        while (surplus[from] > 0 && surplus[to] < 0) {
          if (!owned.contains(--slot)) continue;
          slots.add({slot, slot});
          --surplus[from];
          ++surplus[to];
        }
        for (const Block& block : blocks_) {
          if (block.from == from && block.to == to) slots.add(block.range);
        }
        if (from != to && !slots.empty()) moves.push_back({from, to, slots});
      }
    }
    return moves;
  }

 private:
  struct Goal {
    size_t free = 0;
    size_t in_blocks = 0;

    size_t total() const { return free + in_blocks; }
  };
  struct Block {
    SlotRange range;
    uint32_t from = 0;
    uint32_t to = 0;

    size_t size() const { return size_t{range.last} - range.first + 1; }
  };

  uint32_t smallest() const {
    const auto total = [](const auto& entry) { return entry.second.total(); };
    return std::ranges::min_element(goals_, {}, total)->first;
  }

  void give_to_smallest(Block& block) {
    block.to = smallest();
    goals_[block.to].in_blocks += block.size();
  }

  bool shift_free_slot() {
    const auto rank = [](const auto& entry) {
      return entry.second.free == 0 ? 0 : entry.second.total();
    };
    auto& donor = *std::ranges::max_element(goals_, {}, rank);
    Goal& fewest = goals_[smallest()];
    if (rank(donor) <= fewest.total() + 1) return false;
    --donor.second.free;
    ++fewest.free;
    return true;
  }

  bool shift_block() {
    const size_t fewest = goals_[smallest()].total();
    const auto gain = [&](const Block& block) {
      const size_t lead = goals_[block.to].total() - fewest;
      return lead > block.size() ? block.size() * (lead - block.size()) : 0;
    };
    const auto best = std::ranges::max_element(blocks_.rbegin(), blocks_.rend(), {}, gain);
    if (best == blocks_.rend() || gain(*best) == 0) return false;
    goals_[best->to].in_blocks -= best->size();
    give_to_smallest(*best);
    return true;
  }

  std::map<uint32_t, SlotSet> free_slots_;  // by their present shard
  std::map<uint32_t, Goal> goals_;          // by shard
  std::vector<Block> blocks_;
};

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

MovePlan plan_rebalance(const Topology& topology, std::span<const ChangeRule> rules) {
  SlotGoals goals(topology, rules);
  goals.balance();
  return goals.plan();
}

MovePlan plan_removal(const Topology& topology, std::span<const ChangeRule> rules, uint32_t shard) {
  SlotGoals goals(topology, rules);
  goals.drain(shard);
  return goals.plan();
}

}  // namespace raftkv::client
