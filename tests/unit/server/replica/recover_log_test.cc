// Which nodes may give up damaged data: only those that can get them back from others.
#include "server/replica/dataset/recover_log.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <utility>

#include "raft/codec.h"
#include "server/replica/dataset/start_point.h"
#include "tests/support/memory_log_store.h"
#include "tests/support/snapshot_memory.h"

namespace raftkv::server {
namespace {

using testing::AllOf;
using testing::HasSubstr;

raft::Membership voters(std::vector<raft::NodeId> ids) {
  raft::Membership made;
  made.voters = std::move(ids);
  for (const raft::NodeId id : made.voters) made.contexts[id] = "";
  return made;
}

class RecoverLog : public testing::Test {
 protected:
  RecoverLog() { EXPECT_TRUE(log_.recover()); }

  void write(raft::DiskWrite persist) {
    const raft::DiskWrite* batch[] = {&persist};
    ASSERT_TRUE(log_.write(batch));
  }
  // Appends an entry of term 1.
  void append(const raft::Membership& membership = {}) {
    raft::Entry entry{.term = 1, .index = ++last_, .time_us = last_, .payload = nullptr};
    if (membership != raft::Membership{}) {
      std::string payload;
      raft::encode_membership(membership, payload);
      entry.kind = raft::EntryKind::kMembership;
      entry.payload = std::make_shared<const std::string>(std::move(payload));
    }
    raft::DiskWrite persist;
    persist.hard_state = raft::HardState{.term = 1, .vote = 1, .commit = last_ - 1};
    persist.entries.push_back(std::move(entry));
    write(std::move(persist));
  }
  void snapshot(raft::Index index, const raft::Membership& membership) {
    raft::DiskWrite persist;
    persist.compaction = raft::LogCompaction{
        .snapshot = {.index = index, .term = 1, .time_us = index, .membership = membership},
        .first_index = index + 1};
    write(std::move(persist));
  }

  // Restarts with a damaged entry.
  Result<RecoveredLog> start_with_damaged(raft::Index index, const raft::Membership& bootstrap) {
    log_.damage(index);
    log_.crash(0);
    return recover_log(log_, {.id = 1, .bootstrap = bootstrap, .noop_payload = {}});
  }
  void expect_left_to_others(const Result<RecoveredLog>& recovered) {
    ASSERT_TRUE(recovered) << recovered.error();
    EXPECT_EQ(recovered->state.repair_until, last_);
    EXPECT_THAT(recovered->notice,
                AllOf(HasSubstr("is damaged"), HasSubstr("cannot become the leader")));
  }
  void expect_kept(const Result<RecoveredLog>& recovered) {
    ASSERT_FALSE(recovered);
    EXPECT_THAT(recovered.error().text, AllOf(HasSubstr("is damaged"), HasSubstr("only voter"),
                                              HasSubstr("Nothing was changed")));
    EXPECT_EQ(log_.synced_log().extent().last_index, last_);
    EXPECT_EQ(log_.synced_log().extent().repair_until, 0U);
  }

  storage::MemoryLogStore log_;
  raft::Index last_ = 0;
};

TEST_F(RecoverLog, AnIntactOneIsRecovered) {
  append();
  log_.crash(0);
  const auto recovered = recover_log(log_, {.id = 1, .bootstrap = voters({1}), .noop_payload = {}});
  ASSERT_TRUE(recovered) << recovered.error();
  EXPECT_EQ(recovered->state.last_index, 1U);
  EXPECT_EQ(recovered->notice, "");
}

TEST_F(RecoverLog, ADamagedOneIsLeftToTheOtherVoters) {
  for (int i = 0; i < 5; ++i) append();
  expect_left_to_others(start_with_damaged(2, voters({1, 2, 3})));
}

TEST_F(RecoverLog, TheOnlyVoterKeepsADamagedOneWhereverItIsDamaged) {
  for (int i = 0; i < 5; ++i) append();
  expect_kept(start_with_damaged(4, voters({1})));
  expect_kept(start_with_damaged(2, voters({1})));
}

TEST_F(RecoverLog, TheVotersComeFromTheNewestMembershipThatCanBeRead) {
  append();
  append(voters({1, 2}));
  append();
  append(voters({1}));
  append();
  expect_kept(start_with_damaged(1, voters({1, 2, 3})));
  expect_kept(start_with_damaged(5, voters({1, 2, 3})));
  expect_left_to_others(start_with_damaged(4, voters({1})));
}

TEST_F(RecoverLog, ANodeThatMayHaveLostItsNewestMembershipNamesBothWaysOut) {
  append(voters({1, 2, 3}));
  EXPECT_THAT(start_with_damaged(1, voters({1})).error().text,
              AllOf(HasSubstr("--force_new_cluster"), HasSubstr("members replace")));
}

TEST_F(RecoverLog, TheVotersComeFromTheSnapshotIfNotFromTheLog) {
  append();
  append();
  snapshot(1, voters({1}));
  expect_kept(start_with_damaged(2, voters({1, 2, 3})));
}

TEST_F(RecoverLog, ALearnerCannotBeElectedToGiveAnythingBack) {
  raft::Membership members = voters({1});
  members.learners = {2};
  members.contexts[2] = "";
  append(members);
  append();
  expect_kept(start_with_damaged(2, {}));
}

TEST_F(RecoverLog, VotersOnTheirWayOutStillHaveIt) {
  raft::Membership members = voters({1, 2});
  members.voters = {1};
  members.outgoing_voters = {1, 2};
  append(members);
  append();
  expect_left_to_others(start_with_damaged(2, {}));
}

TEST_F(RecoverLog, ANodeThatKnowsNoMembersYetAssumesItHasPeers) {
  append();
  expect_left_to_others(start_with_damaged(1, {}));
}

TEST_F(RecoverLog, TheOnlyVoterKeepsALogWhoseSnapshotIsMissing) {
  append();
  append();
  snapshot(1, voters({1}));
  log_.crash(0);
  raft::RecoveredState recovered = *log_.recover();
  storage::SnapshotMemory none;
  const auto start = find_start_point(
      log_, none, {.id = 1, .bootstrap = voters({1}), .noop_payload = {}}, recovered);
  ASSERT_FALSE(start);
  EXPECT_THAT(start.error().text, AllOf(HasSubstr("all snapshot files are missing or damaged"),
                                        HasSubstr("only voter")));
  EXPECT_EQ(log_.synced_log().extent().last_index, 2U);
}

// A snapshot file exists, but can't be read.
class Unreadable : public storage::SnapshotMemory {
 public:
  Result<std::shared_ptr<const storage::SnapshotFile>> open(
      storage::SnapshotId /*id*/) const override {
    return make_error(ErrorCode::kIo, "cannot open it: Permission denied");
  }
  Result<std::vector<storage::SnapshotInfo>> list() const override {
    return std::vector<storage::SnapshotInfo>{{.id = {.term = 1, .index = 1}, .bytes = 100}};
  }
};

TEST_F(RecoverLog, ASnapshotThatCannotBeReadNowIsNotTakenForLost) {
  append();
  append();
  snapshot(1, voters({1, 2, 3}));
  log_.crash(0);
  raft::RecoveredState recovered = *log_.recover();
  const Unreadable files;
  const auto start = find_start_point(
      log_, files, {.id = 1, .bootstrap = voters({1}), .noop_payload = {}}, recovered);
  ASSERT_FALSE(start);
  EXPECT_THAT(start.error().text, AllOf(HasSubstr("Permission denied"), HasSubstr("access")));
  EXPECT_EQ(log_.synced_log().extent().last_index, 2U);
}

}  // namespace
}  // namespace raftkv::server
