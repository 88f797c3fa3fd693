// Nodes that get their ids from the cluster.
//
//   RAFTKV_SIM_NAMED_SEEDS    how many seeds run (25)
//   RAFTKV_SIM_NAMED_REPLAY   one seed to run instead, with its events printed
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstdlib>
#include <string>
#include <vector>

#include "raft/membership.h"
#include "server/replica/group/used_ids.h"
#include "tests/sim/named_cluster.h"

namespace raftkv::sim {
namespace {

using server::Joiner;
using server::NodeDescription;
using testing::HasSubstr;

constexpr uint64_t kSecondUs = 1'000'000;

TEST(NamedSim, UnderFaultsThereIsOneClusterAndItLosesNoWrite) {
  const char* const wanted = std::getenv("RAFTKV_SIM_NAMED_SEEDS");
  const uint64_t seeds = wanted == nullptr ? 100 : std::stoull(wanted);
  const char* const replay = std::getenv("RAFTKV_SIM_NAMED_REPLAY");
  NamedCluster::Totals sum;
  for (uint64_t seed = 1; seed <= seeds; ++seed) {
    SCOPED_TRACE(seed);
    NamedCluster cluster(replay != nullptr ? std::stoull(replay) : seed);
    if (replay != nullptr) cluster.set_verbose();
    std::string unhealed;
    ASSERT_NO_THROW({
      for (int i = 0; i < 300; ++i) {
        cluster.random_fault();
        cluster.pass(kSecondUs / 10);
      }
      cluster.heal();
      for (int i = 0; i < 60 && !(unhealed = cluster.unhealed(NamedCluster::kMachines)).empty();)
        ++i;
    });
    ASSERT_EQ(unhealed, "");
    if (replay != nullptr) return;
    sum.replacements += cluster.totals().replacements;
    sum.set_aside += cluster.totals().set_aside;
  }
  EXPECT_GT(sum.replacements, seeds);
  EXPECT_GT(sum.set_aside, seeds / 4);
}

class ThreeNamedNodes : public testing::Test {
 protected:
  void SetUp() override {
    start_all();
    ASSERT_EQ(cluster_.unhealed(3), "");
  }
  void start_all() {
    for (size_t i = 0; i < 3; ++i) cluster_.start(i);
    cluster_.pass(20 * kSecondUs);
  }
  void expect_no_service() {
    EXPECT_EQ(cluster_.unhealed(3), "no write is acknowledged");
    EXPECT_EQ(cluster_.totals().clusters_stored, 1u);
    EXPECT_EQ(cluster_.totals().replacements, 0u);
  }

