// SELECT and related commands: in pipelines, in transactions, with WATCH, in commands that wait,
// with RAFT.ONCE, and after a restart.
#include <gtest/gtest.h>

#include "tests/support/one_node.h"

namespace raftkv {
namespace {

using test::Client;
using test::OneNode;

void run(OneNode& node, Client& client, std::initializer_list<const char*> commands,
         const std::string& replies) {
  for (const char* command : commands) ASSERT_TRUE(client.send(command)) << command;
  node.settle();
  EXPECT_EQ(client.take(), replies);
}

TEST(Database, IsThatOfTheMomentWhenACommandWasSent) {
  OneNode node;
  Client client(node);
  run(node, client,
      {"SET k zero", "SELECT 1", "GET k", "SET k one", "GET k", "SELECT 0", "GET k", "SELECT 1"},
      "+OK\r\n+OK\r\n$-1\r\n+OK\r\n$3\r\none\r\n+OK\r\n$4\r\nzero\r\n+OK\r\n");
  Client other(node);
  EXPECT_EQ(other.call("GET k"), "$4\r\nzero\r\n");
  EXPECT_EQ(client.call("GET k"), "$3\r\none\r\n");
  EXPECT_EQ(client.call("RESET"), "+RESET\r\n");
  EXPECT_EQ(client.call("GET k"), "$4\r\nzero\r\n");
}

TEST(Database, ChangesWithinATransactionAndStaysSo) {
  OneNode node;
  Client client(node);
  run(node, client,
      {"MULTI", "SET k zero", "SELECT 2", "SET k two", "GET k", "SELECT 99", "INCR n", "EXEC"},
      "+OK\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n+QUEUED\r\n"
      "*6\r\n+OK\r\n+OK\r\n+OK\r\n$3\r\ntwo\r\n-ERR DB index is out of range\r\n:1\r\n");
  EXPECT_EQ(client.call("GET n"), "$1\r\n1\r\n");
  // The same without a write, and in a transaction that is discarded.
  run(node, client, {"MULTI", "SELECT 0", "GET k", "EXEC"},
      "+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n+OK\r\n$4\r\nzero\r\n");
  EXPECT_EQ(client.call("GET k"), "$4\r\nzero\r\n");
  run(node, client, {"MULTI", "SELECT 2", "DISCARD", "GET k"},
      "+OK\r\n+QUEUED\r\n+OK\r\n$4\r\nzero\r\n");
}

TEST(Database, IsPartOfWhatIsWatched) {
  OneNode node;
  Client client(node);
  Client other(node);
  const auto aborted_by = [&](const std::string& write) {
    client.call("WATCH k");
    other.call(write);
    client.call("MULTI");
    client.call("PING");
    return client.call("EXEC") == "*-1\r\n";
  };
  client.call("SELECT 1");
  EXPECT_FALSE(aborted_by("SET k 0"));
  EXPECT_FALSE(aborted_by("FLUSHDB"));
  EXPECT_FALSE(aborted_by("SWAPDB 0 2"));
  // As in Redis, these do not change a key that is absent before and after them.
  EXPECT_FALSE(aborted_by("SWAPDB 0 1"));
  EXPECT_FALSE(aborted_by("FLUSHALL"));
  other.call("SET k 0");
  EXPECT_TRUE(aborted_by("SWAPDB 0 1"));
  EXPECT_FALSE(aborted_by("SWAPDB 1 1"));
  EXPECT_TRUE(aborted_by("SWAPDB 1 2"));
  other.call("SET k 0");
  EXPECT_TRUE(aborted_by("COPY k k DB 1"));
  EXPECT_TRUE(aborted_by("FLUSHALL"));
  other.call("SET k 0");
  EXPECT_TRUE(aborted_by("MOVE k 1"));
  other.call("SELECT 1");
  EXPECT_TRUE(aborted_by("SET k 1"));
  EXPECT_TRUE(aborted_by("FLUSHDB"));
}

TEST(Database, AWatchHoldsWhileItsConnectionIsInAnother) {
  OneNode node;
  Client client(node);
  Client other(node);
  client.call("WATCH k");
  client.call("SELECT 1");
  other.call("SET k 1");
  client.call("MULTI");
  client.call("PING");
  EXPECT_EQ(client.call("EXEC"), "*-1\r\n");
}

class WaitingInDatabase1 : public testing::Test {
 protected:
  WaitingInDatabase1() {
    client.call("SELECT 1");
    EXPECT_EQ(go_on(), "");
  }
  // Runs `command`. Returns the reply of the waiting client if it has one now.
  std::string after(const std::string& command) {
    other.call(command);
    return client.may_resume_called() ? go_on() : "";
  }
  // Sends the waiting command again whenever the session allows it, as a connection does.
  std::string go_on() {
    do {
      if (client.send("BLPOP q 0")) break;
      node.settle();
    } while (client.may_resume_called());
    return client.take();
  }

