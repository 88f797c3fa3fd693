// Long commands run in another thread, to which the dataset is lent. Meanwhile the loop goes on.

#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "tests/support/one_node.h"

namespace raftkv::test {
namespace {

// With 3 steps, SET and EXISTS with two keys run in the other thread, but GET and INCR do not.
server::ReplicaOptions lending_from(uint64_t steps) {
  server::ReplicaOptions options;
  options.lent_steps_min = steps;
  return options;
}

class Lending : public ::testing::Test {
 protected:
  // Starts a long command, which does not end before finish().
  void begin(Client& sender, const std::string& command) {
    node.stop_worker();
    ASSERT_TRUE(sender.send(command));
    node.settle();
    ASSERT_TRUE(node.replica().state().lent());
  }
  void finish() {
    node.start_worker();
    node.settle();
  }

  OneNode node{lending_from(3), 3};
  Client client{node};
  Client other{node};
};

// The node follows and answers stale reads. Its other thread runs only when the test says so.
class LendingOnAFollower : public ::testing::Test {
 protected:
  LendingOnAFollower() {
    other.call("INCR a");
    node.depose();
    node.settle();
    node.stop_worker();
  }
  static server::ReplicaOptions options() {
    server::ReplicaOptions options = lending_from(3);
    options.read_mode = server::ReadMode::kStale;
    options.precise_clock_ns = [] {
      static uint64_t clock_ns = 0;
      return clock_ns += 100'000;
    };
    return options;
  }

