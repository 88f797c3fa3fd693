// Scripts and the log: when a client gets its reply, the script's writes are on a majority, and
// they are there after a restart.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <functional>
#include <set>
#include <sstream>

#include "server/lua/interpreter.h"
#include "tests/support/one_node.h"

namespace raftkv {
namespace {

using test::Client;
using test::OneNode;
using testing::HasSubstr;
using testing::StartsWith;
using Words = std::vector<std::string_view>;

class ScriptsInTheLog : public testing::Test {
 protected:
  // Sends a command without waiting.
  static server::Execution send(Client& from, const Words& words) {
    return from.session().execute(words);
  }
  std::string call(const Words& words) { return call_by(client, words); }
  std::string call_by(Client& from, const Words& words) {
    while (send(from, words) != server::Execution::kDone) node.settle();
    node.settle();
    return from.take();
  }
  std::string eval(std::string_view script, Words more = {"0"}) {
    more.insert(more.begin(), {"EVAL", script});
    return call(more);
  }
  size_t keys() { return node.replica().state().keyspace().size(); }

  OneNode node{{}, 3};
  Client client{node};
};

constexpr std::string_view kIncrement = "return redis.call('INCR', KEYS[1])";

// This script is stopped when it has taken too much memory.
constexpr std::string_view kHungry = "local s = 'x' while true do s = s .. s end";

TEST_F(ScriptsInTheLog, PassNumbersToCommandsWithTheFewestDigits) {
  eval("local zero = 0 redis.call('RPUSH', 'l', 0.1, 2^57, 200000000, 1e21, -zero)");
  EXPECT_EQ(eval("return table.concat(redis.call('LRANGE', 'l', 0, -1), ' ') == "
                 "'0.1 144115188075855872 200000000 1e+21 0'"),
            eval("return true"));
}

TEST_F(ScriptsInTheLog, CallBlockingPopsWhichDoNotWait) {
  for (const std::string pop :
       {"'BLPOP', 'l'", "'BRPOP', 'l'", "'BRPOPLPUSH', 'l', 'to'",
        "'BLMOVE', 'l', 'to', 'LEFT', 'LEFT'", "'BZPOPMIN', 'z'", "'BZPOPMAX', 'z'"}) {
    const std::string script = "return redis.call(" + pop + ", 0)";
    call({"FLUSHALL"});
    EXPECT_EQ(eval(script), eval("return nil")) << pop;
    call({"RPUSH", "l", "element"});
    call({"ZADD", "z", "1", "element"});
    EXPECT_THAT(eval(script), HasSubstr("element")) << pop;
    EXPECT_EQ(call({"EXISTS", "l", "z"}), eval("return 1")) << pop;
  }
}

TEST_F(ScriptsInTheLog, HaveEachCommandAndEachErrorCountedOnce) {
  eval(
      "redis.call('SET', 'k', 'v') redis.call('DEL', 'none') redis.pcall('INCR', 'k') "
      "redis.pcall('SET') redis.call('PING') redis.call('LLEN', 'k')");
  eval("return redis.error_reply('OWN error')");
  server::Stats& stats = node.replica().stats();
  for (const char* name : {"set", "del", "incr", "ping", "llen"}) {
    EXPECT_EQ(stats.commands[name].calls, 1u) << name;
  }
  EXPECT_EQ(stats.commands["set"].rejected, 1u);
  EXPECT_EQ(stats.commands["incr"].failed, 1u);
  EXPECT_EQ(stats.commands["eval"].failed, 2u);
  EXPECT_EQ(stats.errors["ERR"], 2u);
  EXPECT_EQ(stats.errors["WRONGTYPE"], 1u);
  EXPECT_EQ(stats.errors["OWN"], 1u);
  eval("return redis.error_reply('OOM my own quota')");
  eval("return redis.error_reply([[" + std::string(server::kOutOfMemoryError) + "]])");
  EXPECT_EQ(stats.errors["OOM"], 0u) << "the node does not lack memory";
  EXPECT_EQ(stats.errors["OTHER"], 2u);
}

TEST_F(ScriptsInTheLog, WriteAndAnswer) {
  EXPECT_EQ(eval(kIncrement, {"1", "k"}), ":1\r\n");
  EXPECT_EQ(eval(kIncrement, {"1", "k"}), ":2\r\n");
  EXPECT_EQ(call({"GET", "k"}), "$1\r\n2\r\n");
  EXPECT_EQ(eval("return {redis.call('GET', KEYS[1]), ARGV[1]}", {"1", "k", "x"}),
            "*2\r\n$1\r\n2\r\n$1\r\nx\r\n");
}

// Before a majority has the entry, neither the client nor any reader sees the script's effect.
TEST_F(ScriptsInTheLog, AreNotSeenBeforeTheyAreCommitted) {
  eval(kIncrement, {"1", "other"});
  node.silence_followers();
  ASSERT_EQ(send(client, {"EVAL", kIncrement, "1", "k"}), server::Execution::kDone);
  node.settle();
  Client reader(node);
  EXPECT_EQ(reader.call("GET k"), "");
  EXPECT_EQ(client.take(), "");
  node.wake_followers();
  node.pass_ms(60);
  node.settle();
  EXPECT_EQ(client.take(), ":1\r\n");
  EXPECT_EQ(reader.take(), "$1\r\n1\r\n");
}

// In this mode reads do not ask other nodes, but a script is not a read.
TEST(ScriptsWhereReadsMayBeStale, Run) {
  server::ReplicaOptions options;
  options.read_mode = server::ReadMode::kStale;
  OneNode node{options};
  Client client{node};
  ASSERT_EQ(client.session().execute(Words{"EVAL", "return 7", "0"}), server::Execution::kDone);
  node.settle();
  EXPECT_EQ(client.take(), ":7\r\n");
}

TEST_F(ScriptsInTheLog, KeepTheirPositionInAPipeline) {
  for (const Words& words :
       {Words{"SET", "k", "5"}, Words{"EVAL", kIncrement, "1", "k"}, Words{"GET", "k"},
        Words{"INCR", "k"}, Words{"EVAL", kIncrement, "1", "k"}, Words{"GET", "k"}}) {
    ASSERT_EQ(send(client, words), server::Execution::kDone);
  }
  node.settle();
  EXPECT_EQ(client.take(), "+OK\r\n:6\r\n$1\r\n6\r\n:7\r\n:8\r\n$1\r\n8\r\n");
}

TEST_F(ScriptsInTheLog, AreCommandsOfATransaction) {
  call({"MULTI"});
  call({"SET", "k", "1"});
  call({"EVAL", kIncrement, "1", "k"});
  call({"GET", "k"});
  call({"PING"});
  call({"EVAL", "return {redis.call('GET', 'k'), redis.call('TIME')[1] ~= nil}", "0"});
  EXPECT_EQ(call({"EXEC"}), "*5\r\n+OK\r\n:2\r\n$1\r\n2\r\n+PONG\r\n*2\r\n$1\r\n2\r\n:1\r\n");
}

// Rate limiters make the members of a sorted set from these. The node's clock stands still here.
TEST_F(ScriptsInTheLog, HaveTheirOwnTimeAndRandomNumbers) {
  call({"FUNCTION", "LOAD",
        "#!lua name=lib\nredis.register_function('draw', function() return math.random(1e9) end)"});
  for (const Words& words :
       {Words{"EVAL", "return tonumber(redis.call('TIME')[2])", "0"},
        Words{"EVAL", "return math.random(1e9)", "0"}, Words{"FCALL", "draw", "0"}}) {
    std::set<std::string> replies;
    for (int batch = 0; batch < 2; ++batch) {
      for (int i = 0; i < 50; ++i) ASSERT_EQ(send(client, words), server::Execution::kDone);
      node.settle();
      std::istringstream lines(client.take());
      for (std::string line; lines >> line;) replies.insert(line);
    }
    EXPECT_EQ(replies.size(), 100u) << words[1];
  }
}

// The random choice of a script must be the same when the entry is applied.
TEST_F(ScriptsInTheLog, MakeTheSameRandomChoicesAsTheirReplay) {
  for (int i = 0; i < 300; ++i) call({"SADD", "s", std::to_string(i)});
  for (int i = 0; i < 100; ++i) {
    ASSERT_EQ(send(client, {"SPOP", "s"}), server::Execution::kDone);
    const std::string popped = eval(
        "redis.call('GET', 'nothing') redis.call('DEL', 'nothing') redis.call('INCR', 'n') "
        "return redis.call('SPOP', 's')");
    const std::string member = popped.substr(popped.rfind('\n', popped.size() - 2) + 1);
    EXPECT_EQ(call({"SISMEMBER", "s", std::string_view(member).substr(0, member.size() - 2)}),
              ":0\r\n");
  }
  EXPECT_EQ(call({"SCARD", "s"}), ":100\r\n");
}

TEST_F(ScriptsInTheLog, ThatAreStoppedLeaveNoTraceAndHoldUpNobody) {
  Client other(node);
  ASSERT_EQ(send(other, {"INCR", "n"}), server::Execution::kDone);
  const std::string hungry = "redis.call('SET', 'k', 1) " + std::string(kHungry);
  const std::string reply = eval(hungry);
  ASSERT_EQ(send(other, {"INCR", "n"}), server::Execution::kDone);
  node.settle();
  EXPECT_THAT(
      reply,
      StartsWith("-ERR the script was stopped because it exceeded the memory limit of 64 MB"));
  EXPECT_EQ(other.take(), ":1\r\n:2\r\n");
  EXPECT_EQ(call({"EXISTS", "k"}), ":0\r\n");

  call({"MULTI"});
  call({"SET", "k", "1"});
  call({"EVAL", kHungry, "0"});
  EXPECT_THAT(call({"EXEC"}),
              StartsWith("-EXECABORT Transaction discarded because of: the script"));
  EXPECT_EQ(call({"EXISTS", "k"}), ":0\r\n");
}

// No part of the transaction has taken effect, so the client still uses its old database.
TEST_F(ScriptsInTheLog, ThatAreStoppedChooseNoDatabase) {
  for (const Words& words : {Words{"MULTI"}, Words{"SELECT", "5"}, Words{"EVAL", kHungry, "0"}}) {
    call(words);
  }
  EXPECT_THAT(call({"EXEC"}), StartsWith("-EXECABORT "));
  EXPECT_EQ(call({"SET", "k", "1"}), "+OK\r\n");
  EXPECT_EQ(keys(), 1u);

  for (const Words& words :
       {Words{"MULTI"}, Words{"SELECT", "5"}, Words{"EVAL", "return 1", "0"}}) {
    call(words);
  }
  EXPECT_EQ(call({"EXEC"}), "*2\r\n+OK\r\n:1\r\n");
  EXPECT_EQ(call({"GET", "k"}), "$-1\r\n");
}

TEST_F(ScriptsInTheLog, CanNotFillTheMemoryWithErrorCodes) {
  for (int i = 0; i < 300; ++i) eval("return {err = 'CODE' .. ARGV[1]}", {"0", std::to_string(i)});
  eval("return {err = ('X'):rep(1000000)}");
  EXPECT_LE(node.replica().stats().errors.size(), 130u);
  EXPECT_LT(node.replica().stats().errors.rbegin()->first.size(), 100u);
}

TEST_F(ScriptsInTheLog, AreCountedUnderCodesThatMonitoringCanRead) {
  eval("return {err = 'Fehl\\228r:x no'}");
  EXPECT_TRUE(node.replica().stats().errors.contains("Fehl_r_x"));
}

// As in Redis: an error does not undo the script's writes. They are undone only if the script is
// stopped.
TEST_F(ScriptsInTheLog, KeepWhatTheyWroteBeforeAnError) {
  EXPECT_THAT(eval("redis.call('SET', 'k', 1) error('no')"), StartsWith("-ERR user_script:1: no"));
  EXPECT_EQ(call({"GET", "k"}), "$1\r\n1\r\n");
}

TEST_F(ScriptsInTheLog, AreKnownByTheirSha1AfterARestartAndFromASnapshot) {
  EXPECT_THAT(call({"EVALSHA", std::string(40, 'a'), "0"}), StartsWith("-NOSCRIPT "));
  const std::string loaded = call({"SCRIPT", "LOAD", kIncrement});
  const std::string sha = loaded.substr(5, 40);
  eval("return 7");
  EXPECT_EQ(call({"SCRIPT", "EXISTS", sha, lua::sha1_hex("return 7"), "other"}),
            "*3\r\n:1\r\n:1\r\n:0\r\n");
  EXPECT_EQ(node.replica().state().scripts().count(), 2u);
  for (const bool with_snapshot : {false, true}) {
    if (with_snapshot) {
      node.replica().dataset().request_snapshot();
      node.settle();
    }
    client.close();
    const server::StartPoint start = node.restart();
    EXPECT_EQ(start.snapshot.index != 0, with_snapshot);
    if (with_snapshot) {
      auto state = node.read_snapshot(start.snapshot);
      ASSERT_TRUE(state.has_value()) << state.error();
      node.replica().loaded(std::move(*state));
    }
    node.become_leader();
    Client again(node);
    EXPECT_THAT(call_by(again, {"EVALSHA", sha, "1", "k"}), StartsWith(":"));
    EXPECT_EQ(node.replica().state().scripts().count(), 2u);
  }
}

TEST_F(ScriptsInTheLog, ThatAreLoadedMayFollowAtOnce) {
  const std::string sha = lua::sha1_hex("return 5");
  for (const Words& words : {Words{"SCRIPT", "LOAD", "return 5"}, Words{"EVALSHA", sha, "0"},
                             Words{"SCRIPT", "FLUSH"}, Words{"EVALSHA", sha, "0"}}) {
    ASSERT_EQ(send(client, words), server::Execution::kDone);
  }
  node.settle();
  EXPECT_THAT(client.take(), testing::MatchesRegex("\\$40\r\n.*\r\n:5\r\n\\+OK\r\n-NOSCRIPT .*"));
}

TEST_F(ScriptsInTheLog, AreNoticedByWatchingClients) {
  Client other(node);
  call({"WATCH", "k"});
  call_by(other, {"EVAL", kIncrement, "1", "k"});
  call({"MULTI"});
  call({"SET", "k", "mine"});
  EXPECT_EQ(call({"EXEC"}), "*-1\r\n");

  // A script that is not committed yet when EXEC arrives.
  call({"WATCH", "k"});
  call({"MULTI"});
  call({"SET", "k", "mine"});
  ASSERT_EQ(send(other, {"EVAL", kIncrement, "1", "k"}), server::Execution::kDone);
  EXPECT_EQ(call({"EXEC"}), "*-1\r\n");
  call({"WATCH", "k"});
  call({"MULTI"});
  call({"SET", "k", "mine"});
  ASSERT_EQ(send(other, {"EVAL", kIncrement, "1", "another"}), server::Execution::kDone);
  EXPECT_EQ(call({"EXEC"}), "*1\r\n+OK\r\n");
}

TEST_F(ScriptsInTheLog, ServeClientsThatWait) {
  Client other(node);
  ASSERT_EQ(send(other, {"BLPOP", "q", "0"}), server::Execution::kWait);
  node.settle();
  EXPECT_EQ(eval("return redis.call('RPUSH', 'q', 'x')"), ":1\r\n");
  EXPECT_TRUE(other.may_resume_called());
  EXPECT_EQ(call_by(other, {"BLPOP", "q", "0"}), "*2\r\n$1\r\nq\r\n$1\r\nx\r\n");
}

TEST_F(ScriptsInTheLog, HaveAnUnknownOutcomeWhenLeadershipIsLost) {
  node.silence_followers();
  ASSERT_EQ(send(client, {"EVAL", kIncrement, "1", "k"}), server::Execution::kDone);
  node.turn();
  ASSERT_EQ(send(client, {"EVAL", kIncrement, "1", "k"}), server::Execution::kDone);
  node.depose();
  node.settle();
  EXPECT_THAT(client.take(), testing::MatchesRegex("-UNKNOWN .*\r\n-MOVED .*\r\n"));
}

TEST_F(ScriptsInTheLog, DoNotPublishInASession) {
  const std::string opened = call({"RAFT.SESSION", "OPEN"});
  const std::string id = opened.substr(1, opened.size() - 3);
  EXPECT_THAT(call({"RAFT.ONCE", id, "1", "EVAL", "return redis.call('PUBLISH', 'c', 'm')", "0"}),
              StartsWith("-ERR a script cannot publish messages inside RAFT.ONCE"));
}

TEST_F(ScriptsInTheLog, AreExecutedOnceInASession) {
  const std::string opened = call({"RAFT.SESSION", "OPEN"});
  const std::string id = opened.substr(1, opened.size() - 3);
  const std::string_view script =
      "redis.call('RPUSH', 'q', 'x') return {redis.call('INCR', KEYS[1]), {double = 1.5}}";
  const Words once = {"RAFT.ONCE", id, "1", "EVAL", script, "1", "k"};
  // Also if both arrive in the same turn.
  for (int i = 0; i < 2; ++i) ASSERT_EQ(send(client, once), server::Execution::kDone);
  ASSERT_EQ(send(client, {"INCR", "k"}), server::Execution::kDone);
  node.settle();
  const std::string first = "*2\r\n:1\r\n$3\r\n1.5\r\n";
  EXPECT_EQ(client.take(), first + first + ":2\r\n");
  EXPECT_EQ(call(once), first);
  EXPECT_EQ(call({"LLEN", "q"}), ":1\r\n");

  Client waits(node);
  ASSERT_EQ(send(waits, {"BLPOP", "other", "0"}), server::Execution::kWait);
  EXPECT_EQ(call({"RAFT.ONCE", id, "2", "EVAL", "return redis.call('RPUSH', 'other', 'x')", "0"}),
            ":1\r\n");
  EXPECT_TRUE(waits.may_resume_called());
  for (int attempt = 0; attempt < 2; ++attempt) {
    call({"MULTI"});
    call({"RAFT.ONCE", id, "3", "EVAL", kIncrement, "1", "n"});
    EXPECT_EQ(call({"EXEC"}), "*1\r\n:1\r\n");
  }
}

TEST_F(ScriptsInTheLog, AreRefusedByAFullDiskOnlyWhenTheyArrive) {
  ASSERT_EQ(send(client, {"EVAL", kIncrement, "1", "k"}), server::Execution::kDone);
  node.fill_disk(true);
  node.settle();
  EXPECT_EQ(client.take(), ":1\r\n");
  EXPECT_THAT(eval(kIncrement, {"1", "k"}), StartsWith("-MISCONF "));
}

TEST_F(ScriptsInTheLog, ThatOnlyReadSeeKeysExpire) {
  call({"SET", "k", "v", "PX", "1000"});
  EXPECT_EQ(eval("return redis.call('EXISTS', 'k')"), ":1\r\n");
  for (int i = 0; i < 21; ++i) {
    node.pass_ms(50);
    node.settle();
  }
  EXPECT_EQ(eval("return redis.call('EXISTS', 'k')"), ":0\r\n");
}

TEST(ScriptCalls, DoNotBlock) {
  test::OneNode node;
  test::Client client(node);
  client.call("XGROUP CREATE s block 0 MKSTREAM");
  const std::string script = "EVAL return(redis.call(unpack(ARGV))) 0 ";
  EXPECT_EQ(client.call(script + "XREADGROUP GROUP block c STREAMS s >"), "$-1\r\n");
  EXPECT_EQ(client.call(script + "XREADGROUP GROUP block c BLOCK 0 STREAMS s >"), "$-1\r\n");
  EXPECT_EQ(client.call(script + "WAIT 5 0"), ":0\r\n");
  EXPECT_EQ(client.call(script + "WAITAOF 1 5 0"), "*2\r\n:1\r\n:0\r\n");
}

TEST(Scripts, HaveTheNamesOfNewerServers) {
  test::OneNode node;
  test::Client client(node);
  EXPECT_EQ(client.call("EVAL return(server.call('INCR','n')) 0"), ":1\r\n");
  EXPECT_EQ(client.call("EVAL return(os.clock()>=0) 0"), ":1\r\n");
}

TEST(ScriptShow, ReturnsTheSource) {
  test::OneNode node;
  test::Client client(node);
  const std::string sha = client.call("SCRIPT LOAD return(1)").substr(5, 40);
  EXPECT_EQ(client.call("SCRIPT SHOW " + sha), "$9\r\nreturn(1)\r\n");
  EXPECT_EQ(client.call("SCRIPT SHOW 0"), "-NOSCRIPT No matching script.\r\n");
}

}  // namespace
}  // namespace raftkv
