// A process takes or installs a snapshot, and is killed before each single step that changes its
// files, or that step fails. The next start must have the old snapshot or the new one, complete and
// recorded, and the log after it. No acknowledged entry may be lost. Then the interrupted work must
// succeed when it is repeated.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <filesystem>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "tests/crash_points/disk_node.h"
#include "tests/crash_points/every_step.h"

namespace raftkv {
namespace {

namespace fs = std::filesystem;

using test::DiskNode;
using test::Fault;
using test::Folder;
using test::History;
using test::Life;
using test::StepAt;
using testing::Contains;
using testing::HasSubstr;
using testing::IsSubsetOf;

const History& history() {
  static const History made;
  return made;
}

// --- what is done ------------------------------------------------------------------------------

// A node with twelve entries that has taken two snapshots.
void make_original(const std::string& directory) {
  DiskNode node(history(), directory);
  fs::create_directories(directory);
  ASSERT_TRUE(node.start());
  for (const raft::Index index : {5, 9}) {
    node.follow(index);
    node.take_snapshot();
  }
  node.follow(12);
}

struct Task {
  const char* name;
  void (*run)(DiskNode& node);
  std::vector<raft::Index> starts;  // the snapshots from which the next life may start
};

void take(DiskNode& node) {
  node.follow(14);
  node.take_snapshot();
  node.follow(17);
}

void receive(DiskNode& node) {
  node.receive_snapshot();
  node.follow(History::kLast);
}

const Task kTake{"take", take, {9, 14}};
const Task kReceive{"receive", receive, {9, History::kSnapshot}};

// --- the process that dies ---------------------------------------------------------------------

constexpr char kChildTask[] = "RAFTKV_STEPS_CHILD_TASK";

// The tests below run this in a process of its own. "Disabled" hides it from a run of all tests.
TEST(SnapshotStepsChild, DISABLED_DiesAtAStep) {
  const char* task = std::getenv(kChildTask);
  if (task == nullptr) GTEST_SKIP() << "not started as a child";
  DiskNode node(history(), std::getenv(test::kChildDirectory),
                [](raft::Index match) { test::say(std::to_string(match) + "\n"); });
  if (node.start()) {
    node.allow_one_failure([] { test::end_child(test::kGaveUp); });
    test::count_steps_from_here();
    (task == std::string(kTake.name) ? kTake : kReceive).run(node);
  }
  test::end_child(node.has_retried() ? test::kFinishedAfterRetry : test::kFinished);
}

// --- the lives after it ------------------------------------------------------------------------

std::set<std::string> names(const std::vector<raft::SnapshotMeta>& snapshots) {
  std::set<std::string> result;
  for (const raft::SnapshotMeta& meta : snapshots) {
    result.insert(storage::snapshot_name({.term = meta.term, .index = meta.index}));
  }
  return result;
}

// What a start finds.
struct Found {
  raft::Index started_at = 0;
  raft::Index last = 0;
  std::vector<raft::SnapshotMeta> recorded;
  std::set<std::string> files;