  OneNode node{options(), 3};
  Client client{node};
  Client other{node};
};

TEST_F(Lending, ALongReadIsAnsweredWhenTheDatasetIsBack) {
  client.call("INCR a");
  begin(client, "EXISTS a a");
  EXPECT_EQ(client.take(), "");
  finish();
  EXPECT_EQ(client.take(), ":2\r\n");
}

TEST(LendingOfReads, AReadThatWasShortWhenItCameIsMeasuredAgainAfterAWrite) {
  OneNode node{lending_from(30), 3};
  Client client{node};
  for (const char name : {'a', 'b', 'c'}) client.call("ZADD z 1 " + std::string(40'000, name));
  for (int i = 0; i < 200; ++i) client.call("ZADD z 1 first" + std::to_string(i));
  node.stop_worker();
  node.stop_followers_disks();
  for (int i = 0; i < 30; ++i) ASSERT_TRUE(client.send("ZADD z 5 later" + std::to_string(i)));
  node.settle();
  ASSERT_TRUE(client.send("ZRANGEBYSCORE z 5 5"));
  node.wake_followers();
  node.pass_ms(100);
  node.settle();
  EXPECT_TRUE(node.replica().state().lent());
  node.start_worker();
  node.settle();
  EXPECT_TRUE(client.take().contains("*30\r\n"));
}

TEST_F(Lending, ALongWriteIsAnsweredWhenTheDatasetIsBack) {
  begin(client, "SET a 1");
  EXPECT_EQ(client.take(), "");
  finish();
  EXPECT_EQ(client.take(), "+OK\r\n");
  EXPECT_EQ(client.call("GET a"), "$1\r\n1\r\n");
}

TEST_F(Lending, CommandsThatNeedNoDataAreAnsweredMeanwhile) {
  client.call("INCR a");
  begin(client, "EXISTS a a");
  EXPECT_TRUE(other.send("PING"));
  EXPECT_EQ(other.take(), "+PONG\r\n");
  EXPECT_EQ(node.replica().lender().state_facts().dataset.databases.front().keys, 1u);
  finish();
}

TEST_F(Lending, WritesEnterTheLogMeanwhileAndAreAppliedAfterwards) {
  begin(client, "SET a 1");
  const raft::Index last = node.replica().node().last_index();
  EXPECT_TRUE(other.send("INCR a"));
  node.settle();
  EXPECT_EQ(node.replica().node().commit_index(), last + 1);
  EXPECT_EQ(other.take(), "");
  finish();
  EXPECT_EQ(other.take(), ":2\r\n");
}

TEST_F(Lending, RepliesKeepTheOrderOfTheirCommands) {
  client.call("SET a 5");
  node.stop_worker();
  ASSERT_TRUE(client.send("EXISTS a a"));
  ASSERT_TRUE(client.send("INCR a"));
  ASSERT_TRUE(client.send("EXISTS a a a"));
  node.settle();
  ASSERT_TRUE(client.send("PING"));
  EXPECT_EQ(client.take(), "");
  finish();
  EXPECT_EQ(client.take(), ":2\r\n:6\r\n:3\r\n+PONG\r\n");
}

TEST_F(Lending, ATransactionRunsBesideTheLoopAsAWhole) {
  client.call("MULTI");
  client.call("INCR a");
  client.call("SET b 7");
  client.call("GET b");
  begin(client, "EXEC");
  finish();
  EXPECT_EQ(client.take(), "*3\r\n:1\r\n+OK\r\n$1\r\n7\r\n");
}

TEST_F(Lending, WhoeverNeedsTheDatasetToBeAdmittedWaits) {
  client.call("SET a 1");
  begin(client, "EXISTS a a");
  EXPECT_FALSE(other.send("APPEND a 2"));  // admission needs the value's size
  EXPECT_FALSE(other.send("BLPOP l 0"));
  finish();
  EXPECT_EQ(other.call("APPEND a 2"), ":2\r\n");
}

TEST_F(Lending, ALeaderThatLosesItsOfficeSaysSoAtOnce) {
  client.call("SET a 1");
  begin(client, "SET a 2");
  ASSERT_TRUE(other.send("GET a"));
  node.depose();
  node.settle();
  EXPECT_EQ(client.take().substr(0, 9), "-UNKNOWN ");
  EXPECT_EQ(other.take().substr(0, 7), "-MOVED ");
  // The write still takes effect. The client does not get a second reply.
  finish();
  EXPECT_EQ(client.take(), "");
  data::Clock clock = data::Clock::at(0);
  const data::Entry* entry = node.replica().state().keyspace().find("a", clock);
  ASSERT_NE(entry, nullptr);
  EXPECT_EQ(data::Keyspace::integer_of(*entry), 2);
}

TEST_F(Lending, AReadThatIsRefusedIsNotAnsweredLater) {
  client.call("SET a 1");
  begin(client, "EXISTS a a");
  node.depose();
  node.settle();
  EXPECT_EQ(client.take().substr(0, 7), "-MOVED ");
  finish();
  EXPECT_EQ(client.take(), "");
}

TEST_F(Lending, AClientMayLeaveMeanwhile) {
  begin(client, "SET a 1");
  client.close();
  finish();
  EXPECT_EQ(other.call("GET a"), "$1\r\n1\r\n");
}

TEST_F(Lending, WhoWaitsForAnElementIsServedByALongPush) {
  ASSERT_FALSE(other.send("BLPOP l 0"));
  node.settle();
  ASSERT_TRUE(other.may_resume_called());
  ASSERT_FALSE(other.send("BLPOP l 0"));
  node.settle();
  ASSERT_FALSE(other.may_resume_called());
  client.call("RPUSH l x y");
  ASSERT_TRUE(other.may_resume_called());
  EXPECT_EQ(other.call("BLPOP l 0"), "*2\r\n$1\r\nl\r\n$1\r\nx\r\n");
}

TEST_F(Lending, ExpiryAndBackgroundWorkWaitForTheDataset) {
  client.call("SET a 1 PX 50");
  begin(client, "EXISTS a a");
  node.pass_ms(100);
  node.settle();
  EXPECT_TRUE(node.replica().state().lent());
  finish();
  EXPECT_EQ(client.take(), ":2\r\n");
  EXPECT_EQ(client.call("GET a"), "$-1\r\n");
}

TEST_F(Lending, AStaleReadIsNotTrackedUnlessTheClientOptsIn) {
  server::ReplicaOptions options = lending_from(3);
  options.read_mode = server::ReadMode::kStale;
  OneNode stale(options, 3);
  server::ClientState state;
  state.id = 7;
  state.protocol = resp::Protocol::kResp3;
  Client reader(stale, state);
  reader.session().state().tracker = stale.replica().effects().tracking().start(
      7, reader.session(), {.opt_in = true}, nullptr, {});
  EXPECT_EQ(reader.call("EXISTS k k"), ":0\r\n");
  Client(stale).call("INCR k");
  EXPECT_EQ(reader.take(), "");
}

TEST_F(Lending, AClientThatKeepsAStaleReadHearsWhatChangedBeforeItsReply) {
  server::ReplicaOptions options = lending_from(3);
  options.read_mode = server::ReadMode::kStale;
  OneNode stale(options, 3);
  server::ClientState state;
  state.id = 7;
  state.protocol = resp::Protocol::kResp3;
  Client reader(stale, state);
  Client writer(stale);
  reader.session().state().tracker =
      stale.replica().effects().tracking().start(7, reader.session(), {}, nullptr, {});
  writer.call("INCR k");
  stale.stop_worker();
  ASSERT_FALSE(reader.send("EXISTS k k"));  // to be sent again after may_resume()
  ASSERT_TRUE(writer.send("INCR k"));
  stale.settle();
  stale.start_worker();
  stale.settle();
  ASSERT_TRUE(reader.may_resume_called());
  EXPECT_EQ(reader.call("EXISTS k k"), ":2\r\n>2\r\n$10\r\ninvalidate\r\n*1\r\n$1\r\nk\r\n");
}

TEST_F(Lending, ACommandThatWaitsForTheDatasetRunsBetweenTwoLongWrites) {
  begin(client, "SET a 1");
  ASSERT_TRUE(client.send("SET a 2"));
  node.settle();
  ASSERT_FALSE(other.send("APPEND b 1"));
  ASSERT_TRUE(node.finish_work());
  node.turn();
  EXPECT_TRUE(other.may_resume_called());
  EXPECT_TRUE(other.send("APPEND b 1"));
  finish();
}

TEST_F(Lending, ACommandThatWaitsForTheDatasetRunsAmongLongWritesAndReads) {
  Client reader(node);
  begin(client, "SET a 1");
  for (int i = 0; i < 5; ++i) {
    ASSERT_TRUE(client.send("SET a 2"));
    ASSERT_TRUE(reader.send("EXISTS a a"));
    node.settle();
  }
  ASSERT_FALSE(other.send("APPEND b 1"));
  for (int loans = 0; loans < 2 && node.finish_work(); ++loans) node.turn();
  EXPECT_TRUE(other.may_resume_called());
  finish();
}

TEST_F(Lending, AScriptRunsBetweenTwoLongReads) {
  node.stop_worker();
  for (int i = 0; i < 3; ++i) ASSERT_TRUE(client.send("EXISTS a a"));
  node.settle();
  ASSERT_TRUE(other.send("EVAL return(1) 0"));
  ASSERT_TRUE(node.finish_work());
  node.turn();
  EXPECT_FALSE(node.replica().batches().scripts_wait());
  finish();
}

TEST_F(LendingOnAFollower, OthersComeBeforeTheNextLongReadOfAClient) {
  ASSERT_FALSE(client.send("EXISTS a a"));
  ASSERT_FALSE(other.send("GET a"));
  ASSERT_TRUE(node.finish_work());
  EXPECT_EQ(node.replica().turn_waits().take_ready(),
            (std::vector{&other.session(), &client.session()}));
}

TEST_F(Lending, DebugWaitsForTheDataset) {
  Client in_multi(node);
  in_multi.call("MULTI");
  in_multi.call("DEBUG OBJECT a");
  begin(client, "SET a 1");
  EXPECT_FALSE(other.send("DEBUG OBJECT a"));
  EXPECT_FALSE(in_multi.send("EXEC"));
  finish();
}

TEST_F(LendingOnAFollower, AClientThatKeepsAStaleReadHearsWhatAPartOfAnEntryChanged) {
  server::ClientState state;
  state.id = 7;
  state.protocol = resp::Protocol::kResp3;
  Client reader(node, state);
  reader.session().state().tracker =
      node.replica().effects().tracking().start(7, reader.session(), {}, nullptr, {});
  ASSERT_FALSE(reader.send("EXISTS a a"));
  std::string payload;
  server::append_command(payload, std::vector<std::string_view>{"DEL", "a"}, 0);
  for (int i = 0; i < 1000; ++i)
    server::append_command(payload, std::vector<std::string_view>{"INCR", "b"}, 0);
  node.follow_entry(node.now_ms() * 1000, payload);
  node.settle();
  ASSERT_TRUE(node.finish_work());
  node.turn();
  ASSERT_TRUE(node.replica().state().in_entry());
  ASSERT_TRUE(reader.send("EXISTS a a"));
  EXPECT_EQ(reader.take(), ":2\r\n>2\r\n$10\r\ninvalidate\r\n*1\r\n$1\r\na\r\n");
}

TEST_F(LendingOnAFollower, ALongTransactionIsLentAndItsLocalCommandsRunOnce) {
  node.replica().effects().subscriptions().add(other.session(), server::ChannelKind::kPattern, "c");
  for (const char* command : {"MULTI", "EXISTS a a", "SELECT 1", "GET a", "PUBLISH c m"})
    client.call(command);
  ASSERT_FALSE(client.send("EXEC"));
  EXPECT_TRUE(node.replica().state().lent());
  ASSERT_FALSE(client.send("EXEC"));
  EXPECT_EQ(other.take(), "");
  ASSERT_TRUE(node.finish_work());
  node.turn();
  ASSERT_TRUE(client.may_resume_called());
  EXPECT_EQ(client.call("EXEC"), "*4\r\n:2\r\n+OK\r\n$-1\r\n:1\r\n");
  EXPECT_EQ(other.take(), "*4\r\n$8\r\npmessage\r\n$1\r\nc\r\n$1\r\nc\r\n$1\r\nm\r\n");
  const auto& commands = node.replica().counter().stats().commands;
  EXPECT_EQ(commands.at("select").calls, 1u);
  EXPECT_EQ(commands.at("exec").calls, 1u);
  EXPECT_EQ(client.call("EXEC"), "-ERR EXEC without MULTI\r\n");
}

TEST_F(LendingOnAFollower, AClientMayLeaveDuringItsLongTransaction) {
  client.call("MULTI");
  client.call("EXISTS a a");
  ASSERT_FALSE(client.send("EXEC"));
  client.close();
  ASSERT_TRUE(node.finish_work());
  EXPECT_EQ(other.call("GET a"), "$1\r\n1\r\n");
}

TEST_F(Lending, EachEventOfATransactionFollowsTheSettingOfItsMoment) {
  node.replica().effects().subscriptions().add(other.session(), server::ChannelKind::kPattern, "*");
  for (const char* command : {"MULTI", "SET a 1", "CONFIG SET notify-keyspace-events EA", "SET b 1",
                              "CONFIG SET notify-keyspace-events Kg", "SET c 1"}) {
    client.call(command);
  }
  begin(client, "EXEC");
  finish();
  EXPECT_EQ(other.take(),
            "*4\r\n$8\r\npmessage\r\n$1\r\n*\r\n$18\r\n__keyevent@0__:set\r\n$1\r\nb\r\n");
  EXPECT_EQ(node.replica().state().settings().events.letters(), "gK");
}

TEST_F(Lending, TheSlowLogHasWhatRanBesideTheLoop) {
  server::ReplicaOptions options = lending_from(3);
  static uint64_t clock_ns = 0;
  options.precise_clock_ns = [] { return clock_ns += 20'000'000; };
  OneNode timed(options, 3);
  server::ClientState state;
  state.address = "10.0.0.7:1234";
  Client slow(timed, state);
  slow.call("SET a 1");
  slow.call("EXISTS a a");
  const auto& commands = timed.replica().state().timing().slow_log().all();
  ASSERT_EQ(commands.size(), 2u);
  EXPECT_EQ(commands[0].words, (std::vector<std::string>{"EXISTS", "a", "a"}));
  EXPECT_EQ(commands[0].address, "10.0.0.7:1234");
  EXPECT_EQ(commands[0].took_us, 20'000u);
  EXPECT_EQ(commands[1].words, (std::vector<std::string>{"SET", "a", "1"}));
}

TEST_F(Lending, CallsAndErrorsAreCountedOnce) {
  client.call("SET a x");
  client.call("SET b x");
  client.call("LPUSH a x");
  const auto& commands = node.replica().counter().stats().commands;
  EXPECT_EQ(commands.at("set").calls, 2u);
  EXPECT_EQ(commands.at("lpush").failed, 1u);
  EXPECT_EQ(node.replica().counter().stats().errors.at("WRONGTYPE"), 1u);
}

TEST(LongTransactions, IncludeThoseThatWorkOnAValueWhichTheyMoved) {
  test::OneNode node;
  test::Client client(node);
  for (const char* command : {"SETRANGE a 20000000 x", "MULTI", "RENAME a b", "BITCOUNT b"})
    client.call(command);
  node.stop_worker();
  client.call("EXEC");
  EXPECT_TRUE(node.replica().state().lent());
  node.start_worker();
  node.settle();
  EXPECT_EQ(client.take(), "*2\r\n+OK\r\n:4\r\n");
}

}  // namespace
}  // namespace raftkv::test
