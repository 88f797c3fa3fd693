// Which commands a leader refuses, stops or undoes when memory is short (memory_budget.h).
#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <deque>

#include "server/replica/memory/memory_limits.h"
#include "tests/unit/server/replica/log_kit.h"

namespace raftkv {
namespace {

using server::MemoryLimits;
using test::Client;
using test::OneNode;
using testing::HasSubstr;
using testing::StartsWith;

server::ReplicaOptions limited(uint64_t bytes) {
  server::ReplicaOptions options;
  options.maxmemory = bytes;
  return options;
}

auto stopped_by_ceiling() {
  return testing::AllOf(HasSubstr("OOM command not allowed"), HasSubstr("No changes were made"));
}

// M is 10 MB. So a write may leave 12.5 MB, and the ceiling is at 77 MB.
class Memory : public testing::Test {
 protected:
  OneNode node{limited(10'000'000)};
  Client client{node};

  size_t used() { return node.replica().memory().used(); }
  // Writes large values until little memory is left.
  void fill() {
    for (int i = 0; used() < 9'000'000; ++i) {
      ASSERT_EQ(client.call("SETRANGE full:" + std::to_string(i) + " 499999 x"), ":500000\r\n");
    }
  }
  void subscribe(Client& one, std::string_view channel) {
    node.replica().pub_sub().subscriptions().add(one.session(), server::ChannelKind::kChannel,
                                                 channel);
  }
  void exhaust() {
    fill();
    ASSERT_EQ(client.call("SETRANGE last 1200000 x"), ":1200001\r\n");
    ASSERT_TRUE(node.replica().memory().exhausted());
  }
  std::string call(const std::vector<std::string_view>& words) {
    while (client.session().execute(words) != server::Execution::kDone) node.settle();
    node.settle();
    return client.take();
  }
};

// Old values may take 16 MiB before a snapshot or a digest must release them.
class RetainedValues : public Memory {
 protected:
  RetainedValues() { node.alone_in_process = true; }
  size_t retained() { return node.replica().memory().retained(); }
  void set(const std::string& key, size_t bytes) {
    ASSERT_EQ(client.call(fmt::format("SETRANGE {} {} x", key, bytes - 1)),
              fmt::format(":{}\r\n", bytes));
  }
};

TEST_F(RetainedValues, ThoseOfUnsentRepliesCountForTheCeiling) {
  set("k", 9'000'000);
  std::deque<Client> readers;
  std::string reply;
  while (readers.size() < 20 && !reply.starts_with('-')) {
    Client& reader = readers.emplace_back(node);
    reader.session().execute(std::vector<std::string_view>{"GET", "k"});
    reply = client.call("SETRANGE k 0 y");
  }
  EXPECT_THAT(reply, stopped_by_ceiling());
  EXPECT_GT(retained(), 50'000'000u);
  readers.clear();
  EXPECT_LT(retained(), 1000u);
  EXPECT_EQ(client.call("SETRANGE k 0 z"), ":9000000\r\n");
}

TEST_F(RetainedValues, ASmallPartOfAStringDoesNotKeepTheWhole) {
  set("k", 9'000'000);
  Client reader(node);
  reader.session().execute(std::vector<std::string_view>{"GETRANGE", "k", "0", "300000"});
  EXPECT_EQ(client.call("DEL k"), ":1\r\n");
  EXPECT_LT(retained(), 1000u);
}

TEST_F(Memory, WhatASessionKeepsCountsForItsClient) {
  const std::string name(100'000, 'n');
  for (const char* command : {"CLIENT SETNAME {}", "CLIENT SETINFO LIB-NAME {}", "WATCH {}",
                              "CLIENT TRACKING ON BCAST PREFIX {}", "BLPOP {} 0"}) {
    Client other(node);
    other.send(fmt::format(fmt::runtime(command), name));
    node.settle();
    other.take();
    other.session().output().clear();
    EXPECT_GE(other.session().buffer_bytes(), name.size()) << command;
  }
  subscribe(client, name);
  EXPECT_GE(client.session().buffer_bytes(), name.size());
}

TEST_F(Memory, SubscribersShareALargeMessage) {
  std::deque<Client> subscribers;
  for (int i = 0; i < 20; ++i) subscribe(subscribers.emplace_back(node), "news");
  const size_t before = node.replica().memory().allowance();
  EXPECT_EQ(client.call("PUBLISH news " + std::string(1'000'000, 'm')), ":20\r\n");
  EXPECT_NEAR(static_cast<double>(before - node.replica().memory().allowance()), 1e6, 1e4);
  for (Client& one : subscribers) EXPECT_GT(one.take().size(), 1'000'000u);
}

TEST_F(Memory, SmallRepliesBeyondTheCeilingCountAsExcess) {
  client.call("SADD set " + std::string(100'000, 'm'));
  for (int i = 0; i < 900; ++i) client.send("SMEMBERS set");
  EXPECT_GT(node.replica().memory().excess_reply_bytes(/*leads=*/true), 10'000'000u);
}

TEST_F(RetainedValues, WritesWaitWhileASnapshotHoldsTooMany) {
  using storage::SnapshotMemory;
  node.replica().memory().limits().set_own(30'000'000);
  node.snapshot_files() = SnapshotMemory(SnapshotMemory::Finish::kManual);
  set("k", 20'000'000);
  ASSERT_TRUE(node.replica().dataset().request_snapshot());
  node.settle();
  EXPECT_EQ(client.call("SET other 1"), "+OK\r\n") << "a value that is unchanged takes no memory";
  EXPECT_EQ(client.call("DEL k"), ":1\r\n");
  EXPECT_FALSE(node.replica().executor().may_write());
  node.replica().executor().propose_barrier(server::DigestCheck{});
  node.settle();
  EXPECT_EQ(client.call("GET other"), "$1\r\n1\r\n");
  node.snapshot_files().finish_writers();
  EXPECT_EQ(client.call("SET other 2"), "+OK\r\n");
}

TEST_F(Memory, AnExecutedOnceIsAnsweredAgainWithoutFreeMemory) {
  const std::string opened = client.call("RAFT.SESSION OPEN");
  const std::string once = "RAFT.ONCE " + opened.substr(1, opened.size() - 3);
  const std::string push = " RPUSH jobs " + std::string(6'000'000, 'x');
  EXPECT_EQ(client.call(once + " 1" + push), ":1\r\n");
  exhaust();
  EXPECT_EQ(client.call(once + " 1" + push), ":1\r\n");
  EXPECT_THAT(client.call(once + " 2" + push), StartsWith("-OOM"));
  node.fill_disk(true);
  EXPECT_THAT(client.call(once + " 1" + push), HasSubstr("may have been executed"));
}

TEST_F(Memory, AOnceWhoseScriptWasRefusedForMemoryRunsWhenItIsRetried) {
  const std::string opened = client.call("RAFT.SESSION OPEN");
  const std::string once = "RAFT.ONCE " + opened.substr(1, opened.size() - 3) +
                           " 1 EVAL return(redis.call('INCR','n')) 0";
  exhaust();
  EXPECT_THAT(client.call(once), StartsWith("-OOM "));
  client.call("FLUSHALL");
  EXPECT_EQ(client.call(once), ":1\r\n");
}

TEST_F(Memory, AOnceWhoseScriptRewordsTheOomErrorRunsWhenItIsRetried) {
  const std::string opened = client.call("RAFT.SESSION OPEN");
  const std::string once = "RAFT.ONCE " + opened.substr(1, opened.size() - 3) +
                           " 1 EVAL return(redis.pcall('SET','k',1).ok)or{err='OOM\\32full'} 0";
  exhaust();
  EXPECT_THAT(client.call(once), StartsWith("-OOM "));
  client.call("FLUSHALL");
  EXPECT_EQ(client.call(once), "$2\r\nOK\r\n");
}

TEST_F(Memory, AScriptIsNotRefusedForWhatOtherWritesMightTake) {
  fill();
  Client other(node);
  ASSERT_TRUE(client.send("EVAL return(redis.call('SETRANGE','mine',599999,'x')) 0"));
  ASSERT_TRUE(other.send("SET full:0 " + std::string(300'000, 'x')));
  ASSERT_TRUE(other.send("SET full:1 " + std::string(300'000, 'x')));
  node.settle();
  EXPECT_EQ(client.take(), ":600000\r\n");
}

TEST_F(Memory, ABlockedClientStaysBlockedWhenMemoryRunsOut) {
  Client waiting(node);
  ASSERT_FALSE(waiting.send("BLMOVE from to LEFT LEFT 0"));
  exhaust();
  client.call("SWAPDB 0 1");
  EXPECT_EQ(waiting.take(), "");
  client.call("FLUSHALL");
  client.call("RPUSH from job");
  EXPECT_EQ(waiting.take(), "$3\r\njob\r\n");
}

TEST_F(Memory, ATransactionCanNotMultiplyItsOwnWrites) {
  const auto sort = [this](int elements) {
    client.call("MULTI");
    client.call("SETRANGE v 1000000 x");
    for (int i = 0; i < elements; ++i) client.call("RPUSH list v");
    client.call("SORT list BY nosort GET * STORE sorted");
    return client.call("EXEC");
  };
  EXPECT_THAT(sort(20), StartsWith("-EXECABORT Transaction discarded because of: OOM "));
  EXPECT_THAT(sort(500), stopped_by_ceiling());
  EXPECT_EQ(client.call("DBSIZE"), ":0\r\n");
  EXPECT_EQ(sort(2), "*4\r\n:1000001\r\n:1\r\n:2\r\n:2\r\n");
}

TEST_F(Memory, WritesAfterAScriptAreJudgedByWhatItWrote) {
  for (const char* command :
       {"EVAL redis.call('SETRANGE','a',4190000,'x') 0", "COPY a b", "COPY a c", "SET d 1"}) {
    ASSERT_TRUE(client.send(command));
  }
  node.settle();
  EXPECT_EQ(client.take(), std::string("$-1\r\n:1\r\n") + test::kTooMuchData + "+OK\r\n");
}

TEST_F(Memory, AnUndoneTransactionChoosesNoDatabaseForTheCommandsAfterIt) {
  client.call("SETRANGE v 1000000 x");
  for (const char* command :
       {"RPUSH list v v v v v v", "SORT list BY nosort GET * STORE sorted", "MULTI", "SELECT 5"}) {
    ASSERT_TRUE(client.send(command));
  }
  ASSERT_TRUE(client.send("SET b " + std::string(7'000'000, 'x')));
  ASSERT_TRUE(client.send("EXEC"));
  EXPECT_THAT(client.call("SET k 1"), testing::EndsWith("exceeded the limit\r\n+OK\r\n"));
  EXPECT_EQ(Client(node).call("GET k"), "$1\r\n1\r\n") << "in database 0";
}

TEST_F(Memory, IsNotAskedForByAWriteBeyondTheLongestString) {
  EXPECT_THAT(client.call("SETRANGE k 536870912 x"), StartsWith("-ERR string exceeds maximum"));
}

TEST_F(Memory, AWriteMayLeaveAQuarterMoreThanTheLimit) {
  const raft::Index last = node.replica().consensus().last_index();
  EXPECT_THAT(client.call("SETRANGE k 200000000 x"), stopped_by_ceiling());
  EXPECT_EQ(client.call("SETRANGE k 12600000 x"), test::kTooMuchData);
  EXPECT_EQ(node.replica().consensus().last_index(), last) << "it entered the log";
  EXPECT_EQ(client.call("DBSIZE"), ":0\r\n");
  EXPECT_EQ(client.call("SETRANGE k 12000000 x"), ":12000001\r\n");
  EXPECT_EQ(client.call("SET small 1"), test::kOutOfMemory);
  EXPECT_EQ(client.call("DEL k"), ":1\r\n");
  EXPECT_EQ(client.call("SET small 1"), "+OK\r\n");
}

TEST_F(Memory, TheCeilingStopsAReadWhoseReplyIsTooLarge) {
  client.call("SADD set " + std::string(1000, 'm'));
  const std::string_view script = "return #redis.call('SRANDMEMBER', 'set', -1000000)";
  EXPECT_THAT(client.call("SRANDMEMBER set -1000000"), stopped_by_ceiling());
  EXPECT_THAT(call({"EVAL_RO", script, "0"}), stopped_by_ceiling());
  client.call("MULTI");
  client.call("INCR n");
  for (int i = 0; i < 100; ++i) client.call("SRANDMEMBER set -1000");
  EXPECT_THAT(client.call("EXEC"), stopped_by_ceiling());
  EXPECT_EQ(client.call("EXISTS n"), ":0\r\n");
  EXPECT_THAT(client.call("SRANDMEMBER set -1000"), StartsWith("*1000\r\n"));
}

TEST_F(Memory, UnsentRepliesOfAllClientsCountTogether) {
  client.call("SADD set " + std::string(1000, 'm'));
  std::deque<Client> readers;
  size_t unsent = 0;
  for (int i = 0; i < 30; ++i) {
    ASSERT_TRUE(readers.emplace_back(node).send("SRANDMEMBER set -5000"));
    node.settle();
    unsent += readers.back().session().output().size();
  }
  EXPECT_THAT(unsent, testing::AllOf(testing::Gt(20'000'000u), testing::Lt(77'000'000u)));
  EXPECT_THAT(readers.back().take(), stopped_by_ceiling());
  EXPECT_EQ(client.call("SET small 1"), "+OK\r\n") << "small commands always run";
  readers.clear();
  EXPECT_THAT(client.call("SRANDMEMBER set -5000"), StartsWith("*5000\r\n"));
}

// Unread replies leave about a megabyte, and a reply to kLargeRead takes five.
class WaitingForMemory : public Memory {
 protected:
  static constexpr const char* kLargeRead = "SRANDMEMBER set -5000";

  WaitingForMemory() {
    client.call("SADD set " + std::string(1000, 'm'));
    client.waits_for_memory = true;
    while (node.replica().memory().allowance() > 2'000'000) {
      readers.emplace_back(node).send("SRANDMEMBER set -500");
      node.settle();
    }
  }
  // Sends a command that must wait, and repeats it after the readers have left.
  std::string call_after_wait(const std::vector<std::string_view>& words) {
    EXPECT_EQ(client.session().execute(words), server::Execution::kWait);
    node.settle();
    EXPECT_TRUE(client.session().awaits_memory());
    EXPECT_EQ(client.take(), "");
    readers.clear();
    node.settle();
    EXPECT_TRUE(client.may_resume_called());
    return call(words);
  }

  std::deque<Client> readers;
};

TEST_F(WaitingForMemory, AReadRunsWhenOtherRepliesHaveBeenSentAndCountsOnce) {
  const uint64_t before = node.replica().stats().commands.at("srandmember").calls;
  EXPECT_THAT(call_after_wait({"SRANDMEMBER", "set", "-5000"}), StartsWith("*5000\r\n"));
  EXPECT_EQ(node.replica().stats().commands.at("srandmember").calls, before + 1);
  EXPECT_EQ(node.replica().stats().commands.at("srandmember").failed, 0u);
}

TEST_F(WaitingForMemory, AScriptTakesEffectOnce) {
  const char* script = "redis.call('INCR', 'n') return #redis.call('SRANDMEMBER', 'set', -5000)";
  EXPECT_EQ(call_after_wait({"EVAL", script, "0"}), ":5000\r\n");
  EXPECT_EQ(client.call("INCR n"), ":2\r\n");
}

TEST_F(WaitingForMemory, ATransactionTakesEffectOnce) {
  for (const char* command : {"WATCH n", "MULTI", "INCR n", kLargeRead}) client.call(command);
  EXPECT_THAT(call_after_wait({"EXEC"}), StartsWith("*2\r\n:1\r\n*5000\r\n"));
}

TEST_F(WaitingForMemory, ATransactionKeepsItsWatches) {
  for (const char* command : {"WATCH n", "MULTI", "INCR n", kLargeRead}) client.call(command);
  ASSERT_FALSE(client.send("EXEC"));
  EXPECT_EQ(Client(node).call("SET n 7"), "+OK\r\n");
  readers.clear();
  EXPECT_EQ(client.call("EXEC"), "*-1\r\n");
}

TEST_F(WaitingForMemory, ASkippedReplyStaysSkipped) {
  client.call("CLIENT REPLY SKIP");
  EXPECT_EQ(call_after_wait({"SRANDMEMBER", "set", "-5000"}), "");
  EXPECT_EQ(client.call("PING"), "+PONG\r\n");
}

TEST_F(WaitingForMemory, ACommandThatCannotFitByItselfFails) {
  EXPECT_THAT(call_after_wait({"SRANDMEMBER", "set", "-1000000"}), stopped_by_ceiling());
}

TEST_F(WaitingForMemory, OnlyAWriteThatCannotFitIsReportedAsTooLarge) {
  call_after_wait({"SRANDMEMBER", "set", "-1000000"});
  EXPECT_EQ(node.replica().stats().size_refusals, 0u);
  EXPECT_THAT(client.call("SETRANGE large 100000000 x"), stopped_by_ceiling());
  EXPECT_EQ(node.replica().stats().size_refusals, 1u);
}

TEST_F(WaitingForMemory, OnlySmallCommandsOvertakeAWaitingOne) {
  ASSERT_FALSE(client.send(kLargeRead));
  node.settle();
  Client other(node);
  other.waits_for_memory = true;
  EXPECT_TRUE(other.send("SET small 1"));
  EXPECT_FALSE(other.send("SRANDMEMBER set -400"));
}

TEST_F(Memory, AfterTheLimitIsLoweredClientsCanReadAndDelete) {
  node.replica().memory().limits().set_own(0);
  for (int i = 0; i < 10; ++i) client.call("SETRANGE k" + std::to_string(i) + " 9999999 x");
  client.call("SADD set " + std::string(1000, 'm'));
  node.replica().memory().limits().set_own(1'000'000);
  EXPECT_EQ(client.call("SET small 1"), test::kOutOfMemory);
  EXPECT_THAT(client.call("SRANDMEMBER set -5000"), StartsWith("*5000\r\n"));
  EXPECT_EQ(client.call("DEL k0"), ":1\r\n");
  EXPECT_EQ(client.call("FLUSHALL"), "+OK\r\n");
  EXPECT_EQ(client.call("SET small 1"), "+OK\r\n");
}

// Replicas differ in their memory, and must not differ in their data.
TEST_F(Memory, AReplayHasNoLimit) {
  OneNode unlimited;
  EXPECT_EQ(Client(unlimited).call("SETRANGE k 79999999 x"), ":80000000\r\n");
  EXPECT_EQ(Client(unlimited).call("SET small 1"), "+OK\r\n");
  test::Follower follower(limited(1'000'000));
  follower.catch_up(unlimited);
  EXPECT_EQ(follower.state().keyspace().size(), 2u);
  EXPECT_GE(follower.node.replica().memory().used(), 80'000'000u);
}

TEST_F(Memory, AScriptWithAllowOomIsBoundOnlyByTheCeiling) {
  const std::string write = "return redis.call('SETRANGE', 'k', ARGV[1], 'x')";
  const std::string flagged = "#!lua flags=allow-oom\n" + write;
  call({"FUNCTION", "LOAD",
        "#!lua name=l\nlocal function f(_, ARGV) " + write +
            " end "
            "redis.register_function{function_name='f', callback=f, flags={'allow-oom'}}"});
  exhaust();
  EXPECT_THAT(call({"EVAL", write, "0", "1"}), StartsWith("-OOM "));
  EXPECT_EQ(call({"EVAL", flagged, "0", "30000000"}), ":30000001\r\n");
  client.call("DEL k");
  EXPECT_EQ(call({"FCALL", "f", "0", "30000000"}), ":30000001\r\n");
  client.call("DEL k");
  EXPECT_THAT(call({"EVAL", flagged, "0", "70000000"}), stopped_by_ceiling());
  EXPECT_EQ(client.call("EXISTS k"), ":0\r\n");
}

TEST_F(Memory, AScriptThatHasWrittenContinuesUpToAQuarterMore) {
  exhaust();
  const std::string_view script =
      "redis.call('DEL', KEYS[1]) return redis.call('SETRANGE', 'k', ARGV[1], 'x')";
  EXPECT_EQ(call({"EVAL", script, "1", "absent", "1"}), ":2\r\n")
      << "a write without effect counts";
  EXPECT_EQ(call({"EVAL", script, "1", "full:0", "4000000"}), test::kTooMuchData);
  EXPECT_EQ(client.call("EXISTS full:0"), ":1\r\n");
  EXPECT_EQ(call({"EVAL", script, "1", "full:0", "1000000"}), ":1000001\r\n");
}

TEST_F(Memory, AScriptThatHitsTheCeilingChangesNothing) {
  for (const std::string how : {"call", "pcall"}) {
    const std::string script =
        "redis.call('INCR', 'n') redis." + how + "('SETRANGE', 'large', 400000000, 'x')";
    EXPECT_THAT(call({"EVAL", script, "0"}), stopped_by_ceiling());
    EXPECT_EQ(client.call("EXISTS n"), ":0\r\n");
  }
}

TEST_F(Memory, ScriptsRunWithoutAnyButAreNotKept) {
  for (int i = 0; i < 30; ++i) {
    const std::string script = "return " + std::to_string(i) + "--" + std::string(900'000, 'x');
    EXPECT_EQ(call({"EVAL", script, "0"}), ":" + std::to_string(i) + "\r\n");
  }
  EXPECT_LT(used(), 11'000'000u);
}

TEST_F(Memory, WritesInFlightCount) {
  node.stop_disk();
  for (const char* key : {"a", "b", "c"}) {
    ASSERT_TRUE(client.send(std::string("SETRANGE ") + key + " 5100000 x"));
  }
  node.start_disk();
  node.settle();
  EXPECT_EQ(client.take(), ":5100001\r\n:5100001\r\n" + std::string(test::kOutOfMemory));
}

// Otherwise a write could hit the ceiling only because of the writes before it.
TEST_F(Memory, WritesWaitWhileTheUndoLogIsLarge) {
  node.stop_disk();
  int accepted = 0;
  while (client.send(accepted % 2 == 0 ? "SETRANGE k 4000000 x" : "DEL k")) {
    ASSERT_LT(++accepted, 20);
    node.settle();
  }
  EXPECT_EQ(Client(node).call("GET other"), "$-1\r\n");
  node.start_disk();
  node.settle();
  EXPECT_TRUE(client.may_resume_called());
  EXPECT_EQ(node.replica().state().databases().undo().bytes(), 0u);
  EXPECT_THAT(client.call("SETRANGE k 4000000 x"), testing::Not(HasSubstr("OOM")));
}

// Otherwise a few small commands could fill the memory of all nodes with copies of one large set.
TEST_F(Memory, AStoreThatLeavesTooMuchIsUndone) {
  const std::string member(300'000, 'm');
  for (int i = 0; i < 10; ++i) {
    client.call("SADD set " + member + std::to_string(i));
    client.call("SADD other " + std::to_string(i));
  }
  client.call("SET new old");
  fill();
  const auto digest = node.replica().state().digest();
  for (const char* command :
       {"ZUNIONSTORE new 2 other set", "ZINTERSTORE new 2 set set", "ZDIFFSTORE new 1 set"}) {
    EXPECT_EQ(client.call(command), test::kTooMuchData) << command;
  }
  EXPECT_EQ(node.replica().state().digest(), digest);
  EXPECT_EQ(client.call("SDIFFSTORE new other set"), ":10\r\n");
}

// Few bytes of commands that would take many times the limit. The last ones depend on the first.
class MemoryOfSeries : public Memory, public testing::WithParamInterface<bool> {
 protected:
  void SetUp() override {
    const std::string opened = client.call("RAFT.SESSION OPEN");
    once_ = "RAFT.ONCE " + opened.substr(1, opened.size() - 3) + " ";
  }

  std::string once(const std::string& command) {
    return once_ + std::to_string(++sequence_) + " " + command;
  }
  void add(const std::string& command) { commands_.push_back(command); }
  // Adds the commands so many times, in turns. "#" stands for the number of the turn.
  void repeat(int times, const std::vector<std::string>& commands) {
    for (int i = 0; i < times; ++i) {
      for (std::string command : commands) {
        if (const size_t at = command.find('#'); at != std::string::npos)
          command.replace(at, 1, std::to_string(i));
        add(command);
      }
    }
  }
  // Sends the commands as a transaction or as a pipeline.
  void expect_refusal(size_t most = 12'500'000) {
    if (GetParam()) {
      commands_.insert(commands_.begin(), "MULTI");
      add("EXEC");
    }
    for (const std::string& command : commands_) {
      while (!client.send(command)) node.settle();
    }
    node.settle();
    EXPECT_THAT(client.take(), GetParam() ? HasSubstr("\r\n-") : HasSubstr("-OOM "));
    EXPECT_LE(used(), most);
  }

 private:
  std::vector<std::string> commands_;
  std::string once_;
  int sequence_ = 0;
};

INSTANTIATE_TEST_SUITE_P(, MemoryOfSeries, testing::Bool(), [](const auto& tested) {
  return tested.param ? "Transaction" : "Pipeline";
});

TEST_P(MemoryOfSeries, AListThatIsMadeOfCopiesIsCounted) {
  add("RPUSH a " + std::string(10'000, 'x'));
  repeat(100, {"COPY a t", "LMOVE t all LEFT LEFT"});
  repeat(50, {"SORT all BY nosort STORE c#"});
  expect_refusal();
}

TEST_P(MemoryOfSeries, AStringThatIsRenamedLeavesNoRoomAtItsKey) {
  client.call("SETRANGE k 2000000 x");
  repeat(20, {"RENAME k c#", "SETRANGE k 2000000 x"});
  expect_refusal();
}

TEST_P(MemoryOfSeries, CopiesThatRunOnceAfterAScriptAreCounted) {
  add("EVAL redis.call('SETRANGE','a',3000000,'x') 0");
  for (int i = 0; i < 20; ++i) add(once("COPY a c" + std::to_string(i)));
  expect_refusal();
}

TEST_P(MemoryOfSeries, PendingEntriesOfWhatAScriptAddsAreCounted) {
  for (int i = 0; i < 100; ++i)
    client.call("XGROUP CREATE s g" + std::to_string(i) + " 0 MKSTREAM");
  // Lua's comments stand for spaces, which would split the command.
  add("EVAL for--[[]]i=1,5000--[[]]do--[[]]redis.call('XADD','s','*','a','b')end 0");
  repeat(100, {"XREADGROUP GROUP g# c STREAMS s >"});
  expect_refusal(10'000'000 + (16 << 20));  // Redis never refuses XREADGROUP
}

TEST_F(Memory, ACacheEvictsForCopiesOfAKeyInFlight) {
  client.call("CONFIG SET maxmemory-policy volatile-lru");
  for (int i = 0; i < 900; ++i) {
    client.call("SET " + std::to_string(i) + " " + std::string(9000, 'x') + " EX 1000");
  }
  ASSERT_TRUE(client.send("SETRANGE a 100000 x"));
  for (int i = 0; i < 70; ++i) {
    while (!client.send("COPY a c" + std::to_string(i))) node.settle();
  }
  node.settle();
  EXPECT_THAT(client.take(), testing::Not(HasSubstr("OOM")));
  EXPECT_LE(used(), 10'000'000u);
}

TEST_F(Memory, ALongTransactionOnSmallValuesIsNotRefused) {
  client.call("SADD a 1");
  client.call("SADD b 2");
  client.call("XGROUP CREATE stream group 0 MKSTREAM");
  for (const char* command : {"SUNIONSTORE c a b", "SUNIONSTORE a a b", "ZUNIONSTORE z 2 z a",
                              "XREADGROUP GROUP group me STREAMS stream >"}) {
    client.call("MULTI");
    client.call("SETRANGE unrelated 1000000 x");
    for (int i = 0; i < 40; ++i) client.call(command);
    EXPECT_THAT(client.call("EXEC"), StartsWith("*41")) << command;
  }
}

TEST_F(Memory, WithoutMemoryRedisRefusesTheSameCommands) {
  exhaust();
  for (const char* refused : {"SET k v", "MSET k v", "INCR n", "APPEND log x", "SETEX k 10 v"}) {
    EXPECT_EQ(client.call(refused), test::kOutOfMemory) << refused;
  }
  for (const char* fine : {"GET full:1", "EXPIRE full:1 100", "PERSIST full:1", "RENAME full:1 f",
                           "GETEX f EX 100", "DEL f last"}) {
    EXPECT_THAT(client.call(fine), testing::Not(StartsWith("-"))) << fine;
  }
  EXPECT_EQ(client.call("SET k v"), "+OK\r\n");
}

// Otherwise RENAME could fill the memory with long names.
TEST_F(Memory, WritesAllowedAboveMaxmemoryAreStillBounded) {
  for (int i = 0; i < 100; ++i) client.call("SET small:" + std::to_string(i) + " v");
  fill();
  std::string reply;
  const std::string name(400'000, 'n');
  for (int i = 0; i < 100 && reply != test::kTooMuchData; ++i) {
    reply = client.call("RENAME small:" + std::to_string(i) + " " + name + std::to_string(i));
  }
  EXPECT_EQ(reply, test::kTooMuchData);
  EXPECT_LE(used(), 10'000'000u + (16 << 20));
}

TEST_F(Memory, ATransactionNeedsMemoryForAllOfIt) {
  client.call("MULTI");
  client.call("SETRANGE a 4000000 x");
  client.call("SETRANGE b 4000000 x");
  EXPECT_EQ(client.call("SETRANGE c 5000000 x"), "+QUEUED\r\n");
  EXPECT_EQ(client.call("EXEC"),
            "-EXECABORT Transaction discarded because of: " + std::string(test::kTooMuchData + 1));
  EXPECT_EQ(client.call("EXISTS a"), ":0\r\n");
  client.call("MULTI");
  client.call("SETRANGE a 4000000 x");
  client.call("COPY a b");
  EXPECT_EQ(client.call("EXEC"), "*2\r\n:4000001\r\n:1\r\n");
}

TEST_F(Memory, RaftOnceNeedsMemoryIfItsCommandDoes) {
  const std::string opened = client.call("RAFT.SESSION OPEN");
  const std::string once = "RAFT.ONCE " + opened.substr(1, opened.size() - 3);
  EXPECT_THAT(client.call(once + " 1 SETRANGE k 200000000 x"), StartsWith("-OOM "));
  EXPECT_EQ(client.call(once + " 1 SETRANGE k 7000000 x"), ":7000001\r\n") << "it was not executed";
  EXPECT_THAT(client.call(once + " 2 COPY k l"), StartsWith("-OOM "));
  EXPECT_EQ(client.call(once + " 2 DEL k"), ":1\r\n");
}

TEST_F(Memory, WhatIsBeingFreedInSlicesDoesNotCount) {
  for (int i = 0; i < 20'000; ++i) ASSERT_TRUE(client.send("SET key:" + std::to_string(i) + " v"));
  node.settle();
  const size_t before = used();
  ASSERT_TRUE(client.send("FLUSHALL"));
  node.turn();
  node.finish_writes();
  node.turn();
  EXPECT_LT(used(), before / 10);
  EXPECT_GT(node.replica().state().keyspace().memory_used(), before / 2);
}

// Entries of earlier leaders may not be applied yet when the new one is elected.
TEST_F(Memory, ANewLeaderKnowsWhatIsUsedWhenItsFirstEntryIsApplied) {
  OneNode three(limited(10'000'000), 3);
  {
    Client first(three);
    first.call("SETRANGE a 4000000 x");
  }
  three.depose();
  three.settle();
  three.silence_followers();
  Client next(three);
  three.wake_followers();
  three.become_leader();
  EXPECT_EQ(next.call("SETRANGE b 4000000 x"), ":4000001\r\n");
  EXPECT_EQ(next.call("SETRANGE c 5000000 x"), test::kTooMuchData);
}

// --- the limits of other nodes -----------------------------------------------------------------

raft::Membership members(std::vector<raft::NodeId> ids) {
  raft::Membership membership;
  for (const raft::NodeId id : ids) membership.contexts[id] = "";
  membership.voters = std::move(ids);
  return membership;
}

TEST(MemoryLimits, TheSmallestOfAllMembersCounts) {
  MemoryLimits limits(500);
  limits.follow(members({1, 2, 3}), 1);
  limits.learn(2, 300);
  limits.learn(3, 400);
  EXPECT_EQ(limits.smallest(), 300u);
  limits.learn(2, 0);
  EXPECT_EQ(limits.smallest(), 400u) << "no limit is not the smallest";
  limits.follow(members({1, 2}), 1);
  EXPECT_EQ(limits.smallest(), 500u) << "node 3 was removed";
  limits.set_own(0);
  EXPECT_EQ(limits.smallest(), 0u);
  limits.learn(2, 100);
  EXPECT_EQ(limits.smallest(), 100u);
}

TEST(MemoryLimits, EachReductionAndItsEndAreReportedOnce) {
  MemoryLimits limits(500);
  limits.learn(2, 500);
  EXPECT_FALSE(limits.take_changed_reduction());
  limits.learn(3, 300);
  EXPECT_EQ(limits.take_changed_reduction(), (MemoryLimits::Reduction{.member = 3, .bytes = 300}));
  limits.learn(3, 300);
  EXPECT_FALSE(limits.take_changed_reduction());
  limits.follow(members({1, 2}), 1);
  EXPECT_EQ(limits.take_changed_reduction(), MemoryLimits::Reduction{});
}

TEST(MemoryLimits, AreReportedAtOnceAndAgain) {
  MemoryLimits limits(500);
  const auto note = limits.take_due_message(1000, 1);
  ASSERT_TRUE(note);
  EXPECT_EQ(MemoryLimits::decode(*note), 500u);
  EXPECT_FALSE(limits.take_due_message(2000, 1));
  EXPECT_TRUE(limits.take_due_message(11'000'000, 1)) << "the first may have been lost";
  limits.set_own(600);
  EXPECT_EQ(MemoryLimits::decode(limits.take_due_message(11'000'001, 1).value()), 600u);
  limits.follow(members({1, 2}), 1);
  EXPECT_TRUE(limits.take_due_message(11'000'002, 1)) << "somebody may be new";
  limits.set_own(0);
  EXPECT_EQ(MemoryLimits::decode(limits.take_due_message(11'000'003, 1).value()), 0u);
  EXPECT_EQ(MemoryLimits::decode(limits.take_due_message(22'000'000, 1).value()), 0u)
      << "somebody may still count the old limit";
  EXPECT_FALSE(limits.take_due_message(22'000'001, 0));
  EXPECT_TRUE(limits.take_due_message(22'000'002, 2)) << "the new leader may have just started";
}

// The process had a limit before it was started again, and the others remember that.
TEST(MemoryLimits, AreReportedAfterAStartEvenIfThereIsNone) {
  MemoryLimits limits(0);
  EXPECT_EQ(MemoryLimits::decode(limits.take_due_message(1000, 0).value()), 0u);
}

TEST(MemoryLimits, OtherAndDamagedSideMessagesAreIgnored) {
  EXPECT_EQ(MemoryLimits::decode(""), std::nullopt);
  EXPECT_EQ(MemoryLimits::decode("\x01\x05"), std::nullopt);
  EXPECT_EQ(MemoryLimits::decode("\x02"), std::nullopt);
  EXPECT_EQ(MemoryLimits::decode("\x02\x05\x05"), std::nullopt);
}

TEST(MemoryOfMembers, TheLeaderKeepsToTheSmallestAndReportsItsOwn) {
  OneNode node(limited(10'000'000), 3);
  Client client(node);
  const auto told = [&node](uint64_t to) {
    for (const raft::Message& message : node.notes) {
      const auto* note = std::get_if<raft::SideMessage>(&message.body);
      if (message.to == to && MemoryLimits::decode(note->bytes) == 10'000'000u) return true;
    }
    return false;
  };
  EXPECT_TRUE(told(2) && told(3));
  MemoryLimits small(1'000'000);
  node.replica().step({.from = 2,
                       .to = 1,
                       .term = node.replica().consensus().term(),
                       .body = raft::SideMessage{.bytes = small.take_due_message(0, 1).value()}});
  EXPECT_EQ(client.call("SETRANGE k 2000000 x"), test::kTooMuchData);
  EXPECT_EQ(node.replica().memory().limits().smallest(), 1'000'000u);
  EXPECT_EQ(node.replica().memory().limits().own(), 10'000'000u);
}

}  // namespace
}  // namespace raftkv
