// The rules, events, limits and permissions of change streams within one shard.
#include "tests/unit/server/changes/changes_kit.h"
#include "tests/unit/server/session/leader_fixture.h"

namespace raftkv::test {
namespace {

class Changes : public LeaderFixture {
 protected:
  using LeaderFixture::LeaderFixture;

  void TearDown() override {
    if (node.replica().is_leader()) {
      EXPECT_TRUE(Follower().agrees_with(node));
    }
  }
  void watch(const std::string& options = "") {
    ASSERT_EQ(client.call("RAFT.CHANGES SET changes " + options), kOk);
  }
  // Returns the last reply.
  std::string run(const Words& commands) {
    std::string reply;
    for (const std::string& command : commands) reply = client.call(command);
    return reply;
  }
  // Writes k0, k1 and so on until one is refused, and returns how many were written.
  int write(int count, const std::string& rest = "v") {
    for (int i = 0; i < count; ++i) {
      if (client.call(fmt::format("SET k{} {}", i, rest)) != kOk) return i;
    }
    return count;
  }
  Words events(uint64_t after = 1) { return events_of(node, after); }
  server::ChangeStreamStatus status() {
    return node.replica().state().change_streams(static_cast<int64_t>(node.now_ms())).at(0);
  }
  void expect_refused(const std::string& command, const std::string& reason) {
    const raft::Index before = last_index();
    EXPECT_THAT(client.call(command), testing::AllOf(StartsWith("-"), HasSubstr(reason)))
        << command;
    EXPECT_EQ(last_index(), before) << command;
  }
};

TEST_F(Changes, ATransactionGivesOneEventForEachKeyInItsOwnEntry) {
  watch("PREFIX k VALUES 10");
  const raft::Index before = last_index();
  run({"MULTI", "SET k1 a", "SET k2 b", "SET other x", "SET k1 c", "DEL k2", "EXEC"});
  EXPECT_THAT(events(),
              ElementsAre("2 op put key k1 left 1 type string value c", "3 op del key k2 left 0"));
  EXPECT_EQ(last_index(), before + 1);
}

TEST_F(Changes, ARuleWatchesOnlyItsDatabaseOperationsAndSlots) {
  ASSERT_EQ(client.call("RAFT.CHANGES SET {b} ONLY DEL,evicted SLOTS 3000-3999"), kOk);
  watch();
  run({"MSET a 1 b 1", "DEL a b", "SELECT 1", "SET b 1", "DEL b", "SET changes 1"});
  EXPECT_THAT(events_of(node, 1, "{b}"), ElementsAre("2 op del key b left 0"));
  EXPECT_EQ(events().size(), 4U) << "one change stream never appears in another";
}

TEST_F(Changes, OnlyAChangedSelectionGivesAStartAndADeletedOneLeavesAnOrdinaryStream) {
  watch("PREFIX a");
  watch("MAXBYTES 16mb PREFIX a");
  watch("MAXBYTES 1mb KEEP PREFIX a");
  watch("PREFIX b");
  EXPECT_EQ(client.call("RAFT.CHANGES DEL changes"), ":1\r\n");
  EXPECT_EQ(client.call("RAFT.CHANGES DEL changes"), ":0\r\n");
  run({"SET b 1", "XADD changes * own entry"});
  watch();
  EXPECT_THAT(events(0),
              ElementsAre("1 op start", "2 op start", "3 op end", "4 own entry", "5 op start"));
}

TEST_F(Changes, AnUpdateKeepsTheOmittedOptions) {
  expect_refused("RAFT.CHANGES SET changes MAXBYTES 1mb UPDATE", "has no rule");
  watch("PREFIX update ONLY put,del VALUES 7 KEEP SLOTS 1-16000");
  ChangeRule expected = status().rule;
  expected.bytes_max = 1 << 20;
  watch("MAXBYTES 1mb UPDATE");
  EXPECT_EQ(status().rule, expected);
  EXPECT_THAT(events(), IsEmpty());
  expected.prefix = "other";
  watch("UPDATE PREFIX other");
  EXPECT_EQ(status().rule, expected);
}

TEST_F(Changes, ConsumersNeedBothReadAndWriteAccess) {
  watch("PREFIX k");
  run({"XGROUP CREATE changes g $", "XGROUP CREATE plain g 0 MKSTREAM"});
  ASSERT_EQ(run({"ACL SETUSER app on >p +@all"}), kOk);
  ASSERT_EQ(other.call("AUTH app p"), kOk);
  for (const std::string keys : {"%R~*", "%W~*", "%R~* %W~changes"}) {
    run({"ACL SETUSER app resetkeys " + keys});
    for (const char* command : {"XREADGROUP GROUP g c NOACK STREAMS plain changes > >",
                                "XREADGROUP GROUP g c STREAMS changes 0",
                                "XCLAIM changes g c 0 1-1", "XAUTOCLAIM changes g c 0 0",
                                "EVAL return(redis.call('XAUTOCLAIM','changes','g','c',0,0)) 0"}) {
      EXPECT_EQ(other.call(command).front(), keys.contains(' ') ? '*' : '-') << keys << command;
    }
  }
  ASSERT_FALSE(other.send("XREADGROUP GROUP g c BLOCK 0 STREAMS changes >"));
  run({"ACL SETUSER app resetkeys %R~*", "SET k v"});
  EXPECT_THAT(other.take(), StartsWith("-NOPERM"));
  EXPECT_EQ(status().undelivered, 1U);
}

TEST_F(Changes, TheStatusNamesTheOldestPendingEvent) {
  watch();
  const std::string id = fmt::format("{}-1", node.now_ms());
  run({"XGROUP CREATE changes g 0", "XREADGROUP GROUP g gone STREAMS changes >", "SET a 1",
       "XREADGROUP GROUP g live NOACK STREAMS changes >", "MSET b 1 c 1"});
  node.pass_ms(50);
  EXPECT_EQ(status().pending, 1U);
  EXPECT_EQ(status().undelivered, 2U);
  EXPECT_THAT(status().oldest_pending, testing::Optional(testing::FieldsAre(id, "'gone'", 50U)));
}

TEST_F(Changes, AnUndoneOrRepeatedWriteGivesNoEvent) {
  watch();
  const std::string once = "RAFT.ONCE " + open_session() + " 1 INCR n";
  EXPECT_EQ(run({once, once}), ":1\r\n");
  EXPECT_THAT(run({"MULTI", "SET k v", "DEL changes", "EXEC"}), HasSubstr("is a change stream"));
  expect_refused("EVAL redis.call('SET','k',1);redis.pcall('DEL','changes') 0",
                 "is a change stream");
  hold_commits();
  send_all(client, {"SET lost v", "RAFT.CHANGES DEL changes", "RAFT.CHANGES SET second"});
  depose();
  EXPECT_THAT(events(), ElementsAre("2 op put key n left 0 type string"));
  EXPECT_EQ(status().rule.stream, "changes");
}

TEST_F(Changes, ReadersAndRefusalsWaitForTheCommit) {
  watch();
  other.send("XREAD BLOCK 0 STREAMS changes $");
  hold_commits();
  send_all(client, {"SET k v", "RAFT.CHANGES SET second PREFIX none"});
  Client third(node);
  EXPECT_EQ(third.call("SWAPDB 0 1") + other.take(), "");
  release();
  EXPECT_THAT(other.take(), HasSubstr("put"));
  EXPECT_THAT(third.take(), StartsWith("-ERR cannot swap database 0"));
}

TEST_F(Changes, AStopAtAnyCheckPointLeavesNeitherTheWriteNorItsEvents) {
  watch("VALUES 4096 MAXBYTES 4096");
  run({"XGROUP CREATE changes g 0", "HSET h f " + std::string(4000, 'v')});
  const Words before = events(0);
  for (uint64_t point = 1;; ++point) {
    MemoryCeiling::stop_at_check_point(point);
    const std::string reply = client.call("RENAME h renamed");
    MemoryCeiling::stop_at_check_point(0);
    if (reply == kOk) break;
    ASSERT_THAT(reply, StartsWith("-OOM"));
    ASSERT_EQ(events(0), before) << point;
    ASSERT_EQ(status().dropped, 0U);
  }
  EXPECT_THAT(events(), ElementsAre("3 op gap group g through 2", "4 op del key h left 1",
                                    StartsWith("5 op put key renamed")));
}

TEST_F(Changes, NumbersContinueAcrossFlushes) {
  watch();
  run({"XGROUP CREATE changes g 0", "SET a 1", "SELECT 1", "FLUSHDB", "SELECT 0"});
  run({"MULTI", "SET b 1", "FLUSHALL", "SET c 1", "FLUSHDB", "SET d 1", "EXEC"});
  EXPECT_THAT(events(0), ElementsAre("3 op flush left 1", "4 op put key d left 0 type string"));
  EXPECT_THAT(client.call("XREADGROUP GROUP g c STREAMS changes >"), StartsWith("-NOGROUP"));
  run({"RAFT.ONCE " + open_session() + " 1 FLUSHALL"});
  EXPECT_THAT(events(0), ElementsAre("5 op flush left 0"));
}

TEST_F(Changes, ExpiredFieldsChangeTheirHash) {
  run({"HSET h a 1 b 2", "HPEXPIRE h 50 FIELDS 1 a", "HPEXPIRE h 300 FIELDS 1 b"});
  watch("VALUES 100");
  pass_ms(500);
  EXPECT_THAT(events(),
              ElementsAre("2 op put key h left 0 type hash f:b 2", "3 op del key h left 0"));
}

TEST_F(Changes, FieldsThatExpireTogetherGiveOneEvent) {
  run({"HSET h stays v"});
  for (int i = 0; i < 500; ++i) run({fmt::format("HSETEX h PX 50 FIELDS 1 f{} v", i)});
  watch("VALUES 64kb");
  pass_ms(100);
  EXPECT_THAT(events(), ElementsAre("2 op put key h left 0 type hash f:stays v"));
}

TEST_F(Changes, ALongKeyIsCut) {
  watch("ONLY del");
  const std::string key(4096, 'k');
  run({"SET " + key + "x v", "DEL " + key + "x"});
  EXPECT_THAT(events(), ElementsAre("2 op del key " + key + " left 0 cut 1"));
}

TEST_F(Changes, MassExpiryIsSpreadOverTurns) {
  write(100, std::string(60'000, 'v') + " PX 50");
  watch("VALUES 64kb");
  node.pass_ms(50);
  node.turn();
  EXPECT_THAT(status().events, testing::AllOf(testing::Gt(10U), testing::Lt(40U)));
  pass_ms(500);
  EXPECT_THAT(events(), Contains(HasSubstr(" op expired ")).Times(100));
}

TEST_F(Changes, TheLimitDropsOldEventsAndTellsEachGroupThatHadNotAcknowledgedThem) {
  watch("MAXBYTES 16kb");
  for (const char* group : {"idle", "pending", "prompt"})
    client.call(fmt::format("XGROUP CREATE changes {} 0", group));
  for (int i = 0; i < 1000; ++i) {
    run({"SET k v", "XREADGROUP GROUP prompt c NOACK STREAMS changes >",
         "XREADGROUP GROUP pending c STREAMS changes >"});
    ASSERT_LT(status().bytes, 19'000U);
  }
  const uint64_t through = status().last_number - status().events;
  EXPECT_GT(status().events, 200U);
  EXPECT_EQ(status().dropped, through);
  EXPECT_EQ(status().backlog, status().events);
  EXPECT_TRUE(status().has_unread_gap);
  for (const char* group : {"idle", "pending"})
    EXPECT_THAT(events(),
                Contains(HasSubstr(fmt::format("gap group {} through {}", group, through))));
  EXPECT_THAT(events(), Not(Contains(HasSubstr("prompt"))));
  EXPECT_THAT(client.call("XPENDING changes pending"),
              StartsWith(fmt::format("*4\r\n:{}\r\n", status().events)));
}

TEST_F(Changes, AClientCannotSilentlyDeleteTheEventsOfAGroup) {
  watch();
  write(3);
  run({"XGROUP CREATE changes behind 0", "XGROUP CREATE changes ahead $",
       "XTRIM changes MAXLEN 3"});
  run({fmt::format("XDEL changes {}-3", node.now_ms())});
  EXPECT_THAT(events(4),
              ElementsAre("5 op gap group behind through 1", "6 op gap group behind through 3"));
  expect_refused(fmt::format("XDEL changes {}-6", node.now_ms()), "a 'gap' event");
  for (const char* call :
       {"XTRIM changes MAXLEN 0", "XDELEX changes IDS 1 1", "XACKDEL changes ahead IDS 1 1"})
    expect_refused(fmt::format("{} DELREF", call), "DELREF cannot be used");
  expect_refused("XCFGSET changes IDMP-MAXSIZE 5", "is a change stream");
}

TEST_F(Changes, AGroupMayHaveTheNameOfAnOption) {
  watch();
  run({"SET k v", "XGROUP CREATE changes delref 0", "XREADGROUP GROUP delref c STREAMS changes >"});
  EXPECT_EQ(client.call(fmt::format("XACK changes delref {}-1", node.now_ms())), ":1\r\n");
  EXPECT_EQ(client.call(fmt::format("XACKDEL changes delref IDS 1 {}-2", node.now_ms())),
            "*1\r\n:1\r\n");
}

TEST_F(Changes, WithFourKibibytesForEachStalledGroupMostEventsAreNotGaps) {
  watch("MAXBYTES 256kb");
  for (int i = 0; i < 64; ++i) run({fmt::format("XGROUP CREATE changes stalled-group-{} 0", i)});
  write(15'000);
  ASSERT_GT(status().dropped, status().events);
  EXPECT_THAT(events(), Contains(HasSubstr(" op gap ")).Times(testing::Lt(status().events / 4)));
}

TEST_F(Changes, AGroupThatStartsAtATrimmedEventGetsAGap) {
  watch();
  write(3);
  const std::string first = fmt::format("{}-1", node.now_ms());
  run({"XTRIM changes MAXLEN 1", "XGROUP CREATE changes oldest 0",
       "XGROUP CREATE changes late " + first, "XGROUP DESTROY changes late",
       "XGROUP SETID changes oldest " + first});
  EXPECT_THAT(events(4),
              ElementsAre("5 op gap group late through 3", "6 op gap group oldest through 3"));
}

TEST_F(Changes, AGroupGetsItsGapEvenIfTheSameTransactionReadsPastTheLoss) {
  watch();
  write(3);
  run({"MULTI", "XGROUP CREATE changes first 0", "XTRIM changes MAXLEN 1",
       "XREADGROUP GROUP first c STREAMS changes >",
       fmt::format("XGROUP CREATE changes second {}-1", node.now_ms()),
       "XREADGROUP GROUP second c STREAMS changes >", "EXEC"});
  EXPECT_THAT(events(4),
              ElementsAre("5 op gap group first through 3", "6 op gap group second through 3"));
  run({"MULTI", "XTRIM changes MAXLEN 0", "FLUSHALL", "EXEC"});
  EXPECT_THAT(events(0), ElementsAre("7 op flush left 0"));
}

TEST_F(Changes, PositioningOneGroupDoesNotRepeatTheGapOfAnother) {
  watch();
  run({"XGROUP CREATE changes stalled $", "SET k v", "XTRIM changes MAXLEN 0",
       "XGROUP CREATE changes other $", "XGROUP SETID changes other 0"});
  EXPECT_THAT(events(), ElementsAre("3 op gap group stalled through 2"));
}

TEST_F(Changes, MigrateRefusesTheStreamBeforeItSendsAnything) {
  watch();
  expect_refused("MIGRATE localhost 1 changes 0 1000", "is a change stream");
}

TEST_F(Changes, AWriteWithAPastExpireTimeIsADeletion) {
  watch();
  run({"MSETEX 2 k a k b PXAT 1"});
  EXPECT_THAT(events(), ElementsAre("2 op del key k left 0"));
}

TEST_F(Changes, OneLargeEventCanBlockAStreamWhoseValuesAreThenNotRepeated) {
  watch("MAXBYTES 32kb VALUES 64kb KEEP");
  write(100);
  run({"XGROUP CREATE changes g $", "HSETEX h PX 50 FIELDS 1 a 1",
       "HSET h b " + std::string(40'000, 'v')});
  EXPECT_TRUE(status().refuses_writes());
  EXPECT_GT(status().backlog_ratio(), 1);
  expect_refused("SET k v", "is full");
  EXPECT_EQ(node.replica().stats().memory_refusals, 0U);
  pass_ms(100);
  EXPECT_THAT(events(103), ElementsAre("104 op put key h left 0 type hash omitted 1"));
  EXPECT_EQ(client.call("XTRIM changes MAXLEN 2"), ":1\r\n");
}

TEST_F(Changes, KeepRefusesWritesButNotDeletionsUntilAllGroupsHaveAcknowledged) {
  watch("PREFIX k MAXBYTES 4096 KEEP");
  run({"XGROUP CREATE changes g 0", "SET keeps v PX 50"});
  ASSERT_LT(write(1000), 1000);
  run({"XREADGROUP GROUP g c STREAMS changes >"});
  EXPECT_TRUE(status().refuses_writes());
  expect_refused("MSET other v k v", "OOM the change stream 'changes' is full");
  EXPECT_THAT(run({"MULTI", "SET k v", "DEL k", "EXEC"}), HasSubstr("is full"));
  const uint64_t last = status().last_number;
  EXPECT_EQ(client.call("SET other v"), kOk);
  EXPECT_EQ(client.call("DEL k0"), ":1\r\n");
  pass_ms(100);
  EXPECT_THAT(events(last), ElementsAre(HasSubstr("op del"), HasSubstr("op expired")));
  EXPECT_EQ(status().events, last + 2);
  watch("PREFIX k MAXBYTES 4096 KEEP ONLY expired");
  expect_refused("SET k v PX 1", "is full");
  EXPECT_EQ(run({"XGROUP DELCONSUMER changes g c", "SET k v"}), kOk);
  EXPECT_EQ(status().dropped, 0U);
}

TEST_F(Changes, BadInputChangesNothing) {
  run({"SET string v", "XADD ttl * a b", "EXPIRE ttl 9", "XADD future 9999999999999-1 a b",
       "XADD huge 1-9007199254740993 a b"});
  const std::pair<std::string, std::string> cases[] = {
      {"s NONSENSE", "syntax error at 'NONSENSE'"},
      {"s PREFIX", "syntax error"},
      {"s PREFIX a PREFIX b", "only one PREFIX"},
      {"s ONLY put,flush", "ONLY must be"},
      {"s VALUES -1", "VALUES must be"},
      {"s VALUES 65537", "must not exceed 64 KiB"},
      {"s MAXBYTES 0", "between 4 KiB"},
      {"s SLOTS 1,3", "single range"},
      {"s SLOTS 0-16384", "single range"},
      {"s SLOTS 0-1", "outside the rule's slots"},
      {"s PREFIX {a}", "add the hash tag"},
      {"b PREFIX {a} SLOTS 3300", "SLOTS must include"},
      {std::string(1025, 's'), "1024 bytes"},
      {"string", "another type"},
      {"ttl", "has a TTL"},
      {"future", "in the future"},
      {"huge", "2^53"}};
  for (const auto& [arguments, reason] : cases)
    expect_refused("RAFT.CHANGES SET " + arguments, reason);
  expect_refused("RAFT.CHANGES DROPPED s 1", "cannot be sent by clients");
  EXPECT_THAT(client.call("EVAL redis.call('RAFT.CHANGES','SET','s') 0"),
              HasSubstr("not allowed from script"));
}

TEST_F(Changes, RulesAndGroupsAreLimitedInNumber) {
  for (int i = 0; i < 128; ++i) ASSERT_EQ(client.call(fmt::format("RAFT.CHANGES SET s{}", i)), kOk);
  expect_refused("RAFT.CHANGES SET s", "at most 128");
  EXPECT_EQ(client.call("RAFT.CHANGES SET s0 KEEP"), kOk);
  for (int i = 0; i < 64; ++i)
    ASSERT_EQ(client.call(fmt::format("XGROUP CREATE s0 g{} 0", i)), kOk);
  expect_refused("XGROUP CREATE s0 g 0", "at most 64");
  expect_refused("XGROUP CREATE s1 " + std::string(257, 'g') + " 0", "256 bytes");
}

TEST_F(Changes, ARuleRequiresReadAccessToAllKeysButAWriterNeedsNoneToTheStream) {
  run({"ACL SETUSER app on >p ~k* +@all -@dangerous", "ACL SETUSER admin on >p ~k* +@all"});
  watch();
  for (const char* user : {"app", "admin"}) {
    ASSERT_EQ(other.call(fmt::format("AUTH {} p", user)), kOk);
    EXPECT_THAT(other.call("RAFT.CHANGES SET kstream"), StartsWith("-NOPERM"));
    EXPECT_THAT(other.call("RAFT.CHANGES DEL changes"), StartsWith("-NOPERM"));
    EXPECT_EQ(other.call("SET k v"), kOk);
  }
  EXPECT_EQ(events().size(), 2U);
}

TEST_F(Changes, RulesAndMigrationsExcludeEachOther) {
  ASSERT_EQ(client.call("RAFT.IMPORT BEGIN token source"), kOk);
  expect_refused("RAFT.CHANGES SET changes", "after the cutover");
  client.call("RAFT.IMPORT END token");
  watch();
  expect_refused("RAFT.IMPORT BEGIN token source", "the change stream 'changes'");
}

TEST_F(Changes, SnapshotsAndDigestsIncludeTheRules) {
  const auto without_rules = node.replica().state().digest_of_parts();
  watch("PREFIX k ONLY put VALUES 9 MAXBYTES 4096");
  run({"XGROUP CREATE changes g 0"});
  write(200);
  EXPECT_NE(node.replica().state().digest_of_parts(), without_rules);
  Follower follower;
  follower.catch_up(node);
  ASSERT_TRUE(follower.node.replica().dataset().request_snapshot());
  follower.node.settle();
  auto loaded = follower.node.read_snapshot(follower.node.restart().snapshot);
  follower.node.replica().loaded(std::move(loaded.value()));
  EXPECT_EQ(follower.state().change_streams(0).at(0).rule, status().rule);
  EXPECT_EQ(follower.state().digest(), node.replica().state().digest());
}

TEST(ChangesBeforeTheUpgrade, TheCommandIsRefused) {
  server::ReplicaOptions options;
  options.cluster_version_max = 1;
  OneNode node(options);
  for (const std::string call : {"SET s", "DEL s", "LIST"})
    EXPECT_THAT(Client(node).call("RAFT.CHANGES " + call), HasSubstr("raftkv-cli upgrade finish"));
}

class ChangesWithLimits : public Changes {
 protected:
  ChangesWithLimits() : Changes(limits()) {}
  static server::ReplicaOptions limits() {
    server::ReplicaOptions options;
    options.maxmemory = 400'000;
    options.command_bytes_max = 8000;
    return options;
  }
};

TEST_F(ChangesWithLimits, ExpiryAndDeletionWaitWhileFullStreamsOverflowTheMemory) {
  constexpr int kRules = 20;
  constexpr int kKeys = 1000;
  ASSERT_EQ(write(kKeys, std::string(100, 'v') + " PX 100"), kKeys);
  run({"SET kept v"});
  for (int i = 0; i < kRules; ++i) {
    run({fmt::format("RAFT.CHANGES SET s{} PREFIX k VALUES 1kb MAXBYTES 4096 KEEP", i),
         fmt::format("XGROUP CREATE s{} g 0", i)});
  }
  const auto expire = [this] {
    for (int i = 0; i < 10; ++i) {
      node.pass_ms(50);
      node.settle();
    }
  };
  expire();
  EXPECT_LT(node.replica().memory().used(), 600'000U);
  EXPECT_THAT(events_of(node, 0, "s9").back(), HasSubstr("omitted 1")) << "the last rule in order";
  EXPECT_EQ(client.call("EXISTS k0 k500 k999"), ":0\r\n");
  expect_refused("DEL kept", "OOM");
  for (int i = 0; i < kRules; ++i) run({fmt::format("XGROUP DESTROY s{} g", i)});
  expire();
  EXPECT_EQ(status().last_number, 1U + kKeys);
}

TEST_F(ChangesWithLimits, AllStreamsTogetherGetAQuarterOfTheMemory) {
  watch("MAXBYTES 60000");
  expect_refused("RAFT.CHANGES SET second MAXBYTES 40001", "a quarter of maxmemory");
  watch("MAXBYTES 100000");
}

TEST_F(Changes, ALongKeyIsNotCopiedForEachRule) {
  node.replica().memory().limits().set_own(20'000'000);
  for (int i = 0; i < 128; ++i) run({fmt::format("RAFT.CHANGES SET s{} MAXBYTES 16kb", i)});
  EXPECT_EQ(client.call("EVAL return(redis.call('INCR',string.rep('k',2e6))) 0"), ":1\r\n");
  EXPECT_EQ(status().last_number, 2U);
}

TEST_F(ChangesWithLimits, EventsCountTowardsTheSizeOfAnEntry) {
  watch("MAXBYTES 60000 VALUES 64kb");
  expect_refused("SET k " + std::string(5000, 'v'),
                 "stream 'changes' would exceed --max_entry_bytes");
}

TEST_F(ChangesWithLimits, EachEvictedKeyHasAnEventAndTheStreamIsSpared) {
  watch("MAXBYTES 100000 ONLY evicted");
  run({"CONFIG SET maxmemory-policy allkeys-random"});
  ASSERT_EQ(write(1000, std::string(5000, 'v')), 1000);
  const size_t left = node.replica().state().databases().size() - 1;
  EXPECT_LT(left, 100U);
  EXPECT_THAT(events(), Contains(HasSubstr("op evicted")).Times(1000 - left));
}

TEST_F(ChangesWithLimits, EvictionDoesNotTradeAllSmallKeysForTheirEvents) {
  const int keys = write(100'000);
  run({"DEL k0 k1 k2", "CONFIG SET maxmemory-policy allkeys-random"});
  watch("PREFIX k MAXBYTES 4096 KEEP");
  run({"XGROUP CREATE changes g 0", "SETRANGE large 50000 x"});
  pass_ms(500);
  EXPECT_TRUE(status().refuses_writes());
  EXPECT_GT(std::ssize(node.replica().state().databases()), keys - 500);
}

TEST_F(ChangesWithLimits, ABlockedStreamDoesNotPreventTheEvictionOfOtherKeys) {
  write(6000);
  watch("PREFIX k MAXBYTES 4096 KEEP");
  run({"XGROUP CREATE changes g 0", "CONFIG SET maxmemory-policy allkeys-lru"});
  ASSERT_LT(write(1000), 1000);
  for (int i = 0; i < 300; ++i)
    ASSERT_EQ(client.call(fmt::format("SETRANGE page{} 9999 x", i)), ":10000\r\n") << i;
}

TEST_F(ChangesWithLimits, EvictionDoesNotTrimTheEventsOfTheWriteThatCausedIt) {
  run({"CONFIG SET maxmemory-policy allkeys-random"});
  watch("MAXBYTES 4096 VALUES 8kb");
  write(1000, std::string(500, 'v'));
  const uint64_t last = status().last_number;
  // No turn runs before the read, because later evictions are separate writes, which may trim.
  ASSERT_TRUE(client.send("SETRANGE large 5000 x"));
  EXPECT_THAT(events(last), testing::AllOf(Contains(HasSubstr("op put key large")),
                                           Contains(HasSubstr("op evicted"))));
  node.settle();
}

TEST_F(Changes, ConsumersCanDrainAStreamThatExceedsMaxmemoryAndWritesThenResume) {
  write(500, std::string(60'000, 'v') + " PX 50");
  watch("MAXBYTES 64kb VALUES 64kb KEEP");
  run({"XGROUP CREATE changes g 0"});
  pass_ms(2000);
  node.replica().memory().limits().set_own(1'000'000);
  expect_refused("SET k v", "OOM");
  ASSERT_EQ(status().backlog, 501U);
  for (int i = 0; i < 501; ++i) {
    const std::string reply = client.call("XREADGROUP GROUP g c COUNT 1 STREAMS changes >");
    ASSERT_THAT(reply, StartsWith("*1"));
    const size_t id = reply.rfind('\n', reply.find('-')) + 1;
    ASSERT_EQ(client.call("XACK changes g " + reply.substr(id, reply.find('\r', id) - id)),
              ":1\r\n");
  }
  EXPECT_LE(status().bytes, 65'536U);
  EXPECT_EQ(client.call("SET k v"), kOk);
  EXPECT_EQ(status().dropped, 0U);
}

TEST_F(Changes, AStreamShrinksAsSoonAsKeepNoLongerProtectsItsEvents) {
  for (const char* relief :
       {"XREADGROUP GROUP g c NOACK STREAMS changes >", "XGROUP SETID changes g $",
        "XGROUP DESTROY changes g", "RAFT.CHANGES SET changes MAXBYTES 4kb"}) {
    watch("KEEP");
    run({"XGROUP CREATE changes g $"});
    write(1000);
    watch("KEEP MAXBYTES 4kb");
    ASSERT_GE(status().events, 1000U);
    run({relief});
    EXPECT_LT(status().events, 200U) << relief;
  }
}

TEST_F(Changes, AnOversizedStreamKeepsItsEntriesUntilAChangeOrAnAcknowledgement) {
  for (int i = 0; i < 1000; ++i) run({"XADD changes * own entry"});
  watch("MAXBYTES 4kb KEEP");
  EXPECT_EQ(client.call("XLEN changes"), ":1001\r\n");
  expect_refused("XREADGROUP GROUP g c STREAMS changes >", "NOGROUP");
  expect_refused("XTRIM changes MAXLEN 5000 DELREF", "DELREF cannot be used");
  run({"RAFT.CHANGES DEL changes"});
  EXPECT_EQ(client.call("XLEN changes"), ":1002\r\n");
}

TEST_F(Changes, NeitherEventsNorAShrinkingTableMakeADeletionFailForLackOfMemory) {
  write(200);
  for (int i = 0; i < 200; ++i) run({"RPUSH list v"});
  watch();
  run({"SETRANGE large 20000000 x"});
  node.replica().memory().limits().set_own(1000);
  expect_refused("SET k v", "OOM");
  EXPECT_EQ(node.replica().stats().memory_refusals, 1U);
  for (int i = 0; i < 200; ++i) ASSERT_EQ(client.call(fmt::format("DEL k{}", i)), ":1\r\n");
  for (int i = 0; i < 200; ++i) ASSERT_EQ(client.call("LPOP list"), bulk("v"));
}

}  // namespace
}  // namespace raftkv::test
