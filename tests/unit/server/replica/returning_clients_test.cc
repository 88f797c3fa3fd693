// A batch waits for the clients that were just answered, and for nobody else.
#include "server/replica/write/returning_clients.h"

#include <gtest/gtest.h>

#include <memory>
#include <vector>

#include "tests/support/one_node.h"

namespace raftkv {
namespace {

using server::ReturningClients;

constexpr uint64_t kCommittedAt = 50'000;

// Batch 1, with three prompt clients, has just been committed.
ReturningClients after_commit(uint64_t commit_us, uint64_t sync_us, uint64_t delay_us_max = 1000) {
  ReturningClients clients(delay_us_max);
  clients.record_latency(commit_us, sync_us);
  clients.record_commit(1, 3, kCommittedAt);
  return clients;
}

TEST(ReturningClients, TheWaitEndsWhenTheLastExpectedClientReturns) {
  ReturningClients clients = after_commit(300, 200);
  for (uint64_t i = 0; i < 3; ++i) {
    EXPECT_EQ(clients.expected_until_us(), kCommittedAt + 600);
    EXPECT_TRUE(clients.record_write(1, true, kCommittedAt + 20 * i));
  }
  EXPECT_EQ(clients.expected_until_us(), 0U);
}

TEST(ReturningClients, TheWaitIsLimitedByTheSetting) {
  EXPECT_EQ(after_commit(30'000, 200).expected_until_us(), kCommittedAt + 1000);
  EXPECT_EQ(after_commit(300, 200, 0).expected_until_us(), kCommittedAt);
  EXPECT_EQ(after_commit(300, 200, 0).merge_timeout_us(3), 0U);
}

TEST(ReturningClients, ALateANewOrAPipeliningClientIsNotPrompt) {
  ReturningClients clients = after_commit(300, 200);
  EXPECT_FALSE(clients.record_write(0, false, kCommittedAt));
  EXPECT_FALSE(clients.record_write(2, true, kCommittedAt));
  EXPECT_FALSE(clients.record_write(17, true, kCommittedAt));
  EXPECT_FALSE(clients.record_write(1, true, kCommittedAt + 600));
}

TEST(ReturningClients, ALaterCommitDoesNotRestartTheWait) {
  ReturningClients clients = after_commit(300, 200);
  clients.record_commit(2, 5, kCommittedAt + 500);
  EXPECT_EQ(clients.expected_until_us(), kCommittedAt + 600);
}

// How many of `count` clients join the next batch, if they return at this interval.
size_t prompt_returns(size_t count, uint64_t interval_us) {
  ReturningClients clients(1000);
  clients.record_latency(2000, 1800);
  clients.record_commit(1, count, kCommittedAt);
  size_t returned = 0;
  while (returned < count &&
         clients.record_write(1, true, kCommittedAt + (returned + 1) * interval_us)) {
    ++returned;
  }
  return returned;
}

TEST(ReturningClients, ACrowdExtendsTheWaitOnlyWhileItReturnsQuickly) {
  EXPECT_EQ(prompt_returns(50, 40), 50U);
  EXPECT_EQ(prompt_returns(20, 100), 9U) << "10,000 writes a second extend nothing";
  EXPECT_EQ(prompt_returns(500, 20), 149U) << "the wait ends after three times the setting";
}

TEST(ReturningClients, GroupsAreMergedOnlyIfThatSavesTime) {
  const auto merge_timeout = [](uint64_t commit_us, uint64_t sync_us, size_t writers) {
    ReturningClients clients = after_commit(commit_us, sync_us);
    clients.record_write(1, true, kCommittedAt + 10);
    return clients.merge_timeout_us(writers);
  };
  EXPECT_EQ(merge_timeout(1500, 1300, 50), 3000U);
  EXPECT_EQ(merge_timeout(1500, 1300, 500), 0U) << "the clients take longer than a sync";
  EXPECT_EQ(merge_timeout(3000, 1300, 50), 0U) << "the network takes longer than a sync";
}

// Syncs take a millisecond. At first each of the four clients gets an entry of its own.
TEST(ReturningClients, ClosedLoopClientsComeToShareOneEntry) {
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

TEST(ReturningClients, ALoneClientThatPipelinesDoesNotWaitForItself) {
  test::OneNode node({}, 3);
  test::Client client(node);
  for (int round = 0; round < 6; ++round) {
    for (int write = 0; write < 2; ++write) {
      const raft::Index before = node.replica().consensus().last_index();
      node.pass_us(10);
      ASSERT_TRUE(client.send("SET key value"));
      node.turn();
      ASSERT_EQ(node.replica().consensus().last_index(), before + 1) << "round " << round;
    }
    node.pass_us(1000);
    node.settle();
    ASSERT_EQ(client.take(), "+OK\r\n+OK\r\n");
  }
}

}  // namespace
}  // namespace raftkv
