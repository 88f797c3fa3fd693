// Blocked clients: who is served, in which order, and when a wait ends without an element.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <deque>
#include <initializer_list>
#include <vector>

#include "server/replica/format/payload.h"
#include "tests/support/cpu_time.h"
#include "tests/support/one_node.h"

namespace raftkv {
namespace {

using test::Client;
using test::OneNode;
using testing::HasSubstr;
using testing::StartsWith;

// Sends the command again whenever the session allows it, as a connection does, for up to `ms`.
std::string reply_to(OneNode& node, Client& client, const std::string& command, int ms = 400) {
  bool taken = client.send(command);
  for (; !taken && ms > 0; ms -= 10) {
    node.pass_ms(10);
    node.settle();
    if (client.may_resume_called()) taken = client.send(command);
  }
  node.settle();
  return client.take();
}

// The node follows another one and gets an entry with this command. Then it leads, and does not
// know yet whether the entry is committed.
void lead_with_an_open_entry(OneNode& node, std::initializer_list<std::string_view> words) {
  node.depose();
  std::string command;
  const std::vector<std::string_view> args(words);
  server::append_command(command, args, 0);
  const server::Consensus& core = node.replica().consensus();
  raft::Append append{.prev_index = core.last_index(),
                      .prev_term = 1,
                      .commit = core.commit_index(),
                      .entries = {}};
  append.entries.push_back({.term = core.term(),
                            .index = append.prev_index + 1,
                            .time_us = node.now_ms() * 1000,
                            .kind = raft::EntryKind::kCommands,
                            .payload = std::make_shared<const std::string>(command)});
  node.replica().step({.from = 2, .to = 1, .term = core.term(), .body = append});
  node.stop_followers_disks();
  node.become_leader();
}

TEST(BlockingPop, ClientsThatTakeLongAreServedInSeveralTurns) {
  OneNode node({}, 1);
  std::deque<Client> workers;
  for (int i = 0; i < 20; ++i)
    ASSERT_FALSE(workers.emplace_back(node).send("BLMOVE q q LEFT LEFT 0"));
  Client other(node);
  ASSERT_FALSE(other.send("BLPOP other 0.001"));
  node.settle();
  const server::KeyWaits& waits = node.replica().observers().key_waits();
  node.us_per_clock_reading = server::KeyWaits::kTurnBudgetUs / 4;
  Client producer(node);
  ASSERT_TRUE(producer.send("LPUSH q job"));
  ASSERT_TRUE(producer.send("LPUSH other job"));
  EXPECT_GT(waits.size(), 10U);
  node.replica().end_turn();
  node.replica().end_turn();
  EXPECT_FALSE(waits.contains({0, "other"})) << "the keys take turns";
  EXPECT_FALSE(waits.empty());
  node.us_per_clock_reading = 0;
  node.settle();
  EXPECT_THAT(other.take(), HasSubstr("job")) << "its element has arrived before its timeout";
  for (Client& worker : workers) EXPECT_EQ(worker.take(), "$3\r\njob\r\n");
}

TEST(BlockingPop, DoesNotCountOnAnElementThatANewClientIsTaking) {
  OneNode node({}, 3);
  Client first(node);
  Client second(node);
  first.call("RPUSH q job");
  node.stop_followers_disks();
  EXPECT_EQ(reply_to(node, first, "BLPOP q 0", 20), "");
  EXPECT_EQ(reply_to(node, second, "BLPOP q 0", 20), "");
  EXPECT_TRUE(second.session().awaits_element());
}

// The connection asks this when its client disconnects. A client that has gone must not pop.
TEST(BlockingPop, StillAwaitsItsElementWhileAScriptThatHasPushedIsPaused) {
  OneNode node;
  Client waiter(node);
  Client other(node);
  ASSERT_FALSE(waiter.send("BLPOP q 0"));
  ASSERT_EQ(other.session().execute(std::vector<std::string_view>{
                "EVAL", "redis.call('RPUSH', 'q', 'job') for i = 1, 3000000 do end", "0"}),
            server::Execution::kWait);
  EXPECT_TRUE(waiter.session().awaits_element());
  EXPECT_TRUE(waiter.session().may_wait_forever());
  waiter.session().stop_blocking();
  node.settle();
  EXPECT_EQ(Client(node).call("LLEN q"), ":1\r\n");
}

TEST(BlockingPop, FindsWhatAnEarlierLeaderHadAcknowledged) {
  OneNode node({}, 3);
  lead_with_an_open_entry(node, {"RPUSH", "q", "job"});
  Client client(node);
  EXPECT_FALSE(client.send("BLPOP q 0"));
  node.settle();
  EXPECT_EQ(client.take(), "");
  node.wake_followers();
  EXPECT_EQ(reply_to(node, client, "BLPOP q 0"), "*2\r\n$1\r\nq\r\n$3\r\njob\r\n");
}

TEST(BlockingPop, ConsumersOfStreamsFindItToo) {
  OneNode node({}, 3);
  {
    Client client(node);
    ASSERT_EQ(client.call("XGROUP CREATE s g $ MKSTREAM"), "+OK\r\n");
  }
  lead_with_an_open_entry(node, {"XADD", "s", "1-1", "field", "job"});
  Client client(node);
  const std::string read = "XREADGROUP GROUP g c BLOCK 0 STREAMS s >";
  EXPECT_FALSE(client.send(read));
  node.settle();
  node.wake_followers();
  EXPECT_THAT(reply_to(node, client, read), HasSubstr("job"));
}

TEST(BlockingPop, DoesNotSayThatThereIsNothingWhenAnotherNodeMayLead) {
  OneNode node({}, 3);
  Client client(node);
  node.silence_followers();
  EXPECT_EQ(reply_to(node, client, "BLPOP q 0.001", 50), "");
  while (node.replica().is_leader()) {
    node.pass_ms(50);
    node.settle();
  }
  EXPECT_THAT(client.take(), StartsWith("-CLUSTERDOWN "));
}

TEST(BlockingPop, AClientThatIsBeingDisconnectedLeavesTheElementToOthers) {
  OneNode node;
  Client closed(node);
  Client killed(node);
  Client last(node);
  for (Client* client : {&closed, &killed, &last}) ASSERT_FALSE(client->send("BLPOP q 0"));
  closed.close();
  killed.session().disconnect();
  EXPECT_EQ(Client(node).call("RPUSH q job"), ":1\r\n");
  EXPECT_EQ(killed.take(), "");
  EXPECT_EQ(reply_to(node, last, "BLPOP q 0"), "*2\r\n$1\r\nq\r\n$3\r\njob\r\n");
}

TEST(BlockingPop, IsServedEvenIfThePushFillsTheQueueOfWrites) {
  server::ReplicaOptions options;
  options.queue_bytes_max = 1000;
  OneNode node(options);
  Client waiter(node);
  Client other(node);
  ASSERT_FALSE(waiter.send("BLPOP q 0"));
  ASSERT_TRUE(other.send("RPUSH q " + std::string(2000, 'j')));
  ASSERT_FALSE(other.send("LPOP q"));
  EXPECT_THAT(reply_to(node, waiter, "BLPOP q 0"), HasSubstr("jjj"));
}

TEST(BlockingPop, IsServedBeforeTheNextCommandOfThePusher) {
  OneNode node;
  Client first(node);
  Client later(node);
  EXPECT_EQ(reply_to(node, first, "BLPOP q 0", 50), "");
  ASSERT_TRUE(later.send("RPUSH q job"));
  EXPECT_EQ(later.call("LPOP q"), ":1\r\n$-1\r\n");
  EXPECT_THAT(reply_to(node, later, "BLPOP q never"), StartsWith("-ERR timeout"));
  EXPECT_EQ(reply_to(node, later, "BLPOP q 0.01"), "*-1\r\n");
  EXPECT_THAT(reply_to(node, first, "BLPOP q 0"), HasSubstr("job"));
}

TEST(BlockingPop, GetsAnElementThatAnEarlierClientLeaves) {
  OneNode node;
  Client first(node);
  Client later(node);
  Client other(node);
  ASSERT_FALSE(first.send("BLPOP a b 0"));
  ASSERT_FALSE(later.send("BLPOP b 0.01"));
  for (const char* command : {"MULTI", "RPUSH b left", "RPUSH a taken", "EXEC"})
    other.call(command);
  EXPECT_THAT(reply_to(node, first, "BLPOP a b 0"), HasSubstr("taken"));
  EXPECT_THAT(reply_to(node, later, "BLPOP b 0.01"), HasSubstr("left"));
}

TEST(BlockingPop, AClientOfSeveralKeysTakesNoElementOfAnEarlierClient) {
  OneNode node;
  Client first(node);
  Client later(node);
  Client other(node);
  EXPECT_EQ(reply_to(node, first, "BLPOP a 0", 50), "");
  EXPECT_EQ(reply_to(node, later, "BLPOP a b 0", 50), "");
  other.call("RPUSH a early");
  other.call("RPUSH b late");
  EXPECT_THAT(reply_to(node, later, "BLPOP a b 0"), HasSubstr("late"));
  EXPECT_THAT(reply_to(node, first, "BLPOP a 0"), HasSubstr("early"));
}

TEST(BlockingPop, NewClientsTakeFromTheirKeysInOrder) {
  OneNode node;
  Client first(node);
  Client second(node);
  first.call("RPUSH high a");
  first.call("RPUSH middle b");
  first.call("RPUSH low c d");
  const std::string pop = "BLPOP high middle low 0";
  EXPECT_TRUE(first.send(pop));
  EXPECT_TRUE(second.send(pop));
  node.settle();
  EXPECT_THAT(first.take(), HasSubstr("high"));
  EXPECT_THAT(second.take(), HasSubstr("middle"));
}

// As in Redis 7.2, the command is run again as a whole, but only if it may find something.
TEST(BlockingPop, IsNotWokenByAKeyOfAnotherType) {
  OneNode node;
  Client client(node);
  Client other(node);
  EXPECT_EQ(reply_to(node, client, "BLMPOP 0 2 a b LEFT", 50), "");
  other.call("SET a text");
  EXPECT_TRUE(client.session().awaits_element());
  other.call("RPUSH b job");
  EXPECT_THAT(reply_to(node, client, "BLMPOP 0 2 a b LEFT"), StartsWith("-WRONGTYPE"));
  EXPECT_EQ(other.call("LLEN b"), ":1\r\n");
}

TEST(BlockingPop, AClientOfAnotherTypeDoesNotHoldUpTheLine) {
  OneNode node;
  Client first(node);
  Client second(node);
  Client other(node);
  EXPECT_EQ(reply_to(node, first, "BZPOPMIN q 0", 50), "");
  EXPECT_EQ(reply_to(node, second, "BLPOP q 0", 50), "");
  EXPECT_EQ(other.call("RPUSH q job"), ":1\r\n");
  EXPECT_TRUE(second.may_resume_called());
}

TEST(BlockingPop, CountsAsOneCallHoweverOftenItTries) {
  OneNode node;
  Client client(node);
  Client other(node);
  const auto& stats = node.replica().stats();
  EXPECT_EQ(reply_to(node, client, "BLPOP q 0", 50), "");
  EXPECT_EQ(other.call("RPUSH q job"), ":1\r\n");
  EXPECT_THAT(reply_to(node, client, "BLPOP q 0"), HasSubstr("job"));
  EXPECT_EQ(stats.commands.at("blpop").calls, 1u);
  EXPECT_EQ(reply_to(node, client, "BLPOP q 0.01"), "*-1\r\n");
  EXPECT_EQ(stats.commands.at("blpop").calls, 2u);

  EXPECT_EQ(other.call("XGROUP CREATE s g $ MKSTREAM"), "+OK\r\n");
  const std::string read = "XREADGROUP GROUP g c BLOCK 0 STREAMS s >";
  EXPECT_EQ(reply_to(node, client, read, 50), "");
  EXPECT_EQ(other.call("XGROUP DESTROY s g"), ":1\r\n");
  EXPECT_THAT(reply_to(node, client, read), StartsWith("-NOGROUP"));
  EXPECT_EQ(stats.commands.at("xreadgroup").calls, 1u);
  EXPECT_EQ(stats.commands.at("xreadgroup").failed, 1u);
  EXPECT_EQ(stats.errors.at("NOGROUP"), 1u);
}

TEST(BlockingReads, WakeUpWhenASnapshotReplacesTheDataset) {
  test::OneNode leader({}, 3);
  test::Client(leader).call("XADD s 1-1 f v");
  leader.replica().dataset().request_snapshot();
  leader.settle();
  const raft::SnapshotMeta meta = leader.replica().dataset().snapshots().newest();

  test::OneNode follower({}, 3);
  follower.depose();
  follower.settle();
  test::Client reader(follower);
  reader.call("READONLY");
  while (!reader.session().awaits_element()) {
    ASSERT_FALSE(reader.send("XREAD BLOCK 0 STREAMS s 0"));
    follower.settle();
  }
  ASSERT_TRUE(follower.install(*leader.read_snapshot({.term = meta.term, .index = meta.index})));
  follower.settle();
  EXPECT_FALSE(reader.session().awaits_element());
}

// If each refused client woke all others, this would take a minute.
TEST(BlockingPop, RedirectingManyClientsTakesTimeForEachOnce) {
  OneNode node({}, 3);
  std::deque<Client> clients;
  for (int i = 0; i < 20'000; ++i) clients.emplace_back(node).send("BLPOP q 0");
  node.settle();
  for (Client& client : clients) ASSERT_FALSE(client.send("BLPOP q 0"));
  ASSERT_EQ(node.replica().blocked_count(), clients.size());
  const double took_ms = test::cpu_ms([&] {
    node.depose();
    node.settle();
    for (Client& client : clients) ASSERT_TRUE(client.send("BLPOP q 0"));
  });
  EXPECT_THAT(clients.back().take(), StartsWith("-MOVED"));
  EXPECT_LT(took_ms, 5'000);
}

TEST(BlockingRead, AConsumerThatHasLeftTakesNoEntry) {
  OneNode node;
  Client first(node);
  Client second(node);
  const std::string read = "XREADGROUP GROUP g c BLOCK 0 STREAMS s >";
  first.call("XGROUP CREATE s g $ MKSTREAM");
  EXPECT_EQ(reply_to(node, first, read, 50), "");
  EXPECT_EQ(reply_to(node, second, read, 50), "");
  first.close();
  Client(node).call("XADD s 1-1 f v");
  ASSERT_TRUE(second.may_resume_called());
  EXPECT_THAT(reply_to(node, second, read), HasSubstr("1-1"));
}

TEST(BlockingRead, GetsAnEntryThatIsAddedInTheTurnOfItsFirstTry) {
  OneNode node({}, 3);
  Client reader(node);
  Client writer(node);
  writer.call("XADD s 1-1 f old");
  ASSERT_FALSE(reader.send("XREAD BLOCK 0 STREAMS s $"));
  ASSERT_TRUE(writer.send("XADD s 2-1 f new"));
  node.settle();
  const std::string reply = reply_to(node, reader, "XREAD BLOCK 0 STREAMS s $");
  EXPECT_THAT(reply, HasSubstr("new"));
  EXPECT_THAT(reply, testing::Not(HasSubstr("old")));
}

TEST(BlockingRead, OnAFollowerThatIsPartitionedEndsWithAnError) {
  OneNode node({}, 3);
  Client reader(node);
  node.depose();
  node.follow_entry(node.now_ms() * 1000);
  reader.call("READONLY");
  EXPECT_EQ(reply_to(node, reader, "XREAD BLOCK 0 STREAMS s $", 50), "");
  node.silence_followers();
  EXPECT_THAT(reply_to(node, reader, "XREAD BLOCK 0 STREAMS s $", 3000),
              StartsWith("-CLUSTERDOWN"));
}

TEST(BlockedXread, WithAPlusGetsAllEntriesThatArrive) {
  test::OneNode node;
  test::Client reader(node);
  test::Client writer(node);
  ASSERT_FALSE(reader.send("XREAD BLOCK 0 STREAMS s +"));
  for (const char* command : {"MULTI", "XADD s 1-0 f v", "XADD s 2-0 f v", "EXEC"}) {
    writer.call(command);
  }
  const std::string got = reader.take();
  EXPECT_EQ(got, writer.call("XREAD STREAMS s 0"));
}

TEST(BlockedClaim, IsServedWhenAnEntryBecomesIdleOrIsReleased) {
  OneNode node;
  Client client(node);
  Client plain(node);
  Client other(node);
  other.call("XGROUP CREATE s g 0 MKSTREAM");
  other.call("XADD s 1-1 f v");
  other.call("XREADGROUP GROUP g other STREAMS s >");
  ASSERT_FALSE(plain.send("XREADGROUP GROUP g plain BLOCK 0 STREAMS s >"));
  const std::string read = "XREADGROUP GROUP g c BLOCK 0 CLAIM 300 STREAMS s >";
  EXPECT_EQ(reply_to(node, client, read, 250), "");
  EXPECT_THAT(reply_to(node, client, read, 70), HasSubstr("1-1"));

  EXPECT_EQ(reply_to(node, client, read, 50), "");
  other.call("XNACK s g FAIL IDS 1 1-1");
  EXPECT_THAT(client.take(), HasSubstr("1-1"));
  EXPECT_EQ(reply_to(node, other, "XREADGROUP GROUP g d BLOCK 150 CLAIM 9999 STREAMS s >", 200),
            "*-1\r\n");
}

}  // namespace
}  // namespace raftkv
