// How much of its log a leader keeps after a snapshot, for followers that have not caught up.
#include <gtest/gtest.h>

#include <random>

#include "tests/support/one_node.h"

namespace raftkv {
namespace {

using test::Client;
using test::OneNode;

constexpr raft::NodeId kLagging = 3;
constexpr uint64_t kTail = 3;
constexpr uint64_t kPatienceMs = 60'000;

server::ReplicaOptions options() {
  server::ReplicaOptions options;
  options.snapshots.limits.log_bytes = 0;
  options.snapshots.limits.log_entries = 30;
  options.snapshots.limits.tail_entries = kTail;
  return options;
}

void write_some(OneNode& node, int count, size_t bytes = 10) {
  Client client(node);
  for (int i = 0; i < count; ++i) {
    ASSERT_EQ(client.call("SET key " + std::string(bytes, 'x')), "+OK\r\n");
  }
}

// In steps that are short enough for the leader to stay the leader.
void pass(OneNode& node, uint64_t ms) {
  for (uint64_t passed = 0; passed < ms; passed += 50) {
    node.pass_ms(50);
    node.settle();
  }
}

raft::Index first_index(OneNode& node) {
  return node.replica().consensus().first_index();
}

bool is_cut_to_its_tail(OneNode& node) {
  return first_index(node) == node.replica().snapshot_status().index - kTail + 1;
}

// A follower was away for so long that it needs a snapshot. Returns the index of the one that the
// leader begins to send.
raft::Index begin_transfer(OneNode& leader) {
  leader.silence_follower(kLagging);
  pass(leader, kPatienceMs);
  write_some(leader, 100);
  EXPECT_TRUE(is_cut_to_its_tail(leader));
  leader.wake_follower(kLagging);
  pass(leader, 200);
  EXPECT_EQ(leader.snapshots_wanted, std::vector<raft::NodeId>{kLagging});
  return leader.replica().snapshot_status().index;
}

// Otherwise the follower would need another snapshot as soon as it has installed this one, again
// and again.
TEST(LogForFollowers, IsKeptWhileASnapshotTravelsAndUntilTheFollowerHasCaughtUp) {
  OneNode leader(options(), 3);
  const raft::Index sent = begin_transfer(leader);
  write_some(leader, 500);
  EXPECT_GT(leader.replica().snapshot_status().index, sent + 400);
  EXPECT_EQ(first_index(leader), sent + 1);
  // The follower has installed the snapshot. The leader finishes its next one before the follower
  // has any further entry.
  leader.finish_transfer(kLagging, sent);
  leader.silence_follower(kLagging);
  write_some(leader, 100);
  EXPECT_EQ(first_index(leader), sent + 1);
  leader.wake_follower(kLagging);
  leader.pass_ms(50);
  leader.settle();
  pass(leader, 200);
  EXPECT_EQ(leader.snapshots_wanted.size(), 1u) << "the log did the rest";
  EXPECT_TRUE(is_cut_to_its_tail(leader)) << "nobody needs it any more";
}

// The follower has installed a snapshot but has not reported it, when an old refusal from it
// arrives. So the leader offers another snapshot, which the follower does not need.
TEST(LogForFollowers, IsKeptWhenATransferThatNobodyNeededFails) {
  OneNode leader(options(), 3);
  const raft::Index sent = begin_transfer(leader);
  write_some(leader, 100);
  leader.finish_transfer(kLagging, sent);
  leader.silence_follower(kLagging);
  leader.replica().step(
      {.from = kLagging,
       .to = 1,
       .term = leader.replica().consensus().term(),
       .body = raft::AppendReply{.rejected_prev = sent, .hint_index = 1, .hint_term = 1}});
  leader.settle();
  ASSERT_EQ(leader.snapshots_wanted.size(), 2u);
  write_some(leader, 100);
  EXPECT_EQ(first_index(leader), sent + 1);
  leader.replica().dataset().snapshot_sent(kLagging, 0);
  write_some(leader, 100);
  EXPECT_EQ(first_index(leader), sent + 1);
  leader.wake_follower(kLagging);
  pass(leader, 200);
  EXPECT_EQ(leader.snapshots_wanted.size(), 2u) << "the log did the rest";
  EXPECT_TRUE(is_cut_to_its_tail(leader));
}

// A failure does not say which transfer has failed. It may be one from an earlier term.
TEST(LogForFollowers, IsKeptWhenAnEarlierTransferFailsLate) {
  OneNode leader(options(), 3);
  const raft::Index sent = begin_transfer(leader);
  leader.silence_follower(kLagging);
  leader.replica().dataset().snapshot_sent(kLagging, 0);
  write_some(leader, 100);
  EXPECT_EQ(first_index(leader), sent + 1);
}

TEST(LogForFollowers, IsKeptForOneThatWasAwayForAMoment) {
  OneNode leader(options(), 3);
  write_some(leader, 10);
  const raft::Index last = leader.replica().consensus().last_index();
  leader.silence_follower(kLagging);
  pass(leader, kPatienceMs / 2);
  write_some(leader, 100);
  EXPECT_EQ(first_index(leader), last + 1);
  pass(leader, kPatienceMs / 2);
  EXPECT_TRUE(is_cut_to_its_tail(leader)) << "it may be gone for good";
}

TEST(LogForFollowers, IsNotKeptOnAFullDisk) {
  OneNode leader(options(), 3);
  const raft::Index sent = begin_transfer(leader);
  write_some(leader, 100);
  EXPECT_EQ(first_index(leader), sent + 1);
  leader.fill_disk(true);
  leader.settle();
  EXPECT_TRUE(is_cut_to_its_tail(leader));
}

TEST(LogForFollowers, IsKeptForABackupUntilTheDiskIsNearlyFull) {
  constexpr uint64_t kNeededBytes = uint64_t{400} << 20;
  OneNode leader(options(), 3);
  server::SnapshotManager& snapshots = leader.replica().dataset().snapshots();
  const auto set_free = [&](uint64_t bytes) {
    snapshots.set_disk_space(leader.replica().state(), bytes, kNeededBytes);
    leader.settle();
  };
  snapshots.keep_for_readers({5});
  write_some(leader, 100);
  set_free(kNeededBytes * 3 / 2);
  EXPECT_EQ(first_index(leader), 5u);
  EXPECT_EQ(leader.snapshot_files().list()->size(), 1u);
  const raft::Index in_the_tail = leader.replica().snapshot_status().index - kTail + 1;
  snapshots.keep_for_readers({5, in_the_tail});
  set_free(kNeededBytes);
  EXPECT_EQ(first_index(leader), in_the_tail);
  snapshots.keep_for_readers({});
  leader.settle();
  EXPECT_EQ(first_index(leader), leader.replica().snapshot_status().index + 1);
}

TEST(LogForFollowers, IsNotKeptWhenAnotherSnapshotIsTheShorterWay) {
  server::ReplicaOptions narrow = options();
  narrow.snapshots.limits.tail_bytes = 1'000'000;
  OneNode leader(narrow, 3);
  const raft::Index sent = begin_transfer(leader);
  write_some(leader, 80, 10'000);
  EXPECT_EQ(first_index(leader), sent + 1);
  write_some(leader, 80, 10'000);
  EXPECT_TRUE(is_cut_to_its_tail(leader)) << "more than the tail, and the snapshot is small";
}

// Otherwise a follower would never catch up with a large dataset: the log that is written while its
// snapshot is being sent would be cut off.
TEST(LogForFollowers, IsKeptUpToTwiceTheSnapshotSize) {
  server::ReplicaOptions narrow = options();
  narrow.snapshots.limits.tail_bytes = 100'000;
  OneNode leader(narrow, 3);
  Client client(leader);
  std::mt19937 random(1);
  for (int key = 0; key < 200; ++key) {
    std::string noise(10'000, ' ');
    for (char& c : noise) c = static_cast<char>('A' + random() % 60);
    ASSERT_EQ(client.call("SET large:" + std::to_string(key) + " " + noise), "+OK\r\n");
  }
  const raft::Index sent = begin_transfer(leader);
  write_some(leader, 150, 10'000);
  EXPECT_EQ(first_index(leader), sent + 1);
  write_some(leader, 400, 10'000);
  EXPECT_GT(first_index(leader), sent + 1) << "another snapshot is the shorter way";
}

}  // namespace
}  // namespace raftkv
