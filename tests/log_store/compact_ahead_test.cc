// Compactions and probes do not wait for disk space like other writes.
#include <gtest/gtest.h>
#include <rocksdb/env.h>

#include <memory>
#include <string>
#include <vector>

#include "storage/log/rocksdb/rocks_log_store.h"
#include "tests/log_store/log_world.h"

namespace raftkv::storage {
namespace {

std::unique_ptr<RocksLogStore> open_without_spares(const TempDir& dir) {
  return RocksLogStore::open(dir / "log", {.spare_wal_files = 0}).value();
}

// Returns what a restart finds if the first `count` of `waiting` were written after entries 1 to 5.
// With `overtakes`, the compaction of the last one is written first.
Contents after_restart(const std::vector<Write>& waiting, size_t count, bool overtakes) {
  const TempDir dir;
  auto store = open_without_spares(dir);
  EXPECT_TRUE(store->recover());
  write(*store, Write().hard_state(1, 1));
  fill(*store, 5);
  if (overtakes) {
    EXPECT_TRUE(store->compact_ahead(*waiting.back().get().compaction));
  }
  for (size_t i = 0; i < count; ++i) write(*store, waiting[i]);
  store.reset();
  store = open_without_spares(dir);
  const auto recovered = store->recover();
  EXPECT_TRUE(recovered) << recovered.error();
  return recovered ? contents(*store, *recovered) : Contents();
}

void expect_safe_at_every_step(const std::vector<Write>& waiting) {
  const raft::LogCompaction& compaction = *waiting.back().get().compaction;
  for (size_t count = 0; count < waiting.size(); ++count) {
    SCOPED_TRACE(count);
    const Contents found = after_restart(waiting, count, /*overtakes=*/true);
    EXPECT_EQ(found.snapshot, compaction.snapshot);
    EXPECT_GE(found.first_index, compaction.first_index);
    EXPECT_GE(found.hard_state.term, compaction.snapshot.term);
    const raft::HardState promised = after_restart(waiting, count, /*overtakes=*/false).hard_state;
    EXPECT_TRUE(found.hard_state.term > promised.term || found.hard_state.vote == promised.vote);
  }
  EXPECT_EQ(after_restart(waiting, waiting.size(), /*overtakes=*/true),
            after_restart(waiting, waiting.size(), /*overtakes=*/false));
}

TEST(CompactAhead, DurableEntriesAfterTheSnapshotStay) {
  const std::vector waiting = {Write().append(6, 1), Write().hard_state(1, 1, 3).compact(3, 1, 4)};
  expect_safe_at_every_step(waiting);
  EXPECT_EQ(after_restart(waiting, 0, /*overtakes=*/true).entries.size(), 2);
  EXPECT_EQ(after_restart(waiting, 1, /*overtakes=*/true).entries.size(), 3);
}

TEST(CompactAhead, TheSnapshotMayBeAheadOfTheDurableLogAndTerm) {
  expect_safe_at_every_step(
      {Write().append(6, 1), Write().compact(4, 1, 3), Write().hard_state(2, 3).append(7, 2),
       Write().append(8, 2).append(9, 2), Write().hard_state(2, 3, 8).compact(8, 2, 6)});
}

TEST(CompactAhead, TheSnapshotMayContradictTheDurableLog) {
  expect_safe_at_every_step({Write().append(6, 1), Write().hard_state(2).append(3, 2).append(4, 2),
                             Write().hard_state(2, 0, 3).compact(3, 2, 3)});
}

TEST(CompactAhead, TheSnapshotMayComeFromTheLeader) {
  expect_safe_at_every_step(
      {Write().append(6, 1), Write().hard_state(3, 0, 20).install(20, 3).append(21, 3)});
}

TEST(CompactAhead, OnlyTheEntriesThatTheCompactionDropsAreFreed) {
  const TempDir dir;
  const auto store = open_without_spares(dir);
  ASSERT_TRUE(store->recover());
  fill(*store, 5);
  ASSERT_TRUE(store->compact_ahead(*Write().compact(8, 1, 4).get().compaction));
  EXPECT_EQ(store->snapshot_recorded_ahead(), 8);
  EXPECT_EQ(store->stats().first_index, 4);
  write(*store, Write().append(6, 1));
  EXPECT_EQ(read(*store, 4, 6).size(), 3);
}

TEST(DiskProbe, IsSkippedOnAFullDisk) {
  class FullDisk : public rocksdb::EnvWrapper {
   public:
    FullDisk() : EnvWrapper(Default()) {}
    rocksdb::Status GetFreeSpace(const std::string& /*path*/, uint64_t* free) override {
      *free = 0;
      return rocksdb::Status::OK();
    }
  } disk;
  const TempDir dir;
  const auto store = RocksLogStore::open(dir / "log", {.spare_wal_files = 0, .env = &disk}).value();
  ASSERT_TRUE(store->recover());
  const auto write_with_probe = [&](const Write& change) {
    raft::DiskWrite persist = change.get();
    persist.is_probe = true;
    const raft::DiskWrite* const batch[] = {&persist};
    return store->write(batch);
  };
  EXPECT_TRUE(write_with_probe(Write()));
  EXPECT_FALSE(write_with_probe(Write().hard_state(1, 1)));
  EXPECT_FALSE(write_with_probe(Write().append(1, 1)));
  EXPECT_FALSE(write_with_probe(Write().install(5, 1)));
}

}  // namespace
}  // namespace raftkv::storage
