#include "client/shards/core/move_plan.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <ranges>
#include <utility>

#include "client/shards/core/shard_report.h"

namespace raftkv::client {
namespace {

// Divides all slots into the ranges that move as a whole: single slots, and the ranges of rules,
// which are joined if they overlap.
std::vector<SlotRange> indivisible_ranges(std::span<const ChangeRule> rules) {
  std::vector<SlotRange> ranges;
  for (uint16_t slot = 0; slot < kSlotCount; ++slot) {
    const auto continues = [slot](const ChangeRule& rule) {
      return rule.slots.first < slot && slot <= rule.slots.last;
    };
    if (std::ranges::none_of(rules, continues)) ranges.push_back({slot, slot});
    ranges.back().last = slot;
  }
  return ranges;
}

// The distribution that a plan is to reach. Indivisible ranges of the same size are
// interchangeable, so it only says how many of each size a shard gets.
class SlotGoals {
 public:
  SlotGoals(const Topology& topology, std::span<const ChangeRule> rules) {
    for (const uint32_t shard : topology.live_shards()) totals_[shard] = 0;
    for (const SlotRange range : indivisible_ranges(rules)) {
      const Kind kind{range.last - range.first + 1, topology.slots.at(range.first).shard};
      if (!totals_.contains(kind.shard)) continue;
      owned_[kind].push_back(range);
      add(kind, 1);
    }
  }

  // Each step lowers the sum of the squared slot counts, so the steps come to an end. Whether a
  // step is possible depends only on the distribution, so a second run finds none.
  void balance() {
    while (!goals_.empty()) {
      const uint32_t to = smallest();
      const auto gain = [&, fewest = totals_[to]](const auto& goal) {
        const auto& [kind, count] = goal;
        const int lead = count == 0 ? 0 : totals_[kind.shard] - fewest - kind.size;
        return std::pair(kind.size == 1 && lead > 0, kind.size * lead);  // single slots first
      };
      const auto best = std::ranges::max_element(goals_, {}, gain);
      if (gain(*best).second <= 0) return;
      add(best->first, -1);
      add({best->first.size, to}, 1);
    }
  }

  // The largest ranges go first, so that the smaller ones can even out the result.
  void drain(uint32_t shard) {
    totals_.erase(shard);
    for (const auto& [kind, ranges] : std::views::reverse(owned_)) {
      if (kind.shard != shard) continue;
      for (int& left = goals_[kind]; left > 0; --left) add({kind.size, smallest()}, 1);
    }
  }

  // A shard gives away its highest slots, so the slot map stays compact.
  MovePlan plan() && {
    std::map<std::pair<uint32_t, uint32_t>, SlotSet> moves;
    for (const auto& [from, kept] : goals_) {
      for (const auto& [to, wanted] : goals_) {
        while (to.size == from.size && std::ssize(owned_[from]) > kept &&
               std::ssize(owned_[to]) < wanted) {
          moves[{from.shard, to.shard}].add(owned_[to].emplace_back(owned_[from].back()));
          owned_[from].pop_back();
        }
      }
    }
    MovePlan all;
    for (const auto& [shards, slots] : moves) all.push_back({shards.first, shards.second, slots});
    return all;
  }

 private:
  struct Kind {
    int size = 0;  // in slots
    uint32_t shard = 0;

    friend auto operator<=>(const Kind&, const Kind&) = default;
  };

  void add(Kind kind, int count) {
    goals_[kind] += count;
    totals_[kind.shard] += count * kind.size;
  }

  uint32_t smallest() const {
    return std::ranges::min_element(totals_, {}, [](const auto& one) { return one.second; })->first;
  }

  std::map<Kind, std::vector<SlotRange>> owned_;
  std::map<Kind, int> goals_;       // in ranges
  std::map<uint32_t, int> totals_;  // the goal of each shard, in slots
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
  return std::move(goals).plan();
}

MovePlan plan_removal(const Topology& topology, std::span<const ChangeRule> rules, uint32_t shard) {
  SlotGoals goals(topology, rules);
  goals.drain(shard);
  return std::move(goals).plan();
}

std::string overlap_warning(std::span<const ChangeRule> rules) {
  for (const SlotRange range : indivisible_ranges(rules)) {
    if (range.first == range.last || std::ranges::count(rules, range, &ChangeRule::slots) != 0)
      continue;
    return fmt::format(
        "The parts of different change streams overlap, so slots {} can only move together. To "
        "avoid this, recreate the streams with a power of two for --parts.",
        SlotSet(range).text());
  }
  return "";
}

std::string imbalance_reason(Topology topology, std::span<const ChangeRule> rules) {
  for (const SlotMove& move : plan_rebalance(topology, rules))
    topology.slots.assign(move.slots, {.shard = move.to});
  size_t fewest = kSlotCount;
  size_t most = 0;
  for (const uint32_t shard : topology.live_shards()) {
    fewest = std::min(fewest, topology.slots.slots_of(shard).size());
    most = std::max(most, topology.slots.slots_of(shard).size());
  }
  if (most <= fewest + 1) return "";
  const std::string overlap = overlap_warning(rules);
  return fmt::format("The shards remain uneven, with {} to {} slots each. {}", fewest, most,
                     overlap.empty() ? "The parts of a change stream cannot be split." : overlap);
}

}  // namespace raftkv::client
