// Import mode (RAFT.IMPORT).
#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "tests/support/one_node.h"

namespace raftkv {
namespace {

using testing::HasSubstr;
using testing::StartsWith;

class ImportMode : public testing::Test {
 protected:
  void SetUp() override { ASSERT_EQ(client.call("RAFT.IMPORT BEGIN t old:6379"), "+OK\r\n"); }

  // `commands`: a line for each.
  void send_batch(int sequence, const std::string& commands, const std::string& token = "t") {
    const std::string number = std::to_string(sequence);
    const std::string progress = "after\n" + number;
    const std::string lines = commands + "\n";
    const std::vector<std::string_view> args = {"RAFT.IMPORT", "APPLY",  token,
                                                number,        progress, lines};
    while (client.session().execute(args) != server::Execution::kDone) node.settle();
  }
  std::string apply(int sequence, const std::string& commands, const std::string& token = "t") {
    send_batch(sequence, commands, token);
    node.settle();
    return client.take();
  }
  server::StateMachine& state() { return node.replica().state(); }

  test::OneNode node{{}, 3};
  test::Client client{node};
};

TEST_F(ImportMode, OthersReadButDoNotWriteKeys) {
  apply(1, "RPUSH k v");
  EXPECT_EQ(client.call("LLEN k"), ":1\r\n");
  client.call("RAFT.SESSION OPEN");
  for (const char* write : {"DEL k", "BLPOP k 0", "FLUSHALL", "RAFT.ONCE 1 1 DEL k",
                            "EVAL return(redis.pcall('DEL','k')) 0"}) {
    EXPECT_THAT(client.call(write), StartsWith("-READONLY")) << write;
  }
  EXPECT_EQ(client.call("RAFT.IMPORT END t"), ":1\r\n");
  EXPECT_EQ(client.call("DEL k"), ":1\r\n");
}

TEST_F(ImportMode, ABatchIsExecutedOnceAndInOrder) {
  EXPECT_THAT(apply(2, "INCR n"), StartsWith("-OUTOFORDER"));
  for (const int sequence : {1, 1, 2, 1}) EXPECT_EQ(apply(sequence, "INCR n"), "+OK\r\n");
  EXPECT_EQ(client.call("GET n"), "$1\r\n2\r\n");
}

TEST_F(ImportMode, ATakeoverKeepsTheProgressAndLocksTheOldWriterOut) {
  apply(1, "INCR n");
  EXPECT_THAT(client.call("RAFT.IMPORT BEGIN u old:6379"), HasSubstr("is already in progress"));
  EXPECT_EQ(client.call("RAFT.IMPORT BEGIN u old:6379 t"), "+OK\r\n");
  EXPECT_THAT(client.call("RAFT.IMPORT STATE"), HasSubstr("after\n1"));
  EXPECT_THAT(apply(2, "INCR n"), StartsWith("-NOIMPORT"));
  EXPECT_THAT(client.call("RAFT.IMPORT END t"), StartsWith("-NOIMPORT"));
  EXPECT_EQ(apply(1, "INCR n", "u"), "+OK\r\n");
  EXPECT_EQ(client.call("GET n"), "$1\r\n2\r\n");
}

TEST_F(ImportMode, ACommandThatFailsUndoesItsBatchAndIsNamed) {
  const auto before = state().digest();
  EXPECT_THAT(apply(1, "SET a 1\nJSON.SET cart 1"), HasSubstr("'JSON.SET' 'cart'"));
  EXPECT_THAT(apply(1, "SET a 1\nLPOP a"), HasSubstr("WRONGTYPE"));
  EXPECT_THAT(apply(1, "SET a 1\nRAFT.IMPORT END t"),
              HasSubstr("only commands that operate on keys"));
  EXPECT_THAT(apply(1, "SET a 1\n*2"), HasSubstr("RESP"));
  EXPECT_EQ(state().digest(), before);
}

TEST_F(ImportMode, AllCommandsThatFailAreListedAndTheBatchCanBeSentAgainWithoutThem) {
  EXPECT_THAT(apply(1, "NEW a\nINCR n\nSELECT 1\nSET a 1 NEWOPTION"), StartsWith("-REFUSED 0,3 "));
  EXPECT_EQ(apply(1, "INCR n"), "+OK\r\n");
  EXPECT_EQ(client.call("GET n"), "$1\r\n1\r\n");
}

TEST_F(ImportMode, AnExactTrimIgnoresItsLimit) {
  EXPECT_EQ(apply(1, "XADD x 1-1 f v\nXADD x 1-2 f v\nXADD x MAXLEN = 1 LIMIT 1 1-3 f v"),
            "+OK\r\n");
  EXPECT_EQ(client.call("XLEN x"), ":1\r\n");
}

TEST_F(ImportMode, ABatchHasOnlyTheRightsOfItsUser) {
  client.call("ACL SETUSER narrow on nopass +@all ~a");
  client.call("AUTH narrow any");
  EXPECT_THAT(apply(1, "SET b 1"), HasSubstr("NOPERM"));
  EXPECT_EQ(apply(1, "SET a 1"), "+OK\r\n");
}

TEST_F(ImportMode, OnlyTheSourceDeletesExpiredKeysAndFields) {
  apply(1, "SET k 1 PX 10\nSET late 1 PXAT 5\nSET gone 1 PX 10\nHSETEX h PX 10 FIELDS 1 f 1");
  node.pass_ms(50);
  EXPECT_EQ(client.call("GET k"), "$-1\r\n");
  apply(2, "INCR k\nPERSIST k\nPERSIST late\nHINCRBY h f 1\nHPERSIST h FIELDS 1 f");
  EXPECT_EQ(client.call("MGET k late"), "*2\r\n$1\r\n2\r\n$1\r\n1\r\n");
  EXPECT_EQ(client.call("HGET h f"), "$1\r\n2\r\n");
  EXPECT_EQ(state().keyspace().size(), 4u);
  client.call("RAFT.IMPORT END t");
  node.pass_ms(50);
  node.settle();
  EXPECT_EQ(state().keyspace().size(), 3u);
}

TEST_F(ImportMode, TheSourceDecidesWhetherAStreamEntryIsADuplicate) {
  apply(1, "XADD x IDMP p m 99999999999999-1 f v\nXADD x IDMP p m 99999999999999-2 f v");
  client.call("RAFT.IMPORT END t");
  EXPECT_EQ(client.call("XLEN x"), ":2\r\n");
  EXPECT_THAT(client.call("XADD x IDMP p m * f v"), HasSubstr("99999999999999-2"));
}

TEST_F(ImportMode, NoKeyIsEvicted) {
  client.call("CONFIG SET maxmemory-policy allkeys-lru");
  apply(1, "SET k 1");
  server::Evictor evictor(state(), 1);
  EXPECT_FALSE(evictor.has_candidates());
  client.call("RAFT.IMPORT END t");
  EXPECT_TRUE(evictor.has_candidates());
}

TEST_F(ImportMode, ADeposedLeaderUndoesBatchesAndTheEnd) {
  const auto before = state().digest();
  node.silence_followers();
  send_batch(1, "INCR n");
  ASSERT_TRUE(client.send("RAFT.IMPORT END t"));
  node.depose();
  node.settle();
  EXPECT_TRUE(state().import().active());
  EXPECT_EQ(state().digest(), before);
}

TEST(ImportModeOfOneNode, IsInTheDigestAndInSnapshots) {
  test::OneNode node;
  const auto before = node.replica().state().digest();
  test::Client(node).call("RAFT.IMPORT BEGIN t old:6379");
  const auto digest = node.replica().state().digest();
  EXPECT_NE(digest, before);
  ASSERT_EQ(test::Client(node).call("SAVE"), "+OK\r\n");
  auto snapshot = node.read_snapshot(node.restart().snapshot);
  ASSERT_TRUE(snapshot.has_value()) << snapshot.error();
  node.replica().loaded(std::move(*snapshot));
  node.become_leader();
  EXPECT_EQ(node.replica().state().digest(), digest);
  EXPECT_THAT(test::Client(node).call("SET k 1"), StartsWith("-READONLY"));
}

}  // namespace
}  // namespace raftkv
