// The undo log: rollbacks and commits, also while cuts run, and the dependencies of lookups.
#include "storage/data/undo_log.h"

#include <gtest/gtest.h>

#include <deque>
#include <optional>
#include <random>
#include <string>
#include <vector>

#include "base/memory_ceiling.h"
#include "storage/data/databases.h"
#include "storage/data/type/hash.h"
#include "storage/data/type/list.h"
#include "storage/data/type/set.h"
#include "storage/data/type/sorted_set.h"
#include "tests/support/dataset_state.h"
#include "tests/support/heap_check.h"

namespace raftkv::data {
namespace {

using test::DatasetState;
using test::state_of;

// Makes one change, which depends only on the seed and on the dataset.
class RandomChange {
 public:
  static constexpr uint32_t kDatabases = 2;

  RandomChange(Databases& databases, uint32_t seed, uint32_t keys)
      : databases_(databases), random_(seed), keys_(keys) {}

  void make() {
    switch (below(20)) {
      case 0:
        return keyspace_.set_string(key_, text(), below(2) == 0 ? kNoExpiry : deadline());
      case 1:
        return entry_ ? keyspace_.replace_integer(key_, 7) : keyspace_.set_integer(key_, 8);
      case 2:
        return (void)(below(2) == 0 ? keyspace_.erase(key_) : databases_.expire_due(2, 2));
      case 3:
        return (void)keyspace_.set_expiry(key_, below(3) == 0 ? kNoExpiry : deadline());
      case 4:
        return move_or_copy();
      case 5:
        return change_databases();
      default:
        return change_value(entry_ ? entry_->type() : static_cast<Type>(1 + below(5)));
    }
  }

