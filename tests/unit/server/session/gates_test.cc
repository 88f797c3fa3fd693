// A leader executes a command when it arrives. Its output leaves when all that it depends on is
// committed, and a read's output only when the node has proved that it still leads.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <deque>
#include <string>
#include <vector>

#include "server/lua/interpreter.h"
#include "tests/unit/server/session/leader_fixture.h"

namespace raftkv::test {
namespace {

using testing::EndsWith;
using testing::HasSubstr;

class Gates : public LeaderFixture {
 protected:
  using LeaderFixture::LeaderFixture;

  // While `write` is in flight, expects that each of `reads` waits for it, and each of `unrelated`
  // does not.
  void expect_dependents(const std::string& write, std::initializer_list<std::string> reads,
                         std::initializer_list<std::string> unrelated = {}) {
    SCOPED_TRACE(write);
    hold_commits();
    ASSERT_EQ(client.call(write), "");
    for (const std::string& read : unrelated) EXPECT_NE(Client(node).call(read), "") << read;
    std::deque<Client> readers;
    for (const std::string& read : reads)
      EXPECT_EQ(readers.emplace_back(node).call(read), "") << read;
    release();
    EXPECT_NE(client.take(), "");
    for (Client& reader : readers) EXPECT_NE(reader.take(), "");
  }
  // One exchange with the followers, and the turn that follows it.
  void round_trip() {
    node.turn();
    node.finish_writes();
    node.deliver_answers();
    node.turn();
  }
};

// --- reads --------------------------------------------------------------------------------------

// Another leader may have released the lock, or changed the type.
TEST_F(Gates, AWriteThatChangesNothingWaitsForARound) {
  const std::string script = "EVAL return(redis.call('SETNX','lock','mine')) 0";
  client.call("SET lock theirs");
  client.call(script);
  const raft::Index before = last_index();
  for (const std::string& command : std::vector<std::string>{
           "SET lock mine NX", "LPUSH lock x", "INCR lock", "DEL none", "LPOP none", script}) {
    hold_commits_and_rounds();
    EXPECT_EQ(client.call(command), "") << command;
    release();
    EXPECT_NE(client.take(), "") << command;
  }
  EXPECT_EQ(last_index(), before);
}

TEST_F(Gates, AnExecThatOnlyChecksItsWatchesWaitsForARound) {
  for (const bool aborted : {false, true}) {
    client.call("WATCH k");
    if (aborted) other.call("SET k 1");
    client.call("MULTI");
    hold_commits_and_rounds();
    EXPECT_EQ(client.call("EXEC"), "");
    release();
    EXPECT_EQ(client.take(), aborted ? "*-1\r\n" : "*0\r\n");
  }
}

TEST_F(Gates, OnlyReadsOfAKeyInFlightWaitForItsCommit) {
  const std::string script = "EVAL return(redis.call('GET',ARGV[1])) 0 ";
  client.call(script + "k");
  client.call("SET other 1");
  expect_dependents("SET k 1",
                    {"GET k", "MGET other k", "TTL k", "SET k 2 NX", "LLEN k", script + "k"},
                    {"GET other", "GET none", "SET other 2 NX", "PING", script + "other"});
  expect_dependents("EXPIRE k 100", {"TTL k"}, {"TTL other"});
  expect_dependents("RENAME k l", {"EXISTS k", "EXISTS l"}, {"GET other"});
}

TEST_F(Gates, AReadWaitsForAnEditOfALargeContainer) {
  std::string fill = "HSET h";
  for (int i = 0; i < 5000; ++i) fill += " field" + std::to_string(i) + " v";
  client.call(fill);
  expect_dependents("HSET h field7 new", {"HGET h field7"});
  expect_dependents("HDEL h field7", {"HLEN h", "HDEL h field7"});
}

TEST_F(Gates, AReadOfAnAbsentKeyWaitsForItsDeletion) {
  for (const char* write : {"DEL k", "UNLINK k", "LPOP k", "PEXPIREAT k 1", "MOVE k 1", "FLUSHDB",
                            "FLUSHALL", "SWAPDB 0 2"}) {
    client.call("RPUSH k 1");
    expect_dependents(write, {"EXISTS k", "LRANGE k 0 -1", "DEL k", "TYPE k"});
  }
}

TEST_F(Gates, AReadOfAllKeysWaitsForAnyWrite) {
  for (const char* write : {"SET k 1", "DEL k"}) {
    expect_dependents(write, {"SCAN 0", "DBSIZE", "KEYS *", "RANDOMKEY"});
  }
}

TEST_F(Gates, AReadWaitsForTheKeysThatItFindsByAPattern) {
  client.call("RPUSH l a");
  expect_dependents("SET value:a 1", {"SORT l BY nosort GET value:*"}, {"SORT l ALPHA"});
}

TEST_F(Gates, AReadOfScriptsLibrariesOrSessionsWaitsForTheirChange) {
  const std::string sha = lua::sha1_hex("return(1)");
  expect_dependents("SCRIPT LOAD return(1)", {"SCRIPT EXISTS " + sha, "EVALSHA " + sha + " 0"});
  expect_dependents("SCRIPT FLUSH", {"SCRIPT EXISTS " + sha, "EVALSHA " + sha + " 0"});
  client.session().execute(std::vector<std::string_view>{
      "FUNCTION", "LOAD", "#!lua name=l\nredis.register_function('f', function() end)"});
  client.call("PING");
  expect_dependents("FUNCTION DELETE l", {"FCALL f 0", "FUNCTION LIST", "FUNCTION DELETE l"});
  const std::string id = open_session();
  expect_dependents("RAFT.SESSION CLOSE " + id,
                    {"RAFT.SESSION LIST", "RAFT.ONCE " + id + " 1 INCR k"});
}

// A new leader with a slower clock could show the key again.
TEST_F(Gates, AReadOfAnExpiredKeyWaitsUntilTheLogHasThatTime) {
  for (const bool deleted_already : {false, true}) {
    node.replica().executor().set_active_expiry(deleted_already);
    client.call("SET k 1 PX 50");
    hold_commits();
    pass_ms(100);
    EXPECT_EQ(node.replica().state().keyspace().size(), deleted_already ? 0u : 1u);
    EXPECT_EQ(client.call("GET k"), "");
    EXPECT_EQ(other.call("DBSIZE"), "");
    release();
    EXPECT_EQ(client.take(), "$-1\r\n");
    EXPECT_EQ(other.take(), ":0\r\n");
  }
}

TEST_F(Gates, AReadWaitsOnlyForTheBatchThatItHasSeen) {
  ASSERT_TRUE(client.send("SET a 1"));
  node.turn();
  hold_commits();
  ASSERT_TRUE(client.send("SET b 1"));
  ASSERT_TRUE(other.send("GET a"));
  node.settle();
  EXPECT_EQ(client.take(), "+OK\r\n");
  EXPECT_EQ(other.take(), "$1\r\n1\r\n");
}

class GatesOfStaleReads : public Gates {
 protected:
  GatesOfStaleReads() : Gates(with_stale_reads()) {}
};

TEST_F(GatesOfStaleReads, HaveNoRoundButWaitForTheWritesThatTheyShow) {
  expect_dependents("SET k 1", {"GET k", "DBSIZE"});
  hold_commits_and_rounds();
  EXPECT_EQ(client.call("GET k"), "$1\r\n1\r\n");
}

TEST_F(Gates, ARetryWaitsForTheCommitOfTheFirstAttempt) {
  const std::string id = open_session();
  const std::string plain = "RAFT.ONCE " + id + " 1 INCR k";
  const std::string script = "RAFT.ONCE " + id + " 2 EVAL return(redis.call('INCR','k')) 0";
  expect_dependents(plain, {plain});
  expect_dependents(script, {script});
  EXPECT_EQ(client.call("GET k"), "$1\r\n2\r\n");
}

// --- blocked clients ----------------------------------------------------------------------------

TEST_F(Gates, APopWaitsForItsCommit) {
  ASSERT_FALSE(other.send("BLPOP q 0"));
  hold_commits();
  client.call("RPUSH q job");
  EXPECT_TRUE(other.may_resume_called());
  EXPECT_EQ(other.call("BLPOP q 0"), "");
  release();
  EXPECT_THAT(other.take(), HasSubstr("job"));
}

TEST_F(Gates, ABlockedReaderWaitsForTheCommitOfItsEntry) {
  ASSERT_FALSE(other.send("XREAD BLOCK 0 STREAMS s $"));
  hold_commits();
  client.call("XADD s 1-1 f job");
  EXPECT_EQ(other.take(), "");
  release();
  EXPECT_THAT(other.take(), HasSubstr("job"));
}

TEST_F(Gates, ATimeoutWaitsForThePopThatHasEmptiedTheKey) {
  client.call("RPUSH q job");
  hold_commits();
  client.call("LPOP q");
  ASSERT_FALSE(other.send("BLPOP q 0.01"));
  pass_ms(50);
  EXPECT_EQ(other.call("BLPOP q 0.01"), "");
  release();
  EXPECT_EQ(other.take(), "*-1\r\n");
}

// --- messages -----------------------------------------------------------------------------------

TEST_F(Gates, PublishBehindAWriteKeepsItsOrderAndDoesNotStopThePipeline) {
  subscribe(other);
  node.notes.clear();
  hold_commits();
  send_all(client, {"SET k 1", "PUBLISH c first", "MULTI", "PUBLISH c second", "EXEC",
                    "PUBLISH c third", "SET k 2"});
  node.settle();
  EXPECT_EQ(other.take(), "");
  EXPECT_FALSE(node.replica().pub_sub().awaits_acks());
  release();
  EXPECT_EQ(client.take(), "+OK\r\n:1\r\n+OK\r\n+QUEUED\r\n*1\r\n:1\r\n:1\r\n+OK\r\n");
  std::string sent;
  for (const raft::Message& note : node.notes) sent += std::get<raft::SideMessage>(note.body).bytes;
  for (const std::string& text : {other.take(), sent}) {
    EXPECT_LT(text.find("first"), text.find("second"));
    EXPECT_LT(text.find("second"), text.find("third"));
    EXPECT_THAT(text, HasSubstr("third"));
  }
}

TEST_F(Gates, PublishDoesNotWaitForTheWritesOfOtherConnections) {
  Client listener(node);
  subscribe(listener);
  hold_commits_and_rounds();
  client.call("SET k 1");
  EXPECT_EQ(other.call("PUBLISH c now"), ":1\r\n");
  EXPECT_THAT(listener.take(), EndsWith("now\r\n"));
}

TEST_F(Gates, PublishWaitsForAWriteWhoseReplyIsSwitchedOff) {
  subscribe(other);
  client.call("CLIENT REPLY OFF");
  hold_commits();
  send_all(client, {"SET k 1", "PUBLISH c done"});
  client.close();
  node.settle();
  EXPECT_EQ(other.take(), "");
  release();
  EXPECT_THAT(other.take(), EndsWith("done\r\n"));
}

TEST_F(Gates, NotificationsAndMessagesOfScriptsWaitForTheCommit) {
  const std::string tell = "EVAL redis.call('PUBLISH','c',redis.call('GET','k')or'') 0";
  client.call(tell);
  client.call("CONFIG SET notify-keyspace-events E$");
  Client listener(node);
  Client of_script(node);
  subscribe(listener, "__key*");
  subscribe(of_script, "c");
  hold_commits();
  client.call("SET k value");
  other.call(tell);
  EXPECT_EQ(listener.take() + of_script.take(), "");
  release();
  EXPECT_THAT(listener.take(), HasSubstr(":set"));
  EXPECT_THAT(of_script.take(), HasSubstr("value"));
}

TEST_F(Gates, TheConnectionIsNotifiedWhenHeldOutputIsReady) {
  ASSERT_TRUE(client.send("SET k 1"));
  client.output_ready_called();
  node.settle();
  EXPECT_TRUE(client.output_ready_called());
}

// --- round trips --------------------------------------------------------------------------------

TEST_F(Gates, ScriptsOfManyClientsTakeOneEntryAndOneRoundTrip) {
  const raft::Index before = last_index();
  std::deque<Client> clients;
  for (int i = 0; i < 50; ++i) {
    ASSERT_TRUE(clients.emplace_back(node).send("EVAL return(redis.call('INCR','k')) 0"));
  }
  round_trip();
  EXPECT_EQ(clients.back().take(), ":50\r\n");
  node.settle();
  EXPECT_EQ(last_index(), before + 1);
}

TEST_F(Gates, AWatchedExecTakesOneEntryAndOneRoundTrip) {
  const raft::Index before = last_index();
  ASSERT_TRUE(client.send("WATCH k"));
  EXPECT_EQ(client.take(), "+OK\r\n");
  send_all(client, {"MULTI", "INCR k", "EXEC"});
  round_trip();
  EXPECT_THAT(client.take(), EndsWith("*1\r\n:1\r\n"));
  node.settle();
  EXPECT_EQ(last_index(), before + 1);
}

TEST_F(Gates, APushAndThePopsThatItCausesTakeOneEntryAndOneRoundTrip) {
  Client mover(node);
  ASSERT_FALSE(mover.send("BLMOVE q r LEFT LEFT 0"));
  ASSERT_FALSE(other.send("BLPOP r 0"));
  node.settle();
  const raft::Index before = last_index();
  ASSERT_TRUE(client.send("RPUSH q job"));
  round_trip();
  EXPECT_EQ(client.take(), ":1\r\n");
  EXPECT_EQ(mover.take(), "$3\r\njob\r\n");
  EXPECT_EQ(other.take(), "*2\r\n$1\r\nr\r\n$3\r\njob\r\n");
  node.settle();
  EXPECT_EQ(last_index(), before + 1);
}

TEST_F(Gates, APipelineOfReadsAndWritesTakesOneRoundTrip) {
  send_all(client, {"GET k", "SET k 1", "GET k", "GET other"});
  round_trip();
  EXPECT_EQ(client.take(), "$-1\r\n+OK\r\n$1\r\n1\r\n$-1\r\n");
}

}  // namespace
}  // namespace raftkv::test
