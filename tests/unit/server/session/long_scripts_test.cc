// Scripts that take longer than a turn may last: the node goes on meanwhile, and other clients can
// stop them.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "tests/support/one_node.h"

namespace raftkv::test {
namespace {

using server::Execution;
using testing::StartsWith;
using Words = std::vector<std::string_view>;

class LongScripts : public testing::Test {
 protected:
  static Execution send(Client& from, const Words& words) { return from.session().execute(words); }
  std::string call(Client& from, const Words& words) {
    while (send(from, words) != Execution::kDone) node.settle();
    node.settle();
    return from.take();
  }
  // Runs so many turns, each with a slice of the script.
  void run_turns(int turns = 5) {
    for (; turns > 0; --turns) {
      node.turn();
      node.finish_writes();
      node.deliver_answers();
    }
  }
  void begin(std::string_view script) {
    ASSERT_EQ(send(client, {"EVAL", script, "0"}), Execution::kDone);
    run_turns();
    ASSERT_NE(node.replica().scripts().running_script(), nullptr);
  }

  void listen() {
    node.replica().effects().subscriptions().add(other.session(), server::ChannelKind::kPattern,
                                                 "*");
  }

  // In these tests an instruction counts as 10 ns, and a slice lasts 10 ms.
  static constexpr std::string_view kLong =
      "redis.call('SET', 'k', 1) local n = 0 for i = 1, 20000000 do n = n + 1 end "
      "redis.call('INCR', 'k') return n";
  static constexpr std::string_view kEndless =
      "redis.call('SET', 'k', 1) while true do pcall(redis.call, 'INCR', 'k') end";

