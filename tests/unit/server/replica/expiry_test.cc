// Deadlines of keys. They are judged by the log's clock, and no value is returned after its
// deadline.
#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>

#include "tests/support/one_node.h"

namespace raftkv {
namespace {

using test::Client;
using test::OneNode;

TEST(Expiry, ADueKeyIsNeitherShownNorCalledGoneBeforeTheLogSettlesIt) {
  OneNode node;
  Client client(node);
  client.call("SET x 1 PX 100");
  EXPECT_EQ(client.call("GET x"), "$1\r\n1\r\n");
  node.pass_ms(150);
  node.stop_disk();
  ASSERT_TRUE(client.send("GET x"));
  node.settle();
  EXPECT_EQ(client.take(), "") << "the log's clock has not passed the deadline yet";
  node.start_disk();
  node.settle();
  EXPECT_EQ(client.take(), "$-1\r\n");
}

TEST(Expiry, ReadsBehindAHeldOneKeepTheirOrder) {
  OneNode node;
  Client client(node);
  client.call("SET x 1 PX 100");
  client.call("SET y 1");
  node.pass_ms(150);
  for (const char* command : {"GET x", "GET y", "SET y 2", "GET y", "GET x"}) {
    ASSERT_TRUE(client.send(command));
  }
  node.settle();
  EXPECT_EQ(client.take(), "$-1\r\n$1\r\n1\r\n+OK\r\n$1\r\n2\r\n$-1\r\n");
}

TEST(Expiry, TheLeaderProposesTheDeletionWithoutTraffic) {
  OneNode node;
  Client client(node);
  client.call("SET x 1 PX 100");
  client.call("SET y 1");
  EXPECT_EQ(node.replica().state().keyspace().size(), 2u);
  EXPECT_LE(node.replica().next_deadline(), node.now_monotonic_us() + 101'000);
  node.pass_ms(200);
  node.settle();
  EXPECT_EQ(node.replica().state().keyspace().size(), 1u);
}

TEST(Expiry, ManyFieldsThatAreDueAtOnceAreDeletedInSmallEntries) {
  constexpr size_t kFields = 10'000;
  OneNode node;
  Client client(node);
  std::string fields = fmt::format("PX 100 FIELDS {}", kFields);
  for (size_t i = 0; i < kFields; ++i) fields += fmt::format(" {} v", i);
  for (const char* key : {"all", "most"}) client.call(fmt::format("HSETEX {} {}", key, fields));
  client.call("HSET most stays v");
  Client subscriber(node);
  client.call("CONFIG SET notify-keyspace-events Khg");
  node.replica().pub_sub().subscriptions().add(subscriber.session(), server::ChannelKind::kPattern,
                                               "__keyspace@0__:all");
  const data::Keyspace& keyspace = node.replica().state().keyspace();
  node.pass_ms(100);
  ASSERT_TRUE(client.send("HLEN most"));
  size_t turns = 0;
  for (; keyspace.fields_with_expiry() != 0 && turns < 100; ++turns) {
    node.turn();
    node.finish_writes();
  }
  node.settle();
  EXPECT_EQ(client.take(), ":1\r\n");
  EXPECT_GE(turns, 5u);
  EXPECT_LE(turns, 6u) << "a hash whose fields are all due is deleted in one step";
  EXPECT_EQ(keyspace.size(), 1u);
  EXPECT_EQ(node.replica().stats().expired_fields, 2 * kFields);
  EXPECT_THAT(subscriber.take(), testing::ContainsRegex("hexpired.*del"));
}

// A product that exceeds 64 bits may give any value, also one in the past. So this tries more than
// the largest times.
TEST(Expiry, NoExpireTimeIsSoFarAheadThatItIsTakenForOneThatHasPassed) {
  OneNode node;
  Client client(node);
  const auto expect_rest = [&](uint64_t ttl_ms) {
    ASSERT_EQ(client.call(fmt::format("SET x 1 PX {}", ttl_ms)), "+OK\r\n");
    EXPECT_GT(node.replica().next_deadline(), node.now_monotonic_us() + 1000) << ttl_ms;
  };
  for (const uint64_t unit : {uint64_t{1000}, uint64_t{1'000'000}}) {
    const unsigned __int128 wraps_at = (static_cast<unsigned __int128>(1) << 64) / unit;
    for (uint64_t times = 1; times < unit / 2 && times < 600; ++times) {
      const auto ttl_ms = static_cast<uint64_t>(wraps_at * times);
      for (const uint64_t near : {ttl_ms - 1, ttl_ms, ttl_ms + 1}) expect_rest(near);
    }
  }
  expect_rest(static_cast<uint64_t>(INT64_MAX) - node.now_ms() - 1000);
}

TEST(Expiry, AWriteIsJudgedByItsOwnTime) {
  OneNode node;
  Client client(node);
  client.call("SET x 5 PX 100");
  node.pass_ms(150);
  EXPECT_EQ(client.call("INCR x"), ":1\r\n");
  EXPECT_EQ(client.call("PTTL x"), ":-1\r\n");
}

TEST(Expiry, SettingTheWallClockBackDoesNotProlongIt) {
  OneNode node;
  Client client(node);
  client.call("SET x 1 PX 1000");
  node.set_wall_back_ms(3'600'000);
  node.pass_ms(1200);
  EXPECT_EQ(client.call("GET x"), "$-1\r\n");
}

TEST(Expiry, AWallClockThatIsWrongAtAStartExpiresNoLock) {
  OneNode node({}, 3);
  {
    Client client(node);
    ASSERT_EQ(client.call("SET lock me PX 60000"), "+OK\r\n");
  }
  node.set_wall_back_ms(-7'200'000);
  node.restart();
  node.become_leader();  // elected by nodes that know the log's time
  Client client(node);
  EXPECT_EQ(client.call("GET lock"), "$2\r\nme\r\n");
}

TEST(Expiry, AfterALongRestOfTheWholeClusterItsTimeIsThatOfTheWallClock) {
  OneNode node;
  {
    Client client(node);
    client.call("SET short 1 PX 60000");
    client.call("SET long 1 PX 7200000");
  }
  node.pass_ms(3'600'000);
  node.restart();
  node.become_leader();
  Client client(node);
  EXPECT_EQ(client.call("MGET short long"), "*2\r\n$-1\r\n$1\r\n1\r\n");
}

TEST(Expiry, KeepsUpWithEntriesThatSetManyTtls) {
  OneNode node;
  Client client(node);
  for (int entry = 0; entry < 5; ++entry) {
    std::string command = "MSETEX 5000";
    for (int i = 0; i < 5000; ++i) command += " " + std::to_string(entry * 5000 + i) + " v";
    client.call(command + " PX 10");
    EXPECT_EQ(node.replica().state().keyspace().size(), 5000u);
    node.pass_ms(20);
  }
}

TEST(Expiry, KeepsUpWithWritesThatFillTheirBatchesAndTheQueue) {
  server::ReplicaOptions options;
  options.batch_bytes = options.queue_bytes_max = 1;
  OneNode node(options);
  Client client(node);
  for (int i = 0; i < 5; ++i) {
    client.send(fmt::format("SET {} v PX 10", i));
    node.replica().end_turn();
    EXPECT_EQ(node.replica().state().keyspace().size(), 1u);
    node.settle();
    node.pass_ms(20);
  }
}

TEST(Expiry, NeitherALargeWriteNorItsCopiesExpireInOneStep) {
  constexpr size_t kFields = 10'000;
  server::ReplicaOptions options;
  options.batch_bytes = 1;
  OneNode node(options);
  Client client(node);
  std::string command = fmt::format("HSETEX h PX 100 FIELDS {}", kFields);
  for (size_t i = 0; i < kFields; ++i) command += fmt::format(" {} v", i);
  client.call("HSET h stays v");
  client.call(command);
  const uint64_t& expired = node.replica().stats().expired_fields;
  node.pass_ms(100);
  node.turn();
  EXPECT_EQ(expired, 2000u);
  ASSERT_TRUE(client.send("COPY h copy"));
  node.turn();
  EXPECT_LT(expired, 5000u);
}

TEST(Expiry, ManyDueKeysWaitNeitherForTheIntervalNorForCommits) {
  constexpr size_t kFields = 7'000;
  OneNode node;
  Client client(node);
  std::string command = fmt::format("HSETEX h PX 100 FIELDS {}", kFields);
  for (size_t i = 0; i < kFields; ++i) command += fmt::format(" {} v", i);
  client.call("HSET h stays v");
  client.call(command);
  client.call("SET later v PX 101");
  node.stop_disk();
  node.pass_ms(100);
  const server::Stats& stats = node.replica().stats();
  for (size_t expired = 2000; expired < kFields + 2000; expired += 2000) {
    node.turn();
    EXPECT_EQ(stats.expired_fields, std::min(expired, kFields));
  }
  node.start_disk();
  node.pass_ms(1);
  node.settle();
  EXPECT_EQ(stats.expired_keys, 0u) << "without a backlog the interval holds";
  node.pass_ms(19);
  node.settle();
  EXPECT_EQ(stats.expired_keys, 1u);
}

// The script changes nothing, but the next leader's clock may be slower.
TEST(Expiry, AWriteOfAScriptThatMissesADueKeySettlesIt) {
  OneNode node;
  Client client(node);
  node.replica().executor().set_active_expiry(false);
  client.call("SET x 1 PX 100");
  node.pass_ms(150);
  EXPECT_EQ(client.call("EVAL return(redis.call('SORT','x')) 0"), "*0\r\n");
  EXPECT_EQ(node.replica().state().log_time_ms(), node.replica().consensus().log_now_ms());
}

}  // namespace
}  // namespace raftkv
