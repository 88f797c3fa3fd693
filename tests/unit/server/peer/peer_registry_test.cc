// Which nodes are accepted, which are known, and at which address each is reached. These tests need
// no sockets.
#include "server/peer/peer_registry.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace raftkv::server {
namespace {

using testing::AllOf;
using testing::HasSubstr;
using PeerState = PeerRegistry::PeerState;

// In these tests a node has the port 17000 + id, or another one after it has moved.
Member member(uint64_t id, const std::string& mark = "", uint16_t peer_port = 0) {
  const auto port = static_cast<uint16_t>(peer_port != 0 ? peer_port : 17000 + id);
  return {.id = id,
          .client_host = "c" + std::to_string(id),
          .client_port = 7001,
          .peer_host = "p" + std::to_string(id),
          .peer_port = port,
          .mark = mark};
}

MembershipStatus at(uint64_t index, bool committed = true) {
  return {.index = index, .committed = committed};
}

// A node with its book. `peer_file` has what the book wants to be remembered.
class BookKeeper {
 public:
  explicit BookKeeper(uint64_t id, std::vector<Member> founders = {member(1), member(2), member(3)},
                      uint64_t incarnation = 0)
      : registry(
            {.shard_id = "alpha",
             .incarnation = incarnation != 0 ? incarnation : 1000 + id,
             .self = member(id),
             .joining = founders.empty(),
             .members = std::move(founders),
             .known = {},
             .on_known_peer_changed = [this](uint64_t peer, const std::optional<KnownPeer>& known) {
               peer_file.erase(peer);
               if (known) peer_file[peer] = *known;
             }}) {}
  BookKeeper(const BookKeeper&) = delete;
  BookKeeper& operator=(const BookKeeper&) = delete;

  std::string refuses(const Hello& hello) {
    const auto verdict = registry.validate(hello);
    return verdict ? "" : verdict.error().message();
  }
  std::string refuses(const BookKeeper& other) {
    return refuses(other.registry.hello(registry.self_id(), Purpose::kMessages));
  }
  // `other` dials this node, which accepts it.
  void hears(const BookKeeper& other) {
    const Hello hello = other.registry.hello(registry.self_id(), Purpose::kMessages);
    ASSERT_EQ(refuses(hello), "");
    registry.on_connected(hello);
  }
  uint16_t port_of(uint64_t id) const { return registry.peers().at(id).where.peer_port; }
  PeerState state(uint64_t id) const { return registry.peers().at(id).state; }
  bool talks_to(uint64_t id) const { return registry.peers().contains(id); }

