// Which keys are evicted when memory is short. The log tells all replicas the same keys.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "server/replica/memory/evictor.h"
#include "tests/unit/server/replica/log_kit.h"

namespace raftkv {
namespace {

using test::Client;
using test::OneNode;
using testing::HasSubstr;
using testing::StartsWith;

constexpr uint64_t kLimit = 10'000'000;

server::ReplicaOptions limited() {
  server::ReplicaOptions options;
  options.maxmemory = kLimit;
  return options;
}

// Few keys, each with a fortieth of the memory, so that each choice looks at all of them.
class Eviction : public testing::Test {
 protected:
  void choose(const std::string& policy, OneNode& where, Client& by) {
    ASSERT_EQ(by.call("CONFIG SET maxmemory-policy " + policy), "+OK\r\n");
    ASSERT_EQ(by.call("CONFIG SET maxmemory-samples 64"), "+OK\r\n");
    where.settle();
  }
  void choose(const std::string& policy) { choose(policy, node, client); }
  std::string write(const std::string& key, Client& by) {
    return by.call("SETRANGE " + key + " 249999 x");
  }
  // Writes the keys prefix0, prefix1 and so on, one each second.
  void write(const std::string& prefix, int from, int to) {
    for (int i = from; i < to; ++i) {
      ASSERT_EQ(write(prefix + std::to_string(i), client), ":250000\r\n") << prefix << i;
      node.pass_ms(1000);
    }
  }
  bool has(const std::string& key) { return client.call("EXISTS " + key) == ":1\r\n"; }
  std::vector<int> missing(const std::string& prefix, int count) {
    std::vector<int> gone;
    for (int i = 0; i < count; ++i) {
      if (!has(prefix + std::to_string(i))) gone.push_back(i);
    }
    return gone;
  }
  size_t used() { return node.replica().memory().used(); }

