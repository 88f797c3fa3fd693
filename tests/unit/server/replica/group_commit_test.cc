// A batch waits for the previous commit, and for closed-loop clients that were just answered.
#include "server/replica/write/group_commit.h"

#include <gtest/gtest.h>

#include <memory>
#include <vector>

#include "tests/support/one_node.h"

namespace raftkv {
namespace {

using server::GroupCommit;

constexpr uint64_t kCommittedAt = 50'000;

// Batch 1, with three prompt clients, has just been committed.
GroupCommit after_commit(uint64_t commit_us, uint64_t sync_us, uint64_t delay_us_max = 1000) {
  GroupCommit clients(delay_us_max);
  clients.record_latency(commit_us, sync_us);
  clients.record_commit(1, 3, kCommittedAt);
  return clients;
}

TEST(GroupCommit, TheWaitEndsWhenTheLastExpectedClientReturns) {
  GroupCommit clients = after_commit(300, 200);
  for (uint64_t i = 0; i < 3; ++i) {
    EXPECT_EQ(clients.expected_until_us(), kCommittedAt + 600);
    EXPECT_TRUE(clients.record_write(1, true, kCommittedAt + 20 * i));
  }
  EXPECT_EQ(clients.expected_until_us(), 0U);
}

TEST(GroupCommit, TheWaitIsLimitedByTheSetting) {
  EXPECT_EQ(after_commit(30'000, 200).expected_until_us(), kCommittedAt + 1000);
  EXPECT_EQ(after_commit(300, 200, 0).expected_until_us(), kCommittedAt);
  EXPECT_EQ(after_commit(300, 200, 0).commit_deadline_us(kCommittedAt, 0), 0U);
}

TEST(GroupCommit, ALateANewOrAPipeliningClientIsNotPrompt) {
  GroupCommit clients = after_commit(300, 200);
  EXPECT_FALSE(clients.record_write(0, false, kCommittedAt));
  EXPECT_FALSE(clients.record_write(2, true, kCommittedAt));
  EXPECT_FALSE(clients.record_write(17, true, kCommittedAt));
  EXPECT_FALSE(clients.record_write(1, true, kCommittedAt + 600));
}

TEST(GroupCommit, ALaterCommitDoesNotRestartTheWait) {
  GroupCommit clients = after_commit(300, 200);
  clients.record_commit(2, 5, kCommittedAt + 500);
  EXPECT_EQ(clients.expected_until_us(), kCommittedAt + 600);
}

// How many of `count` clients join the next batch, if they return at this interval.
size_t prompt_returns(size_t count, uint64_t interval_us) {
  GroupCommit clients(1000);
  clients.record_latency(2000, 1800);
  clients.record_commit(1, count, kCommittedAt);
  size_t returned = 0;
  while (returned < count &&
         clients.record_write(1, true, kCommittedAt + (returned + 1) * interval_us)) {
    ++returned;
  }
  return returned;
}

TEST(GroupCommit, ACrowdExtendsTheWaitOnlyWhileItReturnsQuickly) {
  EXPECT_EQ(prompt_returns(50, 40), 50U);
  EXPECT_EQ(prompt_returns(20, 100), 9U) << "10,000 writes a second extend nothing";
  EXPECT_EQ(prompt_returns(500, 20), 149U) << "the wait ends after three times the setting";
}

TEST(GroupCommit, ALoadIsNotClosedLoopIfHalfOfItsWritesAreLate) {
  GroupCommit clients = after_commit(300, 200);
  for (uint64_t i = 0; i < 1000; ++i) clients.record_write(i % 2, false, kCommittedAt);
  EXPECT_FALSE(clients.is_closed_loop());
  for (uint64_t i = 0; i < 1000; ++i) clients.record_write(1, false, kCommittedAt);
  EXPECT_TRUE(clients.is_closed_loop());
}

TEST(GroupCommit, PacingLeavesTheDiskIdleForAtMostTheSettingOrOneSync) {
  EXPECT_EQ(after_commit(5200, 5000).commit_deadline_us(100, 0), 6100U);
  EXPECT_EQ(after_commit(5200, 5000).commit_deadline_us(100, 400), 1400U);
  EXPECT_EQ(after_commit(300, 200).commit_deadline_us(100, 400), 600U);
}

TEST(GroupCommit, BatchesAreNotPacedBetweenDistantNodes) {
  EXPECT_EQ(after_commit(3000, 1300).commit_deadline_us(100, 0), 0U);
}

// Syncs take a millisecond. At first each of the four clients gets an entry of its own.
TEST(GroupCommit, ClosedLoopClientsComeToShareOneEntry) {
  test::OneNode node({}, 3);
  std::vector<std::unique_ptr<test::Client>> clients;
  for (int i = 0; i < 4; ++i) clients.push_back(std::make_unique<test::Client>(node));
  const auto last = [&node] { return node.replica().consensus().last_index(); };
  const auto write = [&](test::Client& client) {
    node.pass_us(10);
    ASSERT_TRUE(client.send("SET key value"));
    node.turn();
  };
  for (auto& client : clients) write(*client);
  raft::Index before = 0;
  for (int round = 0; round < 6; ++round) {
    node.pass_us(1000);
    node.finish_writes();
    node.deliver_answers();
    node.turn();
    before = last();
    for (auto& client : clients) {
      if (client->take() == "+OK\r\n") write(*client);
    }
  }
  EXPECT_EQ(last(), before + 1);
  node.settle();
  for (auto& client : clients) EXPECT_EQ(client->take(), "+OK\r\n");
}

// Syncs take a millisecond. One entry is in flight, and three later writes wait for its commit.
class PacedBatch : public testing::Test {
 protected:
  PacedBatch() {
    write(first);
    commit();
    EXPECT_EQ(first.take(), "+OK\r\n");
    node.pass_ms(5);
    write(first);
    in_flight = last();
    for (int i = 0; i < 3; ++i) write(second);
    EXPECT_EQ(last(), in_flight);
  }
  void write(test::Client& client) {
    node.pass_us(10);
    EXPECT_TRUE(client.send("SET key value"));
    node.turn();
  }
  void commit() {
    node.pass_us(1000);
    node.finish_writes();
    node.deliver_answers();
    node.turn();
  }
  raft::Index last() { return node.replica().consensus().last_index(); }

  test::OneNode node{{}, 3};
  test::Client first{node};
  test::Client second{node};
  raft::Index in_flight = 0;
};

TEST_F(PacedBatch, BecomesOneEntryThatGoesToAllFollowers) {
  commit();
  EXPECT_EQ(last(), in_flight + 1);
  commit();
  EXPECT_EQ(second.take(), "+OK\r\n+OK\r\n+OK\r\n");
  EXPECT_EQ(node.replica().consensus().replicas_with(last()), 2U);
}

TEST_F(PacedBatch, IsProposedOnceItHasManyWrites) {
  for (int i = 0; i < 125; ++i) ASSERT_TRUE(second.send("SET key value"));
  node.turn();
  EXPECT_EQ(last(), in_flight + 1);
}

TEST_F(PacedBatch, IsProposedIfTheCommitIsOverdue) {
  const uint64_t wait_us = node.replica().next_deadline() - node.now_monotonic_us();
  ASSERT_LE(wait_us, 2000U);
  node.pass_us(wait_us);
  node.turn();
  EXPECT_EQ(last(), in_flight + 1);
}

TEST_F(PacedBatch, IsRedirectedByADeposedLeaderAndLeavesNoDeadline) {
  node.depose();
  node.turn();
  EXPECT_TRUE(second.take().starts_with("-MOVED"));
  node.pass_ms(3);
  node.turn();
  EXPECT_GT(node.replica().next_deadline(), node.now_monotonic_us());
}

// Most writes have arrived long after their client's previous reply, as in a connection pool.
class OpenLoopLoad : public PacedBatch {
 protected:
  OpenLoopLoad() {
    commit();
    commit();
    for (int i = 0; i < 200; ++i) {
      node.pass_ms(5);
      write(first);
      commit();
      first.take();
    }
  }
  void return_promptly_with(int writes) {
    for (int i = 0; i < writes; ++i) ASSERT_TRUE(first.send("SET key value"));
    node.turn();
    commit();
    first.take();
  }
};

TEST_F(OpenLoopLoad, DoesNotWaitForAClientThatWasPromptByChance) {
  return_promptly_with(1);
  const raft::Index before = last();
  write(second);
  EXPECT_EQ(last(), before + 1);
}

TEST_F(OpenLoopLoad, WaitsForAPromptClientOnceBatchesAreLarge) {
  return_promptly_with(128);
  const raft::Index before = last();
  write(second);
  EXPECT_EQ(last(), before);
  write(first);
  EXPECT_EQ(last(), before + 1);
}

TEST(GroupCommit, ALoneClientIsNeverDelayed) {
  test::OneNode node({}, 3);
  test::Client client(node);
  for (int round = 0; round < 6; ++round) {
    const raft::Index before = node.replica().consensus().last_index();
    ASSERT_TRUE(client.send("SET key value"));
    node.turn();
    ASSERT_EQ(node.replica().consensus().last_index(), before + 1) << "round " << round;
    node.pass_us(1000);
    node.settle();
    ASSERT_EQ(client.take(), "+OK\r\n");
    ASSERT_EQ(node.replica().consensus().replicas_with(before + 1), 2U);
  }
}

}  // namespace
}  // namespace raftkv
