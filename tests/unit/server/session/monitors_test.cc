// Those parts of MONITOR that can't be compared with a stock Redis.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "tests/support/one_node.h"

namespace raftkv {
namespace {

using test::Client;
using test::OneNode;
using testing::EndsWith;

struct MonitoredNode {
  OneNode node;
  Client monitor{node};
  Client client{node};
  MonitoredNode() { node.replica().monitors().add(monitor.session()); }
};

TEST(Monitors, AreNotifiedOnceOfACommandThatHasToWait) {
  MonitoredNode world;
  world.node.replica().pause().hold_writes(world.node.replica().monotonic_us() + 100'000);
  EXPECT_FALSE(world.client.send("SET k v"));
  EXPECT_EQ(world.monitor.take(), "");
  world.node.pass_ms(100);
  world.node.settle();
  EXPECT_FALSE(world.client.send("BLPOP q 0"));
  EXPECT_THAT(world.monitor.take(), EndsWith("\"BLPOP\" \"q\" \"0\"\r\n"));
  EXPECT_FALSE(world.client.send("BLPOP q 0"));
  ASSERT_TRUE(world.client.session().unblock(false));
  EXPECT_TRUE(world.client.send("BLPOP q 0"));
  EXPECT_EQ(world.monitor.take(), "");
}

TEST(Monitors, SeeNothingThatFollowsTheDeletionOfTheirUser) {
  MonitoredNode world;
  ASSERT_EQ(world.client.call("ACL SETUSER spy on >secret +@all ~*"), "+OK\r\n");
  ASSERT_THAT(world.monitor.call("AUTH spy secret"), testing::HasSubstr("+OK\r\n"));
  ASSERT_TRUE(world.client.send("ACL DELUSER spy"));
  ASSERT_TRUE(world.client.send("SET k confidential"));
  world.node.settle();
  EXPECT_EQ(world.monitor.take(), "");
}

TEST(Monitors, ThatDoNotReadAreDisconnected) {
  MonitoredNode world;
  const std::string value(1 << 20, 'x');
  for (int i = 0; i < 40; ++i) world.client.call("SET k " + value);
  EXPECT_TRUE(world.monitor.session().state().close_after_reply);
  EXPECT_LE(world.monitor.take().size(), size_t{34} << 20);
}

TEST(Monitors, AreForgottenWhenTheyGo) {
  MonitoredNode world;
  world.monitor.close();
  EXPECT_FALSE(world.node.replica().monitors().any());
  EXPECT_EQ(world.client.call("SET k v"), "+OK\r\n");
}

TEST(Monitors, SeeExecAsTheClientWroteIt) {
  MonitoredNode world;
  world.client.call("multi");
  world.client.call("exec");
  EXPECT_THAT(world.monitor.take(), EndsWith("\"exec\"\r\n"));
}

}  // namespace
}  // namespace raftkv