  OneNode node{limited()};
  Client client{node};
};

TEST_F(Eviction, EvictsTheLeastRecentlyUsedKey) {
  choose("allkeys-lru");
  write("k", 0, 36);
  for (int i = 0; i < 5; ++i) client.call("GETRANGE k" + std::to_string(i) + " 0 0");
  for (const char* look : {"EXISTS k5", "TTL k5", "TYPE k5", "OBJECT ENCODING k5"}) {
    client.call(look);
  }
  write("new", 0, 10);
  const std::vector<int> gone = missing("k", 36);
  ASSERT_GE(gone.size(), 6u);
  for (size_t i = 0; i < gone.size(); ++i) EXPECT_EQ(gone[i], static_cast<int>(i) + 5);
  EXPECT_LE(used(), kLimit);
  EXPECT_GT(used(), kLimit * 9 / 10);
}

TEST_F(Eviction, EvictsTheLeastFrequentlyUsedKey) {
  choose("allkeys-lfu");
  ASSERT_EQ(client.call("CONFIG SET lfu-log-factor 0"), "+OK\r\n");
  write("k", 0, 36);
  for (int i = 10; i < 36; ++i) {
    for (int use = 0; use < 4; ++use) client.call("GETRANGE k" + std::to_string(i) + " 0 0");
  }
  write("new", 0, 8);
  for (const int one : missing("k", 36)) EXPECT_LT(one, 10);
  EXPECT_LE(used(), kLimit);
}

// The evictor's choice between two keys.
class LfuChoice : public Eviction {
 protected:
  void SetUp() override {
    choose("allkeys-lfu");
    ASSERT_EQ(client.call("CONFIG SET lfu-log-factor 0"), "+OK\r\n");
  }
  void pass_minutes(int minutes) { node.pass_ms(minutes * 60'000); }
  // Names are tried in both orders, so that their positions in the table cannot explain the choice.
  template <typename Prepare>
  void expect_choice(Prepare prepare) {
    for (const auto& [evicted, kept] :
         {std::pair<std::string, std::string>("a", "b"), {"b", "a"}}) {
      client.call("FLUSHALL");
      prepare(evicted, kept);
      client.call("SET now 1");
      client.call("DEL now");
      const server::StateMachine& state = node.replica().state();
      const auto choice = server::Evictor(state, 1).choose(state.log_time_ms(), {});
      ASSERT_TRUE(choice);
      EXPECT_EQ(choice->key, evicted);
    }
  }
};

TEST_F(LfuChoice, AHigherCounterOutweighsAnySizeAndIdleTime) {
  ASSERT_EQ(client.call("CONFIG SET lfu-decay-time 0"), "+OK\r\n");
  expect_choice([&](const std::string& evicted, const std::string& kept) {
    write(kept, client);
    client.call("STRLEN " + kept);
    pass_minutes(600);
    client.call("SET " + evicted + " v");
  });
}

TEST_F(LfuChoice, OfEqualCountersTakesTheKeyThatWasIdleLonger) {
  expect_choice([&](const std::string& evicted, const std::string& kept) {
    for (const std::string& key : {evicted, kept}) {
      client.call("SET " + key + " v");
      pass_minutes(10);
    }
  });
}

TEST_F(LfuChoice, OfEqualCountersTakesTheLargerKey) {
  expect_choice([&](const std::string& evicted, const std::string& kept) {
    client.call("SET " + kept + " v");
    pass_minutes(10);
    client.call("SETRANGE " + evicted + " 1000 v");
    pass_minutes(10);
  });
}

TEST_F(LfuChoice, OfEqualCountersKeepsTheKeyThatWasUsedAgainLater) {
  expect_choice([&](const std::string& evicted, const std::string& kept) {
    client.call("SET " + kept + " v");
    pass_minutes(2);
    client.call("GET " + kept);
    pass_minutes(10);
    client.call("SET " + evicted + " v");
    client.call("GET " + evicted);
    pass_minutes(10);
  });
}

TEST_F(Eviction, EvictsAnyKeyIfThePolicyIsRandom) {
  choose("allkeys-random");
  write("k", 0, 60);
  EXPECT_GE(missing("k", 60).size(), 20u);
  EXPECT_LE(used(), kLimit);
}

TEST_F(Eviction, OfVolatileKeysTakesNoOthersAndRefusesWritesWithoutThem) {
  for (const char* policy : {"volatile-lru", "volatile-lfu", "volatile-random", "volatile-ttl"}) {
    choose(policy);
    write("k", 0, 36);
    for (int i = 0; i < 5; ++i) {
      ASSERT_EQ(client.call("EXPIRE k" + std::to_string(7 * i) + " 100000"), ":1\r\n");
    }
    write("new", 0, 5);
    EXPECT_THAT(missing("k", 36), testing::Each(testing::Truly([](int i) { return i % 7 == 0; })))
        << policy;
    std::string reply;
    for (int i = 5; i < 12 && !reply.starts_with("-"); ++i) {
      reply = write("new" + std::to_string(i), client);
    }
    EXPECT_EQ(reply, test::kOutOfMemory) << policy;
    EXPECT_EQ(missing("k", 36).size(), 5u) << policy;
    client.call("FLUSHALL");
  }
}

TEST_F(Eviction, EvictsTheKeyThatExpiresFirst) {
  choose("volatile-ttl");
  write("k", 0, 36);
  for (int i = 0; i < 36; ++i) {
    client.call("EXPIRE k" + std::to_string(i) + " " + std::to_string(100'000 - i));
  }
  write("new", 0, 8);
  const std::vector<int> gone = missing("k", 36);
  ASSERT_GE(gone.size(), 4u);
  for (size_t i = 0; i < gone.size(); ++i) {
    EXPECT_EQ(gone[i], static_cast<int>(36 - gone.size() + i));
  }
}

// So each replica evicts the same keys, and a write never commits without its evictions.
TEST_F(Eviction, FollowsTheWriteThatNeedsTheRoomInTheSameEntry) {
  choose("allkeys-lru");
  write("k", 0, 39);
  const raft::Index last = node.replica().consensus().last_index();
  EXPECT_EQ(client.call("SETRANGE large 999999 x"), ":1000000\r\n");
  ASSERT_EQ(node.replica().consensus().last_index(), last + 1);
  const std::vector<std::string> names = test::commands_after(node, last);
  ASSERT_GE(names.size(), 4u);
  EXPECT_EQ(names.front(), "setrange");
  EXPECT_THAT(std::vector(names.begin() + 1, names.end()), testing::Each("raft.evict"));
  EXPECT_TRUE(test::Follower().agrees_with(node));
}

TEST_F(Eviction, IsTheLeadersAlone) {
  OneNode three(limited(), 3);
  const auto three_used = [&] { return three.replica().memory().used(); };
  {
    Client writer(three);
    choose("allkeys-random", three, writer);
    for (int i = 0; i < 30; ++i) ASSERT_EQ(write("k" + std::to_string(i), writer), ":250000\r\n");
  }
  three.depose();
  three.settle();
  three.silence_followers();
  const raft::Index last = three.replica().consensus().last_index();
  const size_t before = three_used();
  three.replica().memory().limits().set_own(kLimit / 2);
  for (int i = 0; i < 100; ++i) {
    three.follow_entry(three.replica().state().log_time_us());
    three.settle();
  }
  EXPECT_EQ(three_used(), before) << "a follower has evicted by itself";
  EXPECT_EQ(three.replica().consensus().last_index(), last + 100);
  three.wake_followers();
  three.become_leader();
  for (int i = 0; i < 10; ++i) {
    three.pass_ms(20);
    three.settle();
  }
  EXPECT_LE(three_used(), kLimit / 2) << "the new leader has not";
}

TEST_F(Eviction, SavesAKeyThatHasLostItsTtlBefore) {
  client.call("SET k v");
  EXPECT_THAT(client.call("RAFT.EVICT VOLATILE k"), StartsWith("-ERR the key no longer exists or"));
  client.call("EXPIRE k 1000");
  EXPECT_EQ(client.call("RAFT.EVICT VOLATILE k"), "+OK\r\n");
  EXPECT_EQ(client.call("RAFT.EVICT ANY k"), "-ERR syntax error\r\n");
}

TEST_F(Eviction, MakesRoomForALargeValue) {
  choose("allkeys-lru");
  const std::string value(400, 'v');
  for (int i = 0; i < 18'000; ++i) {
    while (!client.send("SET k" + std::to_string(i) + " " + value)) node.settle();
    if (i % 500 == 0) node.settle();
  }
  node.settle();
  client.take();
  EXPECT_EQ(client.call("SETRANGE large 5999999 x"), ":6000000\r\n");
  EXPECT_LE(used(), kLimit);
  EXPECT_EQ(client.call("SETRANGE larger 13000000 x"), test::kTooMuchData);
  EXPECT_TRUE(has("large")) << "nothing goes for what can't be had";
}

TEST_F(Eviction, TakesNoKeyForAWriteThatChangesNothing) {
  choose("allkeys-lru");
  write("k", 0, 34);
  client.call("RPUSH list a");
  const std::string large(3'000'000, 'v');
  EXPECT_EQ(client.call("LPUSHX none " + large), ":0\r\n");
  EXPECT_EQ(client.call("SET k0 " + large + " NX"), "$-1\r\n");
  EXPECT_THAT(client.call("SETRANGE list 5999999 x"), StartsWith("-WRONGTYPE "));
  EXPECT_THAT(missing("k", 34), testing::IsEmpty());
}

TEST_F(Eviction, SparesTheKeyThatIsChanged) {
  choose("allkeys-lru");
  write("k", 0, 36);
  EXPECT_EQ(client.call("SETRANGE k0 1999999 y"), ":2000000\r\n");
  EXPECT_EQ(client.call("GETRANGE k0 249999 249999"), "$1\r\nx\r\n");
  EXPECT_FALSE(has("k1"));
}

// Each write evicts only for itself. Otherwise the first one would stall all clients.
TEST_F(Eviction, OfALargeExcessTakesManyTurns) {
  choose("allkeys-random");
  for (int i = 0; i < 10'000; ++i) ASSERT_TRUE(client.send("SET k" + std::to_string(i) + " v"));
  node.settle();
  const data::Keyspace& keyspace = node.replica().state().keyspace();
  const size_t limit = used() / 10;
  node.replica().memory().limits().set_own(limit);
  ASSERT_TRUE(client.send("SET new v"));
  node.turn();
  EXPECT_THAT(keyspace.size(), testing::AllOf(testing::Gt(8'500u), testing::Lt(10'000u)));
  node.settle();
  EXPECT_LE(used(), limit);
  EXPECT_THAT(client.take(), testing::Not(HasSubstr("OOM")));
}

TEST(EvictionOfLongNames, MakesNoEntryLargerThanACommandMayBe) {
  server::ReplicaOptions options;
  options.maxmemory = 1'000'000;
  options.command_bytes_max = 100'000;
  options.batch_bytes = 1;  // each item is an entry
  OneNode node(options);
  Client client(node);
  client.call("CONFIG SET maxmemory-policy allkeys-random");
  for (int i = 0; i < 20; ++i) {
    ASSERT_EQ(client.call("SET " + std::string(90'000, 'k') + std::to_string(i) + " v"), "+OK\r\n");
  }
  EXPECT_LE(node.replica().memory().used(), options.maxmemory);
  for (const raft::Entry& entry : test::entries_after(node, 0)) {
    EXPECT_LE(entry.payload->size(), options.command_bytes_max);
  }
}

TEST_F(Eviction, TakesNoKeyForAWriteThatIsStoppedOrUndone) {
  choose("volatile-lru");
  client.call("CONFIG SET notify-keyspace-events Ee");
  write("k", 0, 36);
  for (int i = 0; i < 5; ++i) client.call("EXPIRE k" + std::to_string(i) + " 100000");
  Client listener(node);
  node.replica().pub_sub().subscriptions().add(listener.session(), server::ChannelKind::kPattern,
                                               "*");
  Client watcher(node);
  watcher.call("WATCH k0 k1 k2 k3 k4");
  const raft::Index last = node.replica().consensus().last_index();
  EXPECT_THAT(client.call("SETRANGE large 200000000 x"), StartsWith("-OOM ")) << "the ceiling";
  EXPECT_EQ(client.call("SETRANGE large 6000000 x"), test::kTooMuchData) << "five are too few";
  EXPECT_THAT(missing("k", 36), testing::IsEmpty());
  EXPECT_EQ(node.replica().consensus().last_index(), last);
  EXPECT_EQ(listener.take(), "");
  const server::CommandSpec& evict = *server::CommandTable::instance().find("raft.evict");
  EXPECT_EQ(node.replica().counter().of(evict).calls, 0u);
  watcher.call("MULTI");
  EXPECT_EQ(watcher.call("EXEC"), "*0\r\n");
}

TEST_F(Eviction, MakesRoomForTransactionsAndScripts) {
  choose("allkeys-lru");
  write("k", 0, 45);
  client.call("MULTI");
  client.call("SETRANGE a 999999 x");
  client.call("SETRANGE b 999999 x");
  EXPECT_EQ(client.call("EXEC"), "*2\r\n:1000000\r\n:1000000\r\n");
  EXPECT_LE(used(), kLimit);
  const std::vector<std::string_view> script{
      "EVAL", "return redis.call('SETRANGE', KEYS[1], 999999, 'x')", "1", "c"};
  ASSERT_EQ(client.session().execute(script), server::Execution::kDone);
  node.settle();
  EXPECT_EQ(client.take(), ":1000000\r\n");
  node.pass_ms(100);
  node.settle();
  EXPECT_LE(used(), kLimit);
  EXPECT_TRUE(has("a") && has("b") && has("c"));
}

TEST_F(Eviction, MakesRoomBetweenTheScriptsOfABatch) {
  choose("allkeys-lru");
  write("k", 0, 36);
  std::string replies;
  for (int i = 0; i < 100; ++i) {
    const std::string script = "EVAL return(redis.call('SETRANGE',KEYS[1],249999,'x')) 1 new";
    while (!client.send(script + std::to_string(i))) node.settle();
    replies += ":250000\r\n";
  }
  node.settle();
  EXPECT_EQ(client.take(), replies);
  EXPECT_LE(used(), kLimit);
}

TEST_F(Eviction, DoesNotOvertakeATransactionThatHasWatchedTheKey) {
  choose("allkeys-lru");
  write("k", 0, 1);
  client.call("WATCH k0");
  client.call("MULTI");
  client.call("EVAL return(redis.call('EXISTS','k0')) 0");
  ASSERT_TRUE(client.send("EXEC"));
  node.replica().memory().limits().set_own(100'000);
  node.settle();
  EXPECT_EQ(client.take(), "*1\r\n:1\r\n");
  node.settle();
  EXPECT_FALSE(has("k0"));
}

TEST_F(Eviction, NotifiesClientsThatWatchTheKey) {
  choose("allkeys-lru");
  client.call("CONFIG SET notify-keyspace-events Ee");
  Client listener(node);
  node.replica().pub_sub().subscriptions().add(listener.session(), server::ChannelKind::kPattern,
                                               "*");
  Client watcher(node);
  write("k", 0, 30);
  watcher.call("WATCH k0");
  watcher.call("MULTI");
  watcher.call("GETRANGE k1 0 0");
  EXPECT_EQ(client.call("SETRANGE large 4999999 x"), ":5000000\r\n");
  EXPECT_EQ(watcher.call("EXEC"), "*-1\r\n");
  EXPECT_THAT(listener.take(), HasSubstr("__keyevent@0__:evicted\r\n$2\r\nk0\r\n"));
}

TEST_F(Eviction, FollowsALimitThatIsLowered) {
  choose("allkeys-random");
  write("k", 0, 36);
  node.replica().memory().limits().set_own(kLimit / 2);
  for (int i = 0; i < 10; ++i) {
    node.pass_ms(100);
    node.settle();
  }
  EXPECT_LE(used(), kLimit / 2);
}

// --- what clients can see -----------------------------------------------------------------------

TEST_F(Eviction, UsageIsWhatObjectReports) {
  client.call("SET k v");
  node.pass_ms(20'000);
  EXPECT_EQ(client.call("OBJECT IDLETIME k"), ":20\r\n");
  client.call("CLIENT NO-TOUCH ON");
  client.call("GET k");
  EXPECT_EQ(client.call("OBJECT IDLETIME k"), ":20\r\n");
  client.call("TOUCH k");
  EXPECT_EQ(client.call("OBJECT IDLETIME k"), ":0\r\n");
  node.pass_ms(5000);
  client.call("CLIENT NO-TOUCH OFF");
  EXPECT_EQ(client.call("GET k"), "$1\r\nv\r\n");
  EXPECT_EQ(client.call("OBJECT IDLETIME k"), ":0\r\n");
  EXPECT_THAT(client.call("OBJECT FREQ k"), StartsWith("-ERR An LFU maxmemory policy is not"));
  choose("allkeys-lfu");
  EXPECT_THAT(client.call("OBJECT IDLETIME k"), StartsWith("-ERR An LFU maxmemory policy is sel"));
  client.call("SET new v");
  EXPECT_EQ(client.call("OBJECT FREQ new"), ":5\r\n");
  node.pass_ms(180'000);
  EXPECT_EQ(client.call("OBJECT FREQ new"), ":2\r\n");
}

// A client can read an imported key before the first entry has started the log's clock.
TEST(ImportedKeys, AreNotIdleBeforeTheFirstEntry) {
  constexpr data::TimeMs kNow = 1'800'000'000'000;
  data::AccessMeter meter;
  EXPECT_EQ(meter.idle_seconds(0, kNow), 0);
  EXPECT_EQ(meter.frequency(0, kNow), data::AccessMeter::kInitialFrequency);
  meter.set_start(kNow);
  EXPECT_EQ(meter.idle_seconds(0, kNow + 7000), 7);
}

TEST_F(Eviction, SettingsAreSharedAndChecked) {
  EXPECT_THAT(client.call("CONFIG SET maxmemory-policy some"),
              HasSubstr("argument(s) must be one of the following: volatile-lru, volatile-lfu, "
                        "volatile-random, volatile-ttl, volatile-lrm, allkeys-lru, allkeys-lfu, "
                        "allkeys-random, allkeys-lrm, "
                        "noeviction"));
  EXPECT_THAT(client.call("CONFIG SET maxmemory-samples 0"),
              HasSubstr("argument must be between 1 and 2147483647 inclusive"));
  choose("ALLKEYS-LRU");
  const auto& settings = node.replica().state().settings();
  EXPECT_EQ(settings.text("maxmemory-policy"), "allkeys-lru");
  server::SharedSettings kept = settings;
  std::string bytes;
  kept.begin_scan([&](std::string_view part) { bytes += part; });
  const auto read = server::SharedSettings::decode(bytes);
  ASSERT_TRUE(read);
  EXPECT_EQ(read->digest(), settings.digest());
  EXPECT_EQ(read->text("maxmemory-samples"), "64");
}

}  // namespace
}  // namespace raftkv
