// A leader's state is ahead of its log. What that means for snapshots, digests, changes of leaders
// and a log that can't commit.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <functional>

#include "base/wire.h"
#include "tests/unit/server/replica/log_kit.h"

namespace raftkv {
namespace {

using test::Client;
using test::OneNode;
using testing::HasSubstr;
using testing::Not;
using testing::StartsWith;

class InFlight : public testing::Test {
 protected:
  static server::ReplicaOptions options() {
    server::ReplicaOptions options;
    options.commit_delay_us_max = 0;
    options.snapshots.slice_us = options.digest_slice_us = 0;  // one small step in each turn
    options.digest_interval_us = 100'000'000;
    options.queue_bytes_max = 10'000;
    options.batch_bytes = 1000;
    return options;
  }
  InFlight() {
    std::string command = "MSET";
    for (int i = 0; i < 2000; ++i) command += " k" + std::to_string(i) + " old";
    client.call(command);
  }

  // Each turn executes a write before it learns of the commit of the last one. So the leader never
  // runs out of writes in flight by itself. False if `done` does not come true.
  bool write_until(const std::function<bool()>& done) {
    for (int turns = 0; turns < 1000; ++turns) {
      if (done()) return true;
      node.finish_writes();
      node.deliver_answers();
      writes += client.send("INCR n");
      node.pass_us(100);
      node.turn();
    }
    return false;
  }
  void begin_writing() {
    ASSERT_TRUE(write_until([&, until = writes + 5] { return writes == until; }));
    ASSERT_FALSE(replica().state().databases().undo().empty());
  }
  // Writes go on, and each of them has counted once.
  void expect_no_write_lost() {
    begin_writing();
    node.settle();
    EXPECT_THAT(client.take(), Not(HasSubstr("-")));
    EXPECT_EQ(client.call("INCRBY n 0"), ":" + std::to_string(writes) + "\r\n");
  }
  // Of a follower that has applied the log up to `index`.
  server::Digest digest_at(raft::Index index) {
    test::Follower follower;
    for (const raft::Entry& entry : test::entries_after(node, 0)) {
      if (entry.index > index || entry.kind != raft::EntryKind::kCommands) continue;
      follower.node.follow_entry(entry.time_us, *entry.payload);
    }
    follower.node.settle();
    return follower.state().digest();
  }
  server::Digest digest_of_snapshot() {
    const raft::SnapshotMeta& meta = replica().dataset().snapshots().newest();
    server::Stats stats;
    server::StateMachine state(0, stats, nullptr);
    state.restore(node.read_snapshot({.term = meta.term, .index = meta.index}).value());
    return state.digest();
  }
  server::Replica& replica() { return node.replica(); }
  raft::Index last() { return replica().consensus().last_index(); }

