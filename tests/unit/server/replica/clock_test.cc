// The log's clock: whose wall clocks count, and what a reset changes.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <map>
#include <string>

#include "base/wire.h"
#include "server/replica/clock/wall_clocks.h"
#include "server/replica/core/log_clock.h"
#include "storage/snapshot/rdb/rdb_reader.h"
#include "tests/support/one_node.h"

namespace raftkv {
namespace {

using test::Client;
using test::OneNode;
using testing::HasSubstr;
using testing::StartsWith;

constexpr uint64_t kHourUs = 3'600'000'000;
constexpr int64_t kDayMs = 86'400'000;

TEST(LogClock, IsSteeredSlowlyAndNeverJumps) {
  server::LogClock clock;
  clock.start_at(5'000'000);
  clock.steer_by(kHourUs);
  clock.advance(10'000, 0);
  EXPECT_EQ(clock.now_us(), 5'011'000u);
  clock.steer_by(-1'500);
  clock.advance(20'000, 0);
  EXPECT_EQ(clock.now_us(), 5'020'000u);
  clock.advance(30'000, 0);
  EXPECT_EQ(clock.now_us(), 5'029'500u) << "only the rest of the correction";
  clock.advance(30'000, 0);
  EXPECT_EQ(clock.now_us(), 5'029'500u);
}

TEST(LogClock, IsNeverBehindTheLog) {
  server::LogClock clock;
  clock.advance(1'000, 7'000'000);
  EXPECT_FALSE(clock.known());
  EXPECT_EQ(clock.now_us(), 7'000'000u);
  clock.start_at(5'000'000);
  clock.advance(2'000, 7'000'000);
  EXPECT_EQ(clock.now_us(), 7'000'000u);
}

TEST(LogClock, OfAFollowerIsItsLeadersWhateverItsOwnWallClockSays) {
  server::LogClock clock;
  clock.on_leader_time(3 * kHourUs, true);
  clock.advance(10'000, 0);
  EXPECT_EQ(clock.now_us(), 3 * kHourUs + 10'000);
  // New leaders: one whose clock is ahead, and one whose clock is behind.
  clock.on_leader_time(4 * kHourUs, true);
  EXPECT_EQ(clock.now_us(), 4 * kHourUs);
  clock.on_leader_time(2 * kHourUs, true);
  EXPECT_EQ(clock.now_us(), 2 * kHourUs);
}

TEST(LogClock, IsNotSetBackByAMessageThatWasLongOnItsWay) {
  server::LogClock clock;
  clock.on_leader_time(kHourUs, true);
  for (uint64_t i = 1; i <= 100; ++i) {
    const uint64_t now = i * 50'000;
    const uint64_t late = i % 10 == 3 ? 100 : 700'000;
    clock.advance(now, 0);
    clock.on_leader_time(kHourUs + now - std::min(now, late), false);
    EXPECT_NEAR(static_cast<double>(clock.now_us()), static_cast<double>(kHourUs + now), 100) << i;
  }
}

TEST(LogClock, OfAFollowerThatRunsFasterThanItsLeadersIsSetBack) {
  server::LogClock clock;
  clock.on_leader_time(kHourUs, true);
  for (uint64_t i = 1; i <= 1000; ++i) {
    clock.advance(i * 51'000, 0);
    clock.on_leader_time(kHourUs + i * 50'000, false);
    // It runs 2 % faster, and is never ahead by more than it gains in two seconds.
    EXPECT_LT(clock.now_us(), kHourUs + i * 50'000 + 41'000) << i;
  }
}

// Node 1 of three judges. Times are in hours.
std::optional<server::WallClocks::Verdict> verdict_of(int64_t own, std::vector<int64_t> others) {
  constexpr auto kHour = static_cast<int64_t>(kHourUs);
  server::WallClocks clocks;
  for (size_t i = 0; i < others.size(); ++i) clocks.record(i + 2, others[i] * kHour, 0);
  auto verdict = clocks.estimate(std::vector<raft::NodeId>{1, 2, 3}, 1, own * kHour, 0);
  if (verdict) verdict->earliest_us /= kHour, verdict->latest_us /= kHour;
  return verdict;
}

TEST(WallClocks, OneWrongClockDecidesNothing) {
  EXPECT_EQ(verdict_of(9, {}), std::nullopt);
  EXPECT_THAT(*verdict_of(9, {5}), testing::FieldsAre(5, 9, false, false));
  EXPECT_THAT(*verdict_of(9, {5, 5}), testing::FieldsAre(5, 5, false, true));
  EXPECT_THAT(*verdict_of(1, {5, 5}), testing::FieldsAre(5, 5, false, true));
  EXPECT_THAT(*verdict_of(5, {5}), testing::FieldsAre(5, 5, true, false));
  EXPECT_THAT(*verdict_of(5, {9, 5}), testing::FieldsAre(5, 5, true, true));
}

TEST(WallClocks, OldReadingsAndThoseOfLearnersDoNotCount) {
  server::WallClocks clocks;
  const std::vector<raft::NodeId> voters{1, 2, 3};
  clocks.record(4, 0, 0);
  EXPECT_EQ(clocks.estimate(voters, 1, 0, 0), std::nullopt);
  clocks.record(2, 0, 0);
  EXPECT_TRUE(clocks.estimate(voters, 1, 4'000'000, 4'000'000)->confirmed);
  EXPECT_EQ(clocks.estimate(voters, 1, 6'000'000, 6'000'000), std::nullopt);
}

// Node 1 of three. The wall clocks of the others are right.
class ClusterTime : public testing::Test {
 protected:
  void set_own_clock_ahead_ms(int64_t ms) {
    node.set_wall_back_ms(own_ahead_ms - ms);
    own_ahead_ms = ms;
  }
  int64_t true_ms() const { return static_cast<int64_t>(node.now_ms()) - own_ahead_ms; }
  void report(raft::NodeId from, int64_t ahead_ms = 0) {
    std::string note;
    put_byte(note, 20);
    put_varint(note, static_cast<uint64_t>(true_ms() + ahead_ms) * 1000);
    node.replica().step({.from = from, .to = 1, .body = raft::SideMessage{note}});
    node.settle();
  }
  void pass_ms(int ms) {
    for (; ms > 0; ms -= 100) {
      node.pass_ms(100);
      node.settle();
    }
  }
  // All nodes are down for so long. Then node 1 is elected.
  void cold_start(uint64_t down_ms) {
    node.followers_know_time = false;
    node.pass_ms(down_ms);
    const server::StartPoint start = node.restart();
    if (start.snapshot.index != 0) node.replica().loaded(*node.read_snapshot(start.snapshot));
    node.become_leader();
  }
  // A quorum of the clocks is wrong at a cold start, and is then corrected.
  void begin_with_wrong_time(int64_t ahead_ms) {
    set_own_clock_ahead_ms(ahead_ms);
    cold_start(ahead_ms < 0 ? static_cast<uint64_t>(-ahead_ms) : 0);
    report(2, ahead_ms);
    set_own_clock_ahead_ms(0);
    report(2);
    ASSERT_NEAR(static_cast<double>(skew_ms()), static_cast<double>(ahead_ms), 1000);
  }
  std::string call(const std::string& command) { return Client(node).call(command); }
  int64_t number(const std::string& command) { return std::stoll(call(command).substr(1)); }
  int64_t skew_ms() { return node.replica().clock_sync().skew_us() / 1000; }

  OneNode node{{}, 3};
  int64_t own_ahead_ms = 0;
};

TEST_F(ClusterTime, IsNotSetByTheWrongClockOfTheFirstLeader) {
  for (const int64_t ahead_ms : {kDayMs, -kDayMs}) {
    call("SET short 1 PX 60000");
    call("SET long 1 PX 7200000");
    set_own_clock_ahead_ms(ahead_ms);
    cold_start(3'600'000);
    Client client(node);
    report(2);
    EXPECT_FALSE(client.send("MGET short long")) << "it waits for the third clock";
    report(3);
    EXPECT_TRUE(client.may_resume_called());
    EXPECT_EQ(client.call("MGET short long"), "*2\r\n$-1\r\n$1\r\n1\r\n");
    EXPECT_EQ(skew_ms(), -ahead_ms);
  }
}

TEST_F(ClusterTime, IsNotSetByTheWrongClockOfTheLeaderOfANewCluster) {
  node.log_store() = {};
  set_own_clock_ahead_ms(kDayMs);
  cold_start(0);
  ASSERT_EQ(node.replica().consensus().term(), 1);
  report(2);
  report(3);
  EXPECT_EQ(skew_ms(), -kDayMs);
}

TEST_F(ClusterTime, IsTheEarlierOfTwoClocksIfTheThirdStaysSilent) {
  call("SET lock me PX 60000");
  set_own_clock_ahead_ms(kDayMs);
  cold_start(1000);
  report(2);
  pass_ms(2100);
  ASSERT_TRUE(node.replica().executor().is_ready_leader());
  EXPECT_EQ(call("GET lock"), "$2\r\nme\r\n");
}

TEST_F(ClusterTime, IsSteeredByAQuorumAndNotByTheLeader) {
  set_own_clock_ahead_ms(kDayMs);
  report(2);
  report(3);
  pass_ms(3000);
  EXPECT_EQ(skew_ms(), -kDayMs);
  report(2, 1500);
  pass_ms(3100);
  EXPECT_NEAR(static_cast<double>(skew_ms() + kDayMs), 300, 20);
}

TEST_F(ClusterTime, AFollowerReportsItsWallClockToItsLeader) {
  node.depose();
  node.notes.clear();
  node.settle();
  EXPECT_TRUE(std::ranges::any_of(node.notes, [](const raft::Message& note) {
    return note.to == 2 && std::get<raft::SideMessage>(note.body).bytes.front() == 20;
  }));
}

TEST(FollowerClock, IsNotKeptAheadByEntriesThatAreTruncated) {
  OneNode node({}, 3);
  server::Replica& replica = node.replica();
  const raft::Term term = replica.consensus().term();
  const raft::Index last = replica.consensus().last_index();
  const uint64_t now_us = replica.consensus().log_now_us();
  const auto send = [&](raft::NodeId leader, uint64_t time_us, auto body) {
    raft::Message message{.from = leader, .to = 1, .term = term + leader, .body = std::move(body)};
    message.time_us = time_us;
    replica.step(std::move(message));
    node.settle();
  };
  const auto append = [&](raft::NodeId leader, uint64_t time_us) {
    const raft::Entry entry{
        .term = term + leader, .index = last + 1, .time_us = time_us, .payload = nullptr};
    send(leader, time_us, raft::Append{.prev_index = last, .prev_term = term, .entries = {entry}});
  };
  append(2, now_us + kHourUs);
  send(3, now_us, raft::Heartbeat{.commit = 0, .round = 1});
  append(3, now_us);
  replica.consensus().tick();
  EXPECT_EQ(replica.consensus().log_now_us(), now_us);
}

TEST_F(ClusterTime, AResetNeedsTheWordOfTheOperatorAndOfAQuorum) {
  begin_with_wrong_time(kDayMs);
  EXPECT_THAT(call("RAFT.RESETCLOCK"), HasSubstr("back by 86400.0 s"));
  EXPECT_THAT(call("RAFT.RESETCLOCK yes"), StartsWith("-ERR syntax"));
  set_own_clock_ahead_ms(-kDayMs);
  EXPECT_THAT(call("RAFT.RESETCLOCK CONFIRM"),
              StartsWith("-ERR the leader's wall clock is out of sync"));
  EXPECT_EQ(node.replica().state().unix_epoch(), 0);
}

// Node 3 is down.
class ClockStep : public ClusterTime {
 protected:
  void run_with_clocks(int64_t own_ms, int64_t other_ms, int seconds) {
    set_own_clock_ahead_ms(own_ms);
    for (int i = 0; i < seconds; ++i) {
      report(2, other_ms);
      pass_ms(1000);
    }
  }
  int64_t stepped_ms() { return -node.replica().state().unix_epoch(); }
};

TEST_F(ClockStep, IsFollowedAndEndsNothingEarly) {
  for (const char* command :
       {"SET lock me PX 60000", "HSETEX h PX 60000 FIELDS 1 f v", "XGROUP CREATE s g 0 MKSTREAM",
        "XADD s * f v", "XREADGROUP GROUP g c STREAMS s >"}) {
    call(command);
  }
  call("SET until me PXAT " + std::to_string(true_ms() + 60'000));
  Client blocked(node);
  ASSERT_FALSE(blocked.send("BLPOP q 13"));
  run_with_clocks(kDayMs, kDayMs, 12);
  EXPECT_EQ(skew_ms(), 0);
  EXPECT_EQ(number("PTTL lock"), 48'000);
  EXPECT_EQ(number("PTTL until"), 48'000);
  EXPECT_EQ(call("HPTTL h FIELDS 1 f"), "*1\r\n:48000\r\n");
  EXPECT_THAT(call("XPENDING s g - + 1"), HasSubstr(":12000\r\n"));
  EXPECT_FALSE(blocked.may_resume_called());
}

TEST_F(ClockStep, OfOneClockOrOfAFewSecondsDurationIsIgnored) {
  run_with_clocks(kDayMs, 0, 12);
  run_with_clocks(kDayMs, kDayMs, 8);
  run_with_clocks(0, kDayMs, 12);
  run_with_clocks(kDayMs, kDayMs, 8);
  EXPECT_EQ(stepped_ms(), 0);
  EXPECT_EQ(skew_ms(), -kDayMs);
}

TEST_F(ClockStep, BackOnlyUndoesAStepForward) {
  run_with_clocks(kDayMs, kDayMs, 12);
  ASSERT_EQ(stepped_ms(), kDayMs);
  run_with_clocks(-kDayMs, -kDayMs, 2);
  EXPECT_EQ(stepped_ms(), 0) << "absolute expiry times must not stay in the past";
  run_with_clocks(-kDayMs, -kDayMs, 30);
  EXPECT_EQ(stepped_ms(), 0);
}

TEST(SingleNodeClock, FollowsAStepUnlessThatIsDisabled) {
  for (const bool enabled : {true, false}) {
    server::ReplicaOptions options;
    options.auto_clock_reset = enabled;
    OneNode node(options);
    node.set_wall_back_ms(-kDayMs);
    for (int i = 0; i < 120; ++i) {
      node.pass_ms(100);
      node.settle();
    }
    EXPECT_EQ(node.replica().state().unix_epoch(), enabled ? -kDayMs : 0);
  }
}

class ClockReset : public ClusterTime, public testing::WithParamInterface<int64_t> {
 protected:
  void SetUp() override {
    begin_with_wrong_time(GetParam());
    for (const char* command :
         {"SET gone 1 PX 100", "SET lock me PX 600000", "SET far 1 PXAT 9223372036854775807",
          "XGROUP CREATE s g 0 MKSTREAM", "XADD s * f v", "XREADGROUP GROUP g c STREAMS s >"}) {
      call(command);
    }
    pass_ms(200);
    ttl_ms = number("PTTL lock");
    ASSERT_EQ(call("RAFT.RESETCLOCK CONFIRM"), "+OK\r\n");
  }
  int64_t ttl_ms = 0;
};
INSTANTIATE_TEST_SUITE_P(AheadAndBehind, ClockReset, testing::Values(kDayMs, -kDayMs));

TEST_P(ClockReset, KeepsRemainingTtlsAndRevivesNothing) {
  EXPECT_EQ(skew_ms(), 0);
  EXPECT_EQ(call("GET gone"), "$-1\r\n");
  EXPECT_EQ(number("PTTL lock"), ttl_ms);
  EXPECT_EQ(number("PEXPIRETIME lock"), true_ms() + ttl_ms);
  EXPECT_THAT(call("XPENDING s g IDLE 150 - + 1"), StartsWith("*1"));
  EXPECT_THAT(call("XPENDING s g IDLE 250 - + 1"), StartsWith("*0"));
}

TEST_P(ClockReset, MakesAbsoluteTimesRight) {
  const std::string at = std::to_string(true_ms() + 5000);
  for (const std::string& command :
       {"SET k v PXAT " + at, "GETEX k PXAT " + at, "PEXPIREAT k " + at}) {
    call("SET k v");
    call(command);
    EXPECT_EQ(number("PTTL k"), 5000) << command;
  }
  call("SET k v PXAT 1");
  EXPECT_EQ(number("EXISTS k"), 0);
  call("SET k v PXAT 9223372036854775807");
  EXPECT_GT(number("PEXPIRETIME k"), 9'000'000'000'000'000'000);
  EXPECT_THAT(call("XADD new * f v"), HasSubstr(std::to_string(true_ms()) + "-0"));
  call("XGROUP CREATECONSUMER s g late");
  EXPECT_THAT(call("XINFO STREAM s FULL"), HasSubstr(":" + std::to_string(true_ms()) + "\r\n"));
}

TEST_P(ClockReset, LetsNoStreamIdDecrease) {
  call("XADD s * f later");
  const std::string entries = call("XRANGE s - +");
  EXPECT_THAT(entries, StartsWith("*2"));
  EXPECT_THAT(entries, testing::EndsWith("later\r\n"));
}

TEST_P(ClockReset, HoldsAfterAReplayAndAfterASnapshot) {
  const int64_t expires_ms = true_ms() + ttl_ms;
  const std::string dump = call("DUMP s");
  for (const bool from_snapshot : {false, true}) {
    if (from_snapshot) call("SAVE");
    const auto digest = node.replica().state().digest();
    cold_start(10'000);
    report(2);
    EXPECT_EQ(node.replica().state().digest(), digest);
    EXPECT_EQ(number("PTTL lock"), expires_ms - true_ms());
    EXPECT_EQ(call("DUMP s"), dump);
  }
}

// Redis, and a cluster that is restored from the file, know nothing of the epoch.
TEST_P(ClockReset, LeavesUnixTimesInASnapshot) {
  ASSERT_EQ(call("SAVE"), "+OK\r\n");
  const raft::SnapshotMeta& meta = node.replica().dataset().snapshots().newest();
  const auto file = *node.snapshot_files().open({.term = meta.term, .index = meta.index});
  storage::SnapshotFileSource source(*file);
  storage::RdbReader reader(source);
  std::map<std::string, int64_t> expiries;
  for (auto item = reader.next(); *item != storage::RdbReader::Item::kEnd; item = reader.next()) {
    if (*item == storage::RdbReader::Item::kKey) expiries.emplace(reader.key(), reader.expiry_ms());
  }
  EXPECT_EQ(expiries.at("lock"), true_ms() + ttl_ms);
  EXPECT_EQ(expiries.at("far"), INT64_MAX);
}

}  // namespace
}  // namespace raftkv
