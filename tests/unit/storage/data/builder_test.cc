// Trees and containers that are built in bulk, compared with those that grow one element at a time.

#include <gtest/gtest.h>

#include <algorithm>
#include <cmath>
#include <random>
#include <string>
#include <vector>

#include "base/memory_ceiling.h"
#include "storage/data/btree/tree_builder.h"
#include "storage/data/type/hash.h"
#include "storage/data/type/set.h"
#include "storage/data/type/sorted_set.h"

namespace raftkv::data {
namespace {

constexpr Form kBuiltByBytes{Order::kBytes, ValueForm::kAny};

// Distinct keys of equal length in ascending order. Many have the same first eight bytes.
std::vector<std::string> ascending_keys(size_t count) {
  std::vector<std::string> keys;
  for (size_t i = 0; i < count; ++i) keys.push_back(std::to_string(10'000'000'000 + i));
  return keys;
}

std::vector<std::string> shuffled_keys(size_t count) {
  std::vector<std::string> keys = ascending_keys(count);
  std::ranges::shuffle(keys, std::mt19937(1));
  return keys;
}

// Some of these values are stored outside of the leaves.
std::string value_for_key(const std::string& key) {
  return std::string(std::stoull(key) * 7 % 300, key.back());
}

bool build_tree(Form form, const std::vector<std::string>& keys, BTree& tree) {
  TreeBuilder builder(form);
  for (const std::string& key : keys) builder.add({key, value_for_key(key)});
  return builder.finish(tree);
}

void expect_same_tree(const BTree& built, const BTree& edited) {
  ASSERT_EQ(built.check_invariants(), "");
  ASSERT_EQ(built.exists(), edited.exists());
  ASSERT_EQ(built.size(), edited.size());
  ASSERT_TRUE(!built.exists() || built.form() == edited.form());
  for (Cursor a = built.first(), b = edited.first(); a; a.next(), b.next()) {
    ASSERT_EQ(a.key(), b.key());
    ASSERT_EQ(a.value(), b.value());
  }
}

TEST(BulkTree, EqualsAnEditedTreeForAnyOrderOfInputAndAfterChanges) {
  for (const Form form : {kBuiltByBytes, Form{Order::kHash, ValueForm::kAny}}) {
    for (const size_t count : {1, 2, 30, 900, 6000}) {
      const auto ascending = ascending_keys(count);
      const std::vector<std::string> descending(ascending.rbegin(), ascending.rend());
      for (const auto& keys : {ascending, descending, shuffled_keys(count)}) {
        BTree built;
        BTree edited(form);
        ASSERT_TRUE(build_tree(form, keys, built));
        for (const std::string& key : keys) edited.put({key, value_for_key(key)});
        expect_same_tree(built, edited);
        for (BTree* tree : {&built, &edited}) {
          for (size_t i = 0; i < count; i += 3) tree->put({keys[i] + "+", "new"});
          for (size_t i = 0; i < count; i += 2) tree->erase(tree->find(keys[i]));
        }
        expect_same_tree(built, edited);
      }
    }
  }
}

TEST(BulkTree, AListKeepsItsOrderAndItsEmptyAndRepeatedElements) {
  constexpr Form kForm{Order::kRank, ValueForm::kNone};
  TreeBuilder builder(kForm);
  BTree built;
  BTree edited(kForm);
  for (size_t i = 0; i < 6000; ++i) {
    const std::string element(i < 2000 ? 0 : i * 7 % 300, 'e');
    builder.add({element});
    edited.insert(i, {element});
  }
  ASSERT_TRUE(builder.finish(built));
  expect_same_tree(built, edited);
}

// Each key is repeated once, so one pair straddles two batches of the merge.
TEST(BulkTree, ADuplicateIsFoundAtEveryPosition) {
  const std::string value(240, 'v');
  const auto keys = ascending_keys(RecordBatch::kBytesMax / value.size() + 10);
  for (const std::string& repeated : keys) {
    TreeBuilder builder(kBuiltByBytes);
    for (const std::string& key : keys) builder.add({key, value});
    builder.add({repeated, value});
    BTree tree;
    ASSERT_FALSE(builder.finish(tree)) << repeated;
  }
}

TEST(BulkTree, NeedsLittleMoreMemoryThanItsResult) {
  const auto keys = shuffled_keys(80'000);
  BTree first;
  BTree second;
  ASSERT_TRUE(build_tree(kBuiltByBytes, keys, first));
  MemoryCeiling ceiling(first.memory() + first.memory() / 10);
  ceiling.ignore_fragmentation();
  EXPECT_TRUE(ceiling.guard([&] { build_tree(kBuiltByBytes, keys, second); }));
  EXPECT_EQ(second.size(), keys.size());
}

TEST(BulkTree, LeaksNothingWhenItIsStoppedAtAnyCheckPoint) {
  const auto keys = shuffled_keys(700);
  const std::string value(300, 'v');
  const size_t before = heap_bytes();
  uint64_t check_point = 0;
  for (bool finished = false; !finished;) {
    MemoryCeiling::stop_at_check_point(++check_point);
    finished = MemoryCeiling(SIZE_MAX).guard([&] {
      TreeBuilder builder(kBuiltByBytes);
      for (const std::string& key : keys)
        builder.add({key, {value.data(), key.back() == '0' ? 300u : 240u}});
      BTree tree;
      EXPECT_TRUE(builder.finish(tree));
    });
    MemoryCeiling::stop_at_check_point(0);
    ASSERT_EQ(heap_bytes(), before) << check_point;
  }
  EXPECT_GT(check_point, 200u);
}

// Older releases replay RESTORE with the editors, so any difference would make replicas diverge.
// add(builder, editor, name, number) gives both an element. The sizes are around the limits of the
// encodings, and one odd name appears among integers.
template <typename T, typename Add>
void compare_builder_with_editor(Add add) {
  for (const size_t count : {1, 5, 128, 129, 130, 512, 513}) {
    for (const std::string& odd :
         std::vector<std::string>{"-5", "", "07", std::string(64, 'x'), std::string(65, 'x')}) {
      for (const size_t odd_at : {size_t{0}, count / 2, count - 1}) {
        SCOPED_TRACE(testing::Message() << count << " with '" << odd << "' at " << odd_at);
        auto names = shuffled_keys(count);
        names[odd_at] = odd;
        for (const bool repeats : {false, true}) {
          if (repeats) names.push_back(names[count / 2]);
          Trees built;
          Trees edited;
          LazyFreeQueue lazy_free;
          typename T::Builder builder;
          typename T::Editor editor(edited, lazy_free);
          for (size_t i = 0; i < names.size(); ++i) add(builder, editor, names[i], i);
          ASSERT_EQ(builder.finish(built), !repeats);
          for (size_t i = 0; i < built.size() && !repeats; ++i)
            expect_same_tree(built[i], edited[i]);
        }
      }
    }
  }
}

TEST(BulkContainer, AHashEqualsAnEditedOne) {
  for (const size_t value_bytes : {64, 65}) {
    for (const bool with_ttls : {false, true}) {
      compare_builder_with_editor<Hash>(
          [&](auto& builder, auto& editor, const auto& name, size_t i) {
            const std::string value(i == 3 ? value_bytes : 64, 'v');
            const TimeMs expiry = with_ttls && i % 3 == 2 ? static_cast<TimeMs>(i % 7) : kNoExpiry;
            builder.add(name, value, expiry);
            editor.set(name, value);
            if (expiry != kNoExpiry) editor.set_expiry(name, expiry);
          });
    }
  }
}

TEST(BulkContainer, ASetEqualsAnEditedOne) {
  using enum Set::Encoding;
  for (const auto first_encoding : {kIntset, kListpack, kHashtable}) {
    compare_builder_with_editor<Set>([&](auto& builder, auto& editor, const auto& name, size_t) {
      builder.convert_to(first_encoding);
      editor.convert_to(first_encoding);
      builder.add(name);
      editor.add(name);
    });
  }
}

TEST(BulkContainer, ASortedSetEqualsAnEditedOne) {
  const std::vector<double> scores = {3, -0.0, 0, INFINITY, -INFINITY, 0.1, -1e300, 5e-324};
  for (const bool large : {false, true}) {
    compare_builder_with_editor<SortedSet>(
        [&](auto& builder, auto& editor, const auto& name, size_t i) {
          if (large) {
            builder.make_large();
            editor.make_large();
          }
          builder.add(name, scores[i % scores.size()]);
          editor.set(name, scores[i % scores.size()]);
        });
  }
}

}  // namespace
}  // namespace raftkv::data
