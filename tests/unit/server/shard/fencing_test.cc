// An outdated group stops serving, and a healthy one never does.
#include "base/shard/fencing.h"

#include "tests/unit/server/shard/shards_fixture.h"

namespace raftkv::test {
namespace {

class Fencing : public Shards {
 protected:
  static std::string conflict(Shard& shard) {
    return shard.node.replica().gossip().slot_conflict();
  }

  // Another group with the identity of `original`, and with a log that is nearly empty.
  Shard& copy_disks(Shard& original) {
    Shard& copy = restore(original);
    copy.state().shard().restore(original.record());
    return copy;
  }
  // Restores shard 1 as a cluster of its own.
  Shard& restore_cluster(const std::string& cluster_id, const std::string& predecessor,
                         bool superseded) {
    Shard& copy = restore(s);
    exchange();
    Topology all{.cluster_id = cluster_id};
    all.predecessors.nodes.insert({predecessor, {"old", 17001}, superseded});
    list_group(all, 1, copy.info(), 7);
    all.slots.assign(SlotSet::all(), {.shard = 1, .epoch = 1});
    EXPECT_EQ(join(copy, all), kOk);
    run_ms(1200);
    return copy;
  }

  const std::string random_id_ = std::string(40, 'a');
};

TEST_F(Fencing, AShardThatForgotItsHandoffStops) {
  const ShardRecord before = s.record();
  move(s, t);
  s.state().shard().restore(before);
  run_ms(600);
  EXPECT_THAT(ask(s, "SET {b}lock 1 NX"), StartsWith("-CLUSTERDOWN"));
  EXPECT_EQ(ask(t, "SET {b}lock 1 NX"), kOk);
}

TEST_F(Fencing, AShardThatForgotItsImportStopsWithoutTakingTheSlots) {
  const ShardRecord before = t.record();
  move(s, t);
  t.state().shard().restore(before);
  run_ms(600);
  EXPECT_EQ(t.phase(), ShardPhase::kDetached);
  EXPECT_EQ(t.record().owned(), before.owned());
}

TEST_F(Fencing, TheEvidenceReachesALeaderThatTheOthersDoNotList) {
  const ShardRecord before = s.record();
  move(s, t);
  ShardRecord later = t.record();
  later.topology.shards.at(1).leader = 2;
  t.state().shard().restore(later);
  s.state().shard().restore(before);
  run_ms(1200);
  EXPECT_EQ(s.phase(), ShardPhase::kDetached);
}

TEST_F(Fencing, AShardThatLostOnlyWritesStops) {
  for (int i = 0; i < 10; ++i) ask(t, "INCR {a}n");
  run_ms(600);
  Shard& copy = copy_disks(t);
  stop(t);
  run_ms(1200);
  EXPECT_EQ(copy.phase(), ShardPhase::kDetached);
  EXPECT_EQ(s.phase(), ShardPhase::kServing);
}

TEST_F(Fencing, ARunningCopyDoesNotStopTheOriginal) {
  run_ms(600);
  Shard& copy = copy_disks(t);
  for (Shard* other : {&s, &u}) delay(*other, copy);
  for (int i = 0; i < 30; ++i) ask(copy, "INCR {a}n");
  ShardRecord later = copy.record();
  ++later.topology.shards.at(2).revision;
  copy.state().shard().restore(later);
  run_ms(1200);
  ASSERT_GT(s.record().topology.find(2)->revision, t.record().self().revision);
  EXPECT_EQ(t.phase(), ShardPhase::kServing);
}

TEST_F(Fencing, TheElectionsOfARevertedCopyDoNotStopTheCurrentDisks) {
  for (int i = 0; i < 5; ++i) ask(t, "INCR {a}n");
  run_ms(1200);
  stop(t);
  Shard& copy = copy_disks(t);
  for (Shard* other : {&s, &u}) delay(*other, copy);
  for (int i = 0; i < 20; ++i) fail_over(copy);
  mend();
  run_ms(1200);
  EXPECT_EQ(copy.phase(), ShardPhase::kDetached);
  stop(copy);
  groups.push_back(&t);
  fail_over(t);
  run_ms(1200);
  EXPECT_EQ(t.phase(), ShardPhase::kServing);
}

TEST_F(Fencing, ALeaderWithoutAQuorumDoesNotActOnEvidence) {
  const ShardRecord before = s.record();
  move(s, t);
  s.node.silence_followers();
  s.state().shard().restore(before);
  for (const std::string& envelope : delivered) s.node.replica().on_shard_message(envelope);
  run_ms(50);
  EXPECT_EQ(s.phase(), ShardPhase::kServing);
  commit(s);
  EXPECT_EQ(s.phase(), ShardPhase::kDetached);
}

TEST_F(Fencing, LateMessagesStopNoShard) {
  for (const auto& [from, to] : {std::pair(&s, &t), std::pair(&t, &u), std::pair(&u, &s)}) {
    move(*from, *to);
    fail_over(*from);
    run_ms(600);
  }
  for (const std::string& envelope : std::exchange(delivered, {})) {
    for (Shard* shard : shards) shard->node.replica().on_shard_message(envelope);
    exchange();
  }
  run_ms(600);
  for (Shard* shard : shards) EXPECT_EQ(shard->phase(), ShardPhase::kServing);
}

TEST_F(Fencing, ARevertedShardWithAHigherEpochDoesNotStopTheOwner) {
  ShardRecord before = s.record();
  move(s, t);
  before.topology.slots.assign(before.owned(), {.shard = 1, .epoch = 99});
  s.state().shard().restore(before);
  run_ms(6500, 50);
  EXPECT_TRUE(t.serves_b());
  EXPECT_THAT(conflict(u), StartsWith("Two shards are both serving 1000 slots"));
}

TEST_F(Fencing, NoSlotIsHandedOffToAShardThatDoesNotHearTheSource) {
  Move moving(*this, t, u, "15000-16000");
  delay(t, u);
  run_ms(11'000, 50);
  EXPECT_THAT(moving.hand_off(), StartsWith("-NOLINK"));
}

TEST_F(Fencing, AHandoffThatDoesNotArriveIsReported) {
  Move moving(*this, t, u, "15000-16000");
  delay(t, u);
  moving.finish();
  run_ms(2000, 50);
  EXPECT_EQ(conflict(s), "");
  run_ms(4500, 50);
  EXPECT_THAT(conflict(s), StartsWith("No shard is serving 1001 slots"));
  mend();
  run_ms(1200);
  EXPECT_EQ(conflict(s), "");
}

TEST_F(Fencing, ARestoredClusterAndItsPredecessorBothReportTheConflict) {
  Shard& copy = restore_cluster(random_id_, "one", false);
  EXPECT_THAT(conflict(copy), HasSubstr("shard 2 of cluster one"));
  EXPECT_THAT(conflict(t), HasSubstr("shard 1 of cluster aaaaaaaa"));
  EXPECT_EQ(t.phase(), ShardPhase::kServing);
}

TEST_F(Fencing, TwoRestoresOfOneBackupReportEachOtherAndBothServe) {
  for (Shard* shard : shards) stop(*shard);
  Shard& first = restore_cluster("first", "lost", true);
  Shard& second = restore_cluster("second", "lost", true);
  EXPECT_THAT(conflict(first), HasSubstr("cluster second"));
  EXPECT_THAT(conflict(second), HasSubstr("cluster first"));
  EXPECT_TRUE(first.serves_b() && second.serves_b());
  EXPECT_EQ(conflict(restore_cluster("unrelated", "other", true)), "");
}

TEST_F(Fencing, APredecessorThatReturnsMuchLaterIsReported) {
  for (Shard* shard : shards) stop(*shard);
  Shard& copy = restore_cluster(random_id_, "one", false);
  run_ms(40'000, 100);
  drop();
  groups.push_back(&t);
  run_ms(1200);
  EXPECT_THAT(conflict(copy), HasSubstr("shard 2 of cluster one"));
}

TEST_F(Fencing, AClusterStopsOnlyThePredecessorThatItNames) {
  stop(restore_cluster(random_id_, "two", true));
  EXPECT_EQ(t.phase(), ShardPhase::kServing);
  restore_cluster(random_id_, "one", true);
  EXPECT_EQ(t.phase(), ShardPhase::kDetached);
}

TEST_F(Fencing, AStoppedPredecessorStillRevealsItsOtherShards) {
  stop(restore_cluster("first", "one", true));
  for (Shard* shard : shards) ASSERT_EQ(shard->phase(), ShardPhase::kDetached);
  // Like a cluster that has lost the answers which the shards sent before they stopped.
  Shard& copy = restore_cluster("second", "one", true);
  const ShardNode node = u.info().nodes.back();
  EXPECT_TRUE(copy.record().topology.predecessors.nodes.contains(
      {"one", {node.peer_host, node.peer_port}, true}));
  EXPECT_EQ(conflict(copy), "");
}

TEST_F(Fencing, AStoppedClusterNoLongerSupersedesItsPredecessor) {
  for (Shard* shard : shards) stop(*shard);
  Shard& stopped = restore_cluster("second", "first", true);
  stop(restore_cluster("third", "second", true));
  ASSERT_EQ(stopped.phase(), ShardPhase::kDetached);
  EXPECT_TRUE(restore_cluster("first", "second", false).serves_b());
}

TEST_F(Fencing, AGroupWithoutATopologyIsNotAPredecessorWithoutAnId) {
  for (Shard* shard : shards) stop(*shard);
  Shard empty(4, 0);
  groups.push_back(&empty);
  EXPECT_EQ(conflict(restore_cluster(random_id_, "", true)), "");
  stop(empty);
}

}  // namespace
}  // namespace raftkv::test
