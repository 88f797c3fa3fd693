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
  server::ScriptRunner& scripts() { return node.replica().executor().scripts(); }
  // Sends a command whose script pauses, and does not end within a few turns.
  void begin_command(const Words& words, int turns = 5) {
    paused.assign(words.begin(), words.end());
    ASSERT_EQ(send(client, words), Execution::kWait);
    run_turns(turns);
    ASSERT_NE(scripts().running(), nullptr);
  }
  void begin(std::string_view script) { begin_command({"EVAL", script, "0"}); }
  // Lets that command end, and returns its reply.
  std::string finish() {
    node.settle();
    EXPECT_TRUE(client.may_resume_called());
    EXPECT_EQ(send(client, Words(paused.begin(), paused.end())), Execution::kDone);
    return client.take();
  }
  std::string kill() {
    scripts().kill();
    return finish();
  }
  // In short steps, so that the node remains the leader.
  void run_until_busy() {
    for (int i = 0; i < 60; ++i) {
      node.pass_ms(100);
      run_turns(1);
    }
  }

  void listen() {
    node.replica().pub_sub().subscriptions().add(other.session(), server::ChannelKind::kPattern,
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
  std::vector<std::string> paused;
};

TEST_F(LongScripts, AreAnsweredLikeOthers) {
  begin(kLong);
  EXPECT_EQ(client.take(), "");
  EXPECT_EQ(finish(), ":20000000\r\n");
  EXPECT_EQ(scripts().running(), nullptr);
  EXPECT_EQ(call(client, {"GET", "k"}), "$1\r\n2\r\n");
}

TEST_F(LongScripts, LetOthersBeAnsweredWithoutData) {
  begin(kLong);
  EXPECT_EQ(send(other, {"PING"}), Execution::kDone);
  EXPECT_EQ(other.take(), "+PONG\r\n");
  EXPECT_FALSE(other.send("GET k"));
  run_turns();
  EXPECT_FALSE(other.may_resume_called());
  finish();
  EXPECT_TRUE(other.may_resume_called());
  EXPECT_EQ(other.call("GET k"), "$1\r\n2\r\n");
}

TEST_F(LongScripts, ThatAreKilledHaveChangedNothing) {
  begin(kEndless);
  EXPECT_THAT(kill(), StartsWith("-ERR Script killed by user with SCRIPT KILL"));
  EXPECT_EQ(call(client, {"EXISTS", "k"}), ":0\r\n");
  EXPECT_EQ(call(client, {"EVAL", "return 5", "0"}), ":5\r\n");
}

// Some libraries send all commands of a program over one connection.
TEST_F(LongScripts, CanBeKilledOverAConnectionThatWaitsForThem) {
  begin(kEndless);
  ASSERT_FALSE(other.send("SET k 1"));
  run_until_busy();
  EXPECT_TRUE(other.may_resume_called());
  EXPECT_TRUE(other.send("SET k 1"));
  EXPECT_THAT(other.take(), StartsWith("-BUSY"));
  for (const char* command : {"SCRIPT KILL", "FUNCTION KILL"}) {
    EXPECT_TRUE(other.send(command));
    EXPECT_THAT(other.take(), StartsWith("-NOTBUSY")) << "the fake host has answered";
  }
}

TEST_F(LongScripts, EndATransactionWhenTheyAreKilled) {
  call(client, {"MULTI"});
  call(client, {"SET", "k", "1"});
  call(client, {"EVAL", kEndless, "0"});
  begin_command({"EXEC"});
  EXPECT_THAT(kill(), StartsWith("-EXECABORT Transaction discarded because of: "));
  EXPECT_EQ(call(client, {"EXISTS", "k"}), ":0\r\n");
}

TEST_F(LongScripts, ThatAreKilledLetTheirTransactionPublishNothing) {
  listen();
  call(client, {"MULTI"});
  call(client, {"PUBLISH", "news", "done"});
  call(client, {"EVAL", kEndless, "0"});
  begin_command({"EXEC"});
  EXPECT_THAT(kill(), StartsWith("-EXECABORT"));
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
  EXPECT_THAT(call(client, {"SCRIPT", "DEBUG", "YES"}),
              StartsWith("-ERR the script debugger is not supported"));
  EXPECT_THAT(call(client, {"SCRIPT", "DEBUG", "maybe"}), StartsWith("-ERR Use SCRIPT DEBUG"));
}

TEST_F(LongScripts, MayBeManyShortOnesOfATransaction) {
  const auto exec = [this] {
    call(client, {"MULTI"});
    for (int i = 0; i < 100; ++i) {
      call(client, {"EVAL", "for i = 1, 100000 do end return redis.call('INCR', 'k')", "0"});
    }
    begin_command({"EXEC"}, 3);
  };
  exec();
  EXPECT_THAT(kill(), StartsWith("-EXECABORT Transaction discarded because of: Script kil"));
  EXPECT_EQ(call(client, {"EXISTS", "k"}), ":0\r\n");
  exec();
  EXPECT_THAT(finish(), testing::EndsWith(":99\r\n:100\r\n"));
}

TEST_F(LongScripts, PauseWhileTheyAreCompiled) {
  const std::string source = "return 5 --" + std::string(1'000'000, 'x');
  begin_command({"SCRIPT", "LOAD", source}, 0);
  EXPECT_THAT(finish(), StartsWith("$40\r\n"));
  EXPECT_EQ(call(client, {"EVAL", source, "0"}), ":5\r\n");
}

TEST_F(LongScripts, LetBlockedClientsWaitUntilTheirTimeout) {
  Client patient(node);
  ASSERT_FALSE(other.send("BLPOP q 6.1"));
  ASSERT_FALSE(patient.send("BLPOP q 0"));
  begin(kEndless);
  run_until_busy();
  EXPECT_TRUE(other.session().awaits_element());
  node.pass_ms(100);
  run_turns();
  EXPECT_TRUE(other.send("BLPOP q 6.1"));
  EXPECT_EQ(other.take(), "*-1\r\n");
  EXPECT_TRUE(patient.session().awaits_element());
}

TEST_F(LongScripts, HoldUpAWatchOnlyUntilTheNodeIsBusy) {
  begin(kEndless);
  EXPECT_FALSE(other.send("WATCH unrelated"));
  run_until_busy();
  EXPECT_TRUE(other.may_resume_called());
  EXPECT_TRUE(other.send("WATCH unrelated"));
  EXPECT_EQ(other.take(), "+OK\r\n");
  EXPECT_TRUE(other.session().watched_key_changed());
  kill();
}

TEST_F(LongScripts, AreNotWaitedForWithoutEnd) {
  begin(kEndless);
  run_until_busy();
  for (const char* word : {"GET k", "PING", "EVAL return(1) 0"}) {
    EXPECT_TRUE(other.send(word));
    EXPECT_THAT(other.take(), StartsWith("-BUSY Redis is busy running a script.")) << word;
  }
  EXPECT_TRUE(other.send("MULTI"));
  EXPECT_EQ(other.take(), "+OK\r\n");
  kill();
}

// Connections run in the order in which they are resumed.
TEST_F(LongScripts, ResumeWaitingClientsInTheTurnInWhichTheyEnd) {
  begin(kLong);
  ASSERT_FALSE(other.send("APPEND a 1"));
  while (!client.may_resume_called()) run_turns(1);
  EXPECT_TRUE(other.may_resume_called());
}

TEST_F(LongScripts, EndWithTheLeadership) {
  begin(kEndless);
  ASSERT_FALSE(other.send("GET k"));
  node.depose();
  EXPECT_THAT(finish(), StartsWith("-MOVED "));
  EXPECT_TRUE(other.may_resume_called());
  EXPECT_THAT(other.call("GET k"), StartsWith("-MOVED "));
  EXPECT_EQ(scripts().running(), nullptr);
  EXPECT_EQ(node.replica().state().keyspace().size(), 0u);
}

TEST_F(LongScripts, ContinueWhileOtherEntriesAreCommitted) {
  ASSERT_TRUE(other.send("SET before 1"));
  begin(kLong);
  EXPECT_EQ(other.take(), "+OK\r\n");
  const raft::MemberChange change{.kind = raft::MemberChange::Kind::kAddLearner, .id = 4};
  ASSERT_TRUE(node.replica().leadership().change_members(change).has_value());
  EXPECT_EQ(finish(), ":20000000\r\n");
  EXPECT_EQ(call(client, {"GET", "k"}), "$1\r\n2\r\n");
}

TEST_F(LongScripts, EndWithTheNode) {
  begin(kEndless);
}

TEST_F(LongScripts, ContinueIfTheirClientDisconnects) {
  begin(kLong);
  client.close();
  node.settle();
  EXPECT_EQ(other.call("GET k"), "$1\r\n2\r\n");
}

TEST_F(LongScripts, LeaveNothingOfAConnectionThatClosesInTheirTransaction) {
  server::Tracking& tracking = node.replica().observers().tracking();
  client.session().state().tracker = tracking.start(0, client.session(), {}, nullptr, {});
  for (const char* command : {"HELLO 3", "WATCH w", "MULTI"}) client.call(command);
  call(client, {"EVAL", kLong, "0"});
  for (const char* command : {"GET k", "INCR k"}) client.call(command);
  begin_command({"EXEC"});
  client.close();
  node.settle();
  EXPECT_EQ(other.call("INCR k"), ":4\r\n");
  EXPECT_FALSE(tracking.active());
  EXPECT_TRUE(node.replica().observers().watches().empty());
}

TEST_F(LongScripts, OfAClosedConnectionEndWithTheLeadership) {
  begin(kEndless);
  client.close();
  node.depose();
  node.settle();
  EXPECT_EQ(scripts().running(), nullptr);
  EXPECT_EQ(node.replica().state().keyspace().size(), 0u);
}

TEST_F(LongScripts, OfAClosedConnectionPublishOnlyAfterItsEarlierWrites) {
  const std::string_view script = "for i = 1, 20000000 do end redis.call('PUBLISH', 'news', 'x')";
  call(client, {"SCRIPT", "LOAD", script});
  listen();
  node.stop_followers_disks();
  ASSERT_TRUE(client.send("SET k 1"));
  begin(script);
  client.close();
  node.settle();
  EXPECT_EQ(other.take(), "");
  node.wake_followers();
  for (int i = 0; i < 4; ++i) {
    node.pass_ms(50);
    node.settle();
  }
  EXPECT_THAT(other.take(), testing::HasSubstr("news"));
}

TEST_F(LongScripts, ThatAreKilledSendNoEventAndServeNoBlockedClient) {
  Client blocked(node);
  Client watcher(node);
  call(client, {"CONFIG", "SET", "notify-keyspace-events", "KEA"});
  listen();
  ASSERT_FALSE(blocked.send("BLPOP q 0"));
  watcher.call("WATCH q");
  begin("redis.call('RPUSH', 'q', 'job') redis.call('PUBLISH', 'news', 'x') while true do end");
  EXPECT_THAT(kill(), StartsWith("-ERR Script killed"));
  EXPECT_EQ(client.call("SET unrelated 1"), "+OK\r\n");
  const std::string heard = other.take();
  EXPECT_THAT(heard, testing::HasSubstr("unrelated"));
  EXPECT_THAT(heard, testing::Not(testing::ContainsRegex("rpush|news")));
  EXPECT_TRUE(blocked.session().awaits_element());
  EXPECT_FALSE(watcher.session().watched_key_changed());
}

TEST_F(LongScripts, ThatAreKilledUseUpNoNumberOfTheirSession) {
  const std::string opened = client.call("RAFT.SESSION OPEN");
  const std::string id = opened.substr(1, opened.size() - 3);
  begin_command({"RAFT.ONCE", id, "1", "EVAL", kEndless, "0"});
  EXPECT_THAT(kill(), StartsWith("-ERR Script killed"));
  EXPECT_EQ(client.call("RAFT.ONCE " + id + " 1 INCR k"), ":1\r\n");
}

TEST_F(LongScripts, RunNoCommandAfterTheyAreKilled) {
  begin(kEndless);
  const uint64_t calls = node.replica().stats().commands.at("incr").calls;
  EXPECT_THAT(kill(), StartsWith("-ERR Script killed"));
  EXPECT_EQ(node.replica().stats().commands.at("incr").calls, calls);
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
