#include "client/shards/core/move_plan.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>

#include "base/split_mix.h"

namespace raftkv::client {
namespace {

using testing::ElementsAre;
using testing::IsEmpty;

class MovePlanner : public testing::Test {
 protected:
  // Shard 1 has all slots.
  void start(uint32_t shards) {
    topology = {};
    rules.clear();
    for (uint32_t number = 1; number <= shards; ++number) topology.shards[number] = {};
    topology.slots.assign(SlotSet::all(), {.shard = 1});
  }
  void add_rule(uint64_t first, uint64_t last) {
    rules.push_back({.slots = {static_cast<uint16_t>(first), static_cast<uint16_t>(last)}});
  }
  std::vector<std::string> apply(const MovePlan& plan) {
    std::vector<std::string> texts;
    for (const SlotMove& move : plan) {
      texts.push_back(move_text(move));
      EXPECT_TRUE((move.slots - topology.slots.slots_of(move.from)).empty()) << texts.back();
      EXPECT_TRUE(rules_moving_with(rules, move.slots).has_value()) << texts.back();
      topology.slots.assign(move.slots, {.shard = move.to});
    }
    return texts;
  }
  std::vector<std::string> rebalance() { return apply(plan_rebalance(topology, rules)); }
  std::vector<size_t> counts() const {
    std::vector<size_t> all;
    for (const uint32_t shard : topology.live_shards())
      all.push_back(topology.slots.slots_of(shard).size());
    return all;
  }

  Topology topology;
  std::vector<ChangeRule> rules;
};

TEST_F(MovePlanner, GivesAwayTheHighestSlotsEvenIfOneHasARule) {
  start(3);
  add_rule(12'000, 12'000);
  EXPECT_THAT(rebalance(),
              ElementsAre("shard 1 -> 2  slots 10923-16383", "shard 1 -> 3  slots 5462-10922"));
}

TEST_F(MovePlanner, DistributesAdjacentPartsAsEvenlyAsTheirSizeAllows) {
  start(3);
  for (uint64_t first = 0; first < kSlotCount; first += 1024) add_rule(first, first + 1023);
  EXPECT_EQ(rebalance().size(), 2U);
  EXPECT_THAT(counts(), ElementsAre(6144, 5120, 5120));
  apply(plan_removal(topology, rules, 3));
  EXPECT_THAT(counts(), ElementsAre(8192, 8192, 0));
}

TEST_F(MovePlanner, EvensOutRangesWithFreeSlots) {
  start(2);
  add_rule(0, 6999);
  add_rule(7000, 12'999);
  rebalance();
  EXPECT_THAT(counts(), ElementsAre(8192, 8192));
}

TEST_F(MovePlanner, KeepsOverlappingRangesTogether) {
  start(2);
  add_rule(8000, 16'383);
  add_rule(10, 20);
  add_rule(0, 8000);
  EXPECT_THAT(rebalance(), IsEmpty());
  EXPECT_THAT(apply(plan_removal(topology, rules, 1)), ElementsAre("shard 1 -> 2  slots 0-16383"));
}

TEST_F(MovePlanner, SplitsNoRangeAndConvergesInOneRun) {
  constexpr uint64_t kRangeMax = 3000;
  for (uint64_t seed = 1; seed <= 50; ++seed) {
    SCOPED_TRACE(seed);
    SplitMix random(seed);
    const auto shards = static_cast<uint32_t>(2 + random.below(5));
    start(shards);
    for (uint64_t first = 0, last = 0; first < kSlotCount; first = last + 1) {
      last = std::min<uint64_t>(first + random.below(kRangeMax), kSlotCount - 1);
      add_rule(first, last);
      topology.slots.assign(SlotSet(rules.back().slots),
                            {.shard = static_cast<uint32_t>(1 + random.below(shards))});
      if (random.below(4) == 0) rules.pop_back();
    }
    rebalance();
    EXPECT_LE(std::ranges::max(counts()) - std::ranges::min(counts()), kRangeMax);
    EXPECT_THAT(rebalance(), IsEmpty());
    apply(plan_removal(topology, rules, shards));
    EXPECT_EQ(counts().back(), 0U);
  }
}

}  // namespace
}  // namespace raftkv::client