  OneNode node{options(), 3};
  Client client{node};
  int writes = 0;
};

// --- cuts under continuous writes ---------------------------------------------------------------

TEST_F(InFlight, ASnapshotIsNotStarvedAndHasOnlyCommittedData) {
  begin_writing();
  ASSERT_TRUE(replica().dataset().request_snapshot());
  ASSERT_TRUE(write_until([&] { return replica().snapshot_status().in_progress; }));
  const int before = writes;
  ASSERT_TRUE(write_until([&] { return replica().snapshot_status().saves == 1; }));
  EXPECT_GT(writes, before + 10) << "writes wait only for its beginning";
  EXPECT_EQ(digest_of_snapshot(), digest_at(replica().snapshot_status().index));
  expect_no_write_lost();
}

TEST_F(InFlight, ADigestIsNotStarvedAndHasOnlyCommittedData) {
  test::run_for_ms(node, 99'000);
  const server::DigestStatus& status = replica().digests().status();
  begin_writing();
  ASSERT_TRUE(write_until([&] {
    node.pass_ms(10);
    return status.last_index != 0;
  }));
  EXPECT_EQ(status.last_value, digest_at(status.last_index));
  expect_no_write_lost();
}

// XADD takes its ids from the Unix time, so each write must see the epoch that its replay sees.
TEST_F(InFlight, AClockResetTakesEffectBetweenTheSameWritesAsInTheLog) {
  node.set_wall_back_ms(-86'400'000);
  std::string wall_clock;
  put_byte(wall_clock, 20);
  put_varint(wall_clock, node.now_ms() * 1000);
  replica().step({.from = 2, .to = 1, .body = raft::SideMessage{wall_clock}});
  begin_writing();
  Client admin(node);
  Client other(node);
  ASSERT_TRUE(other.send("XADD before * f v"));
  ASSERT_FALSE(admin.send("RAFT.RESETCLOCK CONFIRM")) << admin.take();
  EXPECT_FALSE(other.send("XADD after * f v"));
  ASSERT_TRUE(write_until([&] { return admin.may_resume_called(); }));
  EXPECT_EQ(admin.call("RAFT.RESETCLOCK CONFIRM"), "+OK\r\n");
  EXPECT_THAT(other.call("XADD after * f v"), HasSubstr(std::to_string(node.now_ms() / 10'000)));
  expect_no_write_lost();
  const server::Digest digest = replica().state().digest();
  client.close(), admin.close(), other.close();
  node.restart();
  node.become_leader();
  EXPECT_EQ(replica().state().digest(), digest);
}

// --- undo while a snapshot runs -----------------------------------------------------------------

class UndoInSnapshot : public InFlight, public testing::WithParamInterface<const char*> {};
INSTANTIATE_TEST_SUITE_P(, UndoInSnapshot, testing::Values("PING", "FLUSHALL", "SWAPDB 0 1"));

TEST_P(UndoInSnapshot, ChangesNeitherItNorTheData) {
  const server::Digest committed = replica().state().digest();
  ASSERT_TRUE(replica().dataset().request_snapshot());
  node.turn();
  node.stop_followers_disks();
  for (int i = 0; i < 2000; i += 50) {
    ASSERT_TRUE(client.send("SET k" + std::to_string(i) + " new"));
    ASSERT_TRUE(client.send("RENAME k" + std::to_string(i + 1) + " r" + std::to_string(i)));
    if (i == 1000) {
      ASSERT_TRUE(client.send(GetParam()));
    }
    node.turn();
  }
  node.depose();
  ASSERT_TRUE(replica().snapshot_status().in_progress);
  node.settle();
  EXPECT_EQ(replica().state().digest(), committed);
  ASSERT_EQ(replica().snapshot_status().saves, 1u);
  EXPECT_EQ(digest_of_snapshot(), committed);
}

// --- changes of leaders -------------------------------------------------------------------------

TEST_F(InFlight, APlannedTransferUndoesNothing) {
  begin_writing();
  ASSERT_TRUE(client.send("INCR n"));  // not proposed yet
  const int executed = ++writes;
  ASSERT_TRUE(replica().leadership().transfer(2));
  ASSERT_TRUE(write_until([&] { return !node.told_to_lead.empty(); }));
  EXPECT_EQ(writes, executed) << "later writes wait unexecuted";
  node.depose();
  node.settle();
  const std::string replies = client.take();
  EXPECT_THAT(replies, Not(HasSubstr("-")));
  EXPECT_THAT(replies, testing::EndsWith(":" + std::to_string(executed) + "\r\n"));
  EXPECT_THAT(client.call("INCR n"), StartsWith("-MOVED "));
}

TEST_F(InFlight, AReelectedNodeProposesNoOldBatch) {
  const raft::Index before = last();
  node.stop_followers_disks();
  ASSERT_TRUE(client.send("INCR proposed"));
  node.turn();
  ASSERT_TRUE(client.send("SET unproposed 1"));
  node.depose();
  node.wake_followers();
  node.become_leader();
  test::run_for_ms(node, 200);
  EXPECT_THAT(client.take(), testing::MatchesRegex("-UNKNOWN [^\n]*\n-MOVED [^\n]*\n"));
  EXPECT_EQ(client.call("MGET proposed unproposed"), "*2\r\n$1\r\n1\r\n$-1\r\n");
  EXPECT_THAT(test::commands_after(node, before), testing::ElementsAre("incr"));
}

TEST_F(InFlight, ANewLeaderExecutesNothingBeforeItsFirstEntryIsApplied) {
  node.depose();
  node.stop_followers_disks();
  node.become_leader();
  Client reader(node);
  EXPECT_FALSE(client.send("INCR n"));
  EXPECT_FALSE(reader.send("GET k0"));
  node.wake_followers();
  test::run_for_ms(node, 500);
  EXPECT_TRUE(client.may_resume_called() && reader.may_resume_called());
  EXPECT_EQ(client.call("INCR n"), ":1\r\n");
}

// --- a log that can't commit --------------------------------------------------------------------

TEST_F(InFlight, AStalledLeaderUndoesServesCommittedDataAndWritesAgainLater) {
  node.stop_followers_disks();
  ASSERT_TRUE(client.send("APPEND k0 er"));
  Client reader(node);
  EXPECT_EQ(reader.call("GET k1"), "$3\r\nold\r\n");
  test::run_for_ms(node, 3000);
  EXPECT_EQ(client.take(), "") << "no read waits for it, so it may still get its reply";
  ASSERT_TRUE(reader.send("GET k0"));
  test::run_for_ms(node, 50);
  EXPECT_THAT(client.take(), StartsWith("-UNKNOWN this command was not persisted"));
  EXPECT_THAT(reader.take(), StartsWith("-CLUSTERDOWN "));
  ASSERT_TRUE(replica().is_leader());
  EXPECT_EQ(reader.call("GET k0"), "$3\r\nold\r\n");
  EXPECT_EQ(reader.call("DBSIZE"), ":2000\r\n");
  reader.call("MULTI");
  reader.call("GET k0");
  EXPECT_EQ(reader.call("EXEC"), "*1\r\n$3\r\nold\r\n");
  EXPECT_FALSE(client.send("APPEND k0 !"));
  node.wake_followers();
  test::run_for_ms(node, 500);
  EXPECT_TRUE(client.may_resume_called());
  EXPECT_EQ(client.call("APPEND k0 !"), ":6\r\n") << "the undone write was in the log";
  EXPECT_TRUE(test::Follower().agrees_with(node));
}

TEST_F(InFlight, ABatchIsNotStalledWhileThoseBeforeItCommit) {
  node.stop_followers_disks();
  ASSERT_TRUE(client.send("SET k0 a"));
  node.settle();
  const raft::Index first = last();
  ASSERT_TRUE(client.send("SET k0 b"));
  test::run_for_ms(node, 1500);
  Client reader(node);
  ASSERT_TRUE(reader.send("GET k0"));
  replica().step({.from = 2,
                  .to = 1,
                  .term = replica().consensus().term(),
                  .body = raft::AppendReply{.accepted = true, .match = first}});
  test::run_for_ms(node, 1500);
  EXPECT_EQ(client.take(), "+OK\r\n");
  EXPECT_EQ(reader.take(), "");
}

TEST_F(InFlight, ReadsOfDueKeysDoNotHoldUpATransfer) {
  ASSERT_EQ(client.call("SET due v PX 10"), "+OK\r\n");
  node.stop_followers_disks();
  node.pass_ms(20);
  ASSERT_TRUE(replica().leadership().transfer(2));
  ASSERT_TRUE(client.send("GET due"));
  node.settle();
  ASSERT_FALSE(replica().batches().empty());
  EXPECT_EQ(replica().consensus().status().transfer_target, 2u);
}

TEST_F(InFlight, AReadWaitsForASlowCommit) {
  node.stop_followers_disks();
  ASSERT_TRUE(client.send("SET k0 new"));
  Client reader(node);
  ASSERT_TRUE(reader.send("GET k0"));
  test::run_for_ms(node, 1500);
  EXPECT_EQ(reader.take(), "");
  node.wake_followers();
  test::run_for_ms(node, 400);
  EXPECT_EQ(reader.take(), "$3\r\nnew\r\n");
}

TEST(InFlightAlone, AWriteWaitsForAPausedDiskButNotForAFullOne) {
  OneNode node;
  Client client(node);
  node.stop_disk();
  ASSERT_TRUE(client.send("SET k v"));
  node.settle();
  Client reader(node);
  ASSERT_TRUE(reader.send("GET k"));
  node.settle();
  node.pass_ms(10'000);
  node.settle();
  EXPECT_EQ(client.take() + reader.take(), "");
  node.fill_disk(true);
  node.turn();
  node.settle();
  EXPECT_THAT(client.take(), StartsWith("-UNKNOWN "));
  EXPECT_GT(node.replica().next_deadline(), node.now_monotonic_us());
}

// --- bounds -------------------------------------------------------------------------------------

TEST_F(InFlight, FurtherEntriesFollowAtIntervalsWhileCommitsAreSlow) {
  const raft::Index before = last();
  const auto write_for = [&](int steps, uint64_t step_us) {
    for (; steps > 0; --steps) {
      ASSERT_TRUE(client.send("INCR n"));
      node.pass_us(step_us);
      node.settle();
    }
  };
  node.stop_followers_disks();
  write_for(static_cast<int>(options().entries_inflight_max) + 3, 0);
  ASSERT_EQ(last() - before, options().entries_inflight_max);
  write_for(10, 1000);
  EXPECT_EQ(last() - before, options().entries_inflight_max + 5);
  write_for(200, 2000);
  EXPECT_EQ(last() - before, 16 * options().entries_inflight_max);
}

TEST_F(InFlight, BatchesAreBoundedInNumberAndBytes) {
  const raft::Index before = last();
  node.stop_followers_disks();
  for (; client.send("INCR n"); ++writes) {
    ASSERT_LT(writes, 10'000);
    if (writes % 50 == 0) node.settle();
  }
  EXPECT_EQ(last() - before, options().entries_inflight_max);
  EXPECT_LT(replica().batches().unproposed_bytes(), options().queue_bytes_max + 100);
  node.wake_followers();
  test::run_for_ms(node, 500);
  EXPECT_EQ(replica().batches().unproposed_bytes(), 0u);
  for (const raft::Entry& entry : test::entries_after(node, before)) {
    EXPECT_LT(entry.payload->size(), options().batch_bytes + 100);
  }
  EXPECT_TRUE(client.may_resume_called());
  expect_no_write_lost();
}

TEST_F(InFlight, HeldMessagesOfASubscriberAreBounded) {
  client.call("CONFIG SET notify-keyspace-events E$");
  Client subscriber(node);
  for (size_t stars = 1; stars <= 40; ++stars) {
    replica().pub_sub().subscriptions().add(subscriber.session(), server::ChannelKind::kPattern,
                                            std::string(stars, '*'));
  }
  node.stop_followers_disks();
  ASSERT_TRUE(client.send("SET " + std::string(1 << 20, 'k') + " v"));
  EXPECT_LE(subscriber.session().held_bytes(), size_t{32} << 20);
  EXPECT_TRUE(subscriber.session().state().close_after_reply);
}

// More rounds than the barrier remembers.
TEST_F(InFlight, AForgottenRoundIsConfirmedWithALaterOne) {
  node.silence_followers();
  for (int i = 0; i < 5000; ++i) {
    ASSERT_TRUE(client.send("EXISTS k0"));
    node.turn();
  }
  EXPECT_EQ(client.take(), "");
  node.wake_followers();
  test::run_for_ms(node, 200);
  EXPECT_EQ(client.take().size(), 5000 * std::string(":1\r\n").size());
}

}  // namespace
}  // namespace raftkv
