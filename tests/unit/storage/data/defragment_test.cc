// Passes that move all keys and values. The undo log's model runs them between random changes.
#include <gtest/gtest.h>

#include <string>

#include "storage/data/databases.h"
#include "storage/data/type/hash.h"
#include "storage/data/type/list.h"
#include "tests/support/dataset_state.h"

namespace raftkv::data {
namespace {

class Defragmentation : public testing::Test {
 protected:
  Defragmentation() {
    for (int i = 0; i < 3000; ++i) {
      const std::string name = std::to_string(i);
      keys_.set_string(name, std::string(static_cast<size_t>(i), 'v'),
                       i % 2 == 0 ? 5 + i : kNoExpiry);
      keys_.edit<Hash>("hash")->set(name, std::string(static_cast<size_t>(i) % 600, 'f'));
      databases_.at(3).edit<List>("list")->insert(0, name);
    }
  }
  size_t pass(bool copies_shared) {
    Relocator relocator({.copies_shared = copies_shared, .moves_all = true});
    while (databases_.defragment(relocator)) continue;
    return relocator.moved_bytes();
  }
  const Entry& entry(std::string_view key) {
    Clock clock;
    return *keys_.find(key, clock);
  }

  Databases databases_{1};
  Keyspace& keys_ = databases_.at(0);
};

TEST_F(Defragmentation, MovesAllButTheTableAndItsIndexAndChangesNothing) {
  const test::DatasetState before = test::state_of(databases_);
  const size_t memory = databases_.live_memory();
  const size_t heap = heap_bytes();
  EXPECT_GT(pass(false), memory - 3000 * 40);
  EXPECT_EQ(test::state_of(databases_), before);
  EXPECT_EQ(databases_.live_memory(), memory);
  EXPECT_EQ(heap_bytes(), heap);
  EXPECT_EQ(databases_.expire_due(10'000, SIZE_MAX), 1500U) << "the index has the new addresses";
}

TEST_F(Defragmentation, LeavesSharedValuesWhereTheirReaderHasThem) {
  const ValueRef string = share(entry("2999"));
  const ValueRef hash = share(entry("hash"));
  const size_t heap = heap_bytes();
  pass(false);
  EXPECT_EQ(share(entry("2999")).string().data(), string.string().data());
  EXPECT_EQ(entry("hash").trees()[0].first().key().data(), hash.trees()[0].first().key().data());
  EXPECT_EQ(heap_bytes(), heap);
}

TEST_F(Defragmentation, MovesValuesThatKeysShareIfItMayCopyThem) {
  keys_.copy("hash", "copy");
  const test::DatasetState before = test::state_of(databases_);
  EXPECT_GT(pass(true), databases_.live_memory() - 3000 * 40);
  EXPECT_EQ(test::state_of(databases_), before);
  const size_t others = databases_.live_memory() - entry("hash").memory();
  keys_.erase("hash");
  constexpr size_t kBucketBytes = 64;  // the table may free an overflow bucket, too
  EXPECT_LE(others - databases_.live_memory(), kBucketBytes)
      << "the count of bytes follows the copied pages";
}

TEST_F(Defragmentation, TakesALargeContainerInSmallSteps) {
  bool more = true;
  while (more) {
    Relocator relocator({.moves_all = true});
    more = databases_.defragment(relocator);
    EXPECT_LT(relocator.moved_bytes(), entry("hash").memory() / 8);
  }
}

}  // namespace
}  // namespace raftkv::data
