// Files of a RocksLogStore are deleted or replaced while it is open.
#include <gtest/gtest.h>

#include <algorithm>
#include <filesystem>
#include <string>
#include <vector>

#include "storage/log/rocksdb/rocks_log_store.h"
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
  std::filesystem::remove_all(dir / "deleted");
  store->check_files();
  EXPECT_TRUE(store->files_lost());
  EXPECT_EQ(read(*store, 1, last).size(), last);
}

}  // namespace
}  // namespace raftkv::storage