 private:
  uint32_t below(uint64_t bound) { return static_cast<uint32_t>(random_() % bound); }
  TimeMs deadline() { return 1 + below(4); }
  std::string text() { return std::string(below(below(20) == 0 ? 40'000 : 600), 'a' + below(9)); }
  std::string element() { return below(300) == 0 ? text() : std::to_string(below(700)); }
  uint32_t count() { return 1 + below(below(10) == 0 ? 600 : 3); }

  void move_or_copy() {
    if (entry_ == nullptr) return;
    Keyspace& into = databases_.at(below(kDatabases));
    const std::string to = std::to_string(below(keys_));
    below(2) == 0 ? keyspace_.rename(key_, into, to) : keyspace_.copy(key_, into, to);
  }

  void change_databases() {
    if (below(3) == 0) databases_.swap(0, 1);
    if (below(6) == 0) below(2) == 0 ? databases_.clear() : keyspace_.clear();
  }

  void change_value(Type type) {
    if (type == Type::kString) return (void)keyspace_.write_range(key_, below(900), text());
    if (type == Type::kList) return change(*keyspace_.edit<List>(key_));
    if (type == Type::kSet) return change(*keyspace_.edit<Set>(key_));
    if (type == Type::kHash) return change(*keyspace_.edit<Hash>(key_));
    change(*keyspace_.edit<SortedSet>(key_));
  }

  void change(List::Editor& list) {
    for (uint32_t i = count(); i > 0; --i) list.insert(below(list.size() + 1), element());
    if (below(2) == 0) list.replace(list.at(below(list.size())), element());
    erase_range(list);
  }
  void change(Set::Editor& set) {
    for (uint32_t i = count(); i > 0; --i)
      below(3) == 0 ? set.erase(element()) : set.add(element());
  }
  void change(Hash::Editor& hash) {
    for (uint32_t i = count(); i > 0; --i) {
      const std::string field = element();
      below(3) == 0 ? hash.erase(field) : hash.set(field, element());
    }
  }
  void change(SortedSet::Editor& set) {
    for (uint32_t i = count(); i > 0; --i) {
      const std::string member = element();
      below(3) == 0 ? (void)set.erase(member) : set.set(member, below(9));
    }
    erase_range(set);
  }
  void erase_range(auto& container) {
    if (container.size() == 0 || below(4) != 0) return;
    const uint64_t first = below(3) == 0 ? 0 : below(container.size());
    const uint64_t rest = container.size() - first;
    container.erase(first, below(3) == 0 ? rest : below(rest));
  }

  Databases& databases_;
  std::minstd_rand random_;
  const uint32_t keys_;
  Keyspace& keyspace_ = databases_.at(below(kDatabases));
  const std::string key_ = std::to_string(below(keys_));
  Clock clock_;
  const Entry* entry_ = keyspace_.find(key_, clock_);
};

// A leader that executes, rolls back and commits, and a follower that gets only what is committed.
class UndoModel {
 public:
  UndoModel(uint32_t seed, uint32_t keys) : random_(seed), keys_(keys) {}

  void step() {
    const uint64_t choice = random_() % 16;
    if (choice < 9) return execute();
    if (choice < 11) return roll_back(random_() % (items_.size() + 1));
    if (choice < 13) return commit(random_() % (items_.size() + 1));
    if (choice < 15)
      return continue_cut(random_() % 2 == 0 ? ScanKind::kSnapshot : ScanKind::kDigest);
    leader_.work_slice(1);
    defragment();
  }

  int cuts_finished = 0;

 private:
  struct Item {
    uint32_t seed;
    UndoLog::Position savepoint;
    DatasetState before;
  };

  // Half of the items make several changes, like a script.
  void run_item(Databases& databases, uint32_t seed) const {
    std::mt19937 seeds(seed);
    for (auto left = seeds() % 2 == 0 ? 1 : seeds() % 12; left > 0; --left) {
      RandomChange(databases, seeds(), keys_).make();
    }
  }

  void execute() {
    const auto seed = static_cast<uint32_t>(random_());
    items_.push_back({seed, undo_.savepoint(), state_});
    undo_.set_recording(true);
    const bool stops = random_() % 8 == 0;
    MemoryCeiling ceiling(SIZE_MAX);
    MemoryCeiling::stop_at_check_point(stops ? 1 + random_() % (1 << random_() % 9) : 0);
    const bool whole = ceiling.guard([&] { run_item(leader_, seed); });
    MemoryCeiling::stop_at_check_point(0);
    undo_.set_recording(false);
    if (!whole) return roll_back(items_.size() - 1);
    state_ = state_of(leader_);
    if (undo_.position() == items_.back().savepoint) {
      ASSERT_EQ(state_, items_.back().before);
      items_.pop_back();  // the follower does without it
    }
    check_dependencies();
  }

  // Moves values that undo records, scans and copies share or refer to.
  void defragment() {
    Relocator relocator({.copies_shared = random_() % 2 == 0, .moves_all = true});
    for (auto steps = random_() % 40; steps > 0; --steps) leader_.defragment(relocator);
    ASSERT_EQ(state_of(leader_), state_);
  }

  void roll_back(size_t kept) {
    if (kept == items_.size()) return;
    undo_.roll_back(items_[kept].savepoint);
    ASSERT_EQ(undo_.position(), items_[kept].savepoint);
    state_ = state_of(leader_);
    ASSERT_EQ(state_, items_[kept].before);
    items_.resize(kept);
    check_dependencies();
  }

  void commit(size_t count) {
    const UndoLog::Position position = undo_.position();
    undo_.commit(count == items_.size() ? position : items_[count].savepoint);
    ASSERT_EQ(undo_.position(), position);
    for (; count > 0; --count, items_.pop_front()) {
      run_item(follower_, items_.front().seed);
    }
    ASSERT_EQ(state_of(follower_), items_.empty() ? state_ : items_.front().before);
    ASSERT_EQ(undo_.empty(), items_.empty());
    ASSERT_EQ(undo_.bytes() == 0, items_.empty());
  }

  // A lookup depends on each item before which the key was not what it is now.
  void check_dependencies() {
    const std::pair key(static_cast<uint32_t>(random_() % RandomChange::kDatabases),
                        std::to_string(random_() % keys_));
    const auto in = [&](const DatasetState& state) {
      return state.contains(key) ? state.at(key) : "";
    };
    undo_.take_dependency();
    Clock clock;
    leader_.at(key.first).find(key.second, clock);
    const UndoLog::Position dependency = undo_.take_dependency();
    ASSERT_LE(dependency, undo_.position());
    for (const Item& item : items_) {
      ASSERT_TRUE(in(item.before) == in(state_) || dependency > item.savepoint);
    }
  }

  void continue_cut(ScanKind kind) {
    std::optional<DatasetState>& expected = expected_[static_cast<size_t>(kind)];
    DatasetState& seen = seen_[static_cast<size_t>(kind)];
    if (!expected) {
      if (!leader_.can_begin_scan(kind)) return (void)leader_.work_slice(4);
      commit(items_.size());
      expected = state_;
      seen.clear();
      leader_.begin_scan(kind, [&seen](uint32_t database, const Entry& entry) {
        EXPECT_TRUE(seen.emplace(std::pair(database, entry.key()), state_of(entry)).second);
      });
    } else if (random_() % 6 == 0) {
      leader_.abandon_scan(kind);
      expected.reset();
    } else if (!leader_.advance_scan(kind, 6)) {
      ASSERT_EQ(seen, *expected);
      expected.reset();
      ++cuts_finished;
    }
  }

  std::mt19937_64 random_;
  const uint32_t keys_;
  Databases leader_{1};
  Databases follower_{1};
  UndoLog& undo_ = leader_.undo();
  std::deque<Item> items_;  // those that are not committed
  DatasetState state_;      // of the leader
  std::optional<DatasetState> expected_[2];
  DatasetState seen_[2];
};

TEST(UndoLog, LeavesTheStateOfAReplicaThatRanOnlyWhatWasCommitted) {
  int cuts = 0;
  for (uint32_t seed = 0; seed < 8; ++seed) {
    const int64_t heap = thread_heap_bytes();
    {
      UndoModel model(seed, seed % 2 == 0 ? 3 : 16);
      for (int step = 0; step < 3000; ++step) {
        model.step();
        ASSERT_FALSE(HasFailure()) << "seed " << seed << ", step " << step;
      }
      cuts += model.cuts_finished;
    }
    EXPECT_EQ(thread_heap_bytes(), heap) << "seed " << seed;
  }
  EXPECT_GT(cuts, 100);
}

class Undoing : public testing::Test {
 protected:
  const Entry* find(std::string_view key) {
    Clock clock;
    return keyspace.find(key, clock);
  }
  UndoLog::Position begin() {
    undo.set_recording(true);
    return undo.savepoint();
  }
  void fill_hash(std::string_view key, int fields) {
    auto hash = keyspace.edit<Hash>(key);
    for (int i = 0; i < fields; ++i) hash->set(std::to_string(i), "value");
  }
  UndoLog::Position dependency_of(const auto& read) {
    undo.take_dependency();
    read();
    return undo.take_dependency();
  }

  Databases databases{1};
  Keyspace& keyspace = databases.at(0);
  UndoLog& undo = databases.undo();
};

TEST_F(Undoing, CopiesNoLongStringForAFewBytes) {
  keyspace.set_string("k", std::string(100'000, 'v'));
  const DatasetState before = state_of(databases);
  const size_t memory = databases.live_memory();
  const UndoLog::Position savepoint = begin();
  const uint64_t allocated = bytes_allocated();
  for (const size_t offset : {7, 8, 99'999, 100'010}) {
    keyspace.write_range("k", offset, "new");
    keyspace.set_expiry("k", static_cast<TimeMs>(offset));
  }
  EXPECT_LT(undo.bytes(), 2000u);
  undo.roll_back(savepoint);
  EXPECT_LT(bytes_allocated() - allocated, 2000u);
  EXPECT_EQ(state_of(databases), before);
  EXPECT_EQ(databases.live_memory(), memory);
}

TEST_F(Undoing, LeavesAStringAloneThatAReaderHolds) {
  keyspace.set_string("k", std::string(1000, 'v'));
  const UndoLog::Position savepoint = begin();
  keyspace.write_range("k", 0, "new");
  const ValueRef held = data::share(*find("k"));
  undo.roll_back(savepoint);
  EXPECT_EQ(held.string(), "new" + std::string(997, 'v'));
  EXPECT_EQ(data::share(*find("k")).string(), std::string(1000, 'v'));
}

TEST_F(Undoing, CopiesNoPagesForAFewElementsOrATtl) {
  fill_hash("k", 20'000);
  begin();
  const uint64_t allocated = bytes_allocated();
  for (int i = 0; i < 100; ++i) {
    keyspace.edit<Hash>("k")->set(std::to_string(i * 100), "other");
    keyspace.set_expiry("k", 1000 + i);
  }
  EXPECT_LT(bytes_allocated() - allocated, 10'000u);  // for the index of deadlines
  EXPECT_LT(undo.bytes(), 40'000u);
}

TEST_F(Undoing, CountsWhatWasDeletedInFullAndFreesItInSlicesAfterTheCommit) {
  for (const bool flush : {false, true}) {
    begin();
    const int64_t heap = thread_heap_bytes();
    fill_hash("k", 20'000);
    undo.commit(undo.savepoint());
    const size_t memory = data::memory_of(*find("k"));
    flush ? keyspace.clear() : (void)keyspace.erase("k");
    EXPECT_GE(undo.bytes(), memory);
    undo.commit(undo.savepoint());
    EXPECT_GT(thread_heap_bytes() - heap, 100'000);
    while (databases.work_slice(10)) continue;
    EXPECT_LT(thread_heap_bytes() - heap, 2000);
  }
}

TEST_F(Undoing, FreesAtOnceWhatItRollsBack) {
  keyspace.set_string("string", std::string(1000, 'v'));
  const UndoLog::Position savepoint = begin();
  const int64_t heap = thread_heap_bytes();
  fill_hash("hash", 20'000);
  keyspace.write_range("string", 1'000'000, "end");
  undo.roll_back(savepoint);
  EXPECT_EQ(thread_heap_bytes(), heap);
}

TEST_F(Undoing, KeepsAKeyOnlyOnceAfterASavepoint) {
  keyspace.set_string("k", "old");
  const DatasetState before = state_of(databases);
  const UndoLog::Position savepoint = begin();
  for (int i = 0; i < 10; ++i) {
    const UndoLog::Position position = undo.position();
    keyspace.set_string("k", std::string(100'000, 'v'));
    EXPECT_GT(undo.position(), position);
    keyspace.erase("k");
    fill_hash("k", 2000);
  }
  EXPECT_EQ(dependency_of([&] { find("k"); }), undo.position());
  EXPECT_LT(undo.bytes(), 2000u);
  undo.roll_back(savepoint);
  EXPECT_EQ(state_of(databases), before);
}

TEST_F(Undoing, OfAFlushBringsBackNoMarksOfAnAbandonedScan) {
  keyspace.set_string("k", "old");
  keyspace.begin_scan(ScanKind::kSnapshot, [](const Entry&) {});
  keyspace.set_string("k", "marked");
  const UndoLog::Position savepoint = begin();
  keyspace.clear();
  keyspace.abandon_scan(ScanKind::kSnapshot);
  undo.roll_back(savepoint);
  while (keyspace.work_slice(10)) continue;
  int seen = 0;
  keyspace.begin_scan(ScanKind::kSnapshot, [&](const Entry&) { ++seen; });
  while (keyspace.advance_scan(ScanKind::kSnapshot, 10)) continue;
  EXPECT_EQ(seen, 1);
}

TEST_F(Undoing, ALookupDependsOnTheLastChangeOfItsKeyUntilThatIsCommitted) {
  keyspace.set_string("deleted", "v");
  keyspace.set_string("untouched", "v");
  begin();
  keyspace.erase("deleted");
  const UndoLog::Position deleted = undo.savepoint();
  keyspace.set_string("written", "v");
  EXPECT_EQ(dependency_of([&] { find("untouched"); }), 0u);
  EXPECT_EQ(dependency_of([&] { find("deleted"); }), deleted);
  EXPECT_EQ(dependency_of([&] { keyspace.erase("deleted"); }), deleted);
  EXPECT_EQ(dependency_of([&] { keyspace.erase_if_due("deleted", 0); }), deleted);
  EXPECT_EQ(dependency_of([&] { keyspace.set_expiry("deleted", 5); }), deleted);
  EXPECT_EQ(dependency_of([&] { keyspace.edit<Set>("deleted")->erase("m"); }), deleted);
  EXPECT_EQ(dependency_of([&] { find("written"), find("deleted"); }), undo.position());
  EXPECT_EQ(undo.take_dependency(), 0u);
  undo.commit(deleted);
  EXPECT_EQ(dependency_of([&] { find("deleted"); }), 0u);
  EXPECT_EQ(dependency_of([&] { find("written"); }), undo.position());
}

TEST_F(Undoing, WhatConcernsAllKeysDependsOnAllChanges) {
  begin();
  keyspace.set_string("k", "v");
  const auto ignore = [](const Entry&) {};
  EXPECT_EQ(dependency_of([&] { keyspace.size(); }), 1u);
  EXPECT_EQ(dependency_of([&] { keyspace.scan(0, 1, ignore); }), 1u);
  EXPECT_EQ(dependency_of([&] { keyspace.for_each(ignore); }), 1u);
  EXPECT_EQ(dependency_of([&] { keyspace.random_entry(0); }), 1u);
  EXPECT_EQ(dependency_of([&] { undo.depend_on_all(); }), 1u);
  databases.swap(0, 1);
  EXPECT_EQ(dependency_of([&] { find("any"); }), 2u);
  keyspace.clear();
  EXPECT_EQ(dependency_of([&] { find("any"); }), 3u);
}

TEST_F(Undoing, AChangeWithoutARecordIsFatalWhileOthersAreNotCommitted) {
  begin();
  keyspace.set_string("k", "v");
  undo.set_recording(false);
  EXPECT_DEATH(keyspace.erase("k"), "undo recording is off");
  EXPECT_DEATH(keyspace.begin_scan(ScanKind::kDigest, {}), "uncommitted state");
}

}  // namespace
}  // namespace raftkv::data
