// Slots, sets of slots, and topologies.
#include "base/shard/topology.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <random>
#include <string>
#include <vector>

#include "base/shard/replacement.h"

namespace raftkv {
namespace {

SlotSet slots(std::string_view text) {
  return SlotSet::parse(text).value();
}

Topology two_shards() {
  Topology topology{.cluster_id = "d"};
  topology.shards[1] = {.shard_id = "one", .leader = 1, .nodes = {{1, "a", 7001, "a", 17001}}};
  topology.shards[2] = {.shard_id = "two", .nodes = {{4, "::1", 7001, "", 17001}}};
  topology.slots.assign(slots("0-99,16383"), {.shard = 2, .epoch = 3, .handoff_ms = 1234});
  topology.slots.assign(slots("100-16382"), {.shard = 1, .epoch = 1});
  return topology;
}

TEST(Slots, AreThoseOfRedisCluster) {
  EXPECT_EQ(key_slot("123456789"), 0x31c3);
  EXPECT_EQ(key_slot("foo"), 12182);
  EXPECT_EQ(key_slot(""), 0);
  EXPECT_EQ(hash_tag_or_key("x{foo}{bar}"), "foo");
  EXPECT_EQ(hash_tag_or_key("x{{foo}}"), "{foo");
  for (const char* whole : {"{}{foo}", "{foo", "}foo{"}) EXPECT_EQ(hash_tag_or_key(whole), whole);
}

TEST(SlotSets, AdjacentRangesEqualTheirUnion) {
  EXPECT_EQ(slots("11-20,0-10"), slots("0-20"));
  EXPECT_EQ(slots("16383,11-20,0-10,22").text(), "0-20,22,16383");
  EXPECT_EQ(slots("0-16383"), SlotSet::all());
  EXPECT_TRUE(slots("").empty());
  EXPECT_EQ((slots("0-20") - slots("5-30")).text(), "0-4");
}

TEST(SlotSets, BadAndOverlappingRangesAreRefused) {
  for (const char* bad : {"16384", "5-4", "-1", "1-", "1,", ",", "1-2-3", "x", " 1", "0-65536"})
    EXPECT_FALSE(SlotSet::parse(bad).has_value()) << bad;
  EXPECT_EQ(SlotSet::parse("0-10,10-20").error().text, "slot 10 is specified more than once");
}

TEST(SlotMaps, EachSlotGetsItsHighestEpochInAnyOrderOfMerges) {
  std::mt19937 random(1);
  std::vector<SlotMap> maps(6);
  std::vector<SlotOwner> expected(kSlotCount);
  for (uint64_t epoch = 1; epoch <= 60; ++epoch) {
    const auto [first, last] = std::minmax({random() % kSlotCount, random() % kSlotCount});
    const SlotOwner owner{.shard = static_cast<uint32_t>(1 + random() % 3), .epoch = epoch};
    maps[random() % maps.size()].assign(
        SlotSet({static_cast<uint16_t>(first), static_cast<uint16_t>(last)}), owner);
    std::fill(&expected[first], &expected[last] + 1, owner);
  }
  std::vector<SlotMap> results(3);
  for (SlotMap& merged : results) {
    std::ranges::shuffle(maps, random);
    for (const SlotMap& map : maps) merged.merge(map);
    for (uint16_t slot = 0; slot < kSlotCount; ++slot) ASSERT_EQ(merged.at(slot), expected[slot]);
    EXPECT_EQ(merged, results.front());
  }
}

TEST(SlotMaps, OnATieTheOwnMapWins) {
  SlotMap ours;
  SlotMap theirs;
  ours.assign(slots("5"), {.shard = 1, .epoch = 2});
  theirs.assign(slots("5-6"), {.shard = 2, .epoch = 2});
  ours.merge(theirs);
  EXPECT_EQ(ours.slots_of(2).text(), "6");
}

TEST(SlotMaps, TellTheNewestEpochAndHandoffOfSomeSlots) {
  const SlotMap map = two_shards().slots;
  EXPECT_EQ(map.newest(slots("99-100")), (SlotOwner{.epoch = 3, .handoff_ms = 1234}));
  EXPECT_EQ(map.newest(slots("100-16382")), (SlotOwner{.epoch = 1}));
  EXPECT_EQ(map.newest({}), SlotOwner{});
  EXPECT_EQ(map.slots_at(3).text(), "0-99,16383");
}

TEST(Topologies, RevisionsCountOnlyWithinOneRaftGroup) {
  Topology ours = two_shards();
  Topology theirs = ours;
  theirs.shards[2].revision = 9;
  theirs.shards[2].shard_id = "stranger";
  ours.merge(theirs);
  EXPECT_EQ(ours, two_shards());

  theirs.shards[2].shard_id = "two";
  ours.merge(theirs);
  EXPECT_EQ(ours.shards[2].revision, 9u);

  ours.shards[2].grant.generation = 1;
  ours.shards[2].revision = 0;
  const Topology replaced = ours;
  ours.merge(theirs);
  theirs.merge(replaced);
  EXPECT_EQ(ours, replaced);
  EXPECT_EQ(theirs, replaced);
}

TEST(Topologies, EachSlotNeedsAnOwnerThatHasNotLeft) {
  Topology topology = two_shards();
  EXPECT_TRUE(topology.validate());
  topology.shards[2].left = true;
  EXPECT_EQ(topology.validate().error().text, "no shard owns slots 0-99");
  topology.shards.erase(1);
  EXPECT_EQ(topology.validate().error().text, "shard 1 is missing");
}

TEST(Topologies, MalformedTextIsRefused) {
  const std::string good = two_shards().encode();
  for (const char* line :
       {"slots 5 6 1 1 0", "shard 2 0 0 x 0 0 0 0", "shard 3 0 0 x 0 0 0 0",
        "shard 33 0 0 x 0 0 0 0", "node 1 a\r 1 a 1", "cluster_id a b", "what"}) {
    EXPECT_FALSE(Topology::decode(good + line).has_value()) << line;
  }
  for (const char* text : {"node 1 a 1 a 1", "slots 0 16384 1 1 0", "slots 0 1 0 1 0"})
    EXPECT_FALSE(Topology::decode(text).has_value()) << text;
}

TEST(ShardRecords, SurviveTheirEncoding) {
  const ShardRecord record{.number = 2,
                           .cleaning = true,
                           .shared_version = 4,
                           .required_version = 3,
                           .importing = slots("200-300,400"),
                           .import_epoch = 1,
                           .definitions_version = 2,
                           .definitions_settled = false,
                           .replaced = true,
                           .suspension = "removed it was removed from cluster one",
                           .data_time_ms = 77,
                           .restored = {{slots("1-2"), 5}, {slots("9"), 0}},
                           .topology = two_shards()};
  EXPECT_EQ(ShardRecord::decode(record.encode()).value(), record);
  EXPECT_EQ(ShardRecord::decode(ShardRecord().encode()).value(), ShardRecord());
  EXPECT_FALSE(
      ShardRecord::decode("self 3 0 0 0 0 - 0 0 1 0 0\n" + two_shards().encode()).has_value());
}

ShardRecord record_of(uint32_t number) {
  return {.number = number, .topology = two_shards()};
}

TEST(ShardRecords, TakeASlotOnlyFromItsOwner) {
  Topology news = two_shards();
  news.shards[3] = news.shards[2];
  news.slots.assign(slots("100"), {.shard = 2, .epoch = 2});
  for (const uint32_t sender : {0, 1, 3})
    EXPECT_EQ(record_of(2).merged_with(news, sender).slots.at(100).shard, sender == 1 ? 2U : 1U);
}

TEST(ShardRecords, NeverLoseASlotOrTheirGrantToNews) {
  Topology news = two_shards();
  news.shards[2].grant.generation = 5;
  news.slots.assign(SlotSet::all(), {.shard = 1, .epoch = 99});
  const Topology merged = record_of(2).merged_with(news, 1);
  EXPECT_EQ(merged.slots.slots_of(2), slots("0-99,16383"));
  EXPECT_EQ(merged.shards, two_shards().shards);
}

TEST(ShardRecords, TakeNeitherAGrantNorAnOutdatedMapFromAClient) {
  Topology news = two_shards();
  news.shards[2].grant.generation = 1;
  news.shards[3] = news.shards[2];
  ShardRecord first = record_of(1);
  EXPECT_EQ(first.merged_with(news, 0), two_shards());

  Topology outdated = two_shards();
  outdated.slots.assign(slots("0"), {.shard = 2, .epoch = 99});
  EXPECT_EQ(first.merged_with(outdated, 0).slots, outdated.slots);
  first.topology = news;
  EXPECT_EQ(first.merged_with(outdated, 0), news);

  first.topology.slots.assign(slots("1"), {.shard = 3, .epoch = 9});
  outdated.shards[3] = news.shards[3];
  outdated.shards[3].left = true;
  outdated.shards[3].revision = 1;
  EXPECT_TRUE(first.merged_with(outdated, 0).validate());
}

TEST(ShardRecords, AwaitTheLastHandoffOfAShardThatHasLeft) {
  Topology news = two_shards();
  news.slots.assign(slots("0-99,16383"), {.shard = 1, .epoch = 4});
  news.shards[2].left = true;
  news.shards[2].revision = 1;
  EXPECT_EQ(record_of(1).merged_with(news, 3), two_shards());
  EXPECT_EQ(record_of(1).merged_with(news, 2), news);
}

TEST(Replacements, KeepAnUnheardHandoffAndOutbidTheOldGroup) {
  Topology granted = two_shards();
  list_group(granted, 2, granted.shards[2], 7);
  ShardRecord restored = record_of(2);
  restored.topology.slots.assign(slots("0"), {.shard = 1, .epoch = 4});
  restored.topology.slots.assign(slots("100"), {.shard = 2, .epoch = 9});
  const std::vector<ShardRecord> survivors = {
      {.number = 1, .shared_version = 6, .topology = granted}};
  const ReplacementPlan plan = plan_replacement(granted, survivors, {{2, restored}});
  EXPECT_EQ(plan.topology.slots.slots_of(2), slots("1-99,16383"));
  EXPECT_GT(plan.topology.slots.at(1).epoch, UINT32_MAX);
  EXPECT_EQ(plan.shared_version, 6U);
  EXPECT_FALSE(is_listed(restored, plan.topology));
}

TEST(Replacements, KnowWhichSlotsAnotherArchiveMayHaveInANewerState) {
  ShardRecord restored = record_of(2);
  SlotMap planned = two_shards().slots;
  EXPECT_TRUE(coverage_of(restored, 2, planned).unsearched.empty());
  planned.assign(slots("0,100"), {.shard = 2, .epoch = 9, .handoff_ms = 5000});
  EXPECT_EQ(coverage_of(restored, 2, planned).missing, slots("100"));
  EXPECT_EQ(coverage_of(restored, 2, planned).unsearched, slots("0,100"));
  restored.restored = {{.slots = slots("0-100")}};
  EXPECT_TRUE(coverage_of(restored, 2, planned).unsearched.empty());
}

}  // namespace
}  // namespace raftkv
