// Deadlines of keys. They are judged by the log's clock, and no value is returned after its
// deadline.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <algorithm>

#include "server/replica/log_clock.h"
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

TEST(Expiry, ReadsBehindAPostponedOneKeepTheirOrder) {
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

// A product that exceeds 64 bits may give any value, also one in the past. So this tries more than
// the largest times.
TEST(Expiry, NoDeadlineIsSoFarAheadThatItIsTakenForOneThatHasPassed) {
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

TEST(Expiry, AWriteIsJudgedByItsEntrysTime) {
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

// --- the log's clock ---------------------------------------------------------------------------

constexpr uint64_t kHourUs = 3'600'000'000;

TEST(LogClock, OfALeaderFollowsTheWallClockSlowlyAndNeverJumps) {
  server::LogClock clock;
  EXPECT_EQ(clock.advance(1'000, 5'000'000, 0, true), 5'000'000u);
  EXPECT_EQ(clock.advance(2'000, 5'001'000, 0, true), 5'001'000u);
  // The wall clock is an hour ahead: the log's clock runs a tenth faster.
  EXPECT_EQ(clock.advance(12'000, 5'011'000 + kHourUs, 0, true), 5'012'000u);
  // The wall clock is far behind: the log's clock runs a tenth slower.
  EXPECT_EQ(clock.advance(22'000, 1, 0, true), 5'021'000u);
  // It does not change while no time passes.
  EXPECT_EQ(clock.advance(22'000, 9'000'000'000, 0, true), 5'021'000u);
}

TEST(LogClock, IsNeverBehindTheLog) {
  server::LogClock clock;
  EXPECT_EQ(clock.advance(1'000, 5'000'000, 7'000'000, true), 7'000'000u);
  EXPECT_EQ(clock.advance(2'000, 5'001'000, 7'000'000, true), 7'000'900u);
}

TEST(LogClock, IsTheWallClockUntilSomebodyTellsTheTime) {
  server::LogClock clock;
  EXPECT_EQ(clock.advance(1'000, 5 * kHourUs, 0, false), 5 * kHourUs);
  // The wall clock was wrong and has been corrected.
  EXPECT_EQ(clock.advance(2'000, 3 * kHourUs, 0, false), 3 * kHourUs);
  EXPECT_FALSE(clock.known());
  EXPECT_EQ(clock.advance(3'000, 3 * kHourUs, 0, true), 3 * kHourUs);
  EXPECT_TRUE(clock.known()) << "somebody must begin";
  EXPECT_EQ(clock.advance(13'000, 9 * kHourUs, 0, true), 3 * kHourUs + 11'000);
}

TEST(LogClock, OfAFollowerIsItsLeadersWhateverItsOwnWallClockSays) {
  server::LogClock clock;
  clock.advance(1'000, 5 * kHourUs, 0, false);
  clock.hear(3 * kHourUs, true);
  EXPECT_EQ(clock.now_us(), 3 * kHourUs);
  EXPECT_EQ(clock.advance(11'000, 5 * kHourUs, 0, false), 3 * kHourUs + 10'000);
  // New leaders: one whose clock is ahead, and one whose clock is behind.
  clock.hear(4 * kHourUs, true);
  EXPECT_EQ(clock.now_us(), 4 * kHourUs);
  clock.hear(2 * kHourUs, true);
  EXPECT_EQ(clock.now_us(), 2 * kHourUs);
}

TEST(LogClock, IsNotSetBackByAMessageThatWasLongOnItsWay) {
  server::LogClock clock;
  clock.advance(0, 0, 0, false);
  clock.hear(kHourUs, true);
  for (uint64_t i = 1; i <= 100; ++i) {
    const uint64_t now = i * 50'000;
    const uint64_t late = i % 10 == 3 ? 100 : 700'000;
    clock.advance(now, 0, 0, false);
    clock.hear(kHourUs + now - std::min(now, late), false);
    EXPECT_NEAR(static_cast<double>(clock.now_us()), static_cast<double>(kHourUs + now), 100) << i;
  }
}

TEST(LogClock, OfAFollowerThatRunsFasterThanItsLeadersIsSetBack) {
  server::LogClock clock;
  clock.advance(0, 0, 0, false);
  clock.hear(kHourUs, true);
  for (uint64_t i = 1; i <= 1000; ++i) {
    clock.advance(i * 51'000, 0, 0, false);
    clock.hear(kHourUs + i * 50'000, false);
    // It runs 2 % faster, and is never ahead by more than it gains in two seconds.
    EXPECT_LT(clock.now_us(), kHourUs + i * 50'000 + 41'000) << i;
  }
}

// --- the effect on keys ------------------------------------------------------------------------

TEST(Expiry, AWallClockThatIsWrongAtAStartEndsNoLock) {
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

}  // namespace
}  // namespace raftkv
