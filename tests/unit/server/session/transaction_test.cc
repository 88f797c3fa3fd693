// MULTI, EXEC and WATCH.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>

#include "tests/support/cpu_time.h"
#include "tests/support/one_node.h"

namespace raftkv {
namespace {

using test::Client;
using test::OneNode;

TEST(Transaction, RunsAllItsCommandsAtOneLogPosition) {
  OneNode node;
  Client client(node);
  EXPECT_EQ(client.call("MULTI"), "+OK\r\n");
  EXPECT_EQ(client.call("SET x 1"), "+QUEUED\r\n");
  EXPECT_EQ(client.call("PING"), "+QUEUED\r\n");
  EXPECT_EQ(client.call("INCR x"), "+QUEUED\r\n");
  EXPECT_EQ(client.call("GET x"), "+QUEUED\r\n");
  EXPECT_EQ(client.call("EXEC"), "*4\r\n+OK\r\n+PONG\r\n:2\r\n$1\r\n2\r\n");
}

TEST(Transaction, OfReadsOnlyEntersNoLog) {
  OneNode node;
  Client client(node);
  client.call("SET x 1");
  const auto before = node.replica().consensus().last_index();
  client.call("MULTI");
  client.call("GET x");
  client.call("STRLEN x");
  EXPECT_EQ(client.call("EXEC"), "*2\r\n$1\r\n1\r\n:1\r\n");
  EXPECT_EQ(node.replica().consensus().last_index(), before);
}

TEST(Transaction, OfReadsBehindAWriteInOnePipelineSeesIt) {
  OneNode node;
  Client client(node);
  for (const char* command : {"SET x 7", "MULTI", "GET x", "EXEC", "SET x 8"}) {
    ASSERT_TRUE(client.send(command));
  }
  node.settle();
  EXPECT_EQ(client.take(), "+OK\r\n+OK\r\n+QUEUED\r\n*1\r\n$1\r\n7\r\n+OK\r\n");
}

TEST(Transaction, EmptyIsAnEmptyArray) {
  OneNode node;
  Client client(node);
  client.call("MULTI");
  EXPECT_EQ(client.call("EXEC"), "*0\r\n");
}

TEST(Transaction, AMistakeWhileQueueingAbortsIt) {
  OneNode node;
  Client client(node);
  client.call("MULTI");
  client.call("SET x 1");
  EXPECT_EQ(client.call("SET x"), "-ERR wrong number of arguments for 'set' command\r\n");
  EXPECT_EQ(client.call("EXEC"),
            "-EXECABORT Transaction discarded because of previous errors.\r\n");
  EXPECT_EQ(client.call("GET x"), "$-1\r\n");
}

TEST(Transaction, AMistakeWhileRunningStopsNothing) {
  OneNode node;
  Client client(node);
  client.call("SET text abc");
  client.call("MULTI");
  client.call("INCR text");
  client.call("SET x 1");
  EXPECT_EQ(client.call("EXEC"), "*2\r\n-ERR value is not an integer or out of range\r\n+OK\r\n");
  EXPECT_EQ(client.call("GET x"), "$1\r\n1\r\n");
}

TEST(Transaction, HelloChangesOnlyTheRepliesAfterIt) {
  server::ReplicaOptions options;
  options.follower_reads = server::FollowerReads::kStale;
  for (const char* command : {"GET none", "GETDEL none", "EVAL return(false) 0", "GET stale"}) {
    SCOPED_TRACE(command);
    OneNode node(options);
    Client client(node);
    client.call("READONLY");
    if (std::string_view(command) == "GET stale") node.depose();
    client.call("MULTI");
    client.call(command);
    client.call("HELLO 3");
    client.call(command);
    const std::string replies = client.call("EXEC");
    EXPECT_THAT(replies, testing::StartsWith("*3\r\n$-1\r\n%"));
    EXPECT_THAT(replies, testing::EndsWith("\r\n_\r\n"));
  }
}

TEST(Transaction, MisplacedCommandsAreErrors) {
  OneNode node;
  Client client(node);
  EXPECT_EQ(client.call("EXEC"), "-ERR EXEC without MULTI\r\n");
  EXPECT_EQ(client.call("DISCARD"), "-ERR DISCARD without MULTI\r\n");
  client.call("MULTI");
  EXPECT_EQ(client.call("MULTI"), "-ERR MULTI calls can not be nested\r\n");
  EXPECT_EQ(client.call("WATCH x"), "-ERR WATCH inside MULTI is not allowed\r\n");
  client.call("SET x 1");
  EXPECT_EQ(client.call("DISCARD"), "+OK\r\n");
  EXPECT_EQ(client.call("GET x"), "$-1\r\n");
}

TEST(Watch, AChangeByAnotherConnectionAborts) {
  OneNode node;
  Client client(node);
  Client other(node);
  client.call("SET x 1");
  EXPECT_EQ(client.call("WATCH x"), "+OK\r\n");
  other.call("SET x 2");
  client.call("MULTI");
  client.call("SET x 3");
  EXPECT_EQ(client.call("EXEC"), "*-1\r\n");
  EXPECT_EQ(client.call("GET x"), "$1\r\n2\r\n");
  // The WATCH has ended, so the next transaction succeeds.
  client.call("MULTI");
  client.call("SET x 3");
  EXPECT_EQ(client.call("EXEC"), "*1\r\n+OK\r\n");
}

TEST(Watch, AWriteThatIsProposedButNotCommittedAborts) {
  OneNode node;
  Client client(node);
  Client other(node);
  client.call("SET x 1");
  client.call("WATCH x");
  client.call("MULTI");
  client.call("SET x 3");
  node.stop_disk();
  ASSERT_TRUE(other.send("SET x 2"));
  node.turn();
  EXPECT_EQ(client.call("EXEC"), "") << "the reply shows that write";
  node.start_disk();
  node.settle();
  EXPECT_EQ(client.take(), "*-1\r\n");
}

// A read of the old value after WATCH would lose the update: the write came before WATCH, so EXEC
// does not notice it. That read may use any connection.
TEST(Watch, IsAnsweredOnlyWhenEveryConnectionSeesTheWritesBeforeIt) {
  OneNode node;
  Client client(node);
  Client writer(node);
  Client reader(node);
  client.call("SET x 1");
  node.stop_disk();
  ASSERT_TRUE(writer.send("SET x 2"));
  node.turn();
  EXPECT_EQ(reader.call("WATCH y"), "+OK\r\n");
  EXPECT_EQ(client.call("WATCH x"), "");

  node.start_disk();
  node.settle();
  EXPECT_EQ(client.take(), "+OK\r\n");
  EXPECT_EQ(reader.call("GET x"), "$1\r\n2\r\n");
  client.call("MULTI");
  client.call("SET x 3");
  EXPECT_EQ(client.call("EXEC"), "*1\r\n+OK\r\n");
}

TEST(Watch, ThatWaitsIsAnsweredWhenLeadershipIsLost) {
  OneNode node({}, 3);
  Client client(node);
  Client writer(node);
  node.stop_followers_disks();
  ASSERT_TRUE(writer.send("SET x 2"));
  ASSERT_EQ(client.call("WATCH x"), "");
  node.depose();
  node.settle();
  EXPECT_THAT(client.take(), testing::StartsWith("-MOVED 16287 "));
  client.call("MULTI");
  EXPECT_THAT(client.call("EXEC"), testing::StartsWith("-MOVED"));
}

TEST(Watch, IsNotBrokenByAnEarlierScriptOfItsPipeline) {
  OneNode node;
  Client client(node);
  ASSERT_TRUE(client.send("EVAL return(redis.call('INCR','x')) 0"));
  EXPECT_EQ(client.call("WATCH x"), ":1\r\n+OK\r\n");
  client.call("MULTI");
  client.call("INCR x");
  EXPECT_EQ(client.call("EXEC"), "*1\r\n:2\r\n");
}

TEST(Watch, OtherKeysReadsAndWritesThatChangeNothingDoNotAbort) {
  OneNode node;
  Client client(node);
  Client other(node);
  client.call("SADD x a");
  client.call("WATCH x");
  for (const char* command : {"SET y 2", "SCARD x", "SADD x a", "SREM x b", "SET x 1 NX", "INCR x"})
    other.call(command);
  client.call("MULTI");
  client.call("SET x 3");
  EXPECT_EQ(client.call("EXEC"), "*1\r\n+OK\r\n");
}

TEST(Watch, FlushAllAndUnwatch) {
  OneNode node;
  Client client(node);
  Client other(node);
  client.call("SET x 1");
  client.call("WATCH x");
  other.call("FLUSHALL");
  client.call("MULTI");
  EXPECT_EQ(client.call("EXEC"), "*-1\r\n");
  client.call("WATCH x");
  other.call("SET x 1");
  EXPECT_EQ(client.call("UNWATCH"), "+OK\r\n");
  client.call("MULTI");
  EXPECT_EQ(client.call("EXEC"), "*0\r\n");
}

TEST(Watch, AKeyWhoseTimePassedAborts) {
  OneNode node;
  Client client(node);
  client.call("SET x 1 PX 100");
  client.call("WATCH x");
  node.pass_ms(200);
  client.call("MULTI");
  client.call("SET y 1");
  EXPECT_EQ(client.call("EXEC"), "*-1\r\n");
}

TEST(Watch, ItsOwnExecDoesNotAbortItself) {
  OneNode node;
  Client client(node);
  for (int i = 0; i < 3; ++i) {
    client.call("WATCH x");
    client.call("MULTI");
    client.call("INCR x");
    EXPECT_TRUE(client.call("EXEC").starts_with("*1\r\n:"));
  }
}

// If each key were compared with all others, this would take half a minute.
TEST(Watch, OfManyKeysTakesTimeForEachKeyOnce) {
  OneNode node;
  Client client(node);
  std::string watch = "WATCH";
  for (int i = 0; i < 100'000; ++i) watch += " key:" + std::to_string(i);
  const double took_ms = test::cpu_ms([&] {
    EXPECT_EQ(client.call(watch), "+OK\r\n");
    EXPECT_EQ(client.call("MULTI"), "+OK\r\n");
    EXPECT_EQ(client.call("EXEC"), "*0\r\n");
  });
  EXPECT_LT(took_ms, 5'000);
}

TEST(TransactionErrors, CountAsFailedCalls) {
  test::OneNode node;
  test::Client client(node);
  for (const char* command : {"EXEC", "DISCARD", "MULTI", "MULTI", "WATCH k", "SET", "EXEC"}) {
    client.call(command);
  }
  auto& counts = node.replica().stats().commands;
  EXPECT_EQ(counts["exec"].failed, 2u);
  EXPECT_EQ(counts["exec"].rejected, 0u);
  for (const char* name : {"discard", "multi", "watch"}) EXPECT_EQ(counts[name].failed, 1u) << name;
}

// Whether the commands of another client abort a transaction that watches the key k.
bool aborts_watch(OneNode& node, std::initializer_list<const char*> commands) {
  Client client(node);
  Client other(node);
  client.call("WATCH k");
  for (const char* command : commands) other.call(command);
  client.call("MULTI");
  return client.call("EXEC") == "*-1\r\n";
}

TEST(Watch, ANewConsumerGroupAbortsOnlyIfItCreatesTheStream) {
  OneNode node;
  EXPECT_TRUE(aborts_watch(node, {"XGROUP CREATE k g 0 MKSTREAM"}));
  EXPECT_FALSE(aborts_watch(node, {"XGROUP CREATE k h 0 MKSTREAM"}));
}

TEST(Watch, AKeyThatIsSwappedInAndOutAgainAborts) {
  OneNode node;
  EXPECT_FALSE(aborts_watch(node, {"SELECT 1", "SET k 1"}));
  EXPECT_TRUE(aborts_watch(node, {"MULTI", "SWAPDB 0 1", "SWAPDB 0 1", "EXEC"}));
}

TEST(Transaction, MaySubscribe) {
  OneNode node;
  Client client(node);
  client.call("MULTI");
  EXPECT_EQ(client.call("SUBSCRIBE c"), "+QUEUED\r\n");
  client.call("INCR n");
  EXPECT_EQ(client.call("EXEC"), "*2\r\n*3\r\n$9\r\nsubscribe\r\n$1\r\nc\r\n:1\r\n:1\r\n");
  EXPECT_TRUE(client.session().subscribed_to_any());
  client.call("UNSUBSCRIBE");
}

}  // namespace
}  // namespace raftkv
