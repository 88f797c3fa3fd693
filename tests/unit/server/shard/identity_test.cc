// Only the group that the other shards have granted a number stands for that shard.
#include "tests/unit/server/shard/shards_fixture.h"

namespace raftkv::test {
namespace {

constexpr int kSilenceMs = 5600;

class Identity : public Shards {
 protected:
  void lose(Shard& shard) {
    stop(shard);
    run_ms(kSilenceMs, 50);
    drop();
  }
  void come_back(Shard& shard) {
    groups.push_back(&shard);
    shard.node.pass_ms(static_cast<int>(groups.front()->node.now_ms() - shard.node.now_ms()));
    shard.node.become_leader();
    run_ms(1200);
  }
  void replace(Shard& candidate, const std::vector<Shard*>& survivors) {
    const Topology granted = offer(candidate, survivors.front()->record().topology);
    std::vector<ShardRecord> records;
    for (Shard* survivor : survivors) {
      ASSERT_EQ(grant(*survivor, granted), kOk);
      records.push_back(survivor->record());
    }
    ASSERT_EQ(join_as_planned(candidate, granted, records), kOk);
    run_ms(1200);
    ASSERT_EQ(candidate.phase(), ShardPhase::kServing);
  }
};

TEST_F(Identity, AReplacedGroupStopsAlthoughItHasTheSameShardId) {
  Shard& copy = restore(t);
  lose(t);
  replace(copy, {&s, &u});
  come_back(t);
  EXPECT_THAT(ask(t, "SET {a}lock 1 NX"), StartsWith("-CLUSTERDOWN shard 2 was replaced"));
  EXPECT_EQ(ask(copy, "SET {a}lock 1 NX"), kOk);
  EXPECT_THAT(ask(t, "ACL SETUSER alice"), StartsWith("-CLUSTERDOWN"));
  EXPECT_TRUE(Follower(Shard::options_of(2)).agrees_with(t.node));
}

TEST_F(Identity, AReplacedGroupKeepsItsKeysSoThatTheReplacementCanBeUndone) {
  ask(t, "SET {a}k 1");
  Shard& copy = restore(t);
  lose(t);
  replace(copy, {&s, &u});
  move(copy, u, "15000-16000");
  come_back(t);
  move(u, copy, "15000-16000");
  lose(copy);
  replace(t, {&s, &u});
  EXPECT_EQ(ask(t, "GET {a}k"), bulk("1"));
}

TEST_F(Identity, NoShardWaitsForEverForUsersThatWereLostWithShard1) {
  ASSERT_EQ(ask(s, "ACL SETUSER kept"), kOk);
  Shard& first = restore(s);
  Shard& third = restore(u);
  lose(u);
  const Topology granted = offer(third, s.record().topology);
  for (Shard* survivor : {&s, &t}) ASSERT_EQ(grant(*survivor, granted), kOk);
  isolate(s);
  ASSERT_THAT(ask(s, "ACL SETUSER lost"), StartsWith("-UNKNOWN"));
  ASSERT_EQ(join_as_planned(third, granted, std::vector{s.record(), t.record()}), kOk);
  lose(s);
  ASSERT_EQ(third.phase(), ShardPhase::kJoining);
  replace(first, {&t, &third});
  EXPECT_EQ(third.phase(), ShardPhase::kServing);
  EXPECT_EQ(first.state().users().executed().all().size(), 2U);
}

TEST_F(Identity, AShardIsNotRemovedWhileItsLastHandoffHasNotReachedTheTarget) {
  move(s, u);
  Move moving(*this, u, t);
  moving.copy("final");
  delay(u, t);
  ASSERT_EQ(moving.hand_off(), kOk);
  lose(u);
  Topology revoked = s.record().topology;
  list_group(revoked, 3, {.nodes = u.info().nodes}, 7);
  ASSERT_EQ(grant(s, revoked), kOk);
  run_ms(600);
  EXPECT_THAT(grant(t, revoked),
              StartsWith("-ERR shard 3 cannot be removed because it owns slots"));
  replace(restore(u), {&s, &t});
  EXPECT_TRUE(t.serves_b());
}

TEST_F(Identity, AShardThatAnySurvivorHearsIsNotReplaced) {
  Shard& copy = restore(t);
  run_ms(kSilenceMs, 50);
  EXPECT_THAT(grant(s, offer(copy, s.record().topology)), StartsWith("-INUSE shard 2"));
  delay(t, s);
  run_ms(kSilenceMs, 50);
  EXPECT_THAT(grant(s, offer(copy, s.record().topology)), StartsWith("-INUSE shard 2"));
  EXPECT_EQ(t.phase(), ShardPhase::kServing);
}

TEST_F(Identity, ANewLeaderFirstListensForTheOldGroup) {
  Shard& copy = restore(t);
  lose(t);
  fail_over(s);
  EXPECT_THAT(grant(s, offer(copy, s.record().topology)), StartsWith("-INUSE shard 2"));
}

TEST_F(Identity, AGroupThatDoesNotReachTheShardsGetsNoGrant) {
  Shard& copy = restore(t);
  lose(t);
  isolate(copy);
  EXPECT_THAT(grant(s, offer(copy, s.record().topology)), StartsWith("-NOOFFER"));
}

TEST_F(Identity, OfTwoOperatorsOnlyOneGetsTheGrant) {
  Shard& first = restore(t);
  Shard& second = restore(t);
  lose(t);
  const Topology before = s.record().topology;
  ASSERT_EQ(grant(s, offer(first, before)), kOk);
  EXPECT_THAT(grant(s, offer(second, before)), HasSubstr("in the meantime"));
}

TEST_F(Identity, ARestoredGroupCannotUseTheGrantInItsData) {
  Shard& copy = restore(t);
  EXPECT_THAT(join(copy, t.record().topology), HasSubstr("has already been used"));
}

TEST_F(Identity, AGroupThatGrantsItselfANumberIsIgnored) {
  Shard& copy = restore(t);
  Topology forged = t.record().topology;
  for (Shard* shard : shards) list_group(forged, shard->number, shard->info(), 1);
  forged.slots.assign(SlotSet::all(), {.shard = 2, .epoch = 99});
  ASSERT_EQ(join(copy, forged), kOk);
  const Topology before = s.record().topology;
  run_ms(2000);
  EXPECT_EQ(s.record().topology, before);
  for (Shard* shard : shards) EXPECT_EQ(shard->phase(), ShardPhase::kServing);
  EXPECT_EQ(copy.phase(), ShardPhase::kJoining);
}

TEST_F(Identity, ARemovedGroupCannotStopTheOthers) {
  lose(u);
  Topology revoked = s.record().topology;
  list_group(revoked, 3, {.left = true, .nodes = u.info().nodes}, 1);
  ASSERT_EQ(grant(s, revoked), kOk);
  come_back(u);
  Topology forged = revoked;
  for (Shard* shard : shards) list_group(forged, shard->number, shard->info(), 1);
  ASSERT_EQ(join(u, forged), kOk);
  stop(t);
  run_ms(2 * kSilenceMs, 50);
  EXPECT_EQ(s.phase(), ShardPhase::kServing);
}

TEST_F(Identity, AGroupWhoseShardsWereAllReplacedStopsOnlyWhileItIsToldSo) {
  Shard& second = restore(t);
  lose(t);
  replace(second, {&s, &u});
  Shard& first = restore(s);
  lose(s);
  replace(first, {&second, &u});
  isolate(u);
  delay(t, u);
  delay(u, t);
  come_back(t);
  run_ms(kSilenceMs, 50);
  EXPECT_THAT(ask(t, "SET {a}k 1"), HasSubstr("reports that this shard was replaced"));
  isolate(t);
  run_ms(kSilenceMs, 50);
  EXPECT_EQ(t.phase(), ShardPhase::kServing);
}

TEST_F(Identity, AnOrdinaryClusterIgnoresAShardWithoutSlots) {
  stop(s);
  stop(t);
  Shard ordinary(1, 0);
  groups.push_back(&ordinary);
  run_ms(1200);
  EXPECT_EQ(ask(ordinary, "SET k 1"), kOk);
}

TEST_F(Identity, NoClientTakesSlotsFromAShard) {
  ask(s, "SET {b}k 1");
  Topology forged = t.record().topology;
  forged.slots.assign(SlotSet::all(), {.shard = 2, .epoch = 99});
  for (Shard* shard : {&u, &t, &s})
    ASSERT_EQ(call(shard->client, {"RAFT.SHARD", "LEARN", forged.encode()}), kOk);
  run_ms(1100);
  EXPECT_EQ(ask(s, "GET {b}k"), bulk("1"));
  EXPECT_FALSE(t.serves_b());
}

TEST_F(Identity, NoSlotIsHandedOffToTheSuccessorOfTheMoversTarget) {
  Move moving(*this, s, t);
  moving.copy("final");
  Shard& copy = restore(t);
  lose(t);
  replace(copy, {&s, &u});
  moving.feed->take();
  EXPECT_THAT(moving.hand_off(), StartsWith("-STALEEPOCH the target shard has been replaced"));
}

TEST_F(Identity, AHandoffThatOnlyTheBackupKnowsIsCompleted) {
  ask(t, "SET {a}k 1");
  Move moving(*this, t, u, "15000-16000");
  isolate(t);
  moving.finish();
  Shard& copy = restore(t);
  t.node.to_shards.clear();
  lose(t);
  replace(copy, {&s, &u});
  EXPECT_EQ(ask(u, "GET {a}k"), bulk("1"));
}

TEST_F(Identity, ANewShard1GivesNoUserTheIdOfAnEarlierOne) {
  Shard& copy = restore(s);
  std::set<uint64_t> ids;
  const auto create_alice = [&](Shard& first) {
    ASSERT_EQ(ask(first, "ACL SETUSER alice"), kOk);
    EXPECT_TRUE(ids.insert(first.state().users().executed().find("alice")->id()).second);
    ask(first, "ACL DELUSER alice");
  };
  for (int i = 0; i < 5; ++i) create_alice(s);
  ask(s, "ACL SETUSER bob");
  lose(s);
  replace(copy, {&t, &u});
  for (int i = 0; i < 5; ++i) create_alice(copy);
}

TEST_F(Identity, AGroupThatWasRemovedByForceStopsWhenItReturns) {
  lose(u);
  Topology revoked = s.record().topology;
  list_group(revoked, 3, {.left = true, .nodes = u.info().nodes}, 1);
  ASSERT_EQ(grant(s, revoked), kOk);
  come_back(u);
  EXPECT_EQ(u.phase(), ShardPhase::kDetached);
}

TEST_F(Identity, AShardWithSlotsIsNotRemovedByForce) {
  lose(t);
  Topology revoked = s.record().topology;
  list_group(revoked, 2, {.nodes = t.info().nodes}, 1);
  EXPECT_THAT(grant(s, revoked), HasSubstr("owns slots"));
}

TEST_F(Identity, AnEmptyClusterAtTheAddressesOfShard1ServesNothing) {
  stop(s);
  Shard empty(1, 0);
  groups.push_back(&empty);
  run_ms(600);
  EXPECT_THAT(ask(empty, "SET {b}k 1"),
              StartsWith("-CLUSTERDOWN another cluster has this node's address"));
  run_ms(kSilenceMs, 50);
  replace(empty, {&t, &u});
  EXPECT_EQ(ask(empty, "SET {b}k 1"), kOk);
}

// RAFT.UPGRADE FINISH asks Gossip::upgrade_obstacle().
TEST_F(Identity, AnUpgradeNeedsAllShardsAndEndsAtShard1) {
  const uint32_t now = s.state().cluster_version();
  const auto report = [this](Shard& shard, uint64_t cluster, uint64_t supported) {
    const server::ShardSummary summary{.cluster_version = cluster, .supported_version = supported};
    shard.node.replica().gossip().set_links({{.shard = shard.number, .summary = summary}});
    run_ms(600);
  };
  const auto obstacle = [now](Shard& shard) {
    return shard.node.replica().gossip().upgrade_obstacle(now + 1);
  };
  report(s, now, now + 1);
  report(t, now, now + 1);
  EXPECT_THAT(obstacle(t), HasSubstr("shard 3 has not reported"));
  report(u, now, now);
  EXPECT_THAT(obstacle(t), HasSubstr("upgrade all nodes in every shard first"));
  EXPECT_THAT(ask(u, "RAFT.UPGRADE FINISH"), HasSubstr("upgrade all nodes in every shard first"));
  report(u, now, now + 1);
  EXPECT_EQ(obstacle(t), "");
  EXPECT_THAT(obstacle(s), HasSubstr("shard 1 must be the last shard to finish"));
  report(t, now + 1, now + 1);
  report(u, now + 1, now + 1);
  EXPECT_EQ(obstacle(s), "");
}

}  // namespace
}  // namespace raftkv::test
