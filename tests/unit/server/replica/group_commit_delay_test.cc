// When a leader lets writes gather for one entry, and that it does not wait in vain.
#include "server/replica/write/group_commit_delay.h"

#include <gtest/gtest.h>

#include <memory>
#include <vector>

#include "tests/support/one_node.h"

namespace raftkv {
namespace {

using server::GroupCommitDelay;
using test::Client;
using test::OneNode;

constexpr uint64_t kLongest = 1'000;
constexpr uint64_t kSyncUs = 400;

// The end of a period of 10 ms.
constexpr uint64_t kNow = 30'000;

// Clients have written one after the other, each `every_us` after the one before, until kNow. One
// of their batches took `commit_us`, and another one has just been proposed.
GroupCommitDelay after_even_load(size_t clients, uint64_t every_us, uint64_t commit_us = kSyncUs) {
  GroupCommitDelay delay(kLongest);
  std::vector<GroupCommitDelay::LastWritePeriod> wrote(clients);
  size_t next = 0;
  for (uint64_t now = 0; now < kNow; now += every_us) {
    delay.record_write(wrote[next++ % clients], now);
  }
  delay.record_commit_latency(commit_us);
  delay.proposed(kNow);
  return delay;
}

TEST(GroupCommitDelay, WaitsTwiceACommitFromOneBatchToTheNext) {
  GroupCommitDelay delay = after_even_load(50, 100, 300);
  EXPECT_EQ(delay.until_us(), kNow + 600);
  EXPECT_TRUE(delay.waits(kNow + 599, 5));
  EXPECT_FALSE(delay.waits(kNow + 600, 5));
}

TEST(GroupCommitDelay, TheDelayIsCappedOnASlowDisk) {
  EXPECT_EQ(after_even_load(50, 100, 50'000).until_us(), kNow + kLongest);
}

TEST(GroupCommitDelay, UsesAMovingAverageOfCommitLatency) {
  GroupCommitDelay delay(kLongest);
  delay.record_commit_latency(80);
  delay.record_commit_latency(400);
  delay.proposed(0);
  EXPECT_EQ(delay.until_us(), 2U * (7 * 80 + 400) / 8);
}

// So one stalled commit does not decide how the next ones are judged.
TEST(GroupCommitDelay, AStalledCommitCountsAsTheLongest) {
  GroupCommitDelay delay(kLongest);
  delay.record_commit_latency(80);
  delay.record_commit_latency(1'000'000);
  delay.proposed(0);
  EXPECT_EQ(delay.until_us(), 2U * (7 * 80 + kLongest) / 8);
}

TEST(GroupCommitDelay, ThereIsNoDelayWhenAThirdOfTheClientsWait) {
  GroupCommitDelay delay = after_even_load(21, 100);
  EXPECT_TRUE(delay.waits(kNow, 6));
  EXPECT_FALSE(delay.waits(kNow, 7));
}

TEST(GroupCommitDelay, ALoneClientNeverWaits) {
  EXPECT_FALSE(after_even_load(1, 50).waits(kNow, 1));
}

// A pause is 800 us long. Four writes are expected in it if 50 arrive in 10 ms.
TEST(GroupCommitDelay, AFewInfrequentWritersAreNotWaitedFor) {
  EXPECT_TRUE(after_even_load(25, 200).waits(kNow, 1));
  EXPECT_FALSE(after_even_load(25, 250).waits(kNow, 1));
}

TEST(GroupCommitDelay, AClientThatWroteLongAgoIsNotExpected) {
  GroupCommitDelay delay = after_even_load(50, 100);
  constexpr uint64_t kLater = kNow + 20'000;
  delay.proposed(kLater);
  EXPECT_FALSE(delay.waits(kLater, 1));
  // Clients are not expected either if it is not known yet how often they write.
  for (int client = 0; client < 5; ++client) {
    GroupCommitDelay::LastWritePeriod wrote = 0;
    delay.record_write(wrote, kLater);
  }
  EXPECT_FALSE(delay.waits(kLater, 1));
}

// Twenty clients take turns, one each 100 us, on a disk that takes kSyncUs. The last write is being
// synced.
struct GatheringWorld {
  struct Plan {
    server::ReplicaOptions options = {};
    size_t voters = 1;
    size_t writers = 20;  // the others read
  };
  GatheringWorld() : GatheringWorld(Plan()) {}
  explicit GatheringWorld(const Plan& plan) : node(plan.options, plan.voters) {
    for (int i = 0; i < 20; ++i) clients.push_back(std::make_unique<Client>(node));
    raft::Index written = last();
    raft::MonotonicUs began_us = 0;  // when the present write began; 0: there is none
    for (int i = 0; i < 400; ++i) {
      send_one(next % clients.size() < plan.writers ? "SET key value" : "GET key");
      node.pass_us(100);
      if (written == last()) continue;
      if (began_us == 0) began_us = node.now_monotonic_us() - 100;
      if (node.now_monotonic_us() < began_us + kSyncUs) continue;
      written = last();
      began_us = 0;
      finish();
    }
    // Ends the gathering of the last writes.
    node.pass_us(kLongest);
    node.turn();
    finish();
    for (auto& client : clients) client->take();
    // The next batch does not have to wait, and is proposed at once.
    node.pass_us(kLongest);
    send_one();
  }
  void send_one(const char* command = "SET key value") {
    ASSERT_TRUE(client(next++).send(command));
    node.turn();
  }
  void finish() {
    node.finish_writes();
    node.deliver_answers();
    node.turn();
  }
  Client& client(size_t number) { return *clients[number % clients.size()]; }
  raft::Index last() { return node.replica().consensus().last_index(); }

  OneNode node;
  std::vector<std::unique_ptr<Client>> clients;
  size_t next = 0;
};

TEST(GroupCommitReplica, ALimitOfZeroDisablesTheDelay) {
  server::ReplicaOptions options;
  options.commit_delay_us_max = 0;
  GatheringWorld world({.options = options});
  world.finish();
  const raft::Index before = world.last();
  world.send_one();
  world.send_one();
  EXPECT_EQ(world.last(), before + 2);
}

TEST(GroupCommitReplica, WritesOfSeveralTurnsShareAnEntry) {
  GatheringWorld world;
  world.finish();
  const raft::Index before = world.last();
  for (int i = 0; i < 4; ++i) {
    world.node.pass_us(100);
    world.send_one();
    EXPECT_EQ(world.last(), before) << i;
  }
  const raft::MonotonicUs due = world.node.replica().next_deadline();
  EXPECT_GT(due, world.node.now_monotonic_us());
  EXPECT_LE(due, world.node.now_monotonic_us() + kLongest);
  world.node.pass_us(due - world.node.now_monotonic_us());
  world.node.turn();
  EXPECT_EQ(world.last(), before + 1);
  world.finish();
  for (size_t i = world.next - 4; i < world.next; ++i) {
    EXPECT_EQ(world.client(i).take(), "+OK\r\n");
  }
}

TEST(GroupCommitReplica, ProposesOnceAThirdOfTheClientsWait) {
  GatheringWorld world;
  const raft::Index before = world.last();  // one client waits already
  for (int i = 0; i < 5; ++i) {
    world.send_one();
    EXPECT_EQ(world.last(), before) << i;
  }
  world.send_one();
  EXPECT_EQ(world.last(), before + 1);
}

TEST(GroupCommitReplica, APipelineIsOneClient) {
  GatheringWorld world;
  world.finish();
  const raft::Index before = world.last();
  for (int i = 0; i < 16; ++i) ASSERT_TRUE(world.client(7).send("SET key value"));
  world.node.turn();
  EXPECT_EQ(world.last(), before);
}

TEST(GroupCommitReplica, NobodyWaitsForReaders) {
  GatheringWorld world({.writers = 1});
  world.finish();
  const raft::Index before = world.last();
  world.send_one();
  EXPECT_EQ(world.last(), before + 1);
}

TEST(GroupCommitReplica, AReadOfAnotherKeyDoesNotWaitForTheWritesThatGather) {
  GatheringWorld world;
  world.finish();
  world.send_one();
  const raft::Index before = world.last();
  Client reader(world.node);
  EXPECT_EQ(reader.call("GET other"), "$-1\r\n");
  EXPECT_EQ(world.last(), before);
}

TEST(GroupCommitReplica, ADeposedLeaderNotifiesWaitingClientsAndLeavesNoDeadline) {
  GatheringWorld world({.voters = 3});
  world.finish();
  const raft::Index before = world.last();
  world.send_one();
  ASSERT_EQ(world.last(), before);
  world.node.depose();
  world.node.turn();
  EXPECT_TRUE(world.client(world.next - 1).take().starts_with("-MOVED"));
  world.node.pass_us(kLongest);
  world.node.turn();
  EXPECT_GT(world.node.replica().next_deadline(), world.node.now_monotonic_us());
}

}  // namespace
}  // namespace raftkv
