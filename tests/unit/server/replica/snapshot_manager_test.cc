// The snapshots of a replica: when they are taken, which part of the log is cut, and how a node
// starts from one.
#include <gtest/gtest.h>

#include "base/split_mix.h"
#include "tests/support/one_node.h"

namespace raftkv {
namespace {

using test::Client;
using test::OneNode;

server::ReplicaOptions every(uint64_t entries, uint64_t tail = 0) {
  server::ReplicaOptions options;
  options.snapshots.limits.log_bytes = 0;
  options.snapshots.limits.log_entries = entries;
  options.snapshots.limits.tail_entries = tail;
  return options;
}

// Each write is an entry of its own.
void write_range(OneNode& node, int from, int to) {
  Client client(node);
  for (int i = from; i < to; ++i) {
    const std::string n = std::to_string(i);
    ASSERT_EQ(client.call("SET key:" + n + " value:" + n), "+OK\r\n");
  }
}

void expect_there(OneNode& node, int from, int to) {
  Client client(node);
  for (int i = from; i < to; ++i) {
    const std::string value = "value:" + std::to_string(i);
    EXPECT_EQ(client.call("GET key:" + std::to_string(i)),
              "$" + std::to_string(value.size()) + "\r\n" + value + "\r\n");
  }
}

TEST(SnapshotLifecycle, OneIsTakenOfExactlyTheEntryAtWhichItIsDue) {
  OneNode node(every(30));
  write_range(node, 0, 28);  // 28 entries, after the no-op as entry 1
  EXPECT_EQ(node.replica().snapshot_status().index, 0u);
  write_range(node, 28, 40);
  EXPECT_EQ(node.replica().snapshot_status().index, 30u);
  EXPECT_EQ(node.replica().snapshot_status().saves, 1u);
  const auto snapshot =
      node.read_snapshot({.term = node.replica().consensus().term(), .index = 30});
  ASSERT_TRUE(snapshot.has_value()) << snapshot.error();
  EXPECT_EQ(snapshot->databases.size(), 29u);
}

TEST(SnapshotLifecycle, AFollowerThatAppliesManyEntriesAtOnceTakesItOfTheSameOne) {
  OneNode node(every(30), 3);
  node.depose();
  node.settle();
  const raft::Index last = node.replica().consensus().last_index();
  for (raft::Index i = last; i < 45; ++i) node.follow_entry(1'800'000'000'000'000);
  node.settle();
  EXPECT_EQ(node.replica().state().applied_index(), 45u);
  EXPECT_EQ(node.replica().snapshot_status().index, 30u);
}

TEST(SnapshotLifecycle, TheLogIsCompactedBehindItExceptForATail) {
  OneNode node(every(30, 10));
  write_range(node, 0, 40);
  EXPECT_EQ(node.replica().consensus().first_index(), 21u);
  EXPECT_EQ(node.log_store().stats().first_index, 21u);
}

TEST(SnapshotLifecycle, ASnapshotByBytesIsDueWhenTheThresholdIsReached) {
  server::ReplicaOptions options;
  options.snapshots.limits.log_bytes = 2000;
  OneNode node(options);
  write_range(node, 0, 10);
  EXPECT_EQ(node.replica().snapshot_status().index, 0u);
  write_range(node, 10, 60);
  EXPECT_GT(node.replica().snapshot_status().index, 0u);
}

TEST(SnapshotLifecycle, SnapshotsComeLessOftenAsTheDataGrows) {
  server::ReplicaOptions options;
  options.snapshots.limits.log_bytes = 2000;
  OneNode node(options);
  Client client(node);
  std::string value;  // one that does not compress
  for (uint64_t i = 0; value.size() < 2000; ++i) value += std::to_string(mix_bits(i));
  for (int i = 0; i < 256; ++i) client.call("SET key:" + std::to_string(i) + " " + value);
  EXPECT_GE(node.replica().snapshot_status().saves, 5u);
  EXPECT_LE(node.replica().snapshot_status().saves, 12u) << "each is about twice the one before";
}

TEST(SnapshotLifecycle, ARestartedNodeHasTheSnapshotAndTheLogBehindIt) {
  OneNode node(every(30));
  write_range(node, 0, 50);
  const auto digest = node.replica().state().digest();
  const server::StartPoint start = node.restart();
  EXPECT_EQ(start.snapshot.index, 30u);
  EXPECT_TRUE(node.replica().dataset().loading());
  auto snapshot = node.read_snapshot(start.snapshot);
  ASSERT_TRUE(snapshot.has_value()) << snapshot.error();
  node.replica().loaded(std::move(*snapshot));
  node.become_leader();
  EXPECT_FALSE(node.replica().dataset().loading());
  EXPECT_EQ(node.replica().state().digest(), digest);
  expect_there(node, 0, 50);
}

TEST(SnapshotLifecycle, NothingIsAppliedOrServedBeforeTheStateIsLoaded) {
  OneNode node(every(30));
  write_range(node, 0, 50);
  const server::StartPoint start = node.restart();
  for (int i = 0; i < 100; ++i) {
    node.pass_ms(50);
    node.settle();
  }
  EXPECT_EQ(node.replica().state().applied_index(), 0u);
  EXPECT_FALSE(node.replica().consensus().is_leader()) << "whoever leads must serve";
  {
    Client client(node);
    EXPECT_TRUE(client.call("GET key:1").starts_with("-LOADING"));
  }
  node.replica().loaded(std::move(*node.read_snapshot(start.snapshot)));
  node.become_leader();
  expect_there(node, 0, 50);
}

TEST(SnapshotLifecycle, WithoutTheNewestFileTheOlderOneAndTheLogSuffice) {
  OneNode node(every(30, 1000));
  write_range(node, 0, 70);
  const raft::Term term = node.replica().consensus().term();
  ASSERT_EQ(node.replica().snapshot_status().index, 60u);
  ASSERT_TRUE(node.snapshot_files().remove({.term = term, .index = 60}).has_value());
  const server::StartPoint start = node.restart();
  EXPECT_EQ(start.snapshot.index, 30u);
  EXPECT_NE(start.notice, "");
  node.replica().loaded(std::move(*node.read_snapshot(start.snapshot)));
  node.become_leader();
  expect_there(node, 0, 70);
}

// The log names the lost snapshot as the newest one, and must not name an older one instead.
TEST(SnapshotLifecycle, NoneIsTakenBeforeOneThatIsRecordedAndLost) {
  OneNode node(every(30, 1000));
  write_range(node, 0, 40);
  ASSERT_EQ(node.replica().snapshot_status().recorded_index, 30u);
  ASSERT_TRUE(node.replica().dataset().request_snapshot());
  node.settle();
  const raft::Index lost = node.replica().snapshot_status().recorded_index;
  ASSERT_GT(lost, 35u);
  const raft::Term term = node.replica().consensus().term();
  ASSERT_TRUE(node.snapshot_files().remove({.term = term, .index = lost}).has_value());
  node.options().snapshots.limits.log_entries = 5;  // due while the log is applied
  const server::StartPoint start = node.restart();
  EXPECT_EQ(start.snapshot.index, 30u);
  node.replica().loaded(std::move(*node.read_snapshot(start.snapshot)));
  node.become_leader();
  node.settle();
  EXPECT_GE(node.replica().snapshot_status().recorded_index, lost);
  const server::StartPoint again = node.restart();
  EXPECT_GE(again.snapshot.index, lost);
  EXPECT_EQ(again.notice, "");
}

TEST(SnapshotLifecycle, TheLogIsNotCompactedAtAnOlderOneThanTheLostOne) {
  OneNode node(every(30, 1000));
  write_range(node, 0, 70);
  const raft::Term term = node.replica().consensus().term();
  ASSERT_TRUE(node.snapshot_files().remove({.term = term, .index = 60}).has_value());
  node.options().snapshots.limits.tail_entries = 3;  // as if the log was kept for a follower
  const server::StartPoint start = node.restart();
  node.settle();
  EXPECT_EQ(node.replica().consensus().first_index(), 1u);
  node.replica().loaded(std::move(*node.read_snapshot(start.snapshot)));
  node.become_leader();
  expect_there(node, 0, 70);
}

TEST(SnapshotLifecycle, WithoutAnyFileANodeNeitherVotesNorGuesses) {
  OneNode node(every(30), 3);
  write_range(node, 0, 40);
  const raft::Index last = node.replica().consensus().last_index();
  const std::vector<storage::SnapshotInfo> files = *node.snapshot_files().list();
  for (const storage::SnapshotInfo& file : files) {
    ASSERT_TRUE(node.snapshot_files().remove(file.id).has_value());
  }
  const server::StartPoint start = node.restart();
  EXPECT_EQ(start.snapshot.index, 0u);
  EXPECT_NE(start.notice, "");
  for (int i = 0; i < 100; ++i) {
    node.pass_ms(50);
    node.settle();
  }
  EXPECT_FALSE(node.replica().consensus().is_leader()) << "it lost what it had acknowledged";
  EXPECT_TRUE(node.replica().consensus().status().repairing);
  EXPECT_LT(node.replica().consensus().last_index(), last);
}

TEST(SnapshotLifecycle, OnlyTheNewestFileAndTheOneBeforeAreKept) {
  OneNode node(every(10));
  write_range(node, 0, 60);
  const std::vector<storage::SnapshotInfo> files = *node.snapshot_files().list();
  ASSERT_EQ(files.size(), 2u);
  EXPECT_EQ(files[0].id.index, 60u);
  EXPECT_EQ(files[1].id.index, 50u);
}

TEST(SnapshotLifecycle, TheOldFileStaysUntilTheNewOneIsRecorded) {
  OneNode node(every(10));
  write_range(node, 0, 28);
  ASSERT_EQ(node.replica().snapshot_status().index, 20u);
  node.stop_disk();
  // The file is complete at once, but the log's disk does not record it yet.
  {
    Client client(node);
    ASSERT_TRUE(node.replica().dataset().request_snapshot());
    node.settle();
  }
  ASSERT_GT(node.replica().snapshot_status().index, 20u);
  const server::StartPoint start = node.restart();
  EXPECT_EQ(start.snapshot.index, 20u) << "the record of the newer one was lost with the process";
}

TEST(SnapshotLifecycle, AFailedOneIsTriedAgainLater) {
  OneNode node(every(30));
  node.snapshot_files().fail_next_write("no space left on device");
  write_range(node, 0, 40);
  EXPECT_EQ(node.replica().snapshot_status().index, 0u);
  EXPECT_EQ(node.replica().snapshot_status().failures, 1u);
  EXPECT_NE(node.replica().snapshot_status().error, "");
  write_range(node, 40, 45);
  EXPECT_EQ(node.replica().snapshot_status().failures, 1u) << "not again at once";
  node.pass_ms(11'000);
  write_range(node, 45, 46);
  node.settle();
  EXPECT_GE(node.replica().snapshot_status().index, 46u);
  EXPECT_EQ(node.replica().snapshot_status().error, "");
}

TEST(SnapshotLifecycle, AFailedOneThatDoesNotFitWaitsForRoom) {
  OneNode node(every(30));
  node.snapshot_files().fail_next_write("no space left on device");
  write_range(node, 0, 40);
  for (const uint64_t free_bytes : {uint64_t{0}, uint64_t{1} << 30}) {
    node.replica().dataset().snapshots().set_disk_space(node.replica().state(), free_bytes, 0);
    node.pass_ms(11'000);
    write_range(node, 40, 41);
    node.settle();
    EXPECT_EQ(node.replica().snapshot_status().index != 0, free_bytes != 0);
  }
}

TEST(SnapshotLifecycle, SessionsThatExecuteOnceComeBackToo) {
  OneNode node(every(0));
  std::string id;
  {
    Client client(node);
    id = client.call("RAFT.SESSION OPEN");
    id = id.substr(1, id.size() - 3);
    EXPECT_EQ(client.call("RAFT.ONCE " + id + " 1 INCR n"), ":1\r\n");
  }
  ASSERT_TRUE(node.replica().dataset().request_snapshot());
  node.settle();
  const server::StartPoint start = node.restart();
  ASSERT_NE(start.snapshot.index, 0u);
  node.replica().loaded(std::move(*node.read_snapshot(start.snapshot)));
  node.become_leader();
  Client client(node);
  EXPECT_EQ(client.call("RAFT.ONCE " + id + " 1 INCR n"), ":1\r\n") << "not executed again";
  EXPECT_EQ(client.call("GET n"), "$1\r\n1\r\n");
}

TEST(SnapshotLifecycle, ManySessionsAreWrittenInSlicesAndAsTheyWereWhenItBegan) {
  server::ReplicaOptions options = every(0);
  options.once.reply_bytes_max = size_t{1} << 20;
  options.snapshots.slice_us = 0;  // one small step in each turn
  OneNode node(options);
  Client client(node);
  client.call("SETRANGE value 400000 x");
  std::vector<std::string> ids;
  for (int i = 0; i < 60; ++i) {
    const std::string opened = client.call("RAFT.SESSION OPEN");
    ids.push_back(opened.substr(1, opened.size() - 3));
    client.call("RAFT.ONCE " + ids.back() + " 1 GETEX value");
  }
  const std::string before = node.replica().state().once().encode();
  const raft::Index index = node.replica().state().applied_index();
  ASSERT_TRUE(node.replica().dataset().request_snapshot());
  node.turn();
  for (const std::string& id : ids) ASSERT_TRUE(client.send("RAFT.ONCE " + id + " 2 GETEX value"));
  ASSERT_TRUE(client.send("RAFT.SESSION CLOSE " + ids[50]));
  node.turn();
  node.finish_writes();
  node.turn();
  EXPECT_GT(node.replica().state().applied_index(), index);
  ASSERT_TRUE(node.replica().snapshot_status().in_progress);
  node.settle();
  ASSERT_EQ(node.replica().snapshot_status().index, index);
  const auto state =
      node.read_snapshot({.term = node.replica().consensus().term(), .index = index});
  ASSERT_TRUE(state.has_value()) << state.error();
  EXPECT_TRUE(state->once.encode() == before);
}

TEST(SnapshotLifecycle, AFollowerTakesOverTheLeadersState) {
  OneNode leader(every(0));
  write_range(leader, 0, 50);
  ASSERT_TRUE(leader.replica().dataset().request_snapshot());
  leader.settle();
  const raft::Index index = leader.replica().snapshot_status().index;
  auto snapshot =
      leader.read_snapshot({.term = leader.replica().consensus().term(), .index = index});
  ASSERT_TRUE(snapshot.has_value()) << snapshot.error();

  OneNode follower({}, 3);
  write_range(follower, 100, 105);
  EXPECT_FALSE(follower.replica().dataset().wants_snapshot(snapshot->meta)) << "it leads";
  follower.depose();
  follower.settle();
  ASSERT_TRUE(follower.replica().dataset().wants_snapshot(snapshot->meta));
  EXPECT_TRUE(follower.install(std::move(*snapshot)));
  follower.settle();
  EXPECT_EQ(follower.replica().state().applied_index(), index);
  EXPECT_EQ(follower.replica().state().digest(), leader.replica().state().digest());
  EXPECT_EQ(follower.log_store().stats().first_index, 0u) << "its own log is gone";
  EXPECT_EQ(follower.replica().snapshot_status().installs, 1u);
}

TEST(SnapshotLifecycle, WhatWasNotDurableWhenItWasTakenIsCompactedWhenItIs) {
  OneNode node(every(0, 3), 3);
  node.depose();
  node.settle();
  const raft::Index first = node.log_store().stats().first_index;
  node.stop_disk();
  for (int i = 0; i < 10; ++i) node.follow_entry(1'800'000'000'000'000);
  node.settle();
  const raft::Index last = node.replica().consensus().last_index();
  ASSERT_EQ(node.replica().state().applied_index(), last)
      << "a majority without this node has them";
  ASSERT_TRUE(node.replica().dataset().request_snapshot());
  node.settle();
  ASSERT_EQ(node.replica().snapshot_status().index, last);
  ASSERT_EQ(node.log_store().stats().first_index, first);
  node.start_disk();
  node.settle();
  EXPECT_EQ(node.log_store().stats().first_index, last - 2) << "but for the tail";
  EXPECT_EQ(node.log_store().stats().last_index, last);
}

TEST(SnapshotLifecycle, WhatAnInstalledOneHoldsIsCompactedFromALogThatAgreesWithIt) {
  OneNode leader(every(0));
  write_range(leader, 0, 5);
  ASSERT_TRUE(leader.replica().dataset().request_snapshot());
  leader.settle();
  auto snapshot = leader.read_snapshot({.term = leader.replica().consensus().term(),
                                        .index = leader.replica().snapshot_status().index});
  ASSERT_TRUE(snapshot.has_value()) << snapshot.error();

  OneNode follower(every(0, 3), 3);
  const raft::Term before = follower.replica().consensus().term();
  follower.depose();
  follower.settle();
  // The follower has ten entries, and does not know yet that they are committed.
  const server::Consensus& consensus = follower.replica().consensus();
  raft::Append append{
      .prev_index = consensus.last_index(), .prev_term = before, .commit = 0, .entries = {}};
  for (uint64_t i = 1; i <= 10; ++i) {
    append.entries.push_back({.term = consensus.term(),
                              .index = append.prev_index + i,
                              .time_us = 1'800'000'000'000'000,
                              .kind = raft::EntryKind::kCommands,
                              .payload = std::make_shared<const std::string>()});
  }
  follower.replica().step({.from = 2, .to = 1, .term = consensus.term(), .body = append});
  follower.settle();
  raft::SnapshotMeta& meta = snapshot->meta;
  meta.term = consensus.term();
  meta.index = consensus.last_index() - 2;
  meta.membership = consensus.membership().membership;
  const raft::Index index = meta.index;
  ASSERT_TRUE(follower.install(std::move(*snapshot)));
  follower.settle();
  EXPECT_EQ(follower.log_store().stats().first_index, index - 2) << "but for the tail";
  EXPECT_EQ(follower.log_store().stats().last_index, index + 2);
}

}  // namespace
}  // namespace raftkv
