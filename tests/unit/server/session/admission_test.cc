// Checks before a command runs come in the same order as in Redis: for single commands, in MULTI
// and at EXEC.
#include "server/session/admission.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "tests/support/one_node.h"

namespace raftkv {
namespace {

using test::Client;
using test::OneNode;
using testing::StartsWith;

server::ReplicaOptions with_snapshots() {
  server::ReplicaOptions options;
  options.command_bytes_max = 2000;
  options.snapshots.limits.log_bytes = 0;
  options.snapshots.limits.log_entries = 20;
  options.snapshots.limits.tail_entries = 0;
  return options;
}

// A node that has restarted and has not loaded its dataset yet. If it has two other members, it
// follows node 2.
class Loading : public ::testing::TestWithParam<size_t> {
 protected:
  Loading() : node_(with_snapshots(), GetParam()) {
    {
      Client writer(node_);
      for (int i = 0; i < 50; ++i) writer.call("SET key " + std::to_string(i));
    }
    node_.restart();
    if (GetParam() == 3) node_.depose();
    node_.settle();
  }

  OneNode node_;
};

using LoadingAlone = Loading;
using LoadingFollower = Loading;
INSTANTIATE_TEST_SUITE_P(One, LoadingAlone, ::testing::Values(1));
INSTANTIATE_TEST_SUITE_P(Three, LoadingFollower, ::testing::Values(3));

TEST_P(LoadingAlone, ADiskWithoutRoomIsReportedFirst) {
  ASSERT_TRUE(node_.replica().dataset().loading());
  Client client(node_);
  EXPECT_THAT(client.call("SET x 1"), StartsWith("-LOADING "));
  EXPECT_THAT(client.call("WATCH x"), StartsWith("-LOADING "));
  EXPECT_THAT(client.call("SAVE"), StartsWith("-LOADING "));
  node_.fill_disk(true);
  EXPECT_THAT(client.call("SET x 1"), StartsWith("-MISCONF "));
  EXPECT_THAT(client.call("GET x"), StartsWith("-LOADING "));
  EXPECT_THAT(client.call("PING"), StartsWith("-LOADING "));
}

TEST_P(LoadingFollower, SendsClientsToTheLeader) {
  ASSERT_TRUE(node_.replica().dataset().loading());
  node_.fill_disk(true);
  Client client(node_);
  EXPECT_THAT(client.call("SET x 1"), StartsWith("-MOVED 16287 127.0.0.1:7002"));
  EXPECT_THAT(client.call("GET x"), StartsWith("-MOVED "));
  EXPECT_THAT(client.call("RAFT.TRANSFER"), StartsWith("-MOVED "));
  EXPECT_THAT(client.call("RAFT.ONCE 1 1 SET x 1"), StartsWith("-MOVED 16287 "));
  // Reads on a follower need the dataset.
  client.call("READONLY");
  EXPECT_THAT(client.call("GET x"), StartsWith("-LOADING "));
}

TEST(Admission, CommandErrorsComeBeforeNodeErrors) {
  OneNode node(with_snapshots(), 3);
  Client client(node);
  node.depose();
  node.settle();
  EXPECT_THAT(client.call("NOSUCH x"), StartsWith("-ERR unknown command"));
  EXPECT_THAT(client.call("GET"), StartsWith("-ERR wrong number of arguments"));
  EXPECT_THAT(client.call("RAFT.ONCE 1 1 GET x"),
              StartsWith("-ERR RAFT.ONCE cannot execute 'get'"));
  client.call("MULTI");
  EXPECT_EQ(client.call("RAFT.TRANSFER"), "-ERR Command not allowed inside a transaction\r\n");
  EXPECT_THAT(client.call("SET x 1"), StartsWith("-MOVED "));
}

TEST(Admission, AStrangerLearnsNothingOfTheNode) {
  OneNode node(with_snapshots(), 3);
  node.depose();
  node.settle();
  server::ClientState stranger;
  stranger.authenticated = false;
  Client client(node, stranger);
  const std::string refused = "-NOAUTH Authentication required.\r\n";
  EXPECT_THAT(client.call("NOSUCH x"), StartsWith("-ERR unknown command"));
  EXPECT_THAT(client.call("GET"), StartsWith("-ERR wrong number of arguments"));
  for (const char* command : {"SET x 1", "GET x", "RAFT.ONCE 1 1 GET x", "PING", "MULTI"}) {
    EXPECT_EQ(client.call(command), refused) << command;
  }
  EXPECT_EQ(client.call("EXEC"),
            "-EXECABORT Transaction discarded because of: NOAUTH Authentication required.\r\n");
  EXPECT_EQ(client.call("AUTH default x"), "+OK\r\n");
  EXPECT_THAT(client.call("GET x"), StartsWith("-MOVED "));
}

TEST(Admission, ExecIsJudgedByAllThatWasQueued) {
  OneNode node({}, 3);
  Client client(node);
  for (const char* command : {"MULTI", "PING", "GET a", "SET x 1"}) client.call(command);
  node.fill_disk(true);
  EXPECT_THAT(client.call("EXEC"),
              StartsWith("-EXECABORT Transaction discarded because of: MISCONF "));
  node.fill_disk(false);
  for (const char* command : {"MULTI", "PING", "GET a", "SET x 1"}) client.call(command);
  node.depose();
  node.settle();
  EXPECT_EQ(client.call("EXEC"), "-MOVED 15495 127.0.0.1:7002\r\n");
  for (const char* command : {"MULTI", "PING", "UNWATCH"}) client.call(command);
  EXPECT_EQ(client.call("EXEC"), "*2\r\n+PONG\r\n+OK\r\n");
}

TEST(Admission, ATransactionAsAWholeIsAsLargeAsACommandMayBe) {
  OneNode node(with_snapshots());
  Client client(node);
  const std::string set = "SET x " + std::string(900, 'v');
  client.call("MULTI");
  EXPECT_EQ(client.call(set), "+QUEUED\r\n");
  EXPECT_EQ(client.call(set), "+QUEUED\r\n");
  EXPECT_THAT(client.call(set), StartsWith("-ERR the command is 27"));
  EXPECT_THAT(client.call("EXEC"), StartsWith("-EXECABORT "));
  EXPECT_EQ(client.call(set), "+OK\r\n");
}

// The command was accepted by the old leader. The new one does not check it again.
TEST(Admission, WhatHasBegunIsNotJudgedAgain) {
  OneNode node({}, 3);
  Client client(node);
  ASSERT_FALSE(client.send("RAFT.TRANSFER 2"));
  node.settle();
  node.depose();
  node.settle();
  EXPECT_EQ(client.call("RAFT.TRANSFER 2"), "+OK\r\n");
  EXPECT_THAT(client.call("RAFT.TRANSFER 2"), StartsWith("-MOVED "));
}

}  // namespace
}  // namespace raftkv
