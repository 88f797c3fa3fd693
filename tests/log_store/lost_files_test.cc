// Files of a RocksLogStore are deleted, replaced or truncated.
#include <gtest/gtest.h>

#include <algorithm>
#include <filesystem>
#include <string>
#include <vector>

#include "storage/log/rocksdb/log_view.h"
#include "storage/log/rocksdb/rocks_log_store.h"
#include "storage/log/rocksdb/salvage.h"
#include "tests/log_store/log_world.h"

namespace raftkv::storage {
namespace {

std::vector<std::string> paths_with(const std::string& directory, const std::string& part) {
  std::vector<std::string> paths;
  for (const auto& file : std::filesystem::directory_iterator(directory)) {
    if (file.path().filename().string().contains(part)) paths.push_back(file.path());
  }
  return paths;
}

// Returns whether the store takes its files for lost after copies were renamed over some of them.
bool is_lost_after_replacing(const std::string& part) {
  const TempDir dir;
  auto store = *RocksLogStore::open(dir / "log", {.memtable_bytes = kSmallMemtable});
  EXPECT_TRUE(store->recover());
  fill(*store, 3);
  store->check_files();
  EXPECT_FALSE(store->files_lost());
  const std::vector<std::string> paths = paths_with(dir / "log", part);
  EXPECT_FALSE(paths.empty());
  for (const std::string& path : paths) {
    std::filesystem::copy_file(path, dir / "copy");
    std::filesystem::rename(dir / "copy", path);
  }
  store->check_files();
  return store->files_lost();
}

TEST(LostFiles, AFileThatIsAppendedToIsLostIfACopyReplacesIt) {
  EXPECT_TRUE(is_lost_after_replacing(".log"));
  EXPECT_TRUE(is_lost_after_replacing("MANIFEST-"));
}

TEST(LostFiles, ACopyMayReplaceAFileThatNeverChanges) {
  EXPECT_FALSE(is_lost_after_replacing("CURRENT"));
}

// Opens the store in `dir`, and appends three entries.
std::unique_ptr<RocksLogStore> open_and_append(const TempDir& dir, size_t spare_wal_files = 0) {
  auto store = RocksLogStore::open(dir / "log", {.memtable_bytes = kSmallMemtable,
                                                 .spare_wal_files = spare_wal_files})
                   .value();
  const raft::Index last = store->recover().value().last_index;
  for (raft::Index index = last + 1; index <= last + 3; ++index)
    write(*store, Write().append(index, 1));
  return store;
}

void halve_files(const TempDir& dir, const std::string& part) {
  for (const std::string& path : paths_with(dir / "log", part)) {
    std::filesystem::resize_file(path, std::filesystem::file_size(path) / 2);
  }
}

TEST(LostFiles, ATruncatedFileIsLostEvenIfAWriteFollows) {
  for (const size_t spare_wal_files : {0U, 1U}) {
    for (const char* part : {".log", ".sst", "MANIFEST-", "CURRENT"}) {
      const TempDir dir;
      open_and_append(dir);
      const auto store = open_and_append(dir, spare_wal_files);
      halve_files(dir, part);
      write(*store, Write().append(7, 1));
      store->check_files();
      EXPECT_TRUE(store->files_lost()) << part << ", " << spare_wal_files;
    }
  }
}

TEST(LostFiles, ALogThatLacksItsLastSyncedWritesIsRefused) {
  const TempDir dir;
  open_and_append(dir);
  open_and_append(dir);
  halve_files(dir, ".log");
  EXPECT_FALSE(RocksLogStore::open(dir / "log"));
  EXPECT_FALSE(LogView::open(dir / "log"));
  EXPECT_EQ(describe(salvage_log({{.path = dir / "log"}}, {}, dir / "new").value().lost),
            "entries 5 to 6");
}

TEST(LostFiles, AMissingWriteAheadLogIsRefusedEvenWithoutARecordOfTheLastWrite) {
  const TempDir dir;
  open_and_append(dir);
  open_and_append(dir);
  std::filesystem::remove(dir / "log/LAST_WRITE");
  for (const std::string& path : paths_with(dir / "log", ".log")) std::filesystem::remove(path);
  EXPECT_FALSE(RocksLogStore::open(dir / "log"));
  EXPECT_FALSE(LogView::open(dir / "log"));
  EXPECT_EQ(salvage_log({{.path = dir / "log"}}, {}, dir / "new").value().uncertain_last_index, 3);
}

// As after a power failure, or after a rollback to a release that does not update the record.
TEST(LostFiles, AnOutdatedRecordOfTheLastWriteIsNoDamage) {
  const TempDir dir;
  open_and_append(dir);
  const std::string outdated = slurp(dir / "log/LAST_WRITE");
  open_and_append(dir);
  put(dir / "log/LAST_WRITE", outdated);
  EXPECT_EQ(open_and_append(dir)->stats().last_index, 9);
}

TEST(LostFiles, ADeletedRecordOfTheLastWriteIsWrittenAgain) {
  const TempDir dir;
  const auto store = open_and_append(dir);
  const std::string record = slurp(dir / "log/LAST_WRITE");
  std::filesystem::remove(dir / "log/LAST_WRITE");
  store->check_files();
  EXPECT_FALSE(store->files_lost());
  EXPECT_EQ(slurp(dir / "log/LAST_WRITE"), record);
}

TEST(LostFiles, ALogOfManyTableFilesCanBeReadAfterItsDirectoryWasDeleted) {
  constexpr size_t kTables = 300;
  const TempDir dir;
  // The path has two slashes, as when --data_dir ends with one.
  auto store = *RocksLogStore::open(dir / "/log", {.memtable_bytes = kSmallMemtable});
  ASSERT_TRUE(store->recover());
  raft::Index last = 0;
  while (paths_with(dir / "log", ".sst").size() < kTables) {
    ASSERT_LT(last, 10 * kTables) << "no tables are made";
    write(*store, Write().append(++last, 1, std::string(kSmallMemtable, 'x')));
  }
  store->check_files();
  EXPECT_FALSE(store->files_lost()) << "RocksDB's own deletions do not count";

  std::filesystem::rename(dir / "log", dir / "deleted");
  // An unlink() that RocksDB began before the rename may still finish, and make remove_all() fail.
  for (const std::string& path : paths_with(dir / "deleted", "")) std::filesystem::remove(path);
  store->check_files();
  EXPECT_TRUE(store->files_lost());
  EXPECT_EQ(read(*store, 1, last).size(), last);
}

}  // namespace
}  // namespace raftkv::storage
