// Commands that Redis has for its replication and its files, as this cluster implements them.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "server/command/inspection/debug_command.h"
#include "tests/support/run_local.h"

namespace raftkv::server {
namespace {

using test::LocalWorld;
using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;
using testing::StartsWith;

TEST(Failover, HandsLeadershipOver) {
  LocalWorld world;
  EXPECT_EQ(world.run({"FAILOVER"}), "+OK\r\n");
  EXPECT_EQ(world.run({"FAILOVER", "TO", "127.0.0.1", "7003", "TIMEOUT", "500"}), "+OK\r\n");
  EXPECT_THAT(world.host.transfers_field, ElementsAre(0, 3));
}

TEST(Failover, SaysWhyNot) {
  LocalWorld world;
  EXPECT_EQ(world.run({"FAILOVER", "ABORT"}), "-ERR No failover in progress.\r\n");
  EXPECT_EQ(world.run({"FAILOVER", "TIMEOUT", "0"}),
            "-ERR FAILOVER timeout must be greater than 0\r\n");
  EXPECT_EQ(world.run({"FAILOVER", "TO", "127.0.0.1"}), "-ERR syntax error\r\n");
  for (const char* port : {"7001", "7009"}) {
    EXPECT_EQ(world.run({"FAILOVER", "TO", "127.0.0.1", port}),
              "-ERR FAILOVER target HOST and PORT is not a replica.\r\n");
  }
  EXPECT_THAT(world.run({"FAILOVER", "TO", "127.0.0.1", "7003", "FORCE", "TIMEOUT", "5"}),
              HasSubstr("cannot be forced"));
  world.host.lead(2);
  EXPECT_EQ(world.run({"FAILOVER"}), "-ERR FAILOVER is not valid when server is a replica.\r\n");
  EXPECT_THAT(world.host.transfers_field, IsEmpty());
}

TEST(ClusterReplicas, AreTheMembersThatFollow) {
  LocalWorld world;
  const std::string leader = cluster_node_name(world.host.shard_id(), 1);
  const std::string follower = cluster_node_name(world.host.shard_id(), 2);
  EXPECT_THAT(world.run({"CLUSTER", "REPLICAS", leader}), StartsWith("*2\r\n$"));
  EXPECT_THAT(world.run({"CLUSTER", "SLAVES", leader}), HasSubstr(follower + " 127.0.0.1:7002@"));
  EXPECT_EQ(world.run({"CLUSTER", "REPLICAS", follower}),
            "-ERR The specified node is not a master\r\n");
  EXPECT_EQ(world.run({"CLUSTER", "REPLICAS", "x"}), "-ERR Unknown node x\r\n");
}

TEST(ClusterCountFailureReports, KnowsWhomTheLeaderMisses) {
  LocalWorld world;
  world.host.status_field.peers[0].active = false;
  const std::string silent = cluster_node_name(world.host.shard_id(), 2);
  const std::string alive = cluster_node_name(world.host.shard_id(), 3);
  EXPECT_EQ(world.run({"CLUSTER", "COUNT-FAILURE-REPORTS", silent}), ":1\r\n");
  EXPECT_EQ(world.run({"CLUSTER", "COUNT-FAILURE-REPORTS", alive}), ":0\r\n");
}

TEST(Refused, CommandsSayWhy) {
  LocalWorld world;
  EXPECT_THAT(world.run({"CLUSTER", "ADDSLOTS", "1"}), HasSubstr("cannot be assigned"));
  EXPECT_THAT(world.run({"CLUSTER", "BUMPEPOCH"}), HasSubstr("elections"));
  EXPECT_THAT(world.run({"CLUSTER", "RESET", "HARD"}), HasSubstr("RAFT.MEMBERS REMOVE"));
  EXPECT_THAT(world.run({"MODULE", "LOAD", "x.so"}), HasSubstr("cannot be loaded"));
}

TEST(Debug, IsRefusedUnlessAllowed) {
  LocalWorld world;
  const CommandSpec* debug = CommandTable::instance().find("debug");
  ASSERT_NE(debug, nullptr);
  const auto allowed = [&](const char* setting, bool from_loopback) {
    world.host.settings_field = {{"enable-debug-command", setting, false}};
    world.client.from_loopback = from_loopback;
    resp::ReplyBuffer bytes;
    resp::ReplyWriter reply(bytes);
    const std::vector<std::string_view> words = {"DEBUG", "SLEEP", "0"};
    LocalContext context{world.host, world.client, Args(words), reply};
    return debug_allowed(context);
  };
  EXPECT_FALSE(allowed("no", true));
  EXPECT_FALSE(allowed("local", false));
  EXPECT_TRUE(allowed("local", true));
  EXPECT_TRUE(allowed("yes", false));
}

}  // namespace
}  // namespace raftkv::server