  std::map<uint64_t, KnownPeer> peer_file;
  PeerRegistry registry;
};

Hello hello_of_two() {
  return BookKeeper(2).registry.hello(1, Purpose::kMessages);
}

// --- what each node says of itself ------------------------------------------------------------

TEST(PeerRegistry, AHelloReportsWhereItsSenderIsAndWhatItKnows) {
  BookKeeper one(1);
  one.registry.set_members({member(1, "4.2", 99), member(2)}, at(10, false));
  const Hello hello = one.registry.hello(9, Purpose::kSnapshot);
  EXPECT_EQ(hello.node_id, 1u);
  EXPECT_EQ(hello.incarnation, 1001u);
  EXPECT_EQ(hello.target_id, 9u);
  EXPECT_EQ(hello.purpose, Purpose::kSnapshot);
  EXPECT_EQ(hello.client_host, "c1");
  EXPECT_EQ(hello.peer_port, 99) << "as the log has it, not as the flags have it";
  ASSERT_TRUE(hello.claim);
  EXPECT_EQ(hello.claim->index, 10u);
  EXPECT_FALSE(hello.claim->committed);
  EXPECT_EQ(hello.claim->mark, "4.2");
  one.registry.set_members({member(2), member(3)}, at(11));
  EXPECT_FALSE(one.registry.hello(9, Purpose::kMessages).claim) << "only a member has a seat";
}

// --- what does not fit together ---------------------------------------------------------------

TEST(PeerRegistry, EachThingThatIsWrongIsNamed) {
  BookKeeper one(1);
  const auto with = [&](auto change) {
    Hello hello = hello_of_two();
    change(hello);
    return one.refuses(hello);
  };
  EXPECT_EQ(with([](Hello&) {}), "");
  EXPECT_THAT(with([](Hello& hello) { hello.shard_id = "beta"; }),
              HasSubstr("node 2 (shard ID beta) belongs to a different cluster or shard "
                        "than node 1 (shard ID alpha)"));
  EXPECT_THAT(with([](Hello& hello) { hello.target_id = 3; }),
              HasSubstr("this is node 1, not node 3"));
  EXPECT_THAT(with([](Hello& hello) { hello.node_id = 1; }),
              HasSubstr("two nodes are using node ID 1"));
  EXPECT_THAT(with([](Hello& hello) { hello.node_id = 9; }), HasSubstr("node 9 is not a member"));
  EXPECT_THAT(with([](Hello& hello) { hello.purpose = static_cast<Purpose>(99); }),
              HasSubstr("connection type that node 1 does not support"));
  EXPECT_THAT(with([](Hello& hello) { hello.lowest_version = hello.highest_version = 99; }),
              AllOf(HasSubstr("node 2 supports versions 99 to 99"), HasSubstr("--version")));
}

TEST(PeerRegistry, TheAnsweringNodeMustBeTheDialledOne) {
  BookKeeper one(1);
  EXPECT_TRUE(one.registry.validate_welcome(hello_of_two(), 2));
  const auto verdict = one.registry.validate_welcome(hello_of_two(), 3);
  ASSERT_FALSE(verdict);
  EXPECT_THAT(verdict.error().message(), HasSubstr("reached node 2 instead of node 3"));
}

// --- which nodes are known --------------------------------------------------------------------

TEST(PeerRegistry, AWipedMemberIsRefusedAlsoByALaterRun) {
  BookKeeper one(1);
  EXPECT_EQ(one.refuses(BookKeeper(2)), "");
  const BookKeeper wiped(2, {member(1), member(2), member(3)}, 4711);
  EXPECT_THAT(one.refuses(wiped), AllOf(HasSubstr("its data directory was replaced"),
                                        HasSubstr("raftkv-cli members replace --id 2")));
  EXPECT_FALSE(one.registry.validate_welcome(wiped.registry.hello(1, Purpose::kMessages), 2));
  EXPECT_EQ(one.peer_file, (std::map<uint64_t, KnownPeer>{{2, {1002, ""}}}));
  BookKeeper later(1);
  later.registry.remember(one.peer_file);
  EXPECT_THAT(later.refuses(wiped), HasSubstr("its data directory was replaced"));
  EXPECT_THAT(later.refuses(wiped), testing::Not(HasSubstr("1002")))
      << "nobody learns the right one";
}

TEST(PeerRegistry, ARefusedHelloTeachesNothing) {
  BookKeeper one(1);
  Hello hello = hello_of_two();
  hello.shard_id = "beta";
  hello.incarnation = 1;
  EXPECT_NE(one.refuses(hello), "");
  EXPECT_EQ(one.refuses(hello_of_two()), "");
}

// Node 3 lost its disk, was removed, and was added again with the same id. Node 1 learned of both
// changes at once, so it never saw a membership without node 3.
TEST(PeerRegistry, AnIdThatIsUsedAgainBelongsToTheNewNodeForEveryObserver) {
  BookKeeper one(1);
  EXPECT_EQ(one.refuses(BookKeeper(3)), "");
  BookKeeper anew(3, {}, 4711);
  EXPECT_THAT(one.refuses(anew), HasSubstr("its data directory was replaced"));
  const std::vector<Member> members = {member(1), member(2), member(3, "2.50")};
  one.registry.set_members(members, at(52));
  EXPECT_EQ(one.refuses(anew), "");
  EXPECT_EQ(one.peer_file.at(3), (KnownPeer{4711, "2.50"}));
  anew.registry.set_members(members, at(52));
  EXPECT_EQ(one.refuses(anew), "");
  EXPECT_EQ(one.refuses(BookKeeper(3, {}, 4712)).find("node 3 cannot rejoin under its old ID"), 0u);
}

// The old node 3 was down while it was removed. It returns before the new node 3 has been met.
TEST(PeerRegistry, ARemovedNodeDoesNotPassForItsSuccessor) {
  BookKeeper one(1);
  one.registry.set_members({member(1), member(2), member(3, "2.50")}, at(52));
  EXPECT_THAT(one.refuses(BookKeeper(3)),
              AllOf(HasSubstr("its ID has been reassigned to another node"), HasSubstr("--join")));
  EXPECT_EQ(one.refuses(BookKeeper(3, {}, 4711)), "");
}

// The change that added node 4 was not committed, and was made again.
TEST(PeerRegistry, ANodeThatWasAddedTwiceIsStillTheSame) {
  BookKeeper one(1);
  BookKeeper four(4, {});
  one.registry.set_members({member(1), member(2), member(4, "2.50")}, at(51, false));
  EXPECT_EQ(one.refuses(four), "");
  four.registry.set_members({member(1), member(2), member(4, "2.50")}, at(51, false));
  one.registry.set_members({member(1), member(2)}, at(7));
  one.registry.set_members({member(1), member(2), member(4, "3.51")}, at(52));
  EXPECT_EQ(one.refuses(four), "");
}

// Node 5 was replaced while node 4 was down. The new node 5 leads now.
TEST(PeerRegistry, ANodeThatMissedAReplacementListensToTheNewNode) {
  BookKeeper four(4, {member(3), member(4), member(5)});
  EXPECT_EQ(four.refuses(BookKeeper(5, {member(3), member(4), member(5)})), "");
  BookKeeper anew(5, {}, 4711);
  const std::vector<Member> members = {member(3), member(4), member(5, "2.50", 999)};
  anew.registry.set_members(members, at(52, false));
  four.hears(anew);
  EXPECT_EQ(four.port_of(5), 999);
  EXPECT_EQ(four.peer_file.at(5).incarnation, 1005u) << "the log has the last word";
  four.registry.set_members(members, at(52));
  EXPECT_EQ(four.refuses(anew), "");
  EXPECT_EQ(four.peer_file.at(5).incarnation, 4711u);
}

TEST(PeerRegistry, AFormerMemberIsForgottenOnceThatIsCommitted) {
  BookKeeper one(1);
  EXPECT_EQ(one.refuses(BookKeeper(3)), "");
  one.registry.set_members({member(1), member(2)}, at(5, false));
  EXPECT_TRUE(one.peer_file.contains(3));
  one.registry.set_members({member(1), member(2)}, at(5));
  EXPECT_FALSE(one.peer_file.contains(3));
}

// --- nodes with a newer membership ------------------------------------------------------------

TEST(PeerRegistry, AStrangerIsLetInOnlyIfItsMembershipIsNewer) {
  BookKeeper one(1);
  one.registry.set_members({member(1), member(2)}, at(10));
  BookKeeper nine(9);
  const auto with_seat = [&](uint64_t index) {
    nine.registry.set_members({member(1), member(9)}, at(index));
    return one.refuses(nine);
  };
  EXPECT_THAT(with_seat(10), HasSubstr("node 9 is not a member of this cluster; check"));
  EXPECT_EQ(with_seat(11), "");
  EXPECT_TRUE(one.peer_file.empty());
  Hello hello = nine.registry.hello(1, Purpose::kMessages);
  hello.peer_port = 0;
  EXPECT_THAT(one.refuses(hello), HasSubstr("did not announce an address"));
  hello.peer_port = 1;
  hello.peer_host = "two words";
  EXPECT_THAT(one.refuses(hello), HasSubstr("did not announce an address"));
}

// The log of an old leader has a membership change that no other node got. Its index is higher than
// that of the change that added the present leader.
TEST(PeerRegistry, AChangeThatWasLostShutsNobodyOut) {
  BookKeeper old_leader(1);
  old_leader.registry.set_members({member(1), member(2), member(3), member(9, "1.6")},
                                  at(7, false));
  BookKeeper leader(4, {});
  leader.registry.set_members({member(1), member(2), member(3), member(4, "2.5")}, at(6));
  old_leader.hears(leader);
  EXPECT_EQ(old_leader.state(4), PeerState::kGuest);
}

TEST(PeerRegistry, ARemovedNodeIsToldSo) {
  BookKeeper one(1);
  one.registry.set_members({member(1), member(2)}, at(5));
  EXPECT_THAT(one.refuses(BookKeeper(3)),
              HasSubstr("node 3 is no longer a member of this cluster;"));
}

TEST(PeerRegistry, AJoiningNodeAcceptsItsWholeClusterUntilItLearnsTheMembers) {
  BookKeeper four(4, {});
  four.hears(BookKeeper(1));
  EXPECT_EQ(four.state(1), PeerState::kGuest);
  EXPECT_EQ(four.port_of(1), 17001);
  EXPECT_TRUE(four.peer_file.empty());
  Hello foreign = BookKeeper(2).registry.hello(4, Purpose::kMessages);
  foreign.shard_id = "beta";
  EXPECT_THAT(four.refuses(foreign), HasSubstr("(shard ID beta) belongs to a different cluster"));
  four.registry.set_members({member(1), member(4, "1.8")}, at(9));
  EXPECT_EQ(four.state(1), PeerState::kMember);
  EXPECT_THAT(four.refuses(BookKeeper(2)), HasSubstr("node 2 is not a member"));
}

TEST(PeerRegistry, GuestsAreBounded) {
  BookKeeper one(1);
  size_t refused = 0;
  for (uint64_t id = 100; id < 130; ++id) {
    BookKeeper stranger(id, {});
    stranger.registry.set_members({member(1), member(id, "1.1")}, at(7));
    if (one.refuses(stranger).empty()) {
      one.hears(stranger);
    } else {
      ++refused;
    }
  }
  EXPECT_EQ(refused, 14u);
}

// --- which address counts ---------------------------------------------------------------------

// Node 2 has moved while this node was down. If node 2 leads, it must be answered at its new
// address.
TEST(PeerRegistry, AMemberThatHasMovedIsAnsweredAtItsNewAddress) {
  BookKeeper three(3);
  BookKeeper two(2);
  two.registry.set_members({member(1), member(2, "", 99), member(3)}, at(8));
  three.hears(two);
  EXPECT_EQ(three.port_of(2), 99);
  // While this node catches up with the log, it gets older memberships.
  three.registry.set_members({member(1), member(2, "", 55), member(3)}, at(4));
  EXPECT_EQ(three.port_of(2), 99);
  three.registry.set_members({member(1), member(2, "", 99), member(3)}, at(8));
  EXPECT_EQ(three.port_of(2), 99);
  three.registry.set_members({member(1), member(2, "", 77), member(3)}, at(9));
  EXPECT_EQ(three.port_of(2), 77);
}

TEST(PeerRegistry, ANodeDialsAgainWhenItLearnsOfItsOwnMove) {
  BookKeeper two(2);
  EXPECT_FALSE(two.registry.set_members({member(1, "", 55), member(2)}, at(7)));
  EXPECT_TRUE(two.registry.set_members({member(1), member(2, "", 99)}, at(8, false)));
  EXPECT_FALSE(two.registry.set_members({member(1), member(2, "", 99)}, at(8)));
}

// Only node 3 has the entry that moves node 2. If node 2 leads, it must get an answer before it can
// replace the entry.
TEST(PeerRegistry, TheAddressesOfTheLogAndOfTheHelloTakeTurns) {
  BookKeeper three(3);
  three.registry.set_members({member(1), member(2, "", 99), member(3)}, at(8, false));
  three.hears(BookKeeper(2));
  EXPECT_EQ(three.port_of(2), 99);
  for (const int port : {17002, 99, 17002}) {
    three.registry.try_other_address(2);
    EXPECT_EQ(three.port_of(2), port);
  }
  three.registry.on_disconnected(2);
  three.registry.try_other_address(2);
  EXPECT_EQ(three.port_of(2), 99);
}

TEST(PeerRegistry, AMemberWithoutAUsableAddressIsReachedWhereTheLogHasIt) {
  BookKeeper three(3);
  BookKeeper two(2);
  two.registry.set_members({member(1), member(2, "", 99), member(3)}, at(8));
  Hello hello = two.registry.hello(3, Purpose::kMessages);
  hello.peer_host = "";
  ASSERT_EQ(three.refuses(hello), "");
  three.registry.on_connected(hello);
  EXPECT_EQ(three.port_of(2), 17002);
}

// --- which nodes this one talks to ------------------------------------------------------------

TEST(PeerRegistry, ALeavingMemberStaysConnectedAsLongAsNeeded) {
  BookKeeper one(1);
  one.hears(BookKeeper(3));
  one.registry.set_members({member(1), member(2)}, at(5));
  EXPECT_EQ(one.state(3), PeerState::kLeaving);
  EXPECT_EQ(one.registry.reachable_member(3), nullptr);
  one.registry.on_disconnected(3);
  EXPECT_TRUE(one.talks_to(3));
  one.registry.drop_peer(3);
  EXPECT_FALSE(one.talks_to(3));
}

TEST(PeerRegistry, ARemovedNodeOnlyAnswersPeersThatContactIt) {
  BookKeeper three(3);
  three.hears(BookKeeper(1));
  three.registry.set_members({member(1), member(2)}, at(5));
  EXPECT_TRUE(three.talks_to(1));
  EXPECT_FALSE(three.talks_to(2));
  three.registry.on_disconnected(1);
  EXPECT_FALSE(three.talks_to(1));
  three.registry.set_members({member(1), member(2), member(3, "1.6")}, at(7));
  EXPECT_TRUE(three.talks_to(2));
}

TEST(PeerRegistry, AGuestGetsMessagesWhileItSendsAny) {
  BookKeeper one(1);
  BookKeeper five(5, {});
  five.registry.set_members({member(1), member(5, "1.6")}, at(7));
  one.hears(five);
  one.registry.set_members({member(1), member(2)}, at(6));
  EXPECT_EQ(one.state(5), PeerState::kGuest);
  one.registry.set_members({member(1), member(2)}, at(8));
  EXPECT_EQ(one.state(5), PeerState::kLeaving);
  one.registry.drop_peer(5);
  one.registry.set_members({member(1), member(2)}, at(6));
  one.hears(five);
  one.registry.on_disconnected(5);
  EXPECT_FALSE(one.talks_to(5));
}

}  // namespace
}  // namespace raftkv::server
