// A process opens its log, appends, flushes and compacts, and one system call fails. The process
// may retry or give up, but must not crash, and the next start must have all acknowledged entries.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <cstdlib>
#include <memory>
#include <string>
#include <vector>

#include "storage/log/rocksdb/deferred_wal_error.h"
#include "storage/log/rocksdb/rocks_log_store.h"
#include "tests/crash_points/every_step.h"

namespace raftkv::test {
namespace {

constexpr raft::Index kEntriesBefore = 2;
constexpr raft::Index kCompactingEntry = 9;
constexpr raft::Index kLastEntry = 11;

// RocksDB flushes after three of them.
std::string payload_of(raft::Index index) {
  return std::string(30'000, static_cast<char>('a' + index));
}

auto open_small_log(const std::string& directory, size_t spare_wal_files) {
  return storage::RocksLogStore::open(
      directory + "/log", {.memtable_bytes = 64 << 10, .spare_wal_files = spare_wal_files});
}

auto append_entry(storage::LogStore& log, raft::Index index) {
  raft::DiskWrite write;
  write.token = {.sequence = index, .last_term = 1, .last_index = index};
  write.hard_state = raft::HardState{.term = 1, .vote = 1, .commit = index - 1};
  if (index == kCompactingEntry) {
    raft::LogCompaction& compaction = write.compaction.emplace();
    compaction.snapshot.index = index - 2;
    compaction.snapshot.term = 1;
    compaction.snapshot.membership.voters = {1};
    compaction.snapshot.membership.contexts[1] = "address";
    compaction.first_index = index - 1;
  }
  raft::Entry& entry = write.entries.emplace_back();
  entry.term = 1;
  entry.index = index;
  entry.payload = std::make_shared<const std::string>(payload_of(index));
  const raft::DiskWrite* const batch[] = {&write};
  return log.write(batch);
}

// Retries after kDiskFull, and gives up after any other error.
void append_as_child(size_t spare_wal_files) {
  const char* directory = std::getenv(kChildDirectory);
  if (directory == nullptr) GTEST_SKIP() << "not started as a child";
  count_steps_from_here();
  auto log = open_small_log(directory, spare_wal_files);
  if (!log && log.error().code == ErrorCode::kDiskFull) {
    log = open_small_log(directory, spare_wal_files);
  }
  if (!log || !(*log)->recover()) end_child(kGaveUp);
  int retries = 0;
  for (raft::Index index = kEntriesBefore + 1; index <= kLastEntry;) {
    const auto written = append_entry(**log, index);
    if (written) {
      say(std::to_string(index++) + "\n");
    } else if (written.error().code != ErrorCode::kDiskFull) {
      end_child(kGaveUp);
    } else {
      ASSERT_LT(++retries, 3) << "the disk has room again: " << written.error();
    }
  }
  log->reset();
  end_child(retries == 0 ? kFinished : kFinishedAfterRetry);
}

// Disabled because only LogFailures runs it, as a child process.
TEST(LogStepsChild, DISABLED_Appends) {
  append_as_child(1);
}

// Disabled because only WalCreation runs it, as a child process.
TEST(LogStepsWithoutSparesChild, DISABLED_Appends) {
  append_as_child(0);
}

void write_first_entries(const Folder& folder) {
  const auto log = open_small_log(folder.path(), 0);
  ASSERT_TRUE(log && (*log)->recover());
  for (raft::Index index = 1; index <= kEntriesBefore; ++index) {
    ASSERT_TRUE(append_entry(**log, index));
  }
}

void expect_acknowledged_entries(const std::string& directory, const Life& life,
                                 const std::optional<StepAt>&) {
  const auto log = open_small_log(directory, 0);
  ASSERT_TRUE(log) << log.error();
  const auto recovered = (*log)->recover();
  ASSERT_TRUE(recovered) << recovered.error();
  const raft::Index promised = std::max(acknowledged(life), kEntriesBefore);
  ASSERT_THAT(recovered->last_index, testing::AnyOf(promised, promised + 1));
  EXPECT_EQ(recovered->first_index,
            recovered->last_index < kCompactingEntry ? 1 : kCompactingEntry - 1);
  std::vector<raft::Entry> entries;
  (*log)->read(recovered->first_index, recovered->last_index, SIZE_MAX, entries);
  for (const raft::Entry& entry : entries) {
    EXPECT_TRUE(*entry.payload == payload_of(entry.index)) << "entry " << entry.index;
  }
  EXPECT_TRUE(append_entry(**log, recovered->last_index + 1));
}

using LogFailures = testing::TestWithParam<Fault>;

TEST_P(LogFailures, AtAnyStepLoseNothingThatWasAcknowledged) {
  const Folder original;
  ASSERT_NO_FATAL_FAILURE(write_first_entries(original));
  const auto check = [](const std::string& directory, const Life& life,
                        const std::optional<StepAt>& at) {
    expect_acknowledged_entries(directory, life, at);
    if (at && at->fault != Fault::kIoError && at->name != "fdatasync /log/.log") {
      EXPECT_NE(life.exit_code, kGaveUp) << "a full disk is fatal only if a WAL sync reports it";
    }
  };
  const auto steps = at_every_step(GetParam(), "LogStepsChild.*", original, check);
  for (const char* step : {"pwrite64 /log/.worn", "fdatasync /log/.log", "write /log/.sst",
                           "write /log/MANIFEST-", "fsync /log"}) {
    EXPECT_THAT(steps, testing::Contains(step));
  }
}

INSTANTIATE_TEST_SUITE_P(Steps, LogFailures, failures(), failure_name);
INSTANTIATE_TEST_SUITE_P(Quota, LogFailures, testing::Values(Fault::kNoQuota), failure_name);

// The test above gets here only if the next spare happens to be late.
TEST(WalCreation, AFailureLosesNothingAndAFullDiskIsRetried) {
  const Folder original;
  ASSERT_NO_FATAL_FAILURE(write_first_entries(original));
  const auto live = [&](const std::optional<StepAt>& at) {
    return live_once("LogStepsWithoutSparesChild.*", original, at, expect_acknowledged_entries);
  };
  const std::string step = "openat /log/.log";
  const long files = std::ranges::count(live(std::nullopt).steps, step);
  ASSERT_GT(files, 2);  // the start opens the old file and a new one
  for (long file = 1; file <= files; ++file) {
    live(StepAt{step, file, Fault::kIoError});
    const Life life = live(StepAt{step, file, Fault::kNoSpace});
    EXPECT_TRUE(file <= 2 || life.exit_code == kFinishedAfterRetry) << "file " << file;
  }
}

// A flush would delete the last WAL file that exists. The child above reopens too soon for that.
TEST(WalCreation, AFailurePreventsFlushesUntilTheDatabaseIsReopened) {
  const Folder folder;
  storage::DeferredWalError files(rocksdb::FileSystem::Default());
  std::unique_ptr<rocksdb::FSWritableFile> file;
  const auto create = [&](const char* name) {
    return files.NewWritableFile(folder.path() + name, {}, &file, nullptr).ok();
  };
  ASSERT_TRUE(create("/1.log"));
  ASSERT_TRUE(create("/absent/2.log"));
  EXPECT_FALSE(file->Append("entry", {}, nullptr).ok());
  EXPECT_FALSE(create("/3.sst"));
  EXPECT_FALSE(create("/MANIFEST-4"));

  rocksdb::FileLock* lock = nullptr;
  ASSERT_TRUE(files.LockFile(folder.path() + "/LOCK", {}, &lock, nullptr).ok());
  EXPECT_FALSE(create("/absent/5.log")) << "an error during the open must not be deferred";
  EXPECT_TRUE(create("/6.sst"));
  EXPECT_TRUE(files.UnlockFile(lock, {}, nullptr).ok());
}

}  // namespace
}  // namespace raftkv::test
