// Slots move from s to t, with a fault or a client at each step (docs/internals/shards.md).
#include "server/replica/format/side_message.h"
#include "tests/unit/server/shard/shards_fixture.h"

namespace raftkv::test {
namespace {

using Handoff = Shards;
using SlotImport = Shards;
using MovingClients = Shards;
using MovingTtls = Shards;
using Cleanup = Shards;

constexpr char kFeedHasWrites[] = "-TRYAGAIN the replication stream has ended, or there have been";

// --- the handoff ---------------------------------------------------------------------------------

TEST_F(Handoff, KeysOfAllDatabasesMoveAndAllShardsLearnIt) {
  Follower of_s(Shard::options_of(1));
  Follower of_t(Shard::options_of(2));
  for (const char* write : {"SET {b}k 1", "SET {c}k 1", "SELECT 3", "RPUSH {b}list x"})
    ask(s, write);
  Move moving(*this, s, t, "3000-3300,3301-3999");
  moving.copy();
  for (const char* write : {"RPUSH {b}list y", "SELECT 0", "INCR {b}k", "INCR {c}k"}) ask(s, write);
  moving.finish();
  EXPECT_EQ(ask(t, "GET {b}k"), bulk("2"));
  EXPECT_EQ(ask(s, "GET {b}k"), kMovedToT);
  EXPECT_EQ(ask(u, "GET {b}k"), kMovedToT);
  EXPECT_EQ(s.keys(), 1u);
  EXPECT_EQ(t.keys(), 2u);
  EXPECT_FALSE(s.state().shard().has_hidden_keys() || t.state().shard().has_hidden_keys());
  EXPECT_TRUE(of_s.agrees_with(s.node));
  EXPECT_TRUE(of_t.agrees_with(t.node));
}

TEST_F(Handoff, DoesNotLeaveItsShardBeforeItIsCommitted) {
  Move moving(*this, s, t);
  moving.copy("final");
  s.node.stop_followers_disks();
  ASSERT_TRUE(send(moving.source, moving.handoff()));
  ASSERT_TRUE(s.client.send("RAFT.SHARD STATE"));
  run_ms(600);
  EXPECT_FALSE(s.serves_b() || t.serves_b());
  EXPECT_EQ(moving.source.take() + s.client.take(), "");
  commit(s);
  EXPECT_EQ(moving.source.take(), kOk);
  EXPECT_TRUE(t.serves_b());
}

TEST_F(Handoff, IsUndoneWithItsCleanupIfItsLeaderIsDeposed) {
  ask(s, "SET {b}k 1");
  Move moving(*this, s, t);
  moving.copy("final");
  ASSERT_TRUE(send(moving.source, moving.handoff()));
  fail_over(s);
  EXPECT_EQ(ask(s, "GET {b}k"), bulk("1"));
  EXPECT_FALSE(t.serves_b());
}

TEST_F(Handoff, IsRefusedAfterAWriteWhetherThatIsCommittedOrNot) {
  Move moving(*this, s, t);
  moving.copy("final");
  ASSERT_TRUE(s.client.send("SET {b}k 1"));
  EXPECT_THAT(moving.hand_off(), StartsWith(kFeedHasWrites));
  EXPECT_THAT(moving.hand_off(), StartsWith(kFeedHasWrites));
  moving.finish();
  EXPECT_EQ(ask(t, "GET {b}k"), bulk("1"));
}

TEST_F(Handoff, IsRefusedAfterAWriteThatOrdinaryReplicasDoNotGet) {
  ask(s, "XGROUP CREATE {b}k g 0 MKSTREAM");
  ask(s, "XGROUP CREATECONSUMER {b}k g c");
  Move moving(*this, s, t);
  moving.copy("final");
  run_ms(10);
  ask(s, "XREADGROUP GROUP g c STREAMS {b}k 0");  // changes the consumer's seen-time
  EXPECT_THAT(moving.hand_off(), StartsWith(kFeedHasWrites));
}

TEST_F(Handoff, IsRefusedAfterAnExpiryButNotAfterAPing) {
  ask(s, "SET {b}k 1 PX 100");
  Move moving(*this, s, t);
  moving.copy("final");
  run_ms(200);
  EXPECT_THAT(moving.hand_off(), StartsWith(kFeedHasWrites));
  moving.copy("final");
  run_ms(2100);
  EXPECT_EQ(moving.hand_off(), kOk);
}

TEST_F(Handoff, IsRefusedWithTheOffsetOfAnEarlierFeed) {
  Move moving(*this, s, t);
  moving.copy("final");
  fail_over(s);
  ask(s, "SET {b}k 1");
  const SlotFeed next(s.node.replica(), s.node.host(), SlotSet::all());
  ASSERT_EQ(next.offset(), moving.feed->offset());
  EXPECT_THAT(moving.hand_off(), StartsWith(kFeedHasWrites));
}

TEST_F(Handoff, IsRefusedAfterAnAbortOfOneOfItsSlots) {
  ask(s, "SET {b}k 1");
  Move moving(*this, s, t);
  moving.copy("final");
  ask(s, "RAFT.SHARD FENCE 3999");
  EXPECT_EQ(t.keys(), 0u);
  moving.feed->take();  // the abort has an offset, too
  EXPECT_THAT(moving.hand_off(), StartsWith("-STALEEPOCH"));
  EXPECT_EQ(ask(s, "GET {b}k"), bulk("1"));
}

TEST_F(Handoff, EndsTheFeedBeforeTheCleanupDeletesKeys) {
  ask(s, "SET {b}k 1");
  Move moving(*this, s, t);
  isolate(t);
  moving.finish();
  ASSERT_EQ(s.keys(), 0u);
  EXPECT_TRUE(moving.feed->ended());
  moving.copy();
  mend();
  EXPECT_EQ(ask(t, "GET {b}k"), bulk("1"));
}

TEST_F(Handoff, GivesOnlyOwnSlotsAndOnlyToAnotherShardThatHasNotLeft) {
  EXPECT_THAT(ask(s, "RAFT.SHARD FENCE 8000-8200"), StartsWith("-ERR shard 1 does not own"));
  ASSERT_EQ(ask(u, "RAFT.SHARD LEAVE"), kOk);
  for (const std::string target : {"1", "3", "9"}) {
    Move moving(*this, s, t);
    moving.copy("final");
    Words handoff = moving.handoff();
    handoff[4] = target;
    EXPECT_THAT(call(moving.source, handoff),
                StartsWith("-ERR target shard " + target + " must be"));
    EXPECT_TRUE(s.serves_b());
  }
}

TEST_F(Handoff, BringsBloomFiltersThatWereCreatedAndGrewDuringTheMove) {
  Move moving(*this, s, t);
  ask(s, "BF.INSERT {b}small CAPACITY 2 ITEMS a b c d e");
  ask(s, "BF.MADD {b}small f g h");
  ask(s, "BF.ADD {b}default a");
  moving.finish();
  EXPECT_EQ(ask(t, "BF.CARD {b}small"), ":8\r\n");
  EXPECT_EQ(ask(t, "BF.EXISTS {b}default a"), ":1\r\n");
}

TEST_F(Handoff, AnOldTopologyChangesNothing) {
  const Words old = {"RAFT.SHARD", "LEARN", s.record().topology.encode()};
  move(s, t);
  isolate(s);
  EXPECT_EQ(call(s.client, old), kOk);
  EXPECT_FALSE(s.serves_b());
}

TEST_F(Handoff, ReachesTheTargetWithoutTheMoverButOnlyFromTheSource) {
  Move moving(*this, s, t);
  delay(s, t);
  moving.finish();
  fail_over(s);
  run_ms(600);
  ASSERT_EQ(u.record().topology.slots.at(3300).shard, 2U);
  EXPECT_EQ(call(t.client, {"RAFT.SHARD", "LEARN", s.record().topology.encode()}), kOk);
  EXPECT_FALSE(t.serves_b());
  drop();
  mend();
  run_ms(600);
  EXPECT_TRUE(t.serves_b());
}

TEST_F(Handoff, IsTakenOverWithTheReserveOfAFullDisk) {
  Move moving(*this, s, t);
  moving.copy("final");
  t.node.fill_disk(true, /*has_reserve=*/true);
  ASSERT_EQ(moving.hand_off(), kOk);
  EXPECT_TRUE(t.serves_b());
}

TEST_F(Handoff, StopsBeforeADiskOfTheTargetIsFull) {
  ask(s, "SET {b}k 1");
  Move moving(*this, s, t);
  t.node.replica().gossip().set_links(
      {{.shard = 2, .summary = server::ShardSummary{.refuses_imports = true}}});
  EXPECT_THAT(moving.apply(moving.feed->take().value()), StartsWith("-NOSPACE"));
  EXPECT_EQ(ask(t, "SET {a}k 1"), kOk);
}

TEST_F(Handoff, TakesNoSnapshotThatWouldFillTheDiskOfTheSource) {
  constexpr uint64_t kNeededBytes = 400 << 20;
  ask(s, "SETRANGE {b}k 100000 x");  // small in the log
  server::SnapshotManager& snapshots = s.node.replica().dataset().snapshots();
  for (const uint64_t free_bytes : {kNeededBytes + 50'000, kNeededBytes - 1}) {
    snapshots.set_disk_space(s.state(), free_bytes, kNeededBytes);
    Client mover(s.node);
    ASSERT_TRUE(mover.send("PSYNC ? -1 SLOTS 0-8191"));
    run_ms(200);
    EXPECT_THAT(mover.take(), HasSubstr("too little disk space"));
    EXPECT_THAT(ask(s, "SAVE"), HasSubstr("too little disk space")) << "nor does a backup";
    EXPECT_EQ(snapshots.status().index, 0U);
  }
}

TEST_F(Handoff, DoesNotWaitForAFullBus) {
  Move moving(*this, s, t);
  const Words publish = {"PUBLISH", "news", std::string(size_t{1} << 20, 'x')};
  while (!s.node.replica().pub_sub().full()) call(s.client, publish);
  moving.finish();
  EXPECT_TRUE(t.serves_b());
}

TEST_F(Handoff, ThePauseHoldsWritesAndExpiryButNotReadsAndEndsWithTheHandoff) {
  ask(s, "SET {b}k 1 PX 100");
  Move moving(*this, s, t);
  Client writer(s.node);
  ASSERT_TRUE(writer.send("SET {b}n 1"));
  const std::string offset = digits(ask(moving.source, "RAFT.SHARD PAUSE 1000"));
  ASSERT_EQ(writer.take(), kOk);
  ASSERT_FALSE(writer.send("INCR {c}n"));
  moving.copy("final");
  EXPECT_EQ(std::to_string(moving.feed->offset()), offset);
  run_ms(200);
  EXPECT_EQ(ask(s, "GET {b}k"), kNil);
  EXPECT_FALSE(writer.may_resume_called());
  const uint64_t before_ms = s.node.now_ms();
  EXPECT_EQ(moving.hand_off(), kOk);
  EXPECT_EQ(resume(writer, split("INCR {c}n")), ":1\r\n");
  EXPECT_EQ(s.node.now_ms(), before_ms);
}

TEST_F(Handoff, ThePauseOfADeadMoverEndsByItself) {
  Move moving(*this, s, t);
  digits(ask(moving.source, "RAFT.SHARD PAUSE 100"));
  const uint64_t before_ms = s.node.now_ms();
  EXPECT_EQ(ask(s, "SET {b}k 1"), kOk);
  EXPECT_EQ(s.node.now_ms(), before_ms + 100);
}

TEST_F(Handoff, OppositeMigrationsPauseNoShard) {
  Move there(*this, s, t);
  Move back(*this, t, s, "15495");
  for (Move* moving : {&there, &back}) {
    EXPECT_THAT(ask(moving->source, "RAFT.SHARD PAUSE 100"),
                HasSubstr("while an import is in progress"));
    EXPECT_THAT(moving->hand_off(), HasSubstr("while an import is in progress"));
  }
  ask(t, "RAFT.SHARD FENCE 15495");
  there.finish();
}

// --- the import ----------------------------------------------------------------------------------

TEST_F(SlotImport, BeginsOnlyAtTheCurrentEpochAndOneAtATime) {
  ask(s, "RAFT.SHARD FENCE 0-99");
  ASSERT_EQ(ask(s, "RAFT.SHARD FENCE 50-199"), ":3\r\n");
  for (const char* stale : {"0-99 2", "0-199 3", "50-199 4", "9000 1"})
    EXPECT_THAT(ask(t, std::string("RAFT.SHARD IMPORT x ") + stale), StartsWith("-STALEEPOCH"));
  EXPECT_EQ(ask(t, "RAFT.SHARD IMPORT x 50-199 3"), kOk);
  EXPECT_EQ(ask(t, "RAFT.SHARD IMPORT x 50-199 3"), kOk);
  EXPECT_THAT(ask(t, "RAFT.SHARD IMPORT y 0-49 2"), HasSubstr("already importing from shard-1"));
}

TEST_F(SlotImport, TakesOnlyKeysOfItsSlots) {
  Move moving(*this, s, t);
  for (const char* command : {"SET {a}k 1", "SET {c}k 1", "MSET {b}k 1 {a}k 1", "FLUSHALL",
                              "SWAPDB 0 1", "SORT {b}k BY {a}*"}) {
    EXPECT_THAT(moving.apply(fmt::format("SET {{b}}x 1\n{}\n", command)), StartsWith("-REFUSED 1 "))
        << command;
  }
  EXPECT_EQ(t.keys(), 0u);
}

TEST_F(SlotImport, IsNotEndedOrTakenOverByOtherCommands) {
  ask(s, "SET {b}k 1");
  Move moving(*this, s, t);
  moving.copy();
  EXPECT_THAT(ask(t, "RAFT.IMPORT END " + moving.token), HasSubstr("shards abort"));
  EXPECT_THAT(ask(t, "RAFT.IMPORT BEGIN x old:1 " + moving.token), HasSubstr("shards abort"));
  ask(s, "RAFT.SHARD FENCE 0");
  fail_over(t);
  moving.finish();
  EXPECT_EQ(ask(t, "GET {b}k"), bulk("1"));
}

TEST_F(SlotImport, NoFlushDeletesItsKeys) {
  ask(s, "SET {b}k 1");
  Move moving(*this, s, t);
  moving.copy();
  const std::string once = "RAFT.ONCE " + digits(ask(t, "RAFT.SESSION OPEN")) + " 1 FLUSHALL";
  for (const std::string& flush :
       Words{"FLUSHALL", "FLUSHDB ASYNC", once, "EVAL redis.pcall('FLUSHALL') 0"}) {
    EXPECT_THAT(ask(t, flush), StartsWith("-TRYAGAIN this shard is importing")) << flush;
  }
  EXPECT_EQ(t.keys(), 1u);
}

TEST_F(SlotImport, AFlushOfTheSourceIsInTheFeed) {
  ask(s, "SET {b}k 1");
  Move moving(*this, s, t);
  moving.copy("final");
  ask(s, "FLUSHALL");
  EXPECT_THAT(moving.hand_off(), StartsWith(kFeedHasWrites));
  EXPECT_EQ(moving.feed->take(), std::nullopt);
}

TEST_F(SlotImport, ABatchIsAcknowledgedAfterItsCommitAndExecutedOnce) {
  Move moving(*this, s, t);
  const Words batch = moving.batch("INCR {b}n\n");
  t.node.stop_followers_disks();
  EXPECT_EQ(call(t.client, batch), "");
  commit(t);
  EXPECT_EQ(t.client.take(), kOk);
  EXPECT_EQ(call(t.client, batch), kOk);
  EXPECT_EQ(moving.hand_off(), kOk);
  EXPECT_EQ(ask(t, "GET {b}n"), bulk("1"));
}

TEST_F(SlotImport, AnEarlierMoverCannotWrite) {
  Move earlier(*this, s, t);
  Move moving(*this, s, t);
  EXPECT_THAT(earlier.apply("SET {b}k old\n"), StartsWith("-NOIMPORT"));
  moving.finish();
  EXPECT_THAT(moving.apply("SET {b}k late\n"), StartsWith("-NOIMPORT"));
}

TEST_F(SlotImport, ItsKeysAreHiddenAndBreakNoWatch) {
  ask(s, "CONFIG SET notify-keyspace-events KEA");
  ask(s, "MSET {b}x 1 {b}y 1");
  Client listener(t.node);
  t.node.replica().pub_sub().subscriptions().add(listener.session(), server::ChannelKind::kPattern,
                                                 "*");
  ask(t, "WATCH {a}k");
  Move moving(*this, s, t);
  moving.copy();
  EXPECT_EQ(ask(t, "KEYS *"), "*0\r\n");
  EXPECT_EQ(ask(t, "SCAN 0 COUNT 100"), "*2\r\n" + bulk("0") + "*0\r\n");
  EXPECT_EQ(ask(t, "RANDOMKEY"), kNil);
  EXPECT_EQ(ask(t, "EVAL return(redis.call('KEYS','*')) 0"), "*0\r\n");
  EXPECT_EQ(listener.take(), "");
  moving.finish();
  ask(t, "MULTI");
  EXPECT_EQ(ask(t, "EXEC"), "*0\r\n");
  EXPECT_THAT(ask(t, "KEYS *"), StartsWith("*2\r\n"));
}

TEST_F(SlotImport, RandomkeyDoesNotVisitAllHiddenKeys) {
  ask(t, "SET {a}k 1");
  Move moving(*this, s, t);
  for (int batch = 0; batch < 20; ++batch) {
    std::string command = "MSET";
    for (int i = 0; i < 1000; ++i) command += fmt::format(" {{b}}{}.{} 1", batch, i);
    ASSERT_EQ(moving.apply(command + "\n"), kOk);
  }
  std::set<std::string> replies;
  for (int i = 0; i < 50; ++i) replies.insert(ask(t, "RANDOMKEY"));
  EXPECT_EQ(replies, (std::set<std::string>{kNil, bulk("{a}k")}));
}

TEST_F(SlotImport, WithoutAMoverItEndsByItself) {
  ask(s, "SET {b}k 1");
  Move moving(*this, s, t);
  run_ms(kAbandonedMs - 100);
  moving.copy();
  run_ms(kAbandonedMs - 100);
  EXPECT_EQ(t.keys(), 1u);
  run_ms(700);
  EXPECT_EQ(t.keys(), 0u);
  EXPECT_EQ(ask(t, "FLUSHALL"), kOk);
  EXPECT_EQ(ask(s, "GET {b}k"), bulk("1"));
}

// --- the cleanup
// ------------------------------------------------------------------------------------

TEST_F(Cleanup, LeftoversOfAnAttemptDoNotBringADeletedKeyBack) {
  ask(s, "SET {b}k 1");
  Move(*this, s, t).copy();
  ask(s, "DEL {b}k");
  t.node.replica().pause().hold_writes(UINT64_MAX);  // and so the cleanup
  const std::string epoch = digits(ask(s, "RAFT.SHARD FENCE 3000-3999"));
  ASSERT_EQ(t.keys(), 1u);
  ASSERT_THAT(ask(t, "RAFT.SHARD IMPORT x 3000-3999 " + epoch), StartsWith("-TRYAGAIN"));
  t.node.replica().pause().end();
  move(s, t);
  EXPECT_EQ(ask(t, "GET {b}k"), kNil);
}

TEST_F(Cleanup, SlotsThatReturnWithoutAnImportWaitForIt) {
  ask(s, "SET {b}k 1");
  s.node.replica().pause().hold_writes(UINT64_MAX);
  move(s, t);
  // Only a replacement can return slots in this way.
  ShardRecord granted = s.record();
  ++granted.topology.shards.at(2).grant.generation;
  s.state().shard().restore(granted);
  Topology returned = s.record().topology;
  returned.slots.assign(*SlotSet::parse(kMoving), {.shard = 1, .epoch = 9});
  ShardRecord record = t.record();
  record.topology = returned;
  t.state().shard().restore(record);
  exchange();
  EXPECT_FALSE(s.serves_b());
  s.node.replica().pause().end();
  run_ms(100);
  EXPECT_EQ(ask(s, "GET {b}k"), kNil);
}

class LongCleanup : public Shards {
 protected:
  // The slots of {b} are handed off, and the cleanup of their keys has yet to begin.
  void SetUp() override {
    create();
    call(s.client, {"EVAL",
                    "for i = 1, 10000 do redis.call('SET', '{b}' .. i, 1) "
                    "redis.call('SET', '{c}' .. i, 1) end",
                    "0"});
    ASSERT_EQ(s.keys(), 20'000u);
    s.node.replica().pause().hold_writes(UINT64_MAX);
    move(s, t);
  }
  void clean_a_part() {
    s.node.replica().pause().end();
    for (int i = 0; i < 12; ++i) s.node.turn();
    ASSERT_LT(s.keys(), 20'000u);
    ASSERT_GT(s.keys(), 10'000u);
  }
};

TEST_F(LongCleanup, BeginsAgainAfterARollback) {
  clean_a_part();
  fail_over(s);
  EXPECT_FALSE(s.record().cleaning);
  EXPECT_EQ(s.keys(), 10'000u);
}

TEST_F(LongCleanup, BeginsAgainAfterAnotherHandoff) {
  clean_a_part();
  s.node.replica().pause().hold_writes(UINT64_MAX);
  move(s, u, "7365");
  s.node.replica().pause().end();
  exchange();
  EXPECT_EQ(s.keys(), 0u);
}

// --- clients -------------------------------------------------------------------------------------

TEST_F(MovingClients, AQueuedTransactionIsRedirectedAsAWhole) {
  Client client(s.node);
  for (const char* command : {"MULTI", "SET {b}k 1"}) ask(client, command);
  move(s, t);
  EXPECT_EQ(ask(client, "EXEC"), kMovedToT);
  EXPECT_EQ(s.keys() + t.keys(), 0u);
}

TEST_F(MovingClients, OnlyTheBlockedClientsOfTheSlotsAreRedirected) {
  Client leaves(s.node);
  Client stays(s.node);
  ASSERT_FALSE(leaves.send("BLPOP {b}list 0"));
  ASSERT_FALSE(stays.send("BLPOP {c}list 0"));
  move(s, t);
  EXPECT_EQ(resume(leaves, split("BLPOP {b}list 0")), kMovedToT);
  ask(s, "RPUSH {c}list x");
  EXPECT_THAT(resume(stays, split("BLPOP {c}list 0")), StartsWith("*2\r\n"));
}

TEST_F(MovingClients, AReadThatWaitsOnAFollowerIsRedirected) {
  ask(s, "SET {b}k 1");
  Follower follower(Shard::options_of(1));
  follower.catch_up(s.node);
  Client reader(follower.node);
  reader.call("READONLY");
  follower.node.answer_reads(false);
  ASSERT_FALSE(reader.send("GET {b}k"));
  follower.node.settle();
  move(s, t);
  follower.node.answer_reads(true);
  follower.node.pass_ms(110);
  follower.catch_up(s.node);
  EXPECT_EQ(reader.call("GET {b}k"), kMovedToT);
}

TEST_F(MovingClients, AScriptWithAnUndeclaredKeyThatHasLeftIsUndone) {
  const Words script = {"EVAL", "redis.call('INCR', KEYS[1]) redis.pcall('INCR', '{b}n')", "1",
                        "{c}n"};
  ASSERT_EQ(call(s.client, script), kNil);
  move(s, t);
  EXPECT_THAT(call(s.client, script), HasSubstr("non local key"));
  EXPECT_EQ(ask(s, "GET {c}n"), bulk("1"));
  EXPECT_EQ(s.keys(), 1u);
}

TEST_F(MovingClients, AWatchIsBrokenIfItsSlotHasBeenAway) {
  Client client(s.node);
  ask(client, "WATCH {b}k");
  move(s, t);
  ask(t, "SET {b}k 1");
  ask(t, "DEL {b}k");
  move(t, s);
  for (const char* command : {"MULTI", "SET {b}k 2"}) ask(client, command);
  EXPECT_EQ(ask(client, "EXEC"), "*-1\r\n");
}

TEST_F(MovingClients, CachesAreInvalidatedAndShardChannelsEnd) {
  Client cache(s.node);
  ask(cache, "HELLO 3");
  cache.session().state().tracker =
      s.node.replica().observers().tracking().start(7, cache.session(), {}, nullptr, {});
  ask(cache, "GET {b}k");
  Client listener(s.node);
  server::Subscriptions& subscriptions = s.node.replica().pub_sub().subscriptions();
  for (const char* channel : {"b", "c"})
    subscriptions.add(listener.session(), server::ChannelKind::kShard, channel);
  move(s, t);
  EXPECT_THAT(cache.take(), HasSubstr("invalidate"));
  EXPECT_EQ(listener.take(), "*3\r\n" + bulk("sunsubscribe") + bulk("b") + ":1\r\n");
}

TEST_F(MovingClients, ARetryGetsItsFirstReplyAfterTheSlotHasLeft) {
  const std::string once = "RAFT.ONCE " + digits(ask(s, "RAFT.SESSION OPEN"));
  const std::string script = " EVAL return(redis.call('INCR',KEYS[1])) 1 {b}n";
  ask(s, once + " 1 INCR {b}n");
  ask(s, once + " 2" + script);
  move(s, t);
  EXPECT_EQ(ask(s, once + " 1 INCR {b}n"), ":1\r\n");
  EXPECT_EQ(ask(s, once + " 2" + script), ":2\r\n");
  Follower follower(Shard::options_of(1));
  follower.catch_up(s.node);
  EXPECT_EQ(Client(follower.node).call(once + " 1 INCR {b}n"), "-MOVED 3300 127.0.0.1:7002\r\n");
}

// The client has sent the command to the other shard by now.
TEST_F(MovingClients, ANumberThatGotWrongShardIsNotExecutedWhenTheSlotReturns) {
  const std::string once = "RAFT.ONCE " + digits(ask(s, "RAFT.SESSION OPEN"));
  const Words calls = {once + " 1 INCR {b}n",
                       once + " 2 EVAL return(redis.call('INCR',KEYS[1])) 1 {b}n"};
  move(s, t);
  for (const std::string& one : calls) EXPECT_THAT(ask(s, one), StartsWith("-WRONGSHARD 3300 2 "));
  move(t, s);
  for (const std::string& one : calls) EXPECT_THAT(ask(s, one), StartsWith("-WRONGSHARD 3300 1 "));
  EXPECT_EQ(s.keys(), 0u);
  EXPECT_TRUE(Follower(Shard::options_of(1)).agrees_with(s.node));
}

TEST_F(MovingClients, ARefusedNumberIsNeverReportedAsExecuted) {
  const std::string once = "RAFT.ONCE " + digits(ask(s, "RAFT.SESSION OPEN"));
  move(s, t);
  for (int pass = 0; pass < 2; ++pass) {
    for (int number = 1; number <= 2000; ++number)
      ASSERT_THAT(ask(s, fmt::format("{} {} INCR {{b}}n", once, number)),
                  StartsWith("-WRONGSHARD"));
  }
  EXPECT_LT(s.state().once().bytes(), 1000U);
  EXPECT_EQ(server::OnceTable::decode(s.state().once().encode())->digest(),
            s.state().once().digest());
  EXPECT_TRUE(Follower(Shard::options_of(1)).agrees_with(s.node));
}

TEST_F(MovingClients, TheErrorOfAScriptIsNotTakenForARefusal) {
  const Words once = {
      "RAFT.ONCE",
      digits(ask(s, "RAFT.SESSION OPEN")),
      "1",
      "EVAL",
      "redis.call('INCR', KEYS[1]) return redis.error_reply('WRONGSHARD of its own')",
      "1",
      "{b}n"};
  for (int attempt = 0; attempt < 2; ++attempt)
    EXPECT_EQ(call(s.client, once), "-WRONGSHARD of its own\r\n");
}

TEST_F(MovingClients, RefusedNumbersHaveALimitThatAnAckLifts) {
  const std::string once = "RAFT.ONCE " + digits(ask(s, "RAFT.SESSION OPEN"));
  move(s, t);
  size_t number = 0;
  for (size_t range = 0; range < server::OnceTable::kGapsMax; ++range) {
    ASSERT_THAT(ask(s, fmt::format("{} {} INCR {{b}}n", once, ++number)),
                StartsWith("-WRONGSHARD"));
    ask(s, fmt::format("{} {} INCR {{c}}n", once, ++number));
  }
  EXPECT_THAT(ask(s, fmt::format("{} {} INCR {{b}}n", once, ++number)), StartsWith("-SEQGAPS"));
  EXPECT_THAT(ask(s, fmt::format("{0} {1} ACK {1} INCR {{b}}n", once, number)),
              StartsWith("-WRONGSHARD"));
}

TEST_F(MovingClients, ARetryInATransactionGetsItsFirstReply) {
  const std::string once = "RAFT.ONCE " + digits(ask(s, "RAFT.SESSION OPEN")) + " 1 INCR {b}n";
  for (const bool moved : {false, true}) {
    if (moved) move(s, t);
    ask(s, "MULTI");
    ask(s, once);
    EXPECT_EQ(ask(s, "EXEC"), "*1\r\n:1\r\n");
  }
}

TEST_F(MovingClients, ASnapshotThatSkipsAMoveAndItsReturnEndsShardSubscriptions) {
  Client listener(s.node);
  s.node.replica().pub_sub().subscriptions().add(listener.session(), server::ChannelKind::kShard,
                                                 "b");
  ShardRecord later = s.record();
  later.topology.slots.assign(*SlotSet::parse(kMoving), {.shard = 1, .epoch = 5, .handoff_ms = 1});
  s.state().shard().restore(later);
  exchange();
  EXPECT_THAT(listener.take(), HasSubstr("sunsubscribe"));
}

TEST_F(MovingClients, AReadOfAGainedSlotWaitsForTheCommitOfTheMap) {
  ask(s, "SET {b}k 1");
  Move moving(*this, s, t);
  moving.copy("final");
  t.node.stop_followers_disks();
  moving.hand_off();
  ASSERT_TRUE(t.serves_b());
  EXPECT_EQ(ask(t, "GET {b}k"), "");
  commit(t);
  EXPECT_EQ(t.client.take(), bulk("1"));
}

TEST_F(MovingClients, TheTargetHoldsCommandsOnlyAfterTheFinalBatch) {
  Move moving(*this, s, t);
  moving.copy();
  ASSERT_TRUE(t.client.send("INCR {b}n"));
  EXPECT_EQ(t.client.take(), kMovedToS);
  moving.copy("final");
  ASSERT_FALSE(t.client.send("INCR {b}n"));
  Client other(t.node);
  EXPECT_EQ(ask(other, "GET {c}k"), "-MOVED 7365 127.0.0.1:7001\r\n");
  moving.hand_off();
  EXPECT_EQ(resume(t.client, split("INCR {b}n")), ":1\r\n");
}

TEST_F(MovingClients, TheTargetDoesNotHoldCommandsForEver) {
  Move(*this, s, t).copy("final");
  EXPECT_EQ(ask(t, "GET {b}k"), kMovedToS);
}

TEST_F(MovingClients, AFollowerOfTheTargetSendsThemToItsLeader) {
  Move(*this, s, t).copy("final");
  Follower follower(Shard::options_of(2));
  follower.catch_up(t.node);
  Client reader(follower.node);
  reader.call("READONLY");
  EXPECT_EQ(reader.call("GET {b}k"), "-MOVED 3300 127.0.0.1:7102\r\n");
}

// --- TTLs ----------------------------------------------------------------------------------------

TEST_F(MovingTtls, OnlyTheSourceDecidesThatAKeyOrFieldHasExpired) {
  ask(s, "SET {b}k 1 PX 100");
  ask(s, "HSETEX {b}hash PX 100 FIELDS 1 f 1");
  Move moving(*this, s, t);
  moving.copy();
  for (const char* write :
       {"INCR {b}k", "PERSIST {b}k", "HINCRBY {b}hash f 1", "HPERSIST {b}hash FIELDS 1 f"}) {
    ask(s, write);
  }
  run_ms(300);
  moving.finish();
  EXPECT_EQ(ask(t, "GET {b}k"), bulk("2"));
  EXPECT_EQ(ask(t, "HGET {b}hash f"), bulk("2"));
}

TEST_F(MovingTtls, TheTargetFollowsAStepOfItsClocksOnlyAfterTheImport) {
  Move moving(*this, s, t);
  moving.copy();
  t.node.set_wall_back_ms(-3'600'000);
  const auto run_12_seconds = [&] {
    for (int i = 0; i < 12; ++i) {
      std::string report(1, static_cast<char>(server::SideMessageType::kWallClock));
      put_varint(report, t.node.now_ms() * 1000);
      t.node.replica().step({.from = 2, .to = 1, .body = raft::SideMessage{report}});
      run_ms(1000, 100);
      if (!t.serves_b()) moving.copy();  // an idle import would be aborted
    }
  };
  run_12_seconds();
  EXPECT_THAT(ask(t, "RAFT.RESETCLOCK CONFIRM"), StartsWith("-TRYAGAIN slots are moving"));
  ask(s, "SET {b}lock me PX 60000");
  moving.finish();
  run_12_seconds();
  EXPECT_EQ(t.state().unix_epoch(), -3'600'000);
  EXPECT_EQ(ask(t, "GET {b}lock"), bulk("me"));
}

TEST_F(MovingTtls, AWriteThatFindsItsKeyDueAtTheSourceDeletesItAtTheTarget) {
  ask(s, "SET {b}n 5 PX 20");
  Move moving(*this, s, t);
  moving.copy();
  for (Shard* shard : shards) shard->node.pass_ms(30);
  ASSERT_EQ(ask(s, "INCR {b}n"), ":1\r\n");
  moving.finish();
  EXPECT_EQ(ask(t, "GET {b}n"), bulk("1"));
}

TEST_F(MovingTtls, TheTargetsOwnKeysExpireAsEverOnAllItsReplicas) {
  Move moving(*this, s, t);
  moving.apply("SET {b}due 1 PXAT 5\nHSETEX {b}hash PXAT 5 FIELDS 1 f 1\n");
  for (const char* write : {"SET {a}n 5 PX 20", "SET {a}k 1 PX 200"}) ask(t, write);
  run_ms(10);

  ASSERT_EQ(t.client.call("SAVE"), kOk);
  const raft::SnapshotMeta saved = t.node.replica().dataset().snapshots().newest();
  Follower loaded(Shard::options_of(2));
  ASSERT_TRUE(loaded.node.install(*t.node.read_snapshot({saved.term, saved.index})));
  loaded.node.settle();

  for (Shard* shard : shards) shard->node.pass_ms(20);
  EXPECT_EQ(ask(t, "INCR {a}n"), ":1\r\n");
  run_ms(300);
  EXPECT_EQ(t.keys(), 3u);
  moving.apply("INCR {b}due\nPERSIST {b}due\nHPERSIST {b}hash FIELDS 1 f\n");

  EXPECT_TRUE(Follower(Shard::options_of(2)).agrees_with(t.node));
  for (const raft::Entry& entry : entries_after(t.node, saved.index))
    loaded.node.follow_entry(entry.time_us, entry.payload ? *entry.payload : "");
  loaded.node.settle();
  EXPECT_EQ(loaded.state().digest(), t.state().digest());
  EXPECT_EQ(loaded.state().databases().size(), t.keys());
}

TEST_F(MovingTtls, DueKeysOfAnImportLetTheTargetSleepAndExpireAfterIt) {
  Move moving(*this, s, t);
  std::string commands;
  for (int i = 0; i < 3000; ++i)
    commands += fmt::format("SET {{b}}{0} 1 PXAT 5\nHSETEX {{b}}h{0} PXAT 5 FIELDS 1 f 1\n", i);
  ASSERT_EQ(moving.apply(commands), kOk);
  run_ms(200);
  const raft::Index last = t.node.replica().consensus().last_index();
  run_ms(200);
  EXPECT_EQ(t.keys(), 6000u);
  EXPECT_EQ(t.node.replica().executor().next_deadline(), UINT64_MAX);
  EXPECT_EQ(t.node.replica().consensus().last_index(), last);
  ASSERT_EQ(moving.hand_off(), kOk);
  run_ms(500);
  EXPECT_EQ(t.keys(), 0u);
}

TEST_F(MovingTtls, ManyDueKeysOfAnImportAreSetAsideInSlicesAndAllReplicasDeleteTheSame) {
  Move moving(*this, s, t);
  std::string commands;
  for (int i = 0; i < 5000; ++i)
    commands += fmt::format("SET {{b}}{0} 1 PX 100\nHSETEX {{b}}h{0} PX 100 FIELDS 1 f 1\n", i);
  ASSERT_EQ(moving.apply(commands), kOk);
  for (const char* database : {"SELECT 1", "SELECT 0"}) {
    for (const char* write : {database, "SET {a}among 1 PX 100", "SET {a}behind 1 PX 1000",
                              "HSETEX {a}hash PX 1000 FIELDS 2 f 1 g 1", "HSET {a}hash stays 1"})
      ask(t, write);
  }
  const raft::Index before = t.node.replica().consensus().last_index();
  run_ms(500);
  EXPECT_GE(t.node.replica().consensus().last_index() - before, 5u);
  EXPECT_EQ(t.keys(), 10'004u);
  Follower follower(Shard::options_of(2));
  EXPECT_TRUE(follower.agrees_with(t.node));
  EXPECT_EQ(follower.state().next_expiry(), t.state().next_expiry());

  ASSERT_EQ(t.client.call("SAVE"), kOk);
  const raft::SnapshotMeta saved = t.node.replica().dataset().snapshots().newest();
  Follower loaded(Shard::options_of(2));
  ASSERT_TRUE(loaded.node.install(*t.node.read_snapshot({saved.term, saved.index})));
  loaded.node.settle();
  run_ms(1000);
  EXPECT_EQ(t.keys(), 10'002u);
  EXPECT_TRUE(follower.agrees_with(t.node));
  for (const raft::Entry& entry : entries_after(t.node, saved.index))
    loaded.node.follow_entry(entry.time_us, entry.payload ? *entry.payload : "");
  loaded.node.settle();
  EXPECT_EQ(loaded.state().databases().size(), t.keys());
  EXPECT_EQ(loaded.state().databases().fields_with_expiry(), 5000u);
}

TEST_F(MovingTtls, TheCleanupDeletesDueKeys) {
  Move moving(*this, s, t);
  moving.apply("SET {b}k 1 PXAT 5\n");
  t.node.replica().executor().set_active_expiry(false);
  ask(s, "RAFT.SHARD FENCE 3300");
  EXPECT_EQ(t.keys(), 0u);
}

TEST_F(MovingTtls, AnExpiredKeyDoesNotReturnAtATargetWhoseClockIsBehind) {
  ask(s, "SET {b}k 1 PX 50");
  Move moving(*this, s, t);
  moving.copy("final");
  digits(ask(moving.source, "RAFT.SHARD PAUSE 1000"));
  run_for_ms(s.node, 100);
  ASSERT_EQ(ask(s, "GET {b}k"), kNil);
  ASSERT_EQ(moving.hand_off(), kOk);
  EXPECT_FALSE(t.serves_b());
  EXPECT_EQ(ask(t, "GET {b}k"), kNil);
}

// --- memory --------------------------------------------------------------------------------------

// Each value has a fortieth of the memory, so that each choice of the evictor looks at all keys.
class MovingCache : public Shards {
 protected:
  static constexpr uint64_t kLimit = 10'000'000;
  MovingCache() : Shards(kLimit) {}

  static std::string write(const char* tag, int number) {
    return fmt::format("SETRANGE {{{}}}{} 249999 x\n", tag, number);
  }
  // A second later, the keys count as older.
  void fill(Shard& shard, const char* tag, int from, int to) {
    for (int i = from; i < to; ++i) ASSERT_EQ(ask(shard, write(tag, i)), ":250000\r\n");
    run_ms(2000);
  }
  void evict_by_lru() {
    ASSERT_EQ(ask(s, "CONFIG SET maxmemory-policy allkeys-lru maxmemory-samples 64"), kOk);
  }
  static size_t count(Shard& shard, const char* tag) {
    size_t keys = 0;
    for_each_entry_in(shard.state(), SlotSet({key_slot(tag), key_slot(tag)}),
                      [&keys](uint32_t, const auto&) { ++keys; });
    return keys;
  }
  void expect_limit_of_90_percent() {
    Move moving(*this, s, t);
    std::string reply = kOk;
    for (int i = 0; i < 50 && reply == kOk; ++i) reply = moving.apply(write("b", i));
    EXPECT_THAT(reply, StartsWith("-OOM the imported slots would use more than 90%"));
    EXPECT_LE(t.node.replica().memory().used(), kLimit / 10 * 9);
    EXPECT_EQ(ask(t, write("a", 0)), ":250000\r\n");
  }
};

TEST_F(MovingCache, AnImportLeavesATenthOfTheMemoryToTheTargetsClients) {
  expect_limit_of_90_percent();
}

TEST_F(MovingCache, TheImportLimitHoldsIfTheTargetHasNoKeyToEvict) {
  evict_by_lru();
  expect_limit_of_90_percent();
}

TEST_F(MovingCache, ProtectedKeysAreNoRoomForAnImport) {
  ASSERT_EQ(ask(s, "CONFIG SET maxmemory-policy allkeys-lru maxmemory-no-evict 0/{a}?*"), kOk);
  fill(t, "a", 0, 37);
  ASSERT_EQ(ask(t, "SET {a} evictable"), kOk);
  run_ms(1000);
  Move moving(*this, s, t);
  EXPECT_THAT(moving.apply(write("b", 0)), StartsWith("-OOM the imported slots would use more"));
}

TEST_F(MovingCache, MovedKeysStayProtected) {
  ASSERT_EQ(ask(s, "CONFIG SET maxmemory-policy allkeys-lru maxmemory-no-evict 0/{b}*"), kOk);
  fill(s, "b", 0, 10);
  Move moving(*this, s, t);
  moving.copy();
  moving.finish();
  fill(t, "a", 0, 80);
  EXPECT_EQ(count(t, "b"), 10u);
}

TEST_F(MovingCache, AFullTargetEvictsOnlyItsOwnKeys) {
  evict_by_lru();
  fill(s, "b", 0, 10);
  fill(t, "a", 0, 40);
  Move moving(*this, s, t);
  moving.copy();
  run_ms(2000);
  fill(t, "a", 40, 80);
  EXPECT_EQ(count(t, "b"), 10u);
  moving.finish();
}

TEST_F(MovingCache, AnEvictionAtTheSourceReachesTheTarget) {
  evict_by_lru();
  fill(s, "b", 0, 10);
  Move moving(*this, s, t);
  moving.copy();
  fill(s, "c", 0, 33);
  const size_t left = count(s, "b");
  ASSERT_LT(left, 10u);
  moving.finish();
  EXPECT_EQ(count(t, "b"), left);
}

TEST_F(MovingCache, TheSourceEvictsTheKeysThatAwaitTheCleanupFirst) {
  evict_by_lru();
  fill(s, "c", 0, 20);
  fill(s, "b", 0, 15);
  Move moving(*this, s, t);
  moving.copy("final");
  ASSERT_TRUE(send(moving.source, moving.handoff()));
  for (int i = 20; i < 30; ++i) ASSERT_TRUE(s.client.send(write("c", i)));
  ASSERT_LT(count(s, "b"), 15u);
  EXPECT_EQ(count(s, "c"), 30u);
}

}  // namespace
}  // namespace raftkv::test
