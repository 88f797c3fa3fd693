// Compares pages with simple containers, under random changes, while older versions are held.

#include "storage/data/btree/btree.h"

#include <gtest/gtest.h>

#include <cmath>
#include <limits>
#include <map>
#include <random>
#include <string>
#include <thread>
#include <vector>

#include "storage/data/btree/packed_number.h"
#include "storage/data/primitives/allocate.h"

namespace raftkv::data {
namespace {

using Pair = std::pair<std::string, std::string>;
using Pairs = std::vector<Pair>;

Pairs contents(const BTree& pages) {
  Pairs found;
  for (Cursor at = pages.first(); at; at.next()) found.emplace_back(at.key(), at.value());
  return found;
}

size_t pages_bytes(const BTree& pages) {
  size_t bytes = 0;
  for (Cursor at = pages.first(); at; at.next()) bytes += at.key().size() + at.value().size();
  return bytes;
}

class Random {
 public:
  explicit Random(uint64_t seed) : engine_(seed) {}
  uint64_t below(uint64_t limit) { return engine_() % limit; }
  bool one_in(uint64_t n) { return below(n) == 0; }

  std::string bytes(size_t length) {
    std::string text(length, ' ');
    for (char& c : text) c = static_cast<char>(engine_());
    return text;
  }
  // Like scores: most are integers, some have decimals, and some need all bits.
  double number() {
    const double integer = static_cast<double>(below(1'000'000)) - 1'000;
    const uint64_t kind = below(10);
    return kind < 7 ? integer : kind < 9 ? integer / 100 : integer / 7;
  }
  // Mostly short. Some values are about as long as a record in a page may be, and a few are long.
  std::string value() {
    if (one_in(200)) return bytes(below(20'000));
    if (one_in(20)) return bytes(LeafPage::kRecordBytesMax - 20 + below(40));
    return bytes(below(24));
  }

 private:
  std::mt19937_64 engine_;
};

// Held versions, each with the contents that it must keep.
class Held {
 public:
  void hold(const BTree& pages, Pairs expected) {
    versions_.emplace_back(pages.share(), std::move(expected));
  }
  void look_at(Random& random) {
    if (versions_.empty()) return;
    const size_t at = random.below(versions_.size());
    ASSERT_EQ(versions_[at].first.check_invariants(), "");
    ASSERT_TRUE(contents(versions_[at].first) == versions_[at].second);
    if (versions_.size() > 4) versions_.erase(versions_.begin() + static_cast<ptrdiff_t>(at));
  }

 private:
  std::vector<std::pair<BTree, Pairs>> versions_;
};

// --- by key ------------------------------------------------------------------------------------

struct ByOrder {
  Order order;
  bool operator()(const std::string& a, const std::string& b) const {
    const uint64_t guide_a = key_hint_of(order, a);
    const uint64_t guide_b = key_hint_of(order, b);
    return guide_a != guide_b ? guide_a < guide_b : a < b;
  }
};
using Model = std::map<std::string, std::string, ByOrder>;

Pairs contents(const Model& model) {
  return {model.begin(), model.end()};
}

class OrderedPages : public testing::TestWithParam<Form> {
 protected:
  std::string value(Random& random) {
    if (GetParam().value == ValueForm::kNone) return "";
    if (GetParam().value == ValueForm::kAny) return random.value();
    return std::string(PackedNumber(random.number()).view());
  }
  // Many keys have the same beginning, so only their ends differ.
  static std::string key(Random& random, uint64_t different) {
    std::string name = std::to_string(random.below(different));
    if (random.one_in(2)) name = "the same beginning:" + name;
    if (random.one_in(300)) name += std::string(LeafPage::kRecordBytesMax + 7, 'x');
    return name;
  }

  void change(Random& random, uint64_t different) {
    const std::string name = key(random, different);
    if (random.below(different) < model_.size() / 2) {
      const Cursor at = pages_.find(name);
      ASSERT_EQ(static_cast<bool>(at), model_.erase(name) == 1);
      if (at) pages_.erase(at);
    } else if (random.one_in(500)) {
      erase_range(random);
    } else {
      const std::string bytes = value(random);
      ASSERT_EQ(pages_.put({name, bytes}), !model_.contains(name));
      model_[name] = bytes;
    }
  }

  void erase_range(Random& random) {
    const uint64_t first = random.below(model_.size() + 1);
    const uint64_t number = random.below(model_.size() + 1 - first);
    LazyFreeQueue lazy_free;
    pages_.erase(first, number, lazy_free);
    const auto begin = std::next(model_.begin(), static_cast<ptrdiff_t>(first));
    model_.erase(begin, std::next(begin, static_cast<ptrdiff_t>(number)));
  }

  void look(Random& random, uint64_t different) {
    const std::string name = key(random, different);
    const auto expected = model_.find(name);
    const Cursor found = pages_.find(name);
    ASSERT_EQ(static_cast<bool>(found), expected != model_.end());
    const auto next = model_.lower_bound(name);
    const Cursor from = pages_.find_from(name);
    ASSERT_EQ(static_cast<bool>(from), next != model_.end());
    if (!from) return;
    ASSERT_EQ(from.key(), next->first);
    ASSERT_EQ(from.value(), next->second);
    if (!random.one_in(50)) return;  // counting positions in a map takes long
    ASSERT_EQ(from.rank(), static_cast<uint64_t>(std::distance(model_.begin(), next)));
    ASSERT_EQ(pages_.at(from.rank()).key(), next->first);
  }

  BTree pages_{GetParam()};
  Model model_{ByOrder{GetParam().order}};
};

TEST_P(OrderedPages, DoAsAMapDoesAndVersionsStayAsTheyWere) {
  for (const uint64_t different : {10, 300, 5'000, 15'000}) {
    SCOPED_TRACE(different);
    Random random(different);
    Held held;
    for (uint64_t step = 0; step < 2 * different + 2'000; ++step) {
      ASSERT_NO_FATAL_FAILURE(change(random, different));
      ASSERT_EQ(pages_.size(), model_.size());
      ASSERT_NO_FATAL_FAILURE(look(random, different));
      if (!random.one_in(different / 4 + 500)) continue;
      ASSERT_EQ(pages_.check_invariants(), "");
      ASSERT_TRUE(contents(pages_) == contents(model_));
      held.hold(pages_, contents(model_));
      ASSERT_NO_FATAL_FAILURE(held.look_at(random));
    }
  }
}

TEST_P(OrderedPages, AWalkFromTheEndMeetsTheSameRecords) {
  Random random(1);
  for (int i = 0; i < 3'000; ++i) {
    const std::string name = std::to_string(i);
    pages_.put({name, value(random)});
  }
  Pairs found;
  for (Cursor at = pages_.last(); at; at.previous()) found.emplace_back(at.key(), at.value());
  std::ranges::reverse(found);
  EXPECT_TRUE(found == contents(pages_));
  EXPECT_EQ(found.size(), 3'000u);
}

INSTANTIATE_TEST_SUITE_P(Forms, OrderedPages,
                         testing::Values(Form{Order::kHash, ValueForm::kAny},
                                         Form{Order::kHash, ValueForm::kNone},
                                         Form{Order::kHash, ValueForm::kNumber},
                                         Form{Order::kBytes, ValueForm::kAny},
                                         Form{Order::kBytes, ValueForm::kNone}));

// --- by place ----------------------------------------------------------------------------------

TEST(BTree, DoAsAVectorDoesAndVersionsStayAsTheyWere) {
  for (const uint64_t size : {3, 100, 2'000, 10'000}) {
    SCOPED_TRACE(size);
    Random random(size);
    BTree pages(Form{Order::kRank, ValueForm::kNone});
    Pairs model;
    Held held;
    for (uint64_t step = 0; step < 3 * size + 1'000; ++step) {
      const uint64_t rank = random.one_in(3)
                                ? model.size() * random.below(2)  // the first or last place
                                : random.below(model.size() + 1);
      const auto at = model.begin() + static_cast<ptrdiff_t>(rank);
      if (random.below(size) > model.size() / 2) {
        const std::string bytes = random.value();
        pages.insert(rank, {bytes});
        model.insert(at, {bytes, ""});
      } else if (rank < model.size() && random.one_in(2)) {
        const std::string bytes = random.value();
        pages.replace(pages.at(rank), {bytes});
        at->first = bytes;
      } else {
        const uint64_t most = random.one_in(100) ? model.size() : 3;
        const uint64_t number = std::min(model.size() - rank, random.below(most + 1));
        LazyFreeQueue lazy_free;
        pages.erase(rank, number, lazy_free);
        model.erase(at, at + static_cast<ptrdiff_t>(number));
      }
      ASSERT_EQ(pages.size(), model.size());
      if (!random.one_in(size / 4 + 300)) continue;
      ASSERT_EQ(pages.check_invariants(), "");
      ASSERT_TRUE(contents(pages) == model);
      held.hold(pages, model);
      ASSERT_NO_FATAL_FAILURE(held.look_at(random));
    }
  }
}

// Most containers are one such page.
TEST(BTree, AFewRecordsTakeTwoBytesEachAndAHeader) {
  for (const size_t records : {1, 5, 10, 50}) {
    BTree pages(Form{Order::kInserted, ValueForm::kNone}, {"0123456789"});
    for (size_t i = 0; i < records; ++i) pages.put({"012345678" + std::to_string(i)});
    EXPECT_EQ(pages.memory(), good_size(8 + 2 * records + pages_bytes(pages))) << records;
  }
}

TEST(BTree, SmallOnesKeepTheOrderOfInsertionAndFindKeys) {
  BTree pages(Form{Order::kInserted, ValueForm::kAny});
  Pairs model;
  Random random(7);
  for (int i = 0; i < 512; ++i) {
    const std::string name = "field" + std::to_string(i * 7919 % 512);
    model.emplace_back(name, random.bytes(random.below(64)));
    ASSERT_TRUE(pages.put({name, model.back().second}));
  }
  EXPECT_TRUE(contents(pages) == model);
  EXPECT_FALSE(pages.put({model[300].first, "another value"}));
  model[300].second = "another value";
  pages.erase(pages.find(model[100].first));
  model.erase(model.begin() + 100);
  EXPECT_FALSE(pages.find("field512"));
  for (const auto& [name, value] : model) ASSERT_EQ(pages.find(name).value(), value);
  EXPECT_TRUE(contents(pages) == model);
  EXPECT_EQ(pages.check_invariants(), "");
}

TEST(BTree, WhatIsAppendedFillsItsPages) {
  BTree list(Form{Order::kRank, ValueForm::kNone});
  constexpr size_t kElements = 100'000;
  for (size_t i = 0; i < kElements; ++i) list.insert(i, {"0123456789"});
  EXPECT_EQ(list.check_invariants(), "");
  EXPECT_LT(list.memory(), 13 * kElements);
  BTree pushed(Form{Order::kRank, ValueForm::kNone});
  for (size_t i = 0; i < kElements; ++i) pushed.insert(0, {"0123456789"});
  EXPECT_EQ(pushed.check_invariants(), "");
  EXPECT_LT(pushed.memory(), 13 * kElements);
}

TEST(BTree, ErasedRecordsGiveTheirMemoryBack) {
  BTree pages(Form{Order::kHash, ValueForm::kAny});
  for (int i = 0; i < 50'000; ++i) pages.put({std::to_string(i), "value"});
  const size_t full = pages.memory();
  for (int i = 0; i < 50'000; ++i) {
    if (i % 50 != 0) pages.erase(pages.find(std::to_string(i)));
  }
  EXPECT_EQ(pages.check_invariants(), "");
  EXPECT_LT(pages.memory(), full / 25);
}

// The writer of a snapshot does this while the dataset changes. ThreadSanitizer checks this test.
TEST(BTree, OtherThreadsReadVersionsAndGiveThemBack) {
  BTree pages(Form{Order::kHash, ValueForm::kAny});
  const auto write = [&](int round) {
    for (int i = 0; i < 5'000; ++i) pages.put({std::to_string(i), std::to_string(round)});
    pages.put({"long", std::string(2'000, static_cast<char>('a' + round))});
  };
  write(0);
  std::vector<std::jthread> readers;
  for (int round = 0; round < 8; ++round) {
    readers.emplace_back([held = pages.share(), round] {
      const std::string value = std::to_string(round);
      size_t as_expected = 0;
      for (Cursor at = held.first(); at; at.next()) as_expected += at.value() == value ? 1 : 0;
      EXPECT_EQ(as_expected, 5'000u);
      EXPECT_EQ(held.find("long").value()[0], 'a' + round);
    });
    write(round + 1);
  }
  readers.clear();
  EXPECT_EQ(pages.check_invariants(), "");
}

TEST(BTree, TheLazyFreeQueueIsFreedIncrementally) {
  BTree pages(Form{Order::kHash, ValueForm::kNone});
  for (int i = 0; i < 100'000; ++i) pages.put({std::to_string(i)});
  const BTree held = pages.share();
  LazyFreeQueue lazy_free;
  pages.free_lazily(lazy_free);
  EXPECT_TRUE(lazy_free.empty()) << "what is held stays";
  EXPECT_EQ(pages.size(), 0u);
  EXPECT_EQ(held.size(), 100'000u);
  BTree again = held.share();
  again.put({"another"});
  again.free_lazily(lazy_free);
  size_t slices = 0;
  for (; !lazy_free.empty(); ++slices) lazy_free.free_some(1);
  EXPECT_GE(slices, 2u);
  EXPECT_EQ(held.size(), 100'000u);
  EXPECT_EQ(held.check_invariants(), "");
}

// --- numbers -----------------------------------------------------------------------------------

void expect_packed(double number, size_t bytes) {
  const PackedNumber packed(number);
  // What stands in front belongs to the key.
  const std::string record = "key" + std::string(packed.view());
  ASSERT_EQ(PackedNumber::size_from_last_byte(record.back()), packed.view().size()) << number;
  EXPECT_EQ(PackedNumber::read(std::string_view(record).substr(3)), number);
  EXPECT_EQ(packed.view().size(), bytes) << number;
}

TEST(PackedNumbers, AreShortForIntegersAndFewDecimals) {
  expect_packed(0, 1);
  expect_packed(63, 1);
  expect_packed(-64, 1);
  expect_packed(64, 2);
  expect_packed(-8'192, 2);
  expect_packed(8'192, 3);
  expect_packed(1'000'000, 3);
  expect_packed(-1'048'576, 3);
  expect_packed(1'048'576, 4);
  expect_packed(1'700'000'000, 5);
  expect_packed(1'700'000'000'000, 7);
  expect_packed(9'007'199'254'740'991, 8);
  expect_packed(-9'007'199'254'740'991, 8);
  expect_packed(0.5, 2);
  expect_packed(-19.99, 3);
  expect_packed(3.142, 3);
}

TEST(PackedNumbers, KeepEachBitOfAnyOther) {
  using Limits = std::numeric_limits<double>;
  for (const double number :
       {0.1 + 0.2, 1.0 / 3, 1e-5, 1e16, 9'007'199'254'740'992.0, 1e300, Limits::denorm_min(),
        Limits::min(), Limits::max(), Limits::infinity()}) {
    expect_packed(number, 9);
    expect_packed(-number, 9);
  }
  Random random(3);
  for (int i = 0; i < 100'000; ++i) {
    const std::string bytes = random.bytes(sizeof(double));
    double number = 0;
    std::memcpy(&number, bytes.data(), sizeof(number));
    if (std::isnan(number)) continue;
    ASSERT_EQ(PackedNumber::read(PackedNumber(number).view()), number);
    const double decimal = random.number();
    ASSERT_EQ(PackedNumber::read(PackedNumber(decimal).view()), decimal);
  }
}

}  // namespace
}  // namespace raftkv::data
