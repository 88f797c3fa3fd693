// The cluster version: what a cluster refuses before its upgrade is finished, and when it may be.
// This program has one more version than the product (tests/support/next_release.cc).
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "tests/unit/server/replica/log_kit.h"

namespace raftkv {
namespace {

using ::testing::HasSubstr;
using ::testing::StartsWith;

// Three nodes with the newest release, in a cluster that was founded with version 1.
class UnfinishedUpgrade : public ::testing::Test {
 protected:
  static constexpr char kNewCommand[] = "NEXT.INCR n";
  static constexpr char kRefusal[] = "'next.incr' requires a cluster version newer than 1";
  static inline const uint32_t kNewest = data::newest_cluster_version();

  static server::ReplicaOptions old_release() {
    server::ReplicaOptions options;
    options.cluster_version_max = 1;
    return options;
  }
  static test::OneNode& upgraded(test::OneNode& node) {
    node.options().cluster_version_max = kNewest;
    node.supported_by.clear();
    node.restart();
    node.become_leader();
    return node;
  }

  void SetUp() override { ASSERT_EQ(client.call("NEXT.SET n 6"), "+OK\r\n"); }
  uint32_t version() { return node.replica().state().cluster_version(); }
  std::string finish() { return client.call("RAFT.UPGRADE FINISH"); }