  friend bool operator==(const Found&, const Found&) = default;
};

// Each file with the name of a snapshot is complete, and all recorded snapshots are there. At most
// one other file may exist: the beginning of a snapshot that was being received, which the sender
// can continue.
void expect_whole_files(DiskNode& node) {
  const auto files = node.files().list();
  ASSERT_TRUE(files) << files.error();
  std::set<std::string> whole;
  for (const storage::SnapshotInfo& each : *files) {
    const auto file = node.files().open(each.id);
    ASSERT_TRUE(file) << file.error();
    const auto header = storage::verify_snapshot(**file, each.id, "");
    EXPECT_TRUE(header) << header.error();
    whole.insert(storage::snapshot_name(each.id));
  }
  EXPECT_THAT(names(node.recorded()), IsSubsetOf(whole));
  std::set<std::string> others;
  for (const std::string& name : node.file_names()) {
    if (!whole.contains(name)) others.insert(name);
  }
  EXPECT_LE(others.size(), 1);
  for (const std::string& name : others) EXPECT_TRUE(name.starts_with("incoming-")) << name;
}

Found start_again(DiskNode& node) {
  if (!node.start()) return {};
  expect_whole_files(node);
  EXPECT_EQ(node.replica().dataset().snapshots().newest().index, node.started_at());
  node.follow(0);  // adds no entry, but commits what is there
  const auto digest = history().digests.find(node.last());
  EXPECT_TRUE(digest != history().digests.end() &&
              node.replica().state().digest() == digest->second)
      << "another dataset than the leader had at " << node.last();
  return {.started_at = node.started_at(),
          .last = node.last(),
          .recorded = node.recorded(),
          .files = node.file_names()};
}

// Checks the directory after a life. Returns the offset at which an interrupted transfer was
// continued, 0 if there was none.
uint64_t expect_intact(const Task& task, const std::string& directory, const Life& life) {
  uint64_t resumed_at = 0;
  Found first;
  {
    DiskNode node(history(), directory);
    first = start_again(node);
  }
  // A snapshot that has failed is taken again one entry later.
  if (life.exit_code != test::kFinishedAfterRetry || first.started_at != task.starts.back() + 1) {
    EXPECT_THAT(task.starts, Contains(first.started_at));
  }
  EXPECT_GE(first.last, std::max<raft::Index>(acknowledged(life), 12));
  {
    DiskNode node(history(), directory);
    EXPECT_EQ(start_again(node), first) << "a second start finds something else";
    // The interrupted work is repeated. When the next snapshot is recorded, no file of the first
    // attempt may be left.
    task.run(node);
    resumed_at = node.resumed_at();
    node.take_snapshot();
    EXPECT_EQ(names(node.log().snapshots()), node.file_names());
    EXPECT_EQ(node.replica().state().digest(), history().digests.at(node.last()));
  }
  return resumed_at;
}

struct Deaths {
  std::vector<std::string> steps;  // of the life that was not interrupted
  std::set<uint64_t> resumed_at;   // the offsets at which the next lives continued a transfer
};

// A snapshot whose file was not written, synced or named must not count as durable.
void expect_failure_is_noticed(const Life& life, const StepAt& at) {
  const bool only_frees_space = at.name.starts_with("unlink ") || at.name.starts_with("ftruncate ");
  if (at.fault == Fault::kShortWrite || !at.name.contains("/snapshots/") || only_frees_space)
    return;
  EXPECT_EQ(life.exit_code, test::kFinishedAfterRetry);
}

Deaths die_at_every_step(const Task& task, Fault fault = Fault::kKill) {
  Deaths deaths;
  const Folder original;
  make_original(original.path());
  ::setenv(kChildTask, task.name, 1);
  deaths.steps = test::at_every_step(
      fault, "SnapshotStepsChild.*", original,
      [&](const std::string& directory, const Life& life, const std::optional<StepAt>& at) {
        if (life.failed) expect_failure_is_noticed(life, *at);
        deaths.resumed_at.insert(expect_intact(task, directory, life));
      });
  return deaths;
}

// --- the tests ---------------------------------------------------------------------------------

TEST(SnapshotSteps, AKillAtAnyStepOfTakingASnapshotLeavesTheOldOneOrTheNewOne) {
  const std::vector<std::string> steps = die_at_every_step(kTake).steps;
  // The process was killed before these steps, among others.
  EXPECT_THAT(steps, Contains("openat /snapshots/snapshot-14-1.rdb.tmp"));
  EXPECT_THAT(steps, Contains("write /snapshots/snapshot-14-1.rdb.tmp").Times(testing::Ge(3)));
  EXPECT_THAT(steps, Contains("fdatasync /snapshots/snapshot-14-1.rdb.tmp"));
  EXPECT_THAT(steps, Contains("rename /snapshots/snapshot-14-1.rdb.tmp"));
  EXPECT_THAT(steps, Contains("fsync /snapshots"));
  EXPECT_THAT(steps, Contains(HasSubstr("fdatasync /log/")));
  EXPECT_THAT(steps, Contains("unlink /snapshots/snapshot-5-1.rdb"));
}

TEST(SnapshotSteps, AKillAtAnyStepOfInstallingASnapshotLeavesTheOldOneOrTheNewOne) {
  const auto [steps, resumed_at] = die_at_every_step(kReceive);
  if (test::kStride == 1) {
    // Transfers begin at 0, after each of the two first parts, and at the end.
    EXPECT_THAT(resumed_at, testing::SizeIs(4)) << test::lines(steps);
  }
  EXPECT_THAT(steps, Contains(HasSubstr("openat /snapshots/incoming-")));
  EXPECT_THAT(steps, Contains(HasSubstr("pwrite64 /snapshots/incoming-")).Times(3));
  EXPECT_THAT(steps, Contains(HasSubstr("fsync /snapshots/incoming-")));
  EXPECT_THAT(steps, Contains(HasSubstr("rename /snapshots/incoming-")));
  EXPECT_THAT(steps, Contains("fsync /snapshots"));
  EXPECT_THAT(steps, Contains(HasSubstr("fdatasync /log/")));
  EXPECT_THAT(steps, Contains("unlink /snapshots/snapshot-5-1.rdb"));
}

using SnapshotFailures = testing::TestWithParam<Fault>;

TEST_P(SnapshotFailures, AtAnyStepOfTakingASnapshotLeaveTheOldOneOrTheNewOne) {
  die_at_every_step(kTake, GetParam());
}

TEST_P(SnapshotFailures, AtAnyStepOfInstallingASnapshotLeaveTheOldOneOrTheNewOne) {
  die_at_every_step(kReceive, GetParam());
}

INSTANTIATE_TEST_SUITE_P(Steps, SnapshotFailures, test::failures(), test::failure_name);

// While a follower receives a damaged snapshot, it gets the log after all, and takes a snapshot of
// its own at the same index.
TEST(SnapshotFiles, ADamagedReceivedSnapshotDoesNotReplaceTheLocalOne) {
  const Folder folder;
  fs::create_directories(folder.path());
  std::string damaged = history().file;
  damaged[damaged.size() / 2] ^= 1;
  {
    DiskNode node(history(), folder.path());
    ASSERT_TRUE(node.start());
    node.follow(5);
    const auto installed = node.receive_file(damaged, [&node] {
      node.follow(History::kSnapshot);
      node.take_snapshot();
      EXPECT_EQ(node.replica().dataset().snapshots().newest().index, History::kSnapshot);
    });
    ASSERT_TRUE(installed);
    EXPECT_FALSE(*installed);
    EXPECT_EQ(node.file_names(), names({node.replica().dataset().snapshots().newest()}));
  }
  DiskNode node(history(), folder.path());
  EXPECT_EQ(start_again(node).started_at, History::kSnapshot);
}

}  // namespace
}  // namespace raftkv
