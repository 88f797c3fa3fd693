// Long entries and slow reads take several turns, so that neither messages of the leader nor other
// clients have to wait. In these tests a turn has time for one step of each kind.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>

#include "tests/support/one_node.h"

namespace raftkv {
namespace {

using testing::StartsWith;

server::ReplicaOptions one_step_a_turn() {
  server::ReplicaOptions options;
  options.apply_slice_us = 0;
  return options;
}

class TurnShares : public testing::Test {
 protected:
  explicit TurnShares(size_t nodes = 1)
      : node_(one_step_a_turn(), nodes), client_(node_), other_(node_) {
    client_.call("SET x 0");
  }
  void send(test::Client& client, const std::string& command, int times = 1) {
    for (int i = 0; i < times; ++i) ASSERT_TRUE(client.send(command));
  }
  // Finishes all disk writes and runs one turn. Returns the client's new replies.
  std::string next(test::Client& client) {
    node_.finish_writes();
    node_.deliver_answers();
    node_.turn();
    return client.take();
  }
  // How many turns it takes until the client has a reply.
  int turns_until_answered(test::Client& client) {
    for (int turns = 1; turns < 1000; ++turns) {
      if (!next(client).empty()) return turns;
    }
    return 1000;
  }

  test::OneNode node_;
  test::Client client_;
  test::Client other_;
};

TEST_F(TurnShares, AnEntryIsAppliedInSteps) {
  send(client_, "INCR x", 20);
  int turns = 0;
  int answered = 0;
  for (; answered < 20 && turns < 1000; ++turns) {
    const std::string replies = next(client_);
    const auto more = static_cast<int>(std::ranges::count(replies, ':'));
    EXPECT_LE(more, 3);
    answered += more;
  }
  EXPECT_GE(turns, 7);
  EXPECT_EQ(client_.call("GET x"), "$2\r\n20\r\n");
}

TEST_F(TurnShares, ATransactionIsOneStep) {
  send(client_, "MULTI");
  send(client_, "INCR x", 5);
  send(client_, "EXEC");
  client_.take();
  std::string reply;
  while (reply.empty()) reply = next(client_);
  EXPECT_EQ(reply, "*5\r\n:1\r\n:2\r\n:3\r\n:4\r\n:5\r\n");
}

TEST_F(TurnShares, ReadsOfOneClientDoNotHoldUpAnothersRead) {
  send(client_, "GET x", 100);
  send(other_, "GET x");
  EXPECT_LE(turns_until_answered(other_), 5);
  node_.settle();
  EXPECT_EQ(client_.take().size() % 7, 0u);
}

TEST_F(TurnShares, NorItsWrite) {
  send(client_, "GET x", 100);
  node_.turn();
  send(other_, "SET x 1");
  EXPECT_LE(turns_until_answered(other_), 8);
  node_.settle();
  EXPECT_EQ(client_.take().size(), 700u);
}

TEST_F(TurnShares, AConnectionSeesItsOwnCommandsInTheirOrder) {
  std::string expected;
  for (int i = 1; i <= 10; ++i) {
    send(client_, "GET x", 3);
    send(client_, "SET x " + std::to_string(i % 10));
    send(other_, "GET y");
    send(other_, "SET y " + std::to_string(i % 10));
    node_.turn();
    const std::string before = "$1\r\n" + std::to_string((i - 1) % 10) + "\r\n";
    expected += before + before + before + "+OK\r\n";
  }
  node_.settle();
  EXPECT_EQ(client_.take(), expected);
}

TEST_F(TurnShares, NoSnapshotBeginsInsideAnEntry) {
  send(client_, "INCR x", 20);
  while (next(client_).empty()) {
  }
  ASSERT_TRUE(node_.replica().state().in_entry());
  ASSERT_TRUE(node_.replica().dataset().request_snapshot());
  node_.settle();
  const raft::SnapshotMeta& newest = node_.replica().dataset().snapshots().newest();
  const auto saved = node_.read_snapshot({.term = newest.term, .index = newest.index});
  ASSERT_TRUE(saved.has_value()) << saved.error();
  data::Clock clock = data::Clock::at(0);
  const data::Entry* x = saved->databases.at(0).find("x", clock);
  ASSERT_NE(x, nullptr);
  EXPECT_EQ(data::Keyspace::integer_of(*x), 20);
}

class TurnSharesOfThree : public TurnShares {
 protected:
  TurnSharesOfThree() : TurnShares(3) {}
};

TEST_F(TurnSharesOfThree, LosingLeadershipInsideAnEntryLeavesNobodyWithoutAnAnswer) {
  send(client_, "INCR x", 10);
  std::string replies;
  while (replies.empty()) replies = next(client_);
  ASSERT_TRUE(node_.replica().state().in_entry());
  node_.depose();
  node_.settle();
  replies += client_.take();
  EXPECT_THAT(replies, StartsWith(":1\r\n"));
  const auto answered = std::ranges::count(replies, ':');
  EXPECT_LT(answered, 10);
  size_t unknown = 0;
  for (size_t at = replies.find("-UNKNOWN"); at != std::string::npos;
       at = replies.find("-UNKNOWN", at + 1)) {
    ++unknown;
  }
  EXPECT_EQ(static_cast<size_t>(answered) + unknown, 10u);
  // The entry was committed all the same.
  data::Clock clock = data::Clock::at(0);
  const data::Entry* x = node_.replica().state().keyspace().find("x", clock);
  ASSERT_NE(x, nullptr);
  EXPECT_EQ(data::Keyspace::integer_of(*x), 10);
}

}  // namespace
}  // namespace raftkv