  NamedCluster cluster_{1};
};

TEST_F(ThreeNamedNodes, TwoThatAreWipedFoundNothingEvenWithBootstrap) {
  cluster_.wipe(0);
  cluster_.wipe(1);
  cluster_.crash(2);
  cluster_.start(0);
  cluster_.start(1);
  cluster_.pass(20 * kSecondUs);
  start_all();
  expect_no_service();
  // The two have heard of the cluster.
  cluster_.wipe(2);
  start_all();
  expect_no_service();
}

TEST_F(ThreeNamedNodes, AllThatAreWipedFoundNothingWithoutBootstrap) {
  cluster_.set_bootstrap(false);
  for (size_t i = 0; i < 3; ++i) cluster_.wipe(i);
  start_all();
  expect_no_service();
}

// --- orders of events that random faults rarely hit ----------------------------------------------

server::Member at_port(uint16_t port) {
  return {0, "client", port, "peer", port};
}

Joiner empty_node(uint16_t port, uint64_t incarnation, std::vector<Address> peers) {
  Joiner node({.name = std::to_string(port), .addresses = at_port(port), .peers = peers},
              {.node_id = 1, .incarnation = incarnation});
  node.begin_round("");
  return node;
}

Joiner::Decision round_of(Joiner& node, const std::vector<NodeDescription>& descriptions) {
  std::vector<Joiner::Answer> answers;
  for (const NodeDescription& description : descriptions)
    answers.push_back(server::JoinReply{.from = description});
  node.begin_round("");
  return node.end_round(answers, true);
}

TEST(Joiners, AFoundingNeedsTwoEqualRounds) {
  const std::vector<Address> peers = {{"peer", 1}, {"peer", 2}};
  Joiner node = empty_node(1, 10, peers);
  const NodeDescription other = empty_node(2, 20, peers).description();
  const NodeDescription wiped = empty_node(2, 21, peers).description();
  EXPECT_FALSE(round_of(node, {node.description(), other}).identity.has_cluster());
  EXPECT_FALSE(round_of(node, {node.description(), wiped}).identity.has_cluster());
  EXPECT_TRUE(round_of(node, {node.description(), wiped}).identity.has_cluster());
}

TEST(Joiners, NoClusterIsChosenWhileThePeersNameTwo) {
  Joiner node = empty_node(1, 10, {{"peer", 2}, {"peer", 3}});
  const NodeDescription ours{.shard_id = std::string(40, 'a')};
  const NodeDescription other{.shard_id = std::string(40, 'b')};
  EXPECT_THAT(round_of(node, {other, ours}).what, HasSubstr("belong to different clusters"));
  EXPECT_EQ(node.description().chosen_shard_id, "");
  round_of(node, {ours, ours});
  EXPECT_EQ(node.description().chosen_shard_id, ours.shard_id);
  round_of(node, {other, ours});
  EXPECT_EQ(node.description().chosen_shard_id, "");
}

TEST(Joiners, AnAddressOfSeveralNodesFoundsNothing) {
  Joiner node = empty_node(1, 10, {{"service", 1}});
  round_of(node, {node.description()});
  EXPECT_THAT(round_of(node, {node.description()}).what, HasSubstr("different address (peer:1)"));
}

TEST(Joiners, FoundersNeedTheSameFileAndDifferentNames) {
  const std::vector<Address> peers = {{"peer", 1}, {"peer", 2}};
  Joiner node = empty_node(1, 10, peers);
  NodeDescription other = empty_node(2, 20, peers).description();
  other.import_digest = "A";
  EXPECT_THAT(round_of(node, {node.description(), other}).what,
              HasSubstr("--import_rdb file (that node: digest A;"));
  other.import_digest.clear();
  other.name = node.description().name;
  EXPECT_THAT(round_of(node, {node.description(), other}).what, HasSubstr("has the same name"));
}

TEST(JoinHandlers, AMemberIsReplacedOnlyIfItIsSilentAndNoOtherCatchesUp) {
  std::vector<server::Member> members;
  server::JoinHandler leader{.description = {.shard_id = std::string(40, 'c')},
                             .founders = {},
                             .status = {},
                             .membership = {},
                             .settled = true,
                             .election_timeout_us = 1};
  leader.status.role = raft::Role::kLeader;
  for (uint16_t id = 1; id <= 5; ++id) {
    members.push_back(with_name(at_port(id), std::to_string(id), id));
    members.back().id = id;
    if (id != 1) leader.status.peers.push_back({.id = id});
  }
  leader.membership = bootstrap_membership(members);
  NodeDescription two = empty_node(2, 20, {}).description();
  NodeDescription three = empty_node(3, 30, {}).description();
  EXPECT_THAT(leader.handle(two).answer.text, HasSubstr("still checking which cluster"));
  two.chosen_shard_id = three.chosen_shard_id = leader.description.shard_id;
  EXPECT_THAT(leader.handle(two).answer.text,
              HasSubstr("node 2 has the same name and is still reachable"));
  EXPECT_TRUE(leader.handle(two).changes.empty());

  leader.status.peers[0].silent_us = leader.status.peers[1].silent_us = 100;
  leader.membership =
      without_outgoing(changed(leader.membership, leader.handle(two).changes).value());
  EXPECT_EQ(leader.handle(two).answer.id, 6u);
  EXPECT_TRUE(server::UsedIds(leader.membership).contains(2));
  leader.status.peers.push_back({.id = 6});
  EXPECT_THAT(leader.handle(three).answer.text, HasSubstr("node 6 is still catching up"));
  leader.status.peers.back().silent_us = 100;
  EXPECT_FALSE(leader.handle(three).changes.empty());
}

TEST(JoinRequests, NoPartOfAnAnswerIsAccepted) {
  server::JoinReply answer{.from = empty_node(1, 10, {}).description(),
                           .verdict = server::JoinReply::Verdict::kFounder,
                           .id = 1,
                           .founders = {{1, 10, "context"}}};
  answer.from.shard_id.assign(40, 'c');
  const std::string bytes = encode_join_reply(answer);
  EXPECT_EQ(server::decode_join_reply(bytes).value().founders, answer.founders);
  for (size_t size = 0; size < bytes.size(); ++size) {
    EXPECT_FALSE(server::decode_join_reply(bytes.substr(0, size))) << size;
  }
  answer.from.name = "a;used=9";
  EXPECT_FALSE(server::decode_join_reply(encode_join_reply(answer)));
}

}  // namespace
}  // namespace raftkv::sim
