// Trials: all changes are undone at the end, and a walk over the dataset does not see them.
#include <gtest/gtest.h>

#include <random>
#include <string>
#include <utility>
#include <vector>

#include "storage/data/container.h"
#include "storage/data/keyspace.h"
#include "storage/data/type/hash.h"

namespace raftkv::data {
namespace {

class TrialTest : public testing::Test {
 protected:
  std::string key() { return "key:" + std::to_string(random_() % keys_); }

  void change() {
    const std::string name = key();
    Clock clock = Clock::at(0);
    const Entry* entry = keyspace.find(name, clock);
    switch (random_() % 9) {
      case 0:
        return keyspace.set_string(name, std::string(random_() % 3000, 'v'));
      case 1:
        return keyspace.set_integer(name, static_cast<int64_t>(random_() % 100), 1'000'000);
      case 2:
        keyspace.erase(name);
        return;
      case 3:
        if (entry != nullptr) keyspace.rename(name, key());
        return;
      case 4:
        if (entry != nullptr) keyspace.copy(name, key());
        return;
      case 5:
        keyspace.set_expiry(name, static_cast<TimeMs>(1 + random_() % 5000));
        return;
      case 6:
        if (entry == nullptr || Keyspace::type_of(*entry) == Type::kString) {
          keyspace.write_range(name, random_() % 500, "written");
        }
        return;
      case 7:
        if (random_() % 20 == 0) keyspace.clear();
        return;
      default:
        if (entry != nullptr && Keyspace::type_of(*entry) != Type::kHash) return;
        keyspace.edit<Hash>(name)->set(std::to_string(random_() % 1000), "value");
    }
  }

  size_t keys_ = 40;
  std::mt19937 random_{7};
  Keyspace keyspace{1};
};

TEST_F(TrialTest, LeavesNothingBehind) {
  for (int round = 0; round < 300; ++round) {
    for (int i = 0; i < 20; ++i) change();
    const Keyspace::Digest before = keyspace.digest(0);
    const size_t keys = keyspace.size();
    const size_t deadlines = keyspace.size_with_expiry();
    keyspace.begin_trial();
    for (int i = 0; i < 60; ++i) change();
    keyspace.undo_trial();
    ASSERT_EQ(keyspace.digest(0), before);
    ASSERT_EQ(keyspace.size(), keys);
    ASSERT_EQ(keyspace.size_with_expiry(), deadlines);
    while (keyspace.work_slice(100)) {
    }
  }
}

TEST_F(TrialTest, CopiesNoLongStringForAFewBytes) {
  keyspace.set_string("k", std::string(100'000, 'v'));
  const auto address = [this] {
    Clock clock = Clock::at(0);
    IntBuffer unused;
    return static_cast<const void*>(Keyspace::string_of(*keyspace.find("k", clock), unused).data());
  };
  const void* before = address();
  const Keyspace::Digest digest = keyspace.digest(0);
  keyspace.begin_trial();
  for (const size_t offset : {7, 8, 99'999, 100'010}) {
    keyspace.write_range("k", offset, "new");
    keyspace.set_expiry("k", static_cast<TimeMs>(offset));
    EXPECT_EQ(address(), before);
  }
  EXPECT_GT(keyspace.trial_changes(), 0u);
  keyspace.undo_trial();
  EXPECT_EQ(address(), before);
  EXPECT_EQ(keyspace.digest(0), digest);
}

// Few keys, so that writes into a long string meet all other changes of its key, and its holders.
TEST_F(TrialTest, RestoresLongStringsAndLeavesHeldOnesAlone) {
  keys_ = 3;
  for (int round = 0; round < 2000; ++round) {
    keyspace.set_string(key(), std::string(2048 + random_() % 2000, 'v'),
                        round % 2 == 0 ? kNoExpiry : 9000);
    const Keyspace::Digest before = keyspace.digest(0);
    std::vector<std::pair<Version, std::string>> held;
    keyspace.begin_trial();
    for (int i = 0; i < 10; ++i) {
      if (random_() % 3 == 0) change();
      const std::string name = key();
      Clock clock = Clock::at(0);
      const Entry* entry = keyspace.find(name, clock);
      if (entry == nullptr || Keyspace::type_of(*entry) != Type::kString) continue;
      if (random_() % 8 == 0) {
        held.emplace_back(Keyspace::hold(*entry), Keyspace::hold(*entry).string());
      } else {
        keyspace.write_range(name, random_() % 4200, std::string(random_() % 300, 'w'));
      }
    }
    keyspace.undo_trial();
    ASSERT_EQ(keyspace.digest(0), before);
    for (const auto& [version, bytes] : held) ASSERT_EQ(version.string(), bytes);
  }
}

TEST_F(TrialTest, TellsWhetherAnythingWasChanged) {
  keyspace.set_integer("k", 1);
  keyspace.begin_trial();
  Clock clock = Clock::at(0);
  keyspace.find("k", clock);
  keyspace.erase("absent");
  EXPECT_EQ(keyspace.trial_changes(), 0u);
  keyspace.replace_integer("k", 2);
  const size_t once = keyspace.trial_changes();
  EXPECT_GT(once, 0u);
  keyspace.replace_integer("k", 3);
  EXPECT_GT(keyspace.trial_changes(), once);
  keyspace.undo_trial();
}

// The walk must see each key as it was when the walk began, whatever was tried or written since.
TEST_F(TrialTest, IsNotSeenByACutThatRuns) {
  for (int round = 0; round < 100; ++round) {
    for (int i = 0; i < 40; ++i) change();
    std::map<std::string, size_t> expected;
    std::map<std::string, size_t> seen;
    const auto size_of = [](const Entry& entry) {
      return Keyspace::type_of(entry) == Type::kString ? Keyspace::string_length(entry)
                                                       : view_of<Hash>(&entry).size();
    };
    keyspace.for_each([&](const Entry& entry) {
      expected[std::string(Keyspace::key_of(entry))] = size_of(entry);
    });
    keyspace.begin_cut(CutKind::kSnapshot, [&](const Entry& entry) {
      EXPECT_TRUE(seen.emplace(Keyspace::key_of(entry), size_of(entry)).second);
    });
    bool more = true;
    while (more) {
      keyspace.begin_trial();
      for (int i = 0; i < 30; ++i) change();
      keyspace.undo_trial();
      more = keyspace.advance_cut(CutKind::kSnapshot, 4);
      if (more) change();
    }
    EXPECT_EQ(seen, expected);
    while (keyspace.work_slice(100)) {
    }
  }
}

}  // namespace
}  // namespace raftkv::data