  test::OneNode node{old_release(), 3};
  test::Client client{upgraded(node)};
};

TEST(ClusterVersion, OfANewClusterIsTheNewestAndNothingIsLeftToFinish) {
  test::OneNode node({}, 3);
  const raft::Index last = node.replica().consensus().last_index();
  EXPECT_EQ(node.replica().state().cluster_version(), data::newest_cluster_version());
  EXPECT_EQ(test::Client(node).call("RAFT.UPGRADE FINISH"), "+OK\r\n");
  EXPECT_EQ(node.replica().consensus().last_index(), last);
}

TEST(ClusterVersion, IsDeclaredOnlyByDataCommandsAndExists) {
  const auto check = [](const server::CommandSpec& spec) {
    EXPECT_TRUE(spec.cluster_version == 1 || spec.is_data()) << spec.name;
    EXPECT_LE(spec.cluster_version, data::newest_cluster_version()) << spec.name;
  };
  for (const server::CommandSpec* spec : server::CommandTable::instance().all()) {
    check(*spec);
    std::ranges::for_each(spec->subcommands, check);
  }
}

TEST(ClusterVersion, ANodeAppliesNothingAfterAVersionThatItDoesNotSupport) {
  const uint32_t kFuture = data::newest_cluster_version() + 1;
  test::Follower follower;
  const uint64_t time_us = follower.state().log_time_us();
  follower.node.follow_entry(time_us, server::encode_internal_entry(server::Upgrade{kFuture}),
                             raft::EntryKind::kInternal);
  follower.node.follow_entry(time_us,
                             "\x01\x06"
                             "FUTURE");
  follower.node.settle();
  EXPECT_EQ(follower.node.too_new, kFuture);
  EXPECT_EQ(follower.state().applied_index(), follower.node.replica().consensus().last_index() - 1);
}

TEST(ClusterVersion, ANodeThatJoinsLearnsFromASideMessageThatItIsTooOld) {
  const uint32_t kFuture = data::newest_cluster_version() + 1;
  test::OneNode node{test::OneNode::Waiting{}};
  const auto hear = [&](server::VersionMessage note) {
    node.replica().step({.from = 2, .to = 1, .term = 1, .body = raft::SideMessage{note.encode()}});
    node.settle();
    return node.too_new;
  };
  EXPECT_EQ(hear({.supported = kFuture, .cluster = kFuture - 1}), 0u);
  EXPECT_EQ(hear({.supported = kFuture, .cluster = kFuture}), kFuture);
}

// RAFT.MEMBERS REMOVE transfers leadership first, but a node can be elected during its removal.
TEST(ClusterVersion, IsNotRaisedByAnOldLeaderThatIsBeingRemoved) {
  server::ReplicaOptions options;
  options.cluster_version_max = 1;
  test::OneNode node(options, 3);
  test::Client client(node);
  node.supported_by = {{2, 2}, {3, 2}};
  test::run_for_ms(node, 1100);
  server::Members& members = node.replica().members();
  ASSERT_TRUE(members.change({.kind = raft::MemberChange::Kind::kRemove, .id = 1}));
  node.turn();
  node.stop_followers_disks();
  node.settle();
  ASSERT_FALSE(members.belongs());
  ASSERT_TRUE(node.replica().is_leader());
  EXPECT_TRUE(client.send("RAFT.UPGRADE FINISH"));
  EXPECT_THAT(client.take(), StartsWith("-TRYAGAIN the leader is being removed"));
  node.wake_followers();
  test::run_for_ms(node, 500);
  EXPECT_EQ(node.too_new, 0u);
}

TEST_F(UnfinishedUpgrade, HidesNewLuaFeaturesFromScripts) {
  constexpr char kScript[] = "EVAL return(server.SERVER_NAME) 0";
  EXPECT_EQ(client.call(kScript), "$-1\r\n");
  ASSERT_EQ(finish(), "+OK\r\n");
  EXPECT_EQ(client.call(kScript), "$6\r\nvalkey\r\n");
}

TEST_F(UnfinishedUpgrade, NewCommandsStayOutOfTheLogHoweverTheyAreSent) {
  const std::string session = client.call("RAFT.SESSION OPEN").substr(1);
  const raft::Index before = node.replica().state().applied_index();
  EXPECT_THAT(client.call(kNewCommand), HasSubstr(kRefusal));
  EXPECT_THAT(client.call("RAFT.ONCE " + session + " 1 " + kNewCommand), HasSubstr(kRefusal));
  EXPECT_THAT(client.call(std::string("EVAL return(redis.call(unpack(ARGV))) 0 ") + kNewCommand),
              HasSubstr(kRefusal));
  for (const char* command : {"MULTI", "SET k v", kNewCommand}) client.call(command);
  EXPECT_THAT(client.call("EXEC"), testing::AllOf(StartsWith("-EXECABORT"), HasSubstr(kRefusal)));
  EXPECT_THAT(test::commands_after(node, before),
              testing::Each(testing::Not(testing::AnyOf("next.incr", "raft.once", "set"))));

  ASSERT_EQ(finish(), "+OK\r\n");
  EXPECT_EQ(version(), kNewest);
  EXPECT_EQ(client.call("RAFT.ONCE " + session + " 1 " + kNewCommand), ":7\r\n");
}

TEST_F(UnfinishedUpgrade, ANewOptionIsRefusedAndUsesUpNoSequenceNumber) {
  const std::string session = client.call("RAFT.SESSION OPEN").substr(1);
  const std::string command = "RAFT.ONCE " + session + " 1 NEXT.SET k v NX";
  const auto digest = node.replica().state().digest();
  EXPECT_THAT(client.call(command),
              StartsWith("-ERR 'next.set' with these arguments requires a cluster version"));
  EXPECT_EQ(node.replica().state().digest(), digest);
  ASSERT_EQ(finish(), "+OK\r\n");
  EXPECT_EQ(client.call(command), "+OK\r\n");
}

TEST(ClusterVersion, AReplayStoresTheErrorThatAnOlderLeaderGaveForANewOption) {
  server::ReplicaOptions options;
  options.cluster_version_max = 2;
  test::OneNode node(options, 3);
  test::Client client(node);
  const std::string session =
      std::to_string(std::stoull(client.call("RAFT.SESSION OPEN").substr(1)));
  const std::string_view call[] = {"RAFT.ONCE", session, "1", "INCREX", "n", "XX"};
  std::string entry;
  server::append_command(entry, call, 0);
  node.depose();
  node.follow_entry(node.replica().state().log_time_us(), entry);
  node.settle();
  node.become_leader();
  EXPECT_EQ(client.call("RAFT.ONCE " + session + " 1 INCREX n XX"), "-ERR syntax error\r\n");
}

TEST_F(UnfinishedUpgrade, AScriptMayCatchTheRefusal) {
  EXPECT_EQ(client.call(std::string("EVAL redis.pcall(unpack(ARGV));return(7) 0 ") + kNewCommand),
            ":7\r\n");
}

TEST_F(UnfinishedUpgrade, IsNotFinishedWhileAMemberIsOldOrSilent) {
  node.supported_by[3] = 1;
  test::run_for_ms(node, 1100);
  EXPECT_THAT(finish(), StartsWith("-ERR node 3 supports only cluster version 1"));
  node.supported_by[3] = kNewest;
  test::run_for_ms(node, 1100);
  node.silence_follower(3);
  test::run_for_ms(node, 2600);
  EXPECT_THAT(finish(), StartsWith("-TRYAGAIN node 3 has not recently reported"));
  EXPECT_EQ(version(), 1u);
}

TEST_F(UnfinishedUpgrade, IsNotFinishedWhileALearnerIsOld) {
  node.supported_by[4] = 1;
  ASSERT_EQ(client.call("RAFT.MEMBERS ADD 4 127.0.0.1:7004 127.0.0.1:17004 NOPROMOTE"), "+OK\r\n");
  EXPECT_THAT(finish(), StartsWith("-ERR node 4 supports only cluster version 1"));
}

TEST_F(UnfinishedUpgrade, AnOldNodeMayBecomeAVoterOnlyUntilItIsFinished) {
  node.supported_by = {{4, 1}, {5, 1}};
  ASSERT_EQ(client.call("RAFT.MEMBERS ADD 4 127.0.0.1:7004 127.0.0.1:17004"), "+OK\r\n");
  test::run_for_ms(node, 100);
  EXPECT_EQ(node.replica().members().find(4)->role, server::MemberRole::kVoter);
  ASSERT_EQ(client.call("RAFT.MEMBERS REMOVE 4"), "+OK\r\n");
  ASSERT_EQ(finish(), "+OK\r\n");
  ASSERT_EQ(client.call("RAFT.MEMBERS ADD 5 127.0.0.1:7005 127.0.0.1:17005"), "+OK\r\n");
  test::run_for_ms(node, 100);
  EXPECT_EQ(node.replica().members().find(5)->role, server::MemberRole::kLearner);
  EXPECT_THAT(client.call("RAFT.MEMBERS PROMOTE 5"), HasSubstr("supports cluster version"));
}

TEST_F(UnfinishedUpgrade, TheVersionChangesAtTheCommitAndWritesWaitForThat) {
  const auto digest = node.replica().state().digest();
  test::Client writer(node);
  node.stop_followers_disks();
  EXPECT_FALSE(client.send("RAFT.UPGRADE FINISH"));
  node.settle();
  EXPECT_FALSE(writer.send("SET k v"));
  EXPECT_EQ(version(), 1u);
  node.wake_followers();
  test::run_for_ms(node, 500);
  EXPECT_EQ(finish(), "+OK\r\n");
  EXPECT_EQ(version(), kNewest);
  EXPECT_NE(node.replica().state().digest(), digest);
}

}  // namespace
}  // namespace raftkv
