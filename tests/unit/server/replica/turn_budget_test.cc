// A follower replays a backlog in several turns, so that neither messages of the leader nor clients
// have to wait for all of it. In these tests a turn has time for one entry.
#include <gtest/gtest.h>

#include "tests/unit/server/replica/log_kit.h"

namespace raftkv {
namespace {

server::ReplicaOptions one_entry_a_turn() {
  server::ReplicaOptions options;
  options.apply_slice_us = 0;
  options.read_mode = server::ReadMode::kStale;
  return options;
}

class TurnBudgets : public testing::Test {
 protected:
  // Five committed entries arrive, each with 100 increments.
  void receive_backlog() {
    const std::string_view increment[] = {"INCR", "x"};
    std::string payload;
    for (int i = 0; i < 100; ++i) server::append_command(payload, increment, 0);
    for (int i = 0; i < 5; ++i) node.follow_entry(node.now_ms() * 1000, payload);
  }

  test::Follower follower{one_entry_a_turn()};
  test::OneNode& node = follower.node;
};

TEST_F(TurnBudgets, EachEntryIsReplayedAsAWholeAndReadsRunInBetween) {
  test::Client client(node);
  receive_backlog();
  for (int entry = 1; entry <= 5; ++entry) {
    EXPECT_EQ(node.replica().end_turn(), entry < 5);
    ASSERT_TRUE(client.send("GET x"));
    EXPECT_EQ(client.take(), "$3\r\n" + std::to_string(100 * entry) + "\r\n");
  }
}

TEST(TurnBudget, AlsoLimitsADeposedLeaderThatReplaysWhatItUndidAfterAStall) {
  test::OneNode node(one_entry_a_turn(), 3);
  test::Client client(node);
  server::Consensus& consensus = node.replica().consensus();
  const raft::Index before = consensus.last_index();
  node.stop_followers_disks();
  for (int entry = 0; entry < 3; ++entry) {
    ASSERT_TRUE(client.send("INCR x"));
    test::run_for_ms(node, 100);
  }
  ASSERT_TRUE(client.send("GET x"));
  test::run_for_ms(node, 3000);
  ASSERT_TRUE(node.replica().batches().empty());
  node.wake_followers();
  for (uint64_t cpu_us = 1; cpu_us <= 20; ++cpu_us) {
    node.pass_ms(50);
    consensus.shared().standby_turn(cpu_us);
    node.deliver_answers();
  }
  ASSERT_EQ(consensus.commit_index(), before + 3);
  node.depose();
  node.turn();
  EXPECT_EQ(node.replica().state().applied_index(), before + 1);
  node.settle();
  EXPECT_EQ(node.replica().state().applied_index(), before + 3);
}

TEST_F(TurnBudgets, ASnapshotInTheMiddleOfABacklogHasTheDataOfItsIndex) {
  const raft::Index before = follower.state().applied_index();
  receive_backlog();
  node.turn();
  ASSERT_TRUE(node.replica().dataset().request_snapshot());
  node.settle();
  const raft::SnapshotMeta& newest = node.replica().dataset().snapshots().newest();
  ASSERT_EQ(newest.index, before + 2);
  const auto saved = node.read_snapshot({.term = newest.term, .index = newest.index});
  ASSERT_TRUE(saved.has_value()) << saved.error();
  data::Clock clock = data::Clock::at(0);
  const data::Entry* x = saved->databases.at(0).find("x", clock);
  ASSERT_NE(x, nullptr);
  EXPECT_EQ(data::integer_of(*x), 200);
}

// Their commit takes no time worth sharing, and their clients must not get UNKNOWN for it.
TEST(TurnBudgetsOfALeader, AllCommittedBatchesAreAnsweredInTheTurnOfItsDeposition) {
  server::ReplicaOptions options = one_entry_a_turn();
  options.batch_bytes = 1;
  test::OneNode node(options, 3);
  test::Client client(node);
  for (int i = 0; i < 3; ++i) ASSERT_TRUE(client.send("INCR x"));
  node.turn();
  node.finish_writes();
  node.deliver_answers();
  ASSERT_EQ(node.replica().consensus().commit_index(), node.replica().consensus().last_index());
  node.depose();
  node.turn();
  EXPECT_EQ(client.take(), ":1\r\n:2\r\n:3\r\n");
  EXPECT_EQ(client.call("GET x"), "$1\r\n3\r\n");
}

}  // namespace
}  // namespace raftkv
