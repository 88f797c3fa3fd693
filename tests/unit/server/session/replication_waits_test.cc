// Which clients are in WAIT, and when their wait ends.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <vector>

#include "server/replica/observers/replication_waits.h"
#include "tests/support/cpu_time.h"
#include "tests/support/one_node.h"

namespace raftkv {
namespace {

using server::ReplicationWaits;
using server::Waiter;
using testing::ElementsAre;
using testing::IsEmpty;

// Never used, only compared.
Waiter* session(uintptr_t number) {
  return reinterpret_cast<Waiter*>(number * 64);
}

TEST(ReplicationWaits, EndWhenEnoughFollowersHaveTheWrite) {
  ReplicationWaits waits;
  waits.add(session(1), 1, 10, UINT64_MAX);
  waits.add(session(2), 2, 10, UINT64_MAX);
  waits.add(session(3), 2, 12, UINT64_MAX);
  waits.add(session(4), 3, 1, UINT64_MAX);
  EXPECT_THAT(waits.take_finished(99, {9, 9}, 0), IsEmpty());
  EXPECT_THAT(waits.take_finished(99, {12, 9}, 0), ElementsAre(session(1)));
  EXPECT_THAT(waits.take_finished(99, {12, 11}, 0), ElementsAre(session(2)));
  EXPECT_THAT(waits.take_finished(99, {20, 20}, 0), ElementsAre(session(3)));
  EXPECT_EQ(waits.size(), 1u) << "there is no third follower";
  EXPECT_EQ(waits.next_deadline(), UINT64_MAX);
}

TEST(ReplicationWaits, ForNoFollowerEndWhenThisNodeHasTheWrite) {
  ReplicationWaits waits;
  waits.add(session(1), 0, 10, UINT64_MAX);
  waits.add(session(2), 1, 10, UINT64_MAX);
  EXPECT_THAT(waits.take_finished(9, {9}, 0), IsEmpty());
  EXPECT_THAT(waits.take_finished(10, {9}, 0), ElementsAre(session(1)));
}

TEST(ReplicationWaits, EndAtTheirTime) {
  ReplicationWaits waits;
  waits.add(session(1), 1, 10, 300);
  waits.add(session(2), 1, 10, 100);
  waits.add(session(3), 1, 10, 200);
  EXPECT_EQ(waits.next_deadline(), 100u);
  EXPECT_THAT(waits.take_finished(99, {0}, 99), IsEmpty());
  EXPECT_THAT(waits.take_finished(99, {0}, 200), ElementsAre(session(2), session(3)));
  EXPECT_EQ(waits.next_deadline(), 300u);
  waits.remove(session(1));
  waits.remove(session(1));
  EXPECT_TRUE(waits.empty());
  waits.add(session(1), 1, 10, 300);
  EXPECT_THAT(waits.take_all(), ElementsAre(session(1)));
}

TEST(Wait, EndsAtItsTimeAndWhenFollowersCatchUp) {
  test::OneNode node({}, 3);
  test::Client client(node);
  ASSERT_EQ(client.call("SET x 1"), "+OK\r\n");
  EXPECT_EQ(client.call("WAIT 2 0"), ":2\r\n");
  node.silence_follower(3);
  ASSERT_EQ(client.call("SET x 2"), "+OK\r\n");
  ASSERT_FALSE(client.send("WAIT 2 150"));
  node.settle();
  EXPECT_FALSE(client.may_resume_called());
  EXPECT_EQ(node.replica().blocked_count(), 1u);
  EXPECT_LE(node.replica().next_deadline(), node.now_monotonic_us() + 150'000);
  node.pass_ms(150);
  node.settle();
  ASSERT_TRUE(client.may_resume_called());
  EXPECT_EQ(client.call("WAIT 2 150"), ":1\r\n");
  EXPECT_EQ(node.replica().blocked_count(), 0u);

  ASSERT_FALSE(client.send("WAIT 2 0"));
  node.wake_follower(3);
  for (int i = 0; i < 10; ++i) {
    node.pass_ms(50);
    node.settle();
  }
  ASSERT_TRUE(client.may_resume_called());
  EXPECT_EQ(client.call("WAIT 2 0"), ":2\r\n");
}

TEST(Wait, AClosedConnectionWaitsNoMore) {
  test::OneNode node({}, 3);
  {
    test::Client client(node);
    client.call("SET x 1");
    ASSERT_FALSE(client.send("WAIT 5 1000"));
    EXPECT_EQ(node.replica().blocked_count(), 1u);
  }
  EXPECT_EQ(node.replica().blocked_count(), 0u);
  node.pass_ms(2000);
  node.settle();
}

// Calls begin(client) for many clients, which must then wait. Expects that turns hardly take longer
// because of them.
template <typename Begin>
void expect_cheap_crowd(test::OneNode& node, Begin begin) {
  const auto turns_ms = [&node] {
    return test::cpu_ms([&node] {
      for (int i = 0; i < 2'000; ++i) {
        node.turn();
        node.replica().next_deadline();
      }
    });
  };
  const double alone_ms = turns_ms();
  std::vector<std::unique_ptr<test::Client>> crowd;
  for (int i = 0; i < 10'000; ++i) {
    crowd.push_back(std::make_unique<test::Client>(node));
    begin(*crowd.back());
  }
  node.settle();
  EXPECT_EQ(node.replica().blocked_count(), crowd.size());
  EXPECT_LT(turns_ms(), 10 * alone_ms);
  EXPECT_EQ(node.replica().blocked_count(), crowd.size());
}

TEST(Crowd, InWaitDoesNotSlowDownTurns) {
  test::OneNode node({}, 3);
  expect_cheap_crowd(node, [](test::Client& client) {
    client.call("SET x 1");
    EXPECT_FALSE(client.send("WAIT 5 0"));
  });
}

TEST(Crowd, InWaitaofDoesNotSlowDownTurns) {
  test::OneNode node({}, 3);
  node.stop_disk();
  expect_cheap_crowd(node, [](test::Client& client) {
    client.call("SET x 1");
    EXPECT_FALSE(client.send("WAITAOF 1 0 0"));
  });
  node.start_disk();
  node.settle();
  EXPECT_EQ(node.replica().blocked_count(), 0u);
}

TEST(Crowd, InAPauseDoesNotSlowDownTurns) {
  test::OneNode node({}, 3);
  node.replica().pause().hold_writes(node.now_monotonic_us() + 1'000'000);
  expect_cheap_crowd(node, [](test::Client& client) { EXPECT_FALSE(client.send("SET x 1")); });
  node.pass_ms(1'000);
  node.settle();
  EXPECT_EQ(node.replica().blocked_count(), 0u);
}

}  // namespace
}  // namespace raftkv
