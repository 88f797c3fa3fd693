// How shards join and leave, and which commands they execute.
#include "tests/unit/server/shard/shards_fixture.h"

namespace raftkv::test {
namespace {

using ShardJoin = Clusters;
using ShardRules = Shards;

constexpr char kCrossSlot[] = "-CROSSSLOT Keys in request don't hash to the same slot\r\n";

TEST_F(ShardJoin, ANewShardServesNothingBeforeItHasJoined) {
  for (const char* command :
       {"SET k 1", "GET k", "DBSIZE", "FLUSHALL", "EVAL return(1) 0", "RAFT.ONCE 1 1 SET k 1"}) {
    EXPECT_THAT(ask(t, command), StartsWith("-CLUSTERDOWN shard 2 has not joined")) << command;
  }
  EXPECT_EQ(ask(s, "MSET {a}k 1 {b}k 1"), kOk);
}

// A client may reach it through an address that all shards share.
TEST_F(ShardJoin, ANewShardRefusesChangesThatTheJoinWouldUndo) {
  for (const char* change :
       {"ACL DELUSER alice", "FUNCTION FLUSH", "CONFIG SET maxmemory-samples 9"})
    EXPECT_THAT(ask(t, change), StartsWith("-CLUSTERDOWN shard 2 has not joined")) << change;
}

TEST_F(ShardJoin, IsRefusedDuringAnImportFromRedis) {
  ASSERT_EQ(ask(s, "RAFT.IMPORT BEGIN token source"), kOk);
  EXPECT_THAT(join(s, topology()), testing::HasSubstr("complete or abort the migration first"));
  EXPECT_EQ(s.record().number, 0u);
}

TEST_F(ShardJoin, AJoiningShardDoesNotJudgeAChangeByItsOwnState) {
  ask(s, "CONFIG SET notify-keyspace-events Ex");
  isolate(t);
  for (Shard* shard : shards) ASSERT_EQ(join(*shard, topology()), kOk);
  EXPECT_THAT(call(t.client, {"CONFIG", "SET", "notify-keyspace-events", ""}),
              StartsWith("-CLUSTERDOWN shard 1"));
}

TEST_F(ShardJoin, AChangeThatWaitsIsNotConfirmedIfTheJoinIsUndone) {
  ASSERT_EQ(join(s, topology()), kOk);
  t.node.stop_followers_disks();
  ASSERT_EQ(join(t, topology()), "");
  Client client(t.node);
  const Words change = split("ACL SETUSER alice");
  ASSERT_FALSE(send(client, change));
  exchange();
  t.node.depose();
  EXPECT_THAT(resume(client, change), StartsWith("-UNKNOWN this node is no longer connected"));
}

TEST_F(ShardJoin, AShardServesOnlyOnceItHasTheUsers) {
  ask(s, "ACL SETUSER alice on nopass +@all ~*");
  isolate(t);
  for (Shard* shard : shards) ASSERT_EQ(join(*shard, topology()), kOk);
  run_ms(1000);
  EXPECT_THAT(ask(t, "GET {a}k"), StartsWith("-CLUSTERDOWN shard 2 is waiting to receive users"));
  drop();
  mend();
  run_ms(1100);
  EXPECT_EQ(ask(t, "AUTH alice any"), kOk);
  EXPECT_EQ(ask(t, "GET {a}k"), kNil);
}

TEST_F(ShardJoin, AClusterWithKeysMustGetAllSlots) {
  ask(s, "SET {a}k 1");
  EXPECT_THAT(join(s, topology()), HasSubstr("contains 1 key,"));
  Topology all = topology();
  all.slots.assign(SlotSet::all(), {.shard = 1, .epoch = 1});
  EXPECT_EQ(join(s, all), kOk);
  EXPECT_EQ(ask(s, "GET {a}k"), bulk("1"));
}

TEST_F(ShardJoin, TheTopologyMustListTheClusterUnderItsNumber) {
  Topology all = topology();
  all.shards[2].shard_id = "another";
  EXPECT_THAT(join(t, all), HasSubstr("does not list this Raft group"));
  all.shards[3] = t.info();
  EXPECT_THAT(call(t.client, {"RAFT.SHARD", "JOIN", "3", all.encode(), "1"}),
              HasSubstr("shard = 2"));
  EXPECT_EQ(t.phase(), ShardPhase::kWaiting);
}

TEST_F(ShardJoin, TwoClustersDoNotMerge) {
  Topology other = topology("two");
  other.slots.assign(SlotSet::all(), {.shard = 2, .epoch = 9});
  ASSERT_EQ(join(s, topology()), kOk);
  ASSERT_EQ(join(t, other), kOk);
  run_ms(2000);
  EXPECT_EQ(t.phase(), ShardPhase::kJoining);
  EXPECT_THAT(call(s.client, {"RAFT.SHARD", "LEARN", other.encode()}), HasSubstr(", not two"));
  EXPECT_THAT(join(s, other), HasSubstr("already"));
  EXPECT_EQ(s.record().topology.slots, topology().slots);
}

TEST_F(ShardJoin, ARepeatedJoinDoesNotBringOldOwnersBack) {
  create();
  move(s, t);
  isolate(s);
  EXPECT_EQ(join(s, topology()), kOk);
  EXPECT_FALSE(s.serves_b());
}

// Admission has seen these keys when there were no rules about slots.
TEST_F(ShardJoin, ATransactionIsCheckedAgainWhenItIsExecuted) {
  Client client(s.node);
  for (const char* command : {"MULTI", "SET {c}k 1", "MSET {c}x 1 {a}x 1"}) ask(client, command);
  create();
  EXPECT_THAT(ask(client, "EXEC"), HasSubstr("CROSSSLOT"));
  EXPECT_EQ(s.keys(), 0u);
}

// Admission does not see the keys of these commands.
TEST_F(ShardRules, AnImportFromRedisWritesNoKeyOfAnotherShard) {
  ASSERT_EQ(ask(t, "RAFT.IMPORT BEGIN token source"), kOk);
  EXPECT_EQ(call(t.client, {"RAFT.IMPORT", "APPLY", "token", "1", "progress", "SET {b}k 1\n"}),
            kMovedToS);
  EXPECT_EQ(t.keys(), 0u);
}

TEST_F(ShardRules, AShardWithANewShardIdServesNothing) {
  s.node.replica().set_shard_id("restored");
  EXPECT_THAT(ask(s, "SET {b}k 1"), StartsWith("-CLUSTERDOWN shard 1 was restored"));
}

TEST_F(ShardRules, ADetachedShardServesNothingEvenWithItsOldShardId) {
  ShardRecord record = s.record();
  record.detached = true;
  s.state().shard().restore(record);
  EXPECT_THAT(ask(s, "SET {b}k 1"), StartsWith("-CLUSTERDOWN shard 1 was restored"));
}

TEST_F(ShardRules, OnlyAShardWithoutSlotsAndImportsLeaves) {
  EXPECT_THAT(ask(s, "RAFT.SHARD LEAVE"), HasSubstr("cannot be removed"));
  EXPECT_THAT(ask(t, "RAFT.SHARD LEAVE"), HasSubstr("still owns or is importing"));
  const Move begun(*this, s, u);
  EXPECT_THAT(ask(u, "RAFT.SHARD LEAVE"), HasSubstr("still owns or is importing"));
  const std::string epoch = digits(ask(s, "RAFT.SHARD FENCE 3000-3999"));
  EXPECT_EQ(ask(u, "RAFT.SHARD LEAVE"), kOk);
  EXPECT_THAT(ask(u, "RAFT.SHARD IMPORT x 3000-3999 " + epoch), HasSubstr("has left"));
  EXPECT_EQ(ask(u, "GET {b}k"), kMovedToS);
}

TEST_F(ShardRules, AllRulesEndWhenShard1IsAloneAgain) {
  ask(t, "SET {a}k 1");
  move(t, s, "8192-16383");
  for (Shard* shard : {&t, &u}) ASSERT_EQ(ask(*shard, "RAFT.SHARD LEAVE"), kOk);
  EXPECT_EQ(s.phase(), ShardPhase::kSingle);
  EXPECT_EQ(ask(s, "DEL {a}k {b}k"), ":1\r\n");
  EXPECT_EQ(ask(s, "SWAPDB 0 1"), kOk);
}

using Growth = Clusters;

TEST_F(Growth, ATransactionThatWasQueuedBeforeMayNotCrossSlots) {
  Client early{s.node};
  for (const char* command : {"MULTI", "MSET {b}k 1 {c}k 2"}) ask(early, command);
  create();
  EXPECT_THAT(ask(early, "EXEC"), testing::HasSubstr("CROSSSLOT"));
  EXPECT_EQ(s.keys(), 0u);
}

TEST_F(ShardRules, KeysOfSeveralSlotsAreRefused) {
  for (const char* command : {"MGET {b}k {c}k", "RENAME {b}k {a}k", "EVAL return(1) 2 {b}k {c}k",
                              "WATCH {b}k {c}k", "BLPOP {b}k {c}k 0", "SORT {b}k STORE {c}k"}) {
    EXPECT_EQ(ask(s, command), kCrossSlot) << command;
  }
  EXPECT_EQ(ask(s, "MSET {b}x 1 {b}y 2"), kOk);
  for (const char* command : {"MULTI", "DEL {b}x", "DEL {c}k"}) ask(s, command);
  EXPECT_EQ(ask(s, "EXEC"), kCrossSlot);
  EXPECT_EQ(s.keys(), 2u);
}

TEST_F(ShardRules, CommandsThatCouldReachOtherSlotsHaveTheErrorsOfRedis) {
  const std::string denied =
      " option of SORT denied in Cluster mode when keys formed by the pattern may be in different "
      "slots.\r\n";
  ask(s, "RPUSH {b}list 1");
  ask(s, "SET {b}w1 x");
  EXPECT_EQ(ask(s, "SORT {b}list BY w*"), "-ERR BY" + denied);
  EXPECT_EQ(ask(s, "SORT_RO {b}list GET {c}w*"), "-ERR GET" + denied);
  EXPECT_EQ(ask(s, "SORT {b}list BY nosort GET {b}w* GET #"), "*2\r\n" + bulk("x") + bulk("1"));
  EXPECT_EQ(ask(s, "SWAPDB 0 1"), "-ERR SWAPDB is not allowed in cluster mode\r\n");
  EXPECT_THAT(ask(s, "EVAL return(redis.call('SWAPDB',0,1)) 0"), HasSubstr("not allowed"));
}

TEST_F(ShardRules, TheFlagsOfAScriptDecideWhichSlotsItMayUse) {
  const auto eval = [this](const std::string& head, const std::string& other) {
    const std::string body = "redis.call('GET', KEYS[1]) return redis.call('INCR', ARGV[1])";
    return call(s.client, {"EVAL", head + "\n" + body, "1", "{b}k", other});
  };
  EXPECT_EQ(eval("", "{c}n"), ":1\r\n");
  EXPECT_EQ(eval("#!lua flags=allow-cross-slot-keys", "{c}n"), ":2\r\n");
  EXPECT_EQ(eval("#!lua", "{b}n"), ":1\r\n");
  EXPECT_THAT(eval("#!lua", "{c}n"),
              StartsWith("-ERR Script attempted to access keys that do not hash to the same slot"));
  EXPECT_EQ(eval("#!lua flags=no-cluster", "{b}n"),
            "-ERR Can not run script on cluster, 'no-cluster' flag is set.\r\n");
  EXPECT_THAT(eval("", "{a}n"),
              StartsWith("-ERR Script attempted to access a non local key in a cluster node"));
}

TEST_F(ShardRules, TwoShardsNeverGiveOutTheSameSessionId) {
  std::set<std::string> ids;
  for (int round = 0; round < 40; ++round) {
    for (Shard* shard : shards) {
      const std::string id = digits(ask(*shard, "RAFT.SESSION OPEN"));
      EXPECT_EQ(std::stoull(id) % kShardsMax, shard->number);
      EXPECT_TRUE(ids.insert(id).second);
    }
  }
  const std::string of_s = digits(ask(s, "RAFT.SESSION OPEN"));
  EXPECT_THAT(ask(t, "RAFT.ONCE " + of_s + " 1 INCR {a}n"), StartsWith("-NOSESSION"));
}

TEST_F(ShardRules, PublishReachesAllShardsAndSpublishOnlyItsOwn) {
  Client listener(t.node);
  server::Subscriptions& subscriptions = t.node.replica().pub_sub().subscriptions();
  subscriptions.add(listener.session(), server::ChannelKind::kChannel, "b");
  subscriptions.add(listener.session(), server::ChannelKind::kShard, "b");
  ask(s, "SPUBLISH b near");
  ask(s, "PUBLISH b far");
  EXPECT_EQ(listener.take(), "*3\r\n" + bulk("message") + bulk("b") + bulk("far"));
}

}  // namespace
}  // namespace raftkv::test