  OneNode node;
  Client client{node};
  Client other{node};
};

constexpr char kPopped[] = "*2\r\n$1\r\nq\r\n$1\r\na\r\n";

TEST_F(WaitingInDatabase1, IsServedByAPushThere) {
  EXPECT_EQ(after("RPUSH q b"), "");
  EXPECT_EQ(other.call("LLEN q"), ":1\r\n");
  other.call("SELECT 1");
  EXPECT_EQ(after("RPUSH q a"), kPopped);
  EXPECT_EQ(other.call("EXISTS q"), ":0\r\n");
}

TEST_F(WaitingInDatabase1, IsServedByAMove) {
  EXPECT_EQ(after("RPUSH q a"), "");
  EXPECT_EQ(after("MOVE q 1"), kPopped);
}

TEST_F(WaitingInDatabase1, IsServedByACopy) {
  EXPECT_EQ(after("RPUSH other a"), "");
  EXPECT_EQ(after("COPY other q DB 1"), kPopped);
}

TEST_F(WaitingInDatabase1, IsServedByAnExchange) {
  EXPECT_EQ(after("RPUSH q a"), "");
  EXPECT_EQ(after("SWAPDB 0 2"), "");
  EXPECT_EQ(after("SWAPDB 1 2"), kPopped);
}

TEST(Database, OfACommandThatIsExecutedOnceIsThatOfItsConnection) {
  OneNode node;
  Client client(node);
  const std::string opened = client.call("RAFT.SESSION OPEN");
  const std::string id = opened.substr(1, opened.size() - 3);
  client.call("SELECT 3");
  EXPECT_EQ(client.call("RAFT.ONCE " + id + " 1 INCR k"), ":1\r\n");
  EXPECT_EQ(client.call("GET k"), "$1\r\n1\r\n");
  client.call("SELECT 0");
  EXPECT_EQ(client.call("RAFT.ONCE " + id + " 1 INCR k"), ":1\r\n") << "a retry finds the reply";
  EXPECT_EQ(client.call("EXISTS k"), ":0\r\n");
}

TEST(Database, ExpiresItsKeysByItself) {
  OneNode node;
  Client client(node);
  client.call("SELECT 5");
  client.call("SET k v PX 100");
  node.pass_ms(200);
  node.settle();
  EXPECT_EQ(node.replica().state().keyspace(5).size(), 0u);
}

TEST(Database, IsThereAfterARestartFromLogAndSnapshot) {
  server::ReplicaOptions options;
  options.databases = 32;
  OneNode node(options);
  data::Keyspace::Digest digest;
  {
    Client client(node);
    client.call("SET k zero");
    client.call("SELECT 1");
    client.call("SET k one");
    EXPECT_EQ(client.call("SAVE"), "+OK\r\n");
    client.call("SWAPDB 0 1");
    client.call("SELECT 7");
    client.call("SET k seven");
    digest = node.replica().state().digest();
  }
  const server::StartPoint start = node.restart();
  ASSERT_NE(start.snapshot.index, 0u);
  node.replica().loaded(std::move(*node.read_snapshot(start.snapshot)));
  node.become_leader();
  EXPECT_EQ(node.replica().state().digest(), digest);
  EXPECT_EQ(node.replica().state().databases().count(), 32u);
  Client client(node);
  EXPECT_EQ(client.call("GET k"), "$3\r\none\r\n");
  client.call("SELECT 1");
  EXPECT_EQ(client.call("GET k"), "$4\r\nzero\r\n");
  client.call("SELECT 7");
  EXPECT_EQ(client.call("GET k"), "$5\r\nseven\r\n");
}

// Otherwise a command in the log could have another result on a node with another --databases.
TEST(Database, TheirNumberIsThatOfTheNodeWhichLeads) {
  server::ReplicaOptions options;
  options.databases = 32;
  OneNode node(options, 3);
  Client client(node);
  EXPECT_EQ(client.call("SET k v"), "+OK\r\n");
  EXPECT_EQ(client.call("MOVE k 31"), ":1\r\n");
  node.depose();
  node.follow_entry(1'800'000'000'000'000,
                    server::LeaderNoopPayload{.hash_seed = 99, .databases = 8}.encode(),
                    raft::EntryKind::kNoop);
  node.settle();
  EXPECT_EQ(node.replica().state().databases().count(), 8u);
  EXPECT_EQ(node.replica().state().keyspace(31).size(), 1u);
  EXPECT_NE(node.replica().state().databases().hash_seed(), 99u);
}

}  // namespace
}  // namespace raftkv
