// The order of replies and effects on one connection, and what a session does while it waits.
#include "server/session/session.h"

#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <string_view>
#include <vector>

#include "tests/support/one_node.h"

namespace raftkv {
namespace {

using test::Client;
using test::OneNode;

TEST(Session, AWriteIsAnsweredOnlyAfterItsSync) {
  OneNode node;
  Client client(node);
  node.stop_disk();
  ASSERT_TRUE(client.send("SET x 1"));
  node.settle();
  EXPECT_EQ(client.take(), "");
  node.finish_writes();
  node.settle();
  EXPECT_EQ(client.take(), "+OK\r\n");
}

TEST(Session, AReadInAPipelineSeesTheWritesBeforeItAndNotThoseBehindIt) {
  OneNode node;
  Client client(node);
  for (const char* command : {"GET x", "SET x 1", "GET x", "SET x 2", "GET x"}) {
    ASSERT_TRUE(client.send(command));
  }
  node.settle();
  EXPECT_EQ(client.take(), "$-1\r\n+OK\r\n$1\r\n1\r\n+OK\r\n$1\r\n2\r\n");
}

TEST(Session, AReadDoesNotSeeALaterWriteOfItsConnectionThatCameInAnotherTurn) {
  OneNode node;
  Client client(node);
  client.call("SET x old");
  node.stop_disk();
  ASSERT_TRUE(client.send("SET y 1"));
  node.turn();
  // The reply waits for the write before it. Meanwhile the write after the read enters the log.
  ASSERT_TRUE(client.send("GET x"));
  node.turn();
  ASSERT_TRUE(client.send("SET x new"));
  node.turn();
  node.finish_writes();
  node.settle();
  node.start_disk();
  node.settle();
  EXPECT_EQ(client.take(), "+OK\r\n$3\r\nold\r\n+OK\r\n");
}

TEST(Session, LocalRepliesStandInTheOrderOfTheirCommands) {
  OneNode node;
  Client client(node);
  for (const char* command : {"PING", "SET x 1", "PING a", "ECHO b", "GET x", "NOSUCH", "PING c"}) {
    ASSERT_TRUE(client.send(command));
  }
  node.settle();
  EXPECT_EQ(client.take(),
            "+PONG\r\n+OK\r\n$1\r\na\r\n$1\r\nb\r\n$1\r\n1\r\n"
            "-ERR unknown command 'NOSUCH', with args beginning with: \r\n$1\r\nc\r\n");
}

TEST(Session, AProtocolErrorComesAfterTheRepliesBeforeIt) {
  OneNode node;
  Client client(node);
  ASSERT_TRUE(client.send("SET x 1"));
  client.session().protocol_error("ERR Protocol error: invalid bulk length");
  EXPECT_FALSE(client.session().finished());
  node.settle();
  EXPECT_EQ(client.take(), "+OK\r\n-ERR Protocol error: invalid bulk length\r\n");
  EXPECT_TRUE(client.session().finished());
}

TEST(Session, AnHttpRequestIsNotExecuted) {
  OneNode node;
  Client client(node);
  for (const char* line : {"POST / HTTP/1.1", "post", "Host: 127.0.0.1:7001", "HOST:"}) {
    EXPECT_EQ(client.execute(line), server::Execution::kHangUp) << line;
  }
  ASSERT_EQ(client.call("MULTI"), "+OK\r\n");
  EXPECT_EQ(client.execute("Host: x"), server::Execution::kHangUp);
  EXPECT_EQ(client.take(), "");
}

TEST(Session, TheLastCommandIsNamedAsRedisNamesIt) {
  OneNode node;
  Client client(node);
  EXPECT_THAT(client.call("cLiEnT iNfO"), testing::HasSubstr(" cmd=client|info "));
}

TEST(Session, WhatIsInFlightWhenAConnectionClosesStillTakesEffect) {
  OneNode node;
  Client other(node);
  {
    Client client(node);
    ASSERT_TRUE(client.send("SET x 1"));
    ASSERT_TRUE(client.send("GET x"));
  }
  node.settle();
  EXPECT_EQ(other.call("GET x"), "$1\r\n1\r\n");
}

TEST(Session, ACommandThatChangesTheConnectionWaitsForTheRepliesBeforeIt) {
  OneNode node;
  Client client(node);
  ASSERT_TRUE(client.send("SET x 1"));
  ASSERT_FALSE(client.send("HELLO 3"));
  node.settle();
  EXPECT_TRUE(client.may_resume_called());
  EXPECT_EQ(client.take(), "+OK\r\n");
  EXPECT_EQ(client.call("HELLO 3").substr(0, 2), "%7");
  EXPECT_EQ(client.call("GET nothing"), "_\r\n");
}

TEST(Session, ClientReplyOffAndSkipSilenceCommandsButRunThem) {
  OneNode node;
  Client client(node);
  EXPECT_EQ(client.call("CLIENT REPLY SKIP"), "");
  EXPECT_EQ(client.call("SET x 1"), "");
  EXPECT_EQ(client.call("GET x"), "$1\r\n1\r\n");
  EXPECT_EQ(client.call("CLIENT REPLY OFF"), "");
  EXPECT_EQ(client.call("SET x 2"), "");
  EXPECT_EQ(client.call("PING"), "");
  // The replies to these are messages, which are still sent.
  EXPECT_EQ(client.call("SUBSCRIBE c"), "*3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n");
  EXPECT_EQ(client.call("UNSUBSCRIBE c"), "*3\r\n$11\r\nunsubscribe\r\n$1\r\nc\r\n:0\r\n");
  EXPECT_EQ(client.call("CLIENT REPLY ON"), "+OK\r\n");
  EXPECT_EQ(client.call("GET x"), "$1\r\n2\r\n");
}

TEST(Session, AFullQueueMakesConnectionsWaitAndLetsThemContinue) {
  server::ReplicaOptions options;
  options.batch_bytes = 100;
  options.queue_bytes_max = 1000;
  OneNode node(options);
  Client client(node);
  node.stop_disk();
  int accepted = 0;
  const auto fill = [&] {
    while (client.send(fmt::format("SET key:{} value", accepted))) ASSERT_LT(++accepted, 1000);
  };
  fill();
  EXPECT_GT(accepted, 20);
  // A part of the writes enters the log, which makes room once. After that nothing moves until an
  // entry is committed.
  node.turn();
  EXPECT_TRUE(client.may_resume_called());
  fill();
  for (int i = 0; i < 5; ++i) node.turn();
  EXPECT_FALSE(client.may_resume_called());
  node.start_disk();
  node.settle();
  EXPECT_TRUE(client.may_resume_called());
  EXPECT_EQ(client.take().size(), static_cast<size_t>(accepted) * 5);
  EXPECT_EQ(client.call("SET last 1"), "+OK\r\n");
}

TEST(Session, ACommandThatIsTooLargeIsRefusedWithWhatToDo) {
  server::ReplicaOptions options;
  options.command_bytes_max = 1000;
  OneNode node(options);
  Client client(node);
  const std::string reply = client.call("SET x " + std::string(2000, 'v'));
  EXPECT_TRUE(reply.starts_with("-ERR the command is ")) << reply;
  EXPECT_NE(reply.find("--max_entry_bytes=1000"), std::string::npos) << reply;
  EXPECT_EQ(client.call("GET x"), "$-1\r\n");
}

// The connection stops taking commands when one of these two numbers reaches its limit.
TEST(Session, RepliesBehindAWriteAreCountedWhileTheyWait) {
  OneNode node;
  Client client(node);
  client.call("SET big " + std::string(400'000, 'b'));
  node.stop_disk();
  for (const std::string& command : std::vector<std::string>{
           "SET x 1", "ECHO " + std::string(10'000, 'e'), "NOSUCH", "GET big", "KEYS *"}) {
    ASSERT_TRUE(client.send(command));
  }
  node.settle();
  const size_t held = client.session().held_bytes();
  EXPECT_GT(held, 410'000u);
  EXPECT_EQ(client.session().state().outstanding, 5u);
  node.start_disk();
  node.settle();
  EXPECT_EQ(client.take().size(), held);
  EXPECT_EQ(client.session().held_bytes(), 0u);
  EXPECT_EQ(client.session().state().outstanding, 0u);
}

// --- large values ------------------------------------------------------------------------------

// Sends all commands at once. The reply must contain `expected`, which is held and not copied.
void expect_held(OneNode& node, const std::vector<std::string>& commands,
                 std::string_view expected) {
  SCOPED_TRACE(commands.back());
  Client client(node);
  for (const std::string& command : commands) {
    while (!client.send(command)) node.settle();
  }
  node.settle();
  EXPECT_LT(client.session().output().text().size(), 500U) << "the value was copied";
  EXPECT_NE(client.take().find(expected), std::string::npos);
}

TEST(Session, AReplyHoldsALargeValueAndDoesNotCopyIt) {
  OneNode node;
  Client writer(node);
  const std::string value(400'000, 'b');
  const std::string whole = "$400000\r\n" + value + "\r\n";
  const std::string part = "$300000\r\n" + value.substr(0, 300'000) + "\r\n";
  std::string id = writer.call("RAFT.SESSION OPEN").substr(1);
  id.resize(id.find('\r'));
  for (const server::ReadMode mode : {server::ReadMode::kReadIndex, server::ReadMode::kStale}) {
    server::ReplicaOptions options;
    options.read_mode = mode;
    OneNode reader(options);
    Client(reader).call("SET big " + value);
    expect_held(reader, {"GET big"}, whole);
    expect_held(reader, {"SET small 1", "GET big"}, whole);
    expect_held(reader, {"GETRANGE big 50 300049"}, part);
    expect_held(reader, {"MGET big none big"}, whole + "$-1\r\n" + whole);
    expect_held(reader, {"MULTI", "GET big", "PING", "EXEC"}, "*2\r\n" + whole + "+PONG\r\n");
  }
  for (const std::string command :
       {"GETEX big", "GETEX big EX 100", "GETSET big new", "SET big new GET", "GETDEL big"}) {
    const auto fill = [&] { writer.call("SET big " + value); };
    fill();
    expect_held(node, {command}, whole);
    fill();
    expect_held(node, {command, "SET big other"}, whole + "+OK\r\n");
    fill();
    expect_held(node, {"MULTI", command, "EXEC"}, "*1\r\n" + whole);
    fill();
    static int sequence = 0;
    const std::string once = fmt::format("RAFT.ONCE {} {} {}", id, ++sequence, command);
    expect_held(node, {once}, whole);
    expect_held(node, {"HELLO 3", once}, "REPLYGONE");
    fill();
    expect_held(node, {"HELLO 3", fmt::format("RAFT.ONCE {} {} {}", id, ++sequence, command)},
                whole);
  }
}

// Redis counts these commands as writes. Calls that change nothing need no entry in the log.
TEST(Session, ACallThatOnlyReadsTakesNoEntry) {
  OneNode node;
  Client client(node);
  client.call("RPUSH l 2 1");
  client.call("GEOADD g 13 38 a");
  client.call("SET s 5");
  const raft::Index last = node.replica().consensus().last_index();
  EXPECT_EQ(client.call("SORT l"), "*2\r\n$1\r\n1\r\n$1\r\n2\r\n");
  EXPECT_EQ(client.call("BITFIELD s GET u8 0"), "*1\r\n:53\r\n");
  EXPECT_EQ(client.call("GEORADIUS g 13 38 1 km"), "*1\r\n$1\r\na\r\n");
  EXPECT_EQ(client.call("GEORADIUSBYMEMBER g a 1 km"), "*1\r\n$1\r\na\r\n");
  EXPECT_EQ(client.call("GETEX s"), "$1\r\n5\r\n");
  for (const char* command :
       {"GETEX s PERSIST", "SET s 6 NX", "DEL none", "LPUSH s x", "LREM l 0 9"})
    client.call(command);
  EXPECT_EQ(node.replica().consensus().last_index(), last);
  EXPECT_EQ(client.call("SORT l STORE m"), ":2\r\n");
  EXPECT_EQ(client.call("BITFIELD s SET u8 0 54"), "*1\r\n:53\r\n");
  EXPECT_EQ(client.call("GEORADIUS g 13 38 1 km STORE h"), ":1\r\n");
  EXPECT_EQ(client.call("GEORADIUSBYMEMBER g a 1 km STOREDIST h"), ":1\r\n");
  EXPECT_EQ(client.call("GETEX s EX 100"), "$1\r\n6\r\n");
  EXPECT_EQ(node.replica().consensus().last_index(), last + 5);
}

TEST(Session, WaitReportsHowManyFollowersHaveTheLastWrite) {
  OneNode node;
  Client client(node);
  EXPECT_EQ(client.call("SET x 1"), "+OK\r\n");
  EXPECT_EQ(client.call("WAIT 0 0"), ":0\r\n");
  EXPECT_EQ(client.call("WAIT 1 x"), "-ERR timeout is not an integer or out of range\r\n");
  EXPECT_EQ(client.call("WAIT 1 -1"), "-ERR timeout is negative\r\n");
  EXPECT_EQ(client.call("WAIT 01 0"), "-ERR value is not an integer or out of range\r\n");
  // No follower can answer, so WAIT ends by its timeout.
  ASSERT_FALSE(client.send("WAIT 1 50"));
  node.settle();
  EXPECT_FALSE(client.may_resume_called());
  EXPECT_EQ(node.replica().blocked_count(), 1u);
  EXPECT_LE(node.replica().next_deadline(), node.now_monotonic_us() + 50'000);
  node.pass_ms(50);
  node.settle();
  EXPECT_TRUE(client.may_resume_called());
  EXPECT_EQ(client.call("WAIT 1 50"), ":0\r\n");
}

TEST(Session, WaitaofReportsThisNodesSyncAsWell) {
  OneNode node;
  Client client(node);
  EXPECT_EQ(client.call("SET x 1"), "+OK\r\n");
  EXPECT_EQ(client.call("WAITAOF 1 0 0"), "*2\r\n:1\r\n:0\r\n");
  EXPECT_EQ(client.call("WAITAOF 0 0 0"), "*2\r\n:1\r\n:0\r\n");
  EXPECT_EQ(client.call("WAITAOF 2 0 0"),
            "-ERR value is out of range, value must between 0 and 1\r\n");
  EXPECT_EQ(client.call("WAITAOF 1 -1 0"), "-ERR value is out of range, must be positive\r\n");
  EXPECT_EQ(client.call("MULTI"), "+OK\r\n");
  EXPECT_EQ(client.call("WAITAOF 1 0 0"), "+QUEUED\r\n");
  EXPECT_EQ(client.call("EXEC"), "*1\r\n*2\r\n:1\r\n:0\r\n");
  ASSERT_FALSE(client.send("WAITAOF 1 1 50"));
  node.pass_ms(50);
  node.settle();
  EXPECT_TRUE(client.may_resume_called());
}

}  // namespace
}  // namespace raftkv
