// A process writes an archive, and is killed before each single step that changes its files, or
// that step fails. The archive must then have every entry that was reported as durable, and the
// next writer must be able to continue it.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "storage/archive/archive_writer.h"
#include "tests/crash_points/disk_node.h"
#include "tests/crash_points/every_step.h"

namespace raftkv::storage {
namespace {

constexpr char kArchive[] = "/backups/archive";
constexpr raft::Index kBase = test::History::kSnapshot;
constexpr raft::Index kLastArchived = kBase + 10;
const std::string kCluster(40, 'c');

// --- what is done ------------------------------------------------------------------------------

std::string archived_payload(raft::Index index) {
  return std::string(100 + index, static_cast<char>('A' + index));
}

// Appends the entries after `end` up to `last`, if there are any.
Result<> append_up_to(ArchiveWriter& writer, raft::Index& end, raft::Index last) {
  if (end >= last) return {};
  std::string records;
  for (raft::Index index = end + 1; index <= last; ++index) {
    const auto payload = std::make_shared<const std::string>(archived_payload(index));
    append_archive_record({.term = 9, .index = index, .payload = payload}, records);
  }
  const raft::Index first = std::exchange(end, last) + 1;
  return writer.append(records, first, last);
}

// Opens the archive, and says where it ends, because a backup reports that as durable.
Result<ArchiveWriter> resume(const std::string& directory, raft::Index& end) {
  auto writer = RAFTKV_TRY(ArchiveWriter::open(directory + kArchive, kCluster));
  const Archive archive = RAFTKV_TRY(list_archive(directory + kArchive));
  if (archive.snapshots.empty()) {
    const std::string incoming = writer.incoming_path();
    if (::link((directory + "/snapshot").c_str(), incoming.c_str()) != 0) {
      return make_error(ErrorCode::kIo, "cannot link " + incoming);
    }
    RAFTKV_TRY(writer.add_snapshot());
  }
  end = archive.segments.empty() ? kBase : archive.segments.back().last;
  test::say(std::to_string(end) + "\n");
  return writer;
}

// Does whatever is left of the work of two writers, the first of which abandons its segment, and of
// an ArchiveKeeper.
Result<> write_archive(const std::string& directory) {
  raft::Index end = 0;
  const auto report = [&end] { test::say(std::to_string(end) + "\n"); };
  {
    auto writer = RAFTKV_TRY(resume(directory, end));
    RAFTKV_TRY(append_up_to(writer, end, kBase + 2));
    RAFTKV_TRY(writer.sync());
    report();
    RAFTKV_TRY(append_up_to(writer, end, kBase + 4));
    RAFTKV_TRY(writer.close_segment());
    report();
    RAFTKV_TRY(append_up_to(writer, end, kBase + 6));
    RAFTKV_TRY(writer.sync());
    report();
    RAFTKV_TRY(append_up_to(writer, end, kBase + 8));
  }
  auto writer = RAFTKV_TRY(resume(directory, end));
  RAFTKV_TRY(append_up_to(writer, end, kLastArchived));
  RAFTKV_TRY(writer.close_segment());
  report();

  const Location location = Location::directory(directory + kArchive);
  RAFTKV_TRY(location.write(kArchiveFile, archive_marker(kCluster)));
  RAFTKV_TRY(location.write("old", "content"));
  RAFTKV_TRY(location.rename("old", "old.damaged"));
  return location.remove(std::vector<std::string>{"old.damaged"});
}

// Not a test of its own: the tests below run it as a child process, with a fault at one step. It is
// "disabled" to hide it from a run of all tests, and skips if no parent has given it a directory.
// Like a backup, it tries again after a failure.
TEST(ArchiveStepsChild, DISABLED_DiesAtAStep) {
  const char* directory = std::getenv(test::kChildDirectory);
  if (directory == nullptr) GTEST_SKIP() << "not started as a child";
  test::count_steps_from_here();
  if (write_archive(directory)) test::end_child(test::kFinished);
  const auto retried = write_archive(directory);
  EXPECT_TRUE(retried) << retried.error();
  test::end_child(test::kFinishedAfterRetry);
}

// --- what it leaves ----------------------------------------------------------------------------

// Verifies every file, and returns the last index that can be restored; 0 if there is none.
raft::Index restorable_index(const std::string& path) {
  if (!std::filesystem::exists(std::filesystem::path(path) / kArchiveFile)) return 0;
  const auto archive = list_archive(path);
  EXPECT_TRUE(archive) << archive.error();
  if (!archive || archive->snapshots.empty()) return 0;
  const auto header = verify_archived(archive->snapshots.front(), kCluster);
  EXPECT_TRUE(header) << header.error();
  raft::Index end = kBase;
  for (const Segment& segment : archive->segments) {
    EXPECT_EQ(segment.damage, "");
    if (segment.last < segment.first) continue;
    const auto read = read_archived_segment(*archive, segment, [&end](const raft::Entry& entry) {
      EXPECT_EQ(entry.index, ++end);
      EXPECT_EQ(*entry.payload, archived_payload(end));
      return true;
    });
    EXPECT_TRUE(read) << read.error();
  }
  return end;
}

// A killed process can't show what a power failure would lose, so this looks at the steps. A failed
// sync must be repeated. Before that, a segment must be written again: the kernel has marked its
// pages as clean, so a second sync alone succeeds without storing them.
void expect_failed_sync_is_made_up_for(const test::Life& life, const test::StepAt& at) {
  if (!at.name.starts_with("fsync ") && !at.name.starts_with("fdatasync ")) return;
  auto failed = life.steps.begin();
  for (long seen = 0; (seen += *failed == at.name) < at.occurrence;) ++failed;
  const auto repeated = std::find(failed + 1, life.steps.end(), at.name);
  ASSERT_NE(repeated, life.steps.end()) << "the sync is not repeated";
  if (!at.name.ends_with(".open")) return;
  const std::string write = "pwrite64" + at.name.substr(at.name.find(' '));
  EXPECT_NE(std::find(failed, repeated, write), repeated) << "the segment is not written again";
}

void expect_usable_archive(const std::string& directory, const test::Life& life,
                           const std::optional<test::StepAt>& at) {
  if (life.failed && at->fault != test::Fault::kShortWrite) {
    EXPECT_EQ(life.exit_code, test::kFinishedAfterRetry) << "the failure was not noticed";
    expect_failed_sync_is_made_up_for(life, *at);
  }
  EXPECT_GE(restorable_index(directory + kArchive), test::acknowledged(life));
  const auto continued = write_archive(directory);
  ASSERT_TRUE(continued) << continued.error();
  EXPECT_EQ(restorable_index(directory + kArchive), kLastArchived);
  const auto files = Location::directory(directory + kArchive).list();
  ASSERT_TRUE(files) << files.error();
  for (const StoredFile& file : *files) {
    EXPECT_THAT(file.name, testing::MatchesRegex(R"(ARCHIVE|\.lock|.*\.rdb|.*\.log)"));
  }
}

std::vector<std::string> disturb_every_archive_step(test::Fault fault) {
  const test::Folder original;
  std::ofstream(original.path() + "/snapshot") << test::History().file;
  return test::at_every_step(fault, "ArchiveStepsChild.*", original, expect_usable_archive);
}

// --- the tests ---------------------------------------------------------------------------------

TEST(ArchiveSteps, AKillAtAnyStepLosesNoDurableEntry) {
  const std::vector<std::string> steps = disturb_every_archive_step(test::Fault::kKill);
  // The process was killed before these steps, among others.
  for (const char* step : {"mkdir.*/archive", "rename.*/ARCHIVE.tmp", "rename.*/.incoming",
                           "write .*open", "fdatasync .*open", "rename.*open", "unlink.*damaged"}) {
    EXPECT_THAT(steps, testing::Contains(testing::MatchesRegex(step)));
  }
}

using ArchiveFailures = testing::TestWithParam<test::Fault>;

TEST_P(ArchiveFailures, AtAnyStepLoseNoDurableEntry) {
  disturb_every_archive_step(GetParam());
}

INSTANTIATE_TEST_SUITE_P(Steps, ArchiveFailures, test::failures(), test::failure_name);

}  // namespace
}  // namespace raftkv::storage
