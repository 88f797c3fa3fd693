#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <map>
#include <memory>
#include <optional>
#include <random>
#include <string>
#include <utility>
#include <vector>

#include "tests/support/peer_kit.h"

namespace raftkv::server {
namespace {

using namespace test;  // NOLINT: the kit of these tests
using testing::AllOf;
using testing::HasSubstr;

class PeerMembersTest : public PeerTransportTest {
 protected:
  std::unique_ptr<Node> start_with(uint64_t id, const std::vector<uint64_t>& ids) {
    PeerOptions with = options(id);
    with.members = members(ids);
    return start(std::move(with));
  }
  std::unique_ptr<Node> start_joining(uint64_t id) {
    PeerOptions with = options(id);
    with.members = {};
    with.joining = true;
    return start(std::move(with));
  }
  static bool knows(const Node& node, uint64_t peer) {
    return std::ranges::any_of(node.transport.status(),
                               [&](const PeerLinkStatus& each) { return each.id == peer; });
  }
  static bool linked(const Node& node, uint64_t peer) {
    return std::ranges::any_of(node.transport.status(), [&](const PeerLinkStatus& each) {
      return each.id == peer && each.connected;
    });
  }
  // A hello of a node that claims to belong to a newer membership.
  Hello newer_hello(uint64_t id, uint64_t target, uint64_t membership_index) const {
    Hello hello = hello_from(id, target);
    hello.claim = MembershipClaim{.index = membership_index, .committed = true};
    hello.peer_host = "127.0.0.1";
    hello.peer_port = port(id > 5 ? 5 : id);
    return hello;
  }
};

TEST_F(PeerMembersTest, ANewMemberIsDialledAndHeard) {
  const auto one = start_with(1, {1, 2});
  const auto two = start_with(2, {1, 2});
  const auto three = start_with(3, {1, 2, 3});
  ASSERT_TRUE(until([&] { return three->status(1).last_error.code != PeerError::Code::kNone; }));
  EXPECT_THAT(three->status(1).last_error.message(),
              HasSubstr("node 3 is not a member of this cluster"));
  for (const auto* node : {&one, &two}) {
    (*node)->transport.set_members(members({1, 2, 3}), {.index = 5});
  }
  ASSERT_TRUE(until([&] {
    return linked(*one, 3) && linked(*two, 3) && linked(*three, 1) && linked(*three, 2);
  }));
  one->transport.send(heartbeat(1, 3, 4));
  three->transport.send(heartbeat(3, 1, 5));
  ASSERT_TRUE(until([&] { return three->received.size() == 1 && one->received.size() == 1; }));
}

TEST_F(PeerMembersTest, AGoneMemberGetsWhatWasQueuedAndIsThenRefused) {
  PeerOptions patient = options(1);
  patient.removed_peer_linger_ms = 2000;  // a busy machine may stop this process for long
  const auto one = start(std::move(patient));
  const auto three = start(3);
  ASSERT_TRUE(until([&] { return linked(*one, 3) && linked(*three, 1); }));
  for (uint64_t round = 1; round <= 20; ++round) one->transport.send(append(1, 3, 100'000));
  one->transport.set_members(members({1, 2}), {.index = 5});
  // The removed node must still get the message which says that its removal is committed.
  one->transport.send(heartbeat(1, 3, 7));
  EXPECT_FALSE(one->status(3).member);
  ASSERT_TRUE(until([&] { return three->received.size() == 21; }));
  EXPECT_EQ(round_of(three->received.back()), 7u);
  three->transport.send(heartbeat(3, 1, 8));
  ASSERT_TRUE(until([&] { return one->received.size() == 1; }));
  ASSERT_TRUE(until([&] { return !knows(*one, 3); }));
  ASSERT_TRUE(until([&] {
    return three->status(1).last_error.message().find("rejected by the peer") != std::string::npos;
  }));
  EXPECT_THAT(three->status(1).last_error.message(),
              HasSubstr("node 3 is no longer a member of this cluster;"));
  one->transport.send(heartbeat(1, 3, 9));  // dropped: node 3 is not known any more
  loop_.turns(20);
  EXPECT_EQ(three->received.size(), 21u);
}

TEST_F(PeerMembersTest, AMemberThatNeverAnsweredIsGoneAtOnce) {
  const auto one = start(1);
  one->transport.set_members(members({1, 2}), {.index = 5});
  EXPECT_FALSE(knows(*one, 3));
  EXPECT_TRUE(knows(*one, 2));
}

TEST_F(PeerMembersTest, ARemovalThatIsRolledBackLeavesTheConnections) {
  const auto one = start(1);
  const auto three = start(3);
  ASSERT_TRUE(until([&] { return linked(*one, 3) && linked(*three, 1); }));
  one->transport.set_members(members({1, 2}), {.index = 5});
  one->transport.set_members(members({1, 2, 3}), {.index = 0});
  EXPECT_TRUE(one->status(3).member);
  // Longer than the connections of a removed member last.
  const uint64_t end = uv_hrtime() + 500'000'000;
  while (uv_hrtime() < end) {
    loop_.turns(1);
    ASSERT_TRUE(linked(*one, 3) && linked(*three, 1));
  }
}

TEST_F(PeerMembersTest, AChangedAddressIsDialledAndTheOldOneGetsWhatWasQueued) {
  // The queue may take long on a busy machine, so the connection must not end because of silence.
  const auto patient = [this](uint64_t id) {
    PeerOptions with = options(id);
    with.removed_peer_linger_ms = with.drain_ms = with.silence_max_ms = kPatienceMs;
    return with;
  };
  const auto one = start(patient(1));
  auto two = start(patient(2));
  ASSERT_TRUE(until([&] { return linked(*one, 2); }));
  for (int i = 0; i < 50; ++i) one->transport.send(append(1, 2, 100'000));
  std::vector<Member> moved = members({1, 2, 3});
  moved[1].peer_port = free_port();
  one->transport.set_members(moved, {.index = 5});
  ASSERT_TRUE(until([&] { return two->received.size() == 50; }));
  two.reset();
  ASSERT_TRUE(until([&] { return !linked(*one, 2); }));
  PeerOptions at_new_place = options(2);
  at_new_place.listen_port = moved[1].peer_port;
  two = start(std::move(at_new_place));
  ASSERT_TRUE(until([&] { return linked(*one, 2); }));
  one->transport.send(heartbeat(1, 2, 9));
  ASSERT_TRUE(until([&] { return two->received.size() == 1; }));
}

// The operator changes the address first. Until the node has moved, the cluster may still need it.
TEST_F(PeerMembersTest, AMemberThatWillMoveIsHeardAtItsOldAddressUntilItAnswersAtTheNewOne) {
  const auto one = start(1);
  auto two = start(2);
  ASSERT_TRUE(until([&] { return linked(*one, 2) && linked(*two, 1); }));
  std::vector<Member> moved = members({1, 2, 3});
  moved[1].peer_port = free_port();
  one->transport.set_members(moved, {.index = 5});
  // Longer than a connection may take to send its queue before it ends.
  const uint64_t end = uv_hrtime() + 300'000'000;
  for (uint64_t round = 1; uv_hrtime() < end; ++round) {
    one->transport.send(heartbeat(1, 2, round));
    ASSERT_TRUE(until([&] { return two->received.size() == round; }));
  }
  // The address changes twice, and the last change restores the old one. The connection must stay.
  std::vector<Member> elsewhere = moved;
  elsewhere[1].peer_port = free_port();
  one->transport.set_members(elsewhere, {.index = 6});
  EXPECT_TRUE(linked(*one, 2));
  one->transport.set_members(members({1, 2, 3}), {.index = 7});
  EXPECT_TRUE(linked(*one, 2));
  one->transport.set_members(moved, {.index = 8});
  two.reset();
  ASSERT_TRUE(until([&] { return !linked(*one, 2); }));
  PeerOptions at_new_place = options(2);
  at_new_place.listen_port = moved[1].peer_port;
  two = start(std::move(at_new_place));
  ASSERT_TRUE(until([&] { return linked(*one, 2); }));
  one->transport.send(heartbeat(1, 2, 1));
  ASSERT_TRUE(until([&] { return two->received.size() == 1; }));
}

TEST_F(PeerMembersTest, AJoiningNodeAnswersAMemberItDoesNotKnow) {
  const auto four = start_joining(4);
  EXPECT_TRUE(four->transport.status().empty());
  const auto one = start_with(1, {1, 2, 4});
  one->transport.set_members(members({1, 2, 4}), {.index = 30});
  ASSERT_TRUE(until([&] { return linked(*one, 4) && linked(*four, 1); }));
  EXPECT_FALSE(four->status(1).member);
  one->transport.send(heartbeat(1, 4, 1));
  ASSERT_TRUE(until([&] { return four->received.size() == 1; }));
  four->transport.send(heartbeat(4, 1, 2));
  ASSERT_TRUE(until([&] { return one->received.size() == 1; }));
  // The node learns the membership now. Its connections must stay.
  four->transport.set_members(members({1, 2, 4}), {.index = 30});
  EXPECT_TRUE(four->status(1).member);
  EXPECT_TRUE(linked(*four, 1));
}

// The log of the new node begins with an old membership, which does not contain the present leader.
TEST_F(PeerMembersTest, ANodeThatLearnsAnOldMembershipContinuesListeningToItsLeader) {
  PeerOptions joining = options(4);
  joining.members = {};
  joining.joining = true;
  joining.silence_max_ms = 60'000;
  const auto four = start(std::move(joining));
  Socket leader = dial(4, newer_hello(1, 4, 30));
  leader.send(message_bytes(heartbeat(1, 4, 5)));
  ASSERT_TRUE(until(leader, [&] { return four->received.size() == 1; }));
  four->transport.set_members(members({2, 3}), {.index = 10});
  EXPECT_TRUE(knows(*four, 1));
  const uint64_t end = uv_hrtime() + 500'000'000;
  ASSERT_TRUE(until(leader, [&] { return uv_hrtime() > end || leader.ended; }));
  EXPECT_FALSE(leader.ended) << "longer than it talks to one who leaves";
  // The connection ends when the membership at the leader's index does not contain the leader.
  four->transport.set_members(members({2, 3, 4}), {.index = 30});
  ASSERT_TRUE(until(leader, [&] { return leader.ended; }));
}

TEST_F(PeerMembersTest, AJoiningNodeRefusesOtherClustersAndForgetsStrangersOnceItLearnsTheMembers) {
  const auto four = start_joining(4);
  Hello foreign = newer_hello(1, 4, 3);
  foreign.shard_id = "another";
  Socket socket = dial(4, foreign);
  ASSERT_TRUE(until(socket, [&] { return socket.ended; }));
  EXPECT_THAT(frames_in(socket.incoming).at(0).second,
              HasSubstr("(shard ID another) belongs to a different cluster"));
  four->transport.set_members(members({1, 2, 4}), {.index = 30});
  Socket stranger = dial(4, newer_hello(3, 4, 0));
  ASSERT_TRUE(until(stranger, [&] { return stranger.ended; }));
  EXPECT_THAT(frames_in(stranger.incoming).at(0).second, HasSubstr("node 3 is not a member"));
}

TEST_F(PeerMembersTest, ALaggingNodeListensToALeaderThatWasAddedMeanwhile) {
  const auto two = start(2);
  two->transport.set_members(members({1, 2, 3}), {.index = 5});
  const auto four = start_with(4, {2, 4});
  four->transport.set_members(members({2, 4}), {.index = 9});
  ASSERT_TRUE(until([&] { return linked(*four, 2) && linked(*two, 4); }));
  four->transport.send(heartbeat(4, 2, 1));
  ASSERT_TRUE(until([&] { return two->received.size() == 1; }));
  two->transport.send(heartbeat(2, 4, 2));
  ASSERT_TRUE(until([&] { return four->received.size() == 1; }));
}

TEST_F(PeerMembersTest, ANonMemberGetsMessagesWhileItSendsAny) {
  const auto two = start(2);
  {
    Socket socket = dial(2, newer_hello(5, 2, 7));
    ASSERT_TRUE(until(socket, [&] { return knows(*two, 5); }));
  }
  ASSERT_TRUE(until([&] { return !knows(*two, 5); }));
}

TEST_F(PeerMembersTest, NodesThatAreNoMembersAreBounded) {
  const auto two = start(2);
  std::vector<Socket> crowd;
  size_t refused = 0;
  for (uint64_t id = 100; id < 130; ++id) {
    crowd.push_back(dial(2, newer_hello(id, 2, 7)));
    ASSERT_TRUE(until(crowd.back(), [&] { return !crowd.back().incoming.empty(); }));
    if (frames_in(crowd.back().incoming).at(0).first == FrameType::kRefusal) ++refused;
  }
  EXPECT_EQ(refused, 14u);
}

TEST_F(PeerMembersTest, StrangersAreNotRememberedBeforeTheyAreMembers) {
  std::map<uint64_t, uint64_t> learnt;
  PeerOptions keeping = options(2);
  keeping.on_known_peer_changed = [&](uint64_t id, const std::optional<KnownPeer>& peer) {
    if (peer) learnt[id] = peer->incarnation;
  };
  const auto two = start(std::move(keeping));
  Socket socket = dial(2, newer_hello(5, 2, 7));
  ASSERT_TRUE(until(socket, [&] { return knows(*two, 5); }));
  EXPECT_TRUE(learnt.empty());
  two->transport.set_members(members({1, 2, 3, 5}), {.index = 7});
  EXPECT_EQ(learnt, (std::map<uint64_t, uint64_t>{{5, 1005}}));
}

TEST_F(PeerMembersTest, AWipedNodeIsToldWhatToDoAndComesBackOnceItsOldSelfIsForgotten) {
  std::vector<uint64_t> forgotten;
  PeerOptions remembering = options(1);
  remembering.known = {{2, {1002}}};
  remembering.on_known_peer_changed = [&](uint64_t id, const std::optional<KnownPeer>& peer) {
    if (!peer) forgotten.push_back(id);
  };
  const auto one = start(std::move(remembering));
  PeerOptions wiped = options(2);
  wiped.incarnation = 4711;
  const auto two = start(std::move(wiped));
  ASSERT_TRUE(until([&] { return two->status(1).last_error.code != PeerError::Code::kNone; }));
  EXPECT_THAT(two->status(1).last_error.message(),
              AllOf(HasSubstr("its data directory was replaced"),
                    HasSubstr("raftkv-cli members replace --id 2"),
                    HasSubstr("remove the node and then add it")));
  one->transport.set_members(members({1, 3}), {.index = 5});
  EXPECT_EQ(forgotten, std::vector<uint64_t>{2});
  one->transport.set_members(members({1, 2, 3}), {.index = 6});
  ASSERT_TRUE(until([&] { return linked(*one, 2) && linked(*two, 1); }));
}

// Node 2 was removed and a new node got its id, while node 1 was still connected to the old one.
TEST_F(PeerMembersTest, ThePreviousOwnerOfAnIdLosesItsConnections) {
  const auto one = start(1);
  auto two = start(2);
  ASSERT_TRUE(until([&] { return linked(*one, 2) && linked(*two, 1); }));
  std::vector<Member> renewed = members({1, 2, 3});
  renewed[1].mark = "4.9";
  one->transport.set_members(renewed, {.index = 9});
  ASSERT_TRUE(until([&] { return !linked(*one, 2) && !linked(*two, 1); }));
  ASSERT_TRUE(until([&] {
    return two->status(1).last_error.message().find("reassigned to another node") !=
           std::string::npos;
  }));
  two.reset();
  PeerOptions anew = options(2);
  anew.members = {};
  anew.joining = true;
  anew.incarnation = 4711;
  two = start(std::move(anew));
  ASSERT_TRUE(until([&] { return linked(*one, 2); }));
}

// Node 3 was down while node 2 moved, so its log has the old address.
TEST_F(PeerMembersTest, ANodeThatMissedAMoveAnswersAtTheNewAddress) {
  const auto three = start(3);
  std::vector<Member> moved = members({1, 2, 3});
  moved[1].peer_port = free_port();
  PeerOptions at_new_place = options(2);
  at_new_place.listen_port = moved[1].peer_port;
  const auto two = start(std::move(at_new_place));
  two->transport.set_members(moved, {.index = 8});
  ASSERT_TRUE(until([&] { return linked(*two, 3) && linked(*three, 2); }));
  three->transport.send(heartbeat(3, 2, 1));
  ASSERT_TRUE(until([&] { return two->received.size() == 1; }));
}

TEST_F(PeerMembersTest, ANodeThatLearnsOfItsOwnMoveLateTellsItsPeers) {
  const auto three = start(3);
  std::vector<Member> moved = members({1, 2, 3});
  moved[1].peer_port = free_port();
  PeerOptions at_new_place = options(2);
  at_new_place.listen_port = moved[1].peer_port;
  const auto two = start(std::move(at_new_place));
  ASSERT_TRUE(until([&] { return linked(*two, 3); }));
  two->transport.set_members(moved, {.index = 8});
  EXPECT_TRUE(until([&] { return linked(*three, 2); }));
}

TEST_F(PeerMembersTest, AMoveThatWasNeverCommittedDoesNotHideAMember) {
  PeerOptions impatient = options(3);
  impatient.handshake_timeout_ms = 200;
  const auto three = start(std::move(impatient));
  std::vector<Member> moved = members({1, 2, 3});
  moved[1].peer_port = free_port();
  three->transport.set_members(moved, {.index = 8, .committed = false});
  const auto two = start(2);
  EXPECT_TRUE(until([&] { return linked(*three, 2); }));
}

TEST_F(PeerMembersTest, TrafficBetweenTwoMembersFlowsWhileOthersComeAndGo) {
  std::mt19937_64 random(3);
  const auto one = start(1);
  const auto two = start(2);
  const auto three = start(3);
  ASSERT_TRUE(until([&] { return linked(*one, 2) && linked(*two, 1); }));
  for (uint64_t round = 1; round <= 300; ++round) {
    one->transport.send(heartbeat(1, 2, round));
    two->transport.send(heartbeat(2, 1, round));
    one->transport.send(heartbeat(1, 3, round));
    for (Node* node : {one.get(), two.get()}) {
      std::vector<uint64_t> ids = {1, 2};
      for (const uint64_t id : {3, 4, 5}) {
        if (random() % 2 == 0) ids.push_back(id);
      }
      node->transport.set_members(members(ids), {.index = round});
    }
    loop_.turns(2);
  }
  const auto from = [](const Node& node, uint64_t id) {
    std::vector<uint64_t> rounds;
    for (const raft::Message& message : node.received) {
      if (message.from == id) rounds.push_back(round_of(message));
    }
    return rounds;
  };
  ASSERT_TRUE(until([&] { return from(*one, 2).size() == 300 && from(*two, 1).size() == 300; }));
  for (uint64_t round = 1; round <= 300; ++round) {
    ASSERT_EQ(from(*one, 2)[round - 1], round);
    ASSERT_EQ(from(*two, 1)[round - 1], round);
  }
}

TEST_F(PeerMembersTest, AHostNameThatFitsIntoNoHelloIsAnError) {
  PeerOptions long_name = options(1);
  long_name.self.peer_host = std::string(256, 'h');
  Node one(loop_, nodes_, std::move(long_name));
  const auto started = one.transport.start();
  ASSERT_FALSE(started);
  EXPECT_THAT(started.error().text, HasSubstr("too long (maximum 255 bytes)"));
}

}  // namespace
}  // namespace raftkv::server
