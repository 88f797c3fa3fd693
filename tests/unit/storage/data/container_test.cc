// Containers as values of keys: what an edit reports to the keyspace, and how large ones are freed.

#include "storage/data/container.h"

#include <gtest/gtest.h>

#include "storage/data/digest.h"
#include "storage/data/type/hash.h"
#include "storage/data/type/list.h"
#include "storage/data/type/set.h"
#include "storage/data/type/sorted_set.h"
#include "storage/data/undo_log.h"

namespace raftkv::data {
namespace {

void fill(Keyspace& keyspace, std::string_view key, int fields, std::string_view value = "value") {
  auto hash = keyspace.edit<Hash>(key);
  for (int i = 0; i < fields; ++i) hash->set("field" + std::to_string(i), value);
}

const Entry* find_entry(const Keyspace& keyspace, std::string_view key) {
  Clock clock;
  return keyspace.find(key, clock);
}

TEST(Container, MemoryIsCountedAsItGrowsAndShrinks) {
  Keyspace keyspace(1);
  const size_t empty = keyspace.memory_used();
  fill(keyspace, "h", 20'000);
  const size_t full = keyspace.memory_used() - empty;
  EXPECT_GT(full, 20'000u * 14);
  EXPECT_LT(full, 20'000u * 24);
  EXPECT_GT(data::memory_of(*find_entry(keyspace, "h")), 20'000u * 14);
  keyspace.copy("h", "copy");
  EXPECT_GT(keyspace.memory_used() - empty, 2 * full - 100) << "writes would part the two";
  keyspace.set_string("copy", "text");
  keyspace.erase("copy");
  keyspace.rename("h", "g");
  {
    auto hash = keyspace.edit<Hash>("g");
    for (int i = 0; i < 20'000; ++i) EXPECT_TRUE(hash->erase("field" + std::to_string(i)));
  }
  EXPECT_EQ(keyspace.size(), 0u);
  EXPECT_EQ(keyspace.memory_used(), empty);
}

// Redis 7.0 with jemalloc was measured with scripts/bench/bench.sh memory.
TEST(Container, SmallOnesTakeLessMemoryThanInRedis) {
  constexpr int kElements = 10;
  Keyspace keyspace(1);
  for (int i = 100'000; i < 100'000 + kElements; ++i) {
    const std::string element = "e000" + std::to_string(i);
    keyspace.edit<Hash>("hash:12345")->set(element, "v");
    keyspace.edit<List>("list:12345")->push(ListEnd::kTail, element);
    keyspace.edit<Set>("set:123456")->add(element);
    keyspace.edit<SortedSet>("zset:12345")->set(element, i);
  }
  const auto memory = [&](std::string_view key) {
    return static_cast<double>(data::memory_of(*find_entry(keyspace, key))) / kElements;
  };
  EXPECT_LE(memory("hash:12345"), 0.9 * 23.4);
  EXPECT_LE(memory("list:12345"), 0.7 * 29.6);
  EXPECT_LE(memory("set:123456"), 0.3 * 75);
  EXPECT_LE(memory("zset:12345"), 0.8 * 26.6);
}

// Then it has a second tree, for which the entry may have no room.
TEST(Container, ASortedSetMayBecomeLargeUnderAnyKey) {
  for (size_t length = 1; length < 40; ++length) {
    SCOPED_TRACE(length);
    UndoLog undo;
    Keyspace keyspace(1, &undo);
    const std::string key(length, 'k');
    const auto add = [&](int first, int end) {
      auto set = keyspace.edit<SortedSet>(key);
      for (int i = first; i < end; ++i) set->set("member" + std::to_string(i), -i);
    };
    const auto expect_members = [](const SortedSet& set, int members) {
      ASSERT_EQ(set.size(), static_cast<uint64_t>(members));
      for (int i = 0; i < members; ++i) {
        ASSERT_EQ(set.rank("member" + std::to_string(i)), static_cast<uint64_t>(members - 1 - i));
      }
    };
    const size_t empty = keyspace.live_memory();
    add(0, 100);
    if (length % 2 == 0) keyspace.set_expiry(key, 1'000);
    const ValueRef before = data::share(*find_entry(keyspace, key));
    undo.set_recording(true);
    const UndoLog::Position savepoint = undo.savepoint();
    add(100, 200);
    expect_members(view_of<SortedSet>(find_entry(keyspace, key)), 200);
    undo.roll_back(savepoint);
    undo.set_recording(false);
    expect_members(view_of<SortedSet>(find_entry(keyspace, key)), 100);
    add(100, 200);
    keyspace.copy(key, "copy");
    keyspace.rename("copy", "another key of another length");
    for (const std::string& name : {key, std::string("another key of another length")}) {
      const Entry* entry = find_entry(keyspace, name);
      ASSERT_NE(entry, nullptr);
      EXPECT_EQ(data::expiry_of(*entry), length % 2 == 0 ? 1'000 : kNoExpiry);
      expect_members(view_of<SortedSet>(entry), 200);
    }
    expect_members(view_of<SortedSet>(before), 100);
    const ValueRef large = data::share(*find_entry(keyspace, key));
    keyspace.set_value(key, before);
    keyspace.set_value(key, large);
    expect_members(view_of<SortedSet>(find_entry(keyspace, key)), 200);
    keyspace.erase(key);
    keyspace.erase("another key of another length");
    EXPECT_EQ(keyspace.live_memory(), empty);
  }
}

TEST(Container, WhatIsGoneIsFreedInSlices) {
  for (const bool clear : {false, true}) {
    Keyspace keyspace(1);
    for (int i = 0; i < 10; ++i) fill(keyspace, "h" + std::to_string(i), 20'000);
    while (keyspace.work_slice(1)) continue;
    if (clear) {
      keyspace.clear();
    } else {
      for (int i = 0; i < 10; ++i) keyspace.erase("h" + std::to_string(i));
    }
    size_t slices = 0;
    while (keyspace.work_slice(1)) ++slices;
    EXPECT_GE(slices, 50u);
  }
}

TEST(Container, ASnapshotScanSeesAnEditedOneAsItWas) {
  Keyspace keyspace(1);
  fill(keyspace, "h", 5'000, "old");
  fill(keyspace, "small", 3, "old");
  std::vector<ValueRef> seen;
  keyspace.begin_scan(ScanKind::kSnapshot,
                      [&](const Entry& entry) { seen.push_back(data::share(entry)); });
  fill(keyspace, "h", 6'000, "new");
  fill(keyspace, "small", 4, "new");
  fill(keyspace, "fresh", 1);
  while (keyspace.advance_scan(ScanKind::kSnapshot, 10)) continue;
  ASSERT_EQ(seen.size(), 2u);
  for (const ValueRef& version : seen) {
    const Hash hash = view_of<Hash>(version);
    EXPECT_TRUE(hash.size() == 5'000 || hash.size() == 3);
    for (Cursor at = hash.first(); at; at.next()) ASSERT_EQ(at.value(), "old");
  }
}

TEST(Container, TheDigestOfALargeOneFollowsFromItsFields) {
  Keyspace up(1);
  Keyspace down(2);
  fill(up, "h", 1'000);
  {
    auto hash = down.edit<Hash>("h");
    for (int i = 999; i >= 0; --i) hash->set("field" + std::to_string(i), "value");
  }
  EXPECT_EQ(up.digest(1), down.digest(1));
  down.edit<Hash>("h")->set("field7", "other");
  EXPECT_FALSE(up.digest(1) == down.digest(1));
}

TEST(Container, ADigestIsTakenInSlices) {
  Keyspace keyspace(1);
  fill(keyspace, "h", 10'000);
  fill(keyspace, "g", 5);
  DigestSum sum(1);
  keyspace.for_each([&](const Entry& entry) { sum.add(entry, 0); });
  fill(keyspace, "h", 10'000, "changed since");
  size_t slices = 0;
  while (sum.work(100)) ++slices;
  EXPECT_GE(slices, 90u);
  fill(keyspace, "h", 10'000);
  EXPECT_EQ(sum.sum(), keyspace.digest(1));
}

}  // namespace
}  // namespace raftkv::data
