// All numbered databases together: what concerns all of them, also after SWAPDB.
#include "storage/data/databases.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <map>
#include <random>
#include <string>

#include "storage/data/container.h"
#include "storage/data/type/set.h"

namespace raftkv::data {
namespace {

using testing::ElementsAre;

using ContentsOfAll = std::map<std::pair<uint32_t, std::string>, std::string>;

void note(ContentsOfAll& contents, uint32_t database, const Entry& entry) {
  IntBuffer buffer;
  const bool fresh = contents
                         .emplace(std::pair(database, std::string(data::key_of(entry))),
                                  data::string_of(entry, buffer))
                         .second;
  EXPECT_TRUE(fresh) << data::key_of(entry) << " was seen twice";
}

ContentsOfAll contents_of(const Databases& databases) {
  ContentsOfAll contents;
  databases.for_each([&](uint32_t number, const Keyspace& keyspace) {
    keyspace.for_each([&](const Entry& entry) { note(contents, number, entry); });
  });
  return contents;
}

TEST(Databases, ExchangeTheirKeysAndKeepTheirNumbers) {
  Databases databases(1);
  databases.at(0).set_string("zero", "0");
  databases.at(5).set_string("five", "5", 1000);
  databases.swap(0, 5);
  EXPECT_EQ(contents_of(databases), (ContentsOfAll{{{0, "five"}, "5"}, {{5, "zero"}, "0"}}));
  databases.swap(0, 900);
  EXPECT_EQ(databases.at(0).size(), 0u);
  databases.swap(900, 900);
  EXPECT_EQ(databases.at(900).size(), 1u);
  EXPECT_EQ(databases.earliest_expiry(), 1000);
  EXPECT_EQ(databases.size(), 2u);
}

TEST(Databases, ASnapshotScanIsPointInTimeWhateverIsSwappedClearedAndMovedMeanwhile) {
  std::mt19937_64 random(7);
  for (int round = 0; round < 20; ++round) {
    Databases databases(static_cast<uint64_t>(round));
    for (int i = 0; i < 3000; ++i) {
      databases.at(random() % 3).set_string("key:" + std::to_string(random() % 2000), "before");
    }
    const ContentsOfAll before = contents_of(databases);
    const Keyspace::Digest digest = databases.digest(0);
    ContentsOfAll seen;
    ASSERT_TRUE(databases.can_begin_scan(ScanKind::kSnapshot));
    databases.begin_scan(ScanKind::kSnapshot, [&](uint32_t database, const Entry& entry) {
      note(seen, database, entry);
    });
    EXPECT_FALSE(databases.can_begin_scan(ScanKind::kSnapshot));
    while (databases.advance_scan(ScanKind::kSnapshot, 20)) {
      const auto one = static_cast<uint32_t>(random() % 4);
      const auto other = static_cast<uint32_t>(random() % 4);
      const std::string key = "key:" + std::to_string(random() % 2000);
      Clock clock = Clock::at(0);
      switch (random() % 40) {
        case 0:
          databases.at(one).clear();
          break;
        case 1:
        case 2:
          databases.swap(one, other);
          break;
        default:
          databases.at(one).set_string(key, "after");
          if (databases.at(other).find(key, clock)) {
            databases.at(other).rename(key, databases.at(one), key);
          }
      }
      databases.work_slice(2);
    }
    EXPECT_TRUE(seen == before);
    EXPECT_TRUE(databases.can_begin_scan(ScanKind::kSnapshot));
    EXPECT_NE(databases.digest(0), digest);
  }
}

TEST(Databases, ASnapshotScanThatIsAbandonedMayBeginAgainWhenItIsCleanedUp) {
  Databases databases(1);
  for (uint32_t number : {0, 7}) {
    for (int i = 0; i < 1000; ++i) databases.at(number).set_integer(std::to_string(i), i);
  }
  size_t seen = 0;
  const auto count = [&](uint32_t, const Entry&) { ++seen; };
  databases.begin_scan(ScanKind::kDigest, count);
  databases.advance_scan(ScanKind::kDigest, 10);
  databases.swap(0, 7);
  databases.abandon_scan(ScanKind::kDigest);
  while (databases.work_slice(10)) {
  }
  seen = 0;
  databases.begin_scan(ScanKind::kDigest, count);
  while (databases.advance_scan(ScanKind::kDigest, 10)) {
  }
  EXPECT_EQ(seen, 2000u);
}

TEST(Databases, TheirMemoryIsTheSumOverAllKeyspaces) {
  std::mt19937_64 random(11);
  Databases databases(1);
  UndoLog& undo = databases.undo();
  for (TimeMs now = 1; now < 20'000; ++now) {
    Keyspace& one = databases.at(random() % 5);
    const std::string key = "key:" + std::to_string(random() % 300);
    const auto savepoint = undo.savepoint();
    undo.set_recording(true);
    Clock clock = Clock::at(0);
    const bool exists = one.find(key, clock) != nullptr;
    const uint64_t step = random() % 100;
    if (step == 0) one.clear();
    if (step == 1) databases.swap(random() % 5, random() % 5);
    if (step == 2) databases.expire_due(now, 50, {}, [](auto name) { return name.ends_with('7'); });
    if (step == 3) databases.resume_expiry();
    if (step / 10 == 1) one.erase(key);
    if (step / 10 == 2) one.set_expiry(key, now + 300);
    if (step / 10 == 3 && exists) one.rename(key, databases.at(random() % 5), key);
    if (step / 10 == 4) one.edit<Set>("set")->add(key);
    if (step >= 50) one.set_string(key, std::string(random() % 200, 'v'));
    undo.set_recording(false);
    databases.at(5).resume_expiry();  // another keyspace has changed last
    random() % 4 == 0 ? undo.roll_back(savepoint) : undo.commit(undo.position());
    databases.work_slice(1);

    size_t live = 0;
    size_t used = 0;
    databases.for_each([&](uint32_t, const Keyspace& keyspace) {
      live += keyspace.live_memory();
      used += keyspace.memory_used();
    });
    ASSERT_EQ(databases.live_memory(), live) << "step " << step;
    ASSERT_EQ(databases.memory_used(), used) << "step " << step;
  }
}

TEST(Databases, TheDigestReportsInWhichOneAKeyIs) {
  Databases one(1);
  Databases two(2);
  one.at(0).set_string("k", "v");
  two.at(0).set_string("k", "v");
  two.at(3);  // an empty database makes no difference
  EXPECT_EQ(one.digest(0), two.digest(0));
  EXPECT_EQ(one.digest(0), one.at(0).digest(0));
  two.swap(0, 1);
  EXPECT_NE(one.digest(0), two.digest(0));
  one.at(0).rename("k", one.at(1), "k");
  EXPECT_EQ(one.digest(0), two.digest(0));
}

TEST(Databases, ExpireInOrderOfTheirNumbersUpToALimitForAll) {
  Databases databases(1);
  databases.at(2).set_string("c", "", 10);
  databases.at(0).set_string("b", "", 20);
  databases.at(0).set_string("a", "", 15);
  databases.at(1).set_string("later", "", 100);
  std::vector<std::string> expired;
  const auto take = [&](uint32_t database, std::string_view key) {
    expired.push_back(std::to_string(database) + std::string(key));
  };
  EXPECT_EQ(databases.earliest_expiry(), 10);
  EXPECT_EQ(databases.expire_due(50, 2, take), 2u);
  EXPECT_THAT(expired, ElementsAre("0a", "0b"));
  EXPECT_EQ(databases.expire_due(50, 2, take), 1u);
  EXPECT_THAT(expired, ElementsAre("0a", "0b", "2c"));
  EXPECT_EQ(databases.earliest_expiry(), 100);
}

TEST(Databases, BecomeWhatWasLoaded) {
  Databases databases(1, 4);
  databases.at(0).set_string("old", "");
  databases.at(2).set_string("old", "");
  Databases loaded(9, 8);
  loaded.at(0).set_string("new", "");
  loaded.at(7).set_string("new", "");
  const ContentsOfAll wanted = contents_of(loaded);
  databases.replace_contents(std::move(loaded));
  EXPECT_EQ(contents_of(databases), wanted);
  EXPECT_EQ(databases.count(), 8u);
  EXPECT_EQ(databases.hash_seed(), 9u);
  EXPECT_EQ(databases.at(2).hash_seed(), 9u);
  EXPECT_EQ(databases.at(3).hash_seed(), 9u);
}

// A log is replayed, and a script runs, without pauses for work_slice().
TEST(Databases, WritesFreeWhatAFlushHasLeftInAnyDatabase) {
  Databases databases(1);
  for (uint32_t round = 0; round < 5; ++round) {
    for (int i = 0; i < 20'000; ++i) {
      databases.run_write([&] { databases.at(round).set_string("k" + std::to_string(i), "v"); });
    }
    EXPECT_LT(databases.memory_used(), databases.live_memory() * 3 / 2) << round;
    databases.clear();
  }
}

TEST(Databases, WritesFreeTheContainersThatTheyReplace) {
  Databases databases(1);
  for (uint32_t round = 0; round < 20; ++round) {
    databases.run_write([&] {
      Keyspace& keyspace = databases.at(round % 3);
      for (int i = 0; i < 5000; ++i)
        Edit<Set>(keyspace, "set")->add(std::string(100, 'x') + std::to_string(i));
    });
    databases.at(round % 3).erase("set");
  }
  size_t garbage = 0;
  for (uint32_t number = 0; number < 3; ++number)
    garbage += databases.at(number).free_garbage(SIZE_MAX);
  EXPECT_GT(garbage, 500'000u);
  EXPECT_LT(garbage, 1'500'000u) << "more than two sets";
}

}  // namespace
}  // namespace raftkv::data