  OneNode node{{}, 3};
  Client client{node};
  Client other{node};
};

TEST_F(LongScripts, AreAnsweredLikeOthers) {
  begin(kLong);
  EXPECT_EQ(client.take(), "");
  node.settle();
  EXPECT_EQ(client.take(), ":20000000\r\n");
  EXPECT_EQ(node.replica().scripts().running_script(), nullptr);
  EXPECT_EQ(call(client, {"GET", "k"}), "$1\r\n2\r\n");
}

TEST_F(LongScripts, LetOthersBeAnsweredWithoutData) {
  begin(kLong);
  EXPECT_EQ(send(other, {"PING"}), Execution::kDone);
  EXPECT_EQ(other.take(), "+PONG\r\n");
  EXPECT_EQ(send(other, {"GET", "k"}), Execution::kDone);
  run_turns();
  EXPECT_EQ(other.take(), "");
  node.settle();
  EXPECT_EQ(other.take(), "$-1\r\n");  // the read came before the script's writes took effect
}

TEST_F(LongScripts, ThatAreKilledHaveChangedNothing) {
  begin(kEndless);
  node.replica().scripts().kill_script();
  node.settle();
  EXPECT_THAT(client.take(), StartsWith("-ERR Script killed by user with SCRIPT KILL"));
  EXPECT_EQ(call(client, {"EXISTS", "k"}), ":0\r\n");
  EXPECT_EQ(call(client, {"EVAL", "return 5", "0"}), ":5\r\n");
}

// Some libraries send all commands of a program over one connection.
TEST_F(LongScripts, CanBeKilledOverAConnectionThatWaitsForThem) {
  begin(kEndless);
  ASSERT_EQ(send(other, {"SET", "k", "1"}), Execution::kDone);
  EXPECT_EQ(send(other, {"SCRIPT", "KILL"}), Execution::kDone);
  EXPECT_EQ(send(other, {"FUNCTION", "KILL"}), Execution::kDone);
}

TEST_F(LongScripts, EndATransactionWhenTheyAreKilled) {
  call(client, {"MULTI"});
  call(client, {"SET", "k", "1"});
  call(client, {"EVAL", kEndless, "0"});
  ASSERT_EQ(send(client, {"EXEC"}), Execution::kDone);
  run_turns();
  node.replica().scripts().kill_script();
  node.settle();
  EXPECT_THAT(client.take(), StartsWith("-EXECABORT Transaction discarded because of: "));
  EXPECT_EQ(call(client, {"EXISTS", "k"}), ":0\r\n");
}

TEST_F(LongScripts, ThatAreKilledLetTheirTransactionPublishNothing) {
  listen();
  call(client, {"MULTI"});
  call(client, {"PUBLISH", "news", "done"});
  call(client, {"EVAL", kEndless, "0"});
  ASSERT_EQ(send(client, {"EXEC"}), Execution::kDone);
  run_turns();
  node.replica().scripts().kill_script();
  node.settle();
  EXPECT_THAT(client.take(), StartsWith("-EXECABORT"));
  EXPECT_EQ(other.take(), "");
}

TEST_F(LongScripts, PublishInTheOrderOfTheirTransaction) {
  listen();
  call(client, {"MULTI"});
  call(client, {"EVAL", "redis.call('PUBLISH', 'news', 'first')", "0"});
  call(client, {"PUBLISH", "news", "second"});
  call(client, {"EXEC"});
  EXPECT_THAT(other.take(),
              testing::AllOf(testing::HasSubstr("first"), testing::EndsWith("second\r\n")));
}

TEST_F(LongScripts, HaveNoDebugger) {
  EXPECT_EQ(call(client, {"SCRIPT", "DEBUG", "no"}), "+OK\r\n");
  EXPECT_THAT(call(client, {"SCRIPT", "DEBUG", "YES"}), StartsWith("-ERR RaftKV has no debugger"));
  EXPECT_THAT(call(client, {"SCRIPT", "DEBUG", "maybe"}), StartsWith("-ERR Use SCRIPT DEBUG"));
}

TEST_F(LongScripts, MayBeManyShortOnesOfATransaction) {
  const auto exec = [this] {
    call(client, {"MULTI"});
    for (int i = 0; i < 100; ++i) {
      call(client, {"EVAL", "for i = 1, 100000 do end return redis.call('INCR', 'k')", "0"});
    }
    ASSERT_EQ(send(client, {"EXEC"}), Execution::kDone);
    run_turns(3);
    ASSERT_NE(node.replica().scripts().running_script(), nullptr);
  };
  exec();
  node.replica().scripts().kill_script();
  node.settle();
  EXPECT_THAT(client.take(), StartsWith("-EXECABORT Transaction discarded because of: Script kil"));
  EXPECT_EQ(call(client, {"EXISTS", "k"}), ":0\r\n");
  exec();
  node.settle();
  EXPECT_THAT(client.take(), testing::EndsWith(":99\r\n:100\r\n"));
}

TEST_F(LongScripts, PauseWhileTheyAreCompiled) {
  const std::string source = "return 5 --" + std::string(1'000'000, 'x');
  ASSERT_EQ(send(client, {"SCRIPT", "LOAD", source}), Execution::kDone);
  run_turns(2);
  ASSERT_NE(node.replica().scripts().running_script(), nullptr);
  node.settle();
  EXPECT_THAT(client.take(), StartsWith("$40\r\n"));
  EXPECT_EQ(call(client, {"EVAL", source, "0"}), ":5\r\n");
}

TEST_F(LongScripts, SendNoBlockedClientAwayBeforeItsTimeout) {
  Client patient(node);
  for (int i = 0; i < 2; ++i) {
    ASSERT_FALSE(other.send("BLPOP q 6"));
    ASSERT_FALSE(patient.send("BLPOP q 0"));
    node.settle();
  }
  begin(kEndless);
  for (int i = 0; i < 61; ++i) {
    node.pass_ms(100);
    run_turns(1);
  }
  EXPECT_TRUE(other.send("BLPOP q 6"));
  EXPECT_THAT(other.take(), StartsWith("-BUSY"));
  run_turns(1);
  EXPECT_FALSE(patient.send("BLPOP q 0"));
  node.replica().scripts().kill_script();
  node.settle();
}

TEST_F(LongScripts, HoldUpAWatchOnlyUntilTheNodeIsBusy) {
  begin(kEndless);
  EXPECT_FALSE(other.send("WATCH unrelated"));
  for (int i = 0; i < 60; ++i) {
    node.pass_ms(100);
    run_turns(1);
  }
  EXPECT_TRUE(other.may_resume_called());
  EXPECT_TRUE(other.send("WATCH unrelated"));
  EXPECT_EQ(other.take(), "+OK\r\n");
  EXPECT_TRUE(other.session().watch_broken());
  node.replica().scripts().kill_script();
  node.settle();
}

TEST_F(LongScripts, AreNotWaitedForWithoutEnd) {
  begin(kEndless);
  for (int i = 0; i < 60; ++i) {  // in short steps, so that the node remains the leader
    node.pass_ms(100);
    run_turns(1);
  }
  for (const char* word : {"GET k", "PING", "EVAL return(1) 0"}) {
    EXPECT_TRUE(other.send(word));
    EXPECT_THAT(other.take(), StartsWith("-BUSY Redis is busy running a script.")) << word;
  }
  EXPECT_TRUE(other.send("MULTI"));
  EXPECT_EQ(other.take(), "+OK\r\n");
  node.replica().scripts().kill_script();
  node.settle();
}

TEST_F(LongScripts, LetOthersHaveTheDatasetBetweenThem) {
  constexpr std::string_view kReadsOnly = "for i = 1, 20000000 do end";
  begin(kReadsOnly);
  ASSERT_EQ(send(client, {"EVAL", kReadsOnly, "0"}), Execution::kDone);
  ASSERT_FALSE(other.send("APPEND a 1"));
  while (!other.may_resume_called()) run_turns(1);
  EXPECT_TRUE(node.replica().batches().scripts_wait()) << "both scripts have run first";
  node.settle();
}

TEST_F(LongScripts, EndWithTheLeadership) {
  begin(kEndless);
  ASSERT_EQ(send(other, {"GET", "k"}), Execution::kDone);
  node.depose();
  node.settle();
  EXPECT_THAT(client.take(), StartsWith("-MOVED "));
  EXPECT_THAT(other.take(), StartsWith("-MOVED "));
  EXPECT_EQ(node.replica().scripts().running_script(), nullptr);
  EXPECT_EQ(node.replica().state().keyspace().size(), 0u);
}

TEST_F(LongScripts, RunAgainIfSomethingElseHasEnteredTheLog) {
  begin(kLong);
  const raft::MemberChange change{.kind = raft::MemberChange::Kind::kAddLearner, .id = 4};
  ASSERT_TRUE(node.replica().leadership().change_members(change).has_value());
  node.settle();
  EXPECT_EQ(client.take(), ":20000000\r\n");
  EXPECT_EQ(call(client, {"GET", "k"}), "$1\r\n2\r\n");
}

TEST_F(LongScripts, EndWithTheNode) {
  begin(kEndless);
}

TEST_F(LongScripts, RunALongCommandBesideTheLoop) {
  call(client, {"SET", "key", "1"});
  send(client,
       {"EVAL", "redis.call('INCR', 'key') return redis.call('SCAN', 0, 'COUNT', 100000)[2]", "0"});
  run_turns(3);
  EXPECT_TRUE(node.replica().state().lent());
  node.settle();
  EXPECT_EQ(client.take(), "*1\r\n$3\r\nkey\r\n");
  EXPECT_EQ(call(client, {"GET", "key"}), "$1\r\n2\r\n");
}

TEST_F(LongScripts, LeaveNoTraceIfLeadershipEndsInALongCommand) {
  send(client, {"EVAL", "return redis.call('SETRANGE', 'k', 60000000, 'x')", "0"});
  run_turns(3);
  node.depose();
  node.settle();
  EXPECT_THAT(client.take(), StartsWith("-MOVED"));
  EXPECT_EQ(node.replica().state().keyspace().size(), 0U);
}

TEST_F(LongScripts, BeginNoLongCommandAfterTheyAreKilled) {
  call(client, {"SETRANGE", "k", "60000000", "x"});
  begin("for i = 1, 20 do redis.call('BITCOUNT', 'k') end");
  node.replica().scripts().kill_script();
  node.settle();
  EXPECT_THAT(client.take(), StartsWith("-ERR Script killed"));
  EXPECT_LE(node.replica().counter().stats().commands.at("bitcount").calls, 3U);
}

TEST_F(LongScripts, SeeALongWriteOfTheirBatch) {
  send(client, {"SETRANGE", "k", "60000000", "x"});
  EXPECT_EQ(call(client, {"EVAL", "return redis.call('STRLEN', 'k')", "0"}),
            ":60000001\r\n:60000001\r\n");
}

TEST_F(LongScripts, DoNotRunForAClientThatLeavesItsRepliesUnread) {
  client.session().output().text().append(size_t{129} << 20, 'x');
  send(client, {"EVAL", "redis.call('SET', 'k', 1)", "0"});
  node.settle();
  EXPECT_TRUE(client.session().output().text().ends_with("wait to be read\r\n"));
  EXPECT_EQ(other.call("EXISTS k"), ":0\r\n");
}

TEST(ScriptLimits, HoldForMessagesForKeptRepliesAndForWholeTransactions) {
  server::ReplicaOptions options;
  options.command_bytes_max = 1000;
  OneNode node(options);
  Client client(node);
  const auto refused = testing::HasSubstr("--max_entry_bytes");
  const std::string publish = "redis.call('PUBLISH','c',('x'):rep(600));";
  EXPECT_THAT(client.call("EVAL " + publish + publish + " 0"), refused);
  const std::string write = "EVAL redis.call('SET','k',('x'):rep(600));return(('x'):rep(600)) 0";
  EXPECT_THAT(
      client.call("RAFT.ONCE " + client.call("RAFT.SESSION OPEN").substr(1) + " 1 " + write),
      refused);
  client.call("MULTI");
  client.call(write);
  client.call("SET other " + std::string(600, 'x'));
  EXPECT_THAT(client.call("EXEC"), refused);
  EXPECT_EQ(client.call("DBSIZE"), ":0\r\n");
}

}  // namespace
}  // namespace raftkv::test
