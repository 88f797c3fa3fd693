// RAFT.MEMBERS and RAFT.TRANSFER as a client of the leader sees them.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "server/replica/group/used_ids.h"
#include "tests/support/one_node.h"

namespace raftkv {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::StartsWith;

constexpr char kAddFour[] = "RAFT.MEMBERS ADD 4 127.0.0.1:7004 127.0.0.1:17004";

std::string role_of(test::OneNode& node, uint64_t id) {
  const server::Member* member = node.replica().members().find(id);
  return member ? server::member_role_text(member->role) : "none";
}

TEST(Members, AnAddedNodeVotesOnceItHasCaughtUp) {
  test::OneNode node({}, 3);
  test::Client client(node);
  node.silence_follower(4);
  EXPECT_EQ(client.call(kAddFour), "+OK\r\n");
  EXPECT_EQ(role_of(node, 4), "learner");
  ASSERT_EQ(node.told_members.size(), 4U);
  EXPECT_EQ(node.told_members[3].peer_port, 17004);
  test::OneNode other({}, 3);
  test::Client there(other);
  EXPECT_EQ(there.call(kAddFour), "+OK\r\n");
  other.settle();
  EXPECT_EQ(role_of(other, 4), "voter");
  EXPECT_EQ(there.call("SET a b"), "+OK\r\n");
}

TEST(Members, ALearnerIsPromotedByHandIfThatWasAskedFor) {
  test::OneNode node({}, 3);
  test::Client client(node);
  EXPECT_EQ(client.call(std::string(kAddFour) + " NOPROMOTE"), "+OK\r\n");
  node.settle();
  EXPECT_EQ(role_of(node, 4), "learner");
  EXPECT_EQ(client.call("RAFT.MEMBERS PROMOTE 4"), "+OK\r\n");
  EXPECT_EQ(role_of(node, 4), "voter");
  EXPECT_THAT(client.call("RAFT.MEMBERS PROMOTE 4"), StartsWith("-ERR node 4 (voter"));
  EXPECT_EQ(client.call("RAFT.MEMBERS REMOVE 4"), "+OK\r\n");
  EXPECT_EQ(role_of(node, 4), "none");
}

TEST(Members, EachAdditionIsMarkedAndTheMarkStaysWhenTheNodeMoves) {
  test::OneNode node({}, 3);
  test::Client client(node);
  const auto mark = [&node] { return node.replica().members().find(4)->mark; };
  EXPECT_EQ(node.replica().members().find(3)->mark, "");
  EXPECT_EQ(client.call(kAddFour), "+OK\r\n");
  const std::string first = mark();
  EXPECT_NE(first, "");
  EXPECT_EQ(client.call("RAFT.MEMBERS UPDATE 4 127.0.0.1:7009 127.0.0.1:17009"), "+OK\r\n");
  EXPECT_EQ(node.replica().members().find(4)->peer_port, 17009);
  EXPECT_EQ(mark(), first);
  node.settle();
  EXPECT_EQ(client.call("RAFT.MEMBERS ADD 5 127.0.0.1:7005 127.0.0.1:17005"), "+OK\r\n");
  EXPECT_NE(node.replica().members().find(5)->mark, first);
}

TEST(Members, TheIdOfARemovedNodeIsRefusedAndAFreeOneIsNamed) {
  test::OneNode node({}, 3);
  test::Client client(node);
  EXPECT_EQ(client.call(kAddFour), "+OK\r\n");
  node.settle();
  EXPECT_EQ(client.call("RAFT.MEMBERS REMOVE 4"), "+OK\r\n");
  EXPECT_EQ(client.call("RAFT.MEMBERS REMOVE 3"), "+OK\r\n");
  const std::string refusal = client.call(kAddFour);
  EXPECT_THAT(refusal, StartsWith("-ERR node ID 4 cannot be reused"));
  EXPECT_THAT(refusal, HasSubstr("such as 5"));
}

TEST(Members, TheListOfUsedIdsIsBoundedAndForgetsNoId) {
  raft::Membership membership;
  std::string& context = membership.contexts[1] = "a:1@a:2;used=0;later";
  for (raft::NodeId id = 100; id < 900; id += 2) {
    context = server::changes_to_remove(id, membership).back().context;
  }
  EXPECT_THAT(context, StartsWith("a:1@a:2;later;used=770,772,"));
  const server::UsedIds used(membership);
  for (raft::NodeId id = 100; id < 900; id += 2) EXPECT_TRUE(used.contains(id)) << id;
  EXPECT_EQ(used.first_free(membership), 771U);
}

TEST(Members, IdsDoNotRunOutAfterTheHighestOnesWereUsed) {
  test::OneNode node({}, 3);
  test::Client client(node);
  const auto add = [&](raft::NodeId id) {
    return client.call("RAFT.MEMBERS ADD " + std::to_string(id) +
                       " 127.0.0.1:7004 127.0.0.1:17004 NOPROMOTE");
  };
  constexpr raft::NodeId kHighest = 1'000'000'000'000'000'000;
  EXPECT_THAT(add(UINT64_MAX), StartsWith("-ERR node ID 18446744073709551615 is too high"));
  for (raft::NodeId id = kHighest - server::UsedIds::kListedMax; id <= kHighest; ++id) {
    ASSERT_EQ(add(id), "+OK\r\n");
    ASSERT_EQ(client.call("RAFT.MEMBERS REMOVE " + std::to_string(id)), "+OK\r\n");
  }
  EXPECT_THAT(add(4), HasSubstr("such as 1000000000000000001"));
  EXPECT_EQ(add(kHighest + 1), "+OK\r\n");
}

TEST(Members, AChangeIsAnsweredWhenItIsCommittedAndOthersContinueMeanwhile) {
  test::OneNode node({}, 3);
  test::Client client(node);
  test::Client other(node);
  node.stop_followers_disks();
  EXPECT_FALSE(client.send(kAddFour));
  node.settle();
  EXPECT_EQ(client.take(), "");
  EXPECT_EQ(node.replica().blocked_count(), 1U);
  EXPECT_EQ(other.call("PING"), "+PONG\r\n");
  // Only one change at a time is possible.
  EXPECT_THAT(other.call("RAFT.MEMBERS REMOVE 3"),
              StartsWith("-TRYAGAIN another membership change"));
  node.wake_followers();
  node.pass_ms(60);
  node.settle();
  EXPECT_TRUE(client.may_resume_called());
  EXPECT_TRUE(client.send(kAddFour));
  EXPECT_EQ(client.take(), "+OK\r\n");
}

TEST(Members, AChangeWhoseLeaderIsLostIsUnknown) {
  test::OneNode node({}, 3);
  test::Client client(node);
  node.stop_followers_disks();
  EXPECT_FALSE(client.send(kAddFour));
  node.settle();
  node.depose();
  node.settle();
  // The command is sent again for a while, because the new leader may know the result.
  EXPECT_FALSE(client.may_resume_called());
  node.pass_ms(5000);
  node.settle();
  EXPECT_TRUE(client.may_resume_called());
  EXPECT_TRUE(client.send(kAddFour));
  EXPECT_THAT(client.take(), StartsWith("-UNKNOWN "));
}

// Another leader may still have the change, until the entry that replaced it is committed.
TEST(Members, AChangeWhoseEntryWasReplacedIsUnknownUntilThatIsCommitted) {
  for (const bool committed : {false, true}) {
    test::OneNode node({}, 3);
    test::Client client(node);
    const raft::Term term = node.replica().consensus().term();
    node.stop_followers_disks();
    EXPECT_FALSE(client.send(kAddFour));
    node.settle();
    const raft::Index index = node.replica().consensus().last_index();
    node.depose();
    raft::Append append{
        .prev_index = index - 1, .prev_term = term, .commit = index - 1, .entries = {}};
    append.commit += committed ? 1 : 0;
    append.entries.push_back({.term = term + 1,
                              .index = index,
                              .time_us = node.now_wall_us(),
                              .kind = raft::EntryKind::kCommands,
                              .payload = std::make_shared<const std::string>()});
    node.replica().step({.from = 2, .to = 1, .term = term + 1, .body = append});
    node.settle();
    EXPECT_LT(node.replica().consensus().membership().index, index);
    EXPECT_EQ(client.may_resume_called(), committed);
    if (!committed) {
      node.pass_ms(5000);
      node.settle();
      EXPECT_TRUE(client.may_resume_called());
    }
    EXPECT_TRUE(client.send(kAddFour));
    EXPECT_THAT(client.take(), StartsWith(committed ? "-MOVED " : "-UNKNOWN "));
  }
}

TEST(Members, AClientThatLeavesMeanwhileLeavesNothingBehind) {
  test::OneNode node({}, 3);
  test::Client client(node);
  node.stop_followers_disks();
  EXPECT_FALSE(client.send(kAddFour));
  client.close();
  EXPECT_EQ(node.replica().blocked_count(), 0U);
  node.wake_followers();
  node.pass_ms(60);
  node.settle();
  EXPECT_NE(role_of(node, 4), "none");
}

TEST(Members, RefusesWhatMakesNoSense) {
  test::OneNode node({}, 3);
  test::Client client(node);
  const auto refused = [&](const std::string& command) { return client.call(command); };
  EXPECT_THAT(refused("RAFT.MEMBERS ADD 3 127.0.0.1:7009 127.0.0.1:17009"),
              HasSubstr("node 3 (voter, clients 127.0.0.1:7003"));
  EXPECT_THAT(refused("RAFT.MEMBERS ADD 4 127.0.0.1:7003 127.0.0.1:17009"),
              StartsWith("-ERR 127.0.0.1:7003 is already used by node 3"));
  EXPECT_THAT(refused("RAFT.MEMBERS ADD 4 127.0.0.1:7009 127.0.0.1:7009"), StartsWith("-ERR "));
  EXPECT_THAT(refused("RAFT.MEMBERS ADD 4 0.0.0.0:7009 127.0.0.1:17009"),
              HasSubstr("is not an address that other nodes can connect to"));
  EXPECT_THAT(refused("RAFT.MEMBERS ADD 4 nowhere 127.0.0.1:17009"),
              StartsWith("-ERR client address: "));
  EXPECT_THAT(refused("RAFT.MEMBERS ADD 0 127.0.0.1:7009 127.0.0.1:17009"), StartsWith("-ERR "));
  EXPECT_THAT(refused("RAFT.MEMBERS ADD x 127.0.0.1:7009 127.0.0.1:17009"), StartsWith("-ERR "));
  EXPECT_THAT(refused(std::string(kAddFour) + " PERHAPS"), StartsWith("-ERR syntax error"));
  EXPECT_THAT(refused("RAFT.MEMBERS REMOVE 9"), StartsWith("-ERR node 9 is not a member"));
  EXPECT_THAT(refused("RAFT.MEMBERS PROMOTE 9"), StartsWith("-ERR node 9 is not a member"));
  EXPECT_THAT(refused("RAFT.MEMBERS PROMOTE 2"), StartsWith("-ERR node 2 (voter"));
  EXPECT_THAT(refused("RAFT.TRANSFER 9"), StartsWith("-ERR node 9 is not a member"));
  EXPECT_THAT(refused("RAFT.TRANSFER 2 3"), StartsWith("-ERR syntax error"));
  EXPECT_EQ(node.replica().members().status().index, 0U);
}

TEST(Members, TheLastVoterStays) {
  test::OneNode node;
  test::Client client(node);
  EXPECT_THAT(client.call("RAFT.MEMBERS REMOVE 1"), StartsWith("-ERR node 1 is the last voter"));
  EXPECT_THAT(client.call("RAFT.TRANSFER"), StartsWith("-ERR no other voter"));
}

TEST(Members, ARemovalThatLeavesNoMajorityNeedsForce) {
  test::OneNode node({}, 5);
  test::Client client(node);
  node.silence_follower(4);
  node.silence_follower(5);
  for (int i = 0; i < 20; ++i) {
    node.pass_ms(50);
    node.settle();
  }
  EXPECT_THAT(client.call("RAFT.MEMBERS REMOVE 2"),
              HasSubstr("removing node 2 would cause a loss of quorum: 3 of 4 voters must be "
                        "reachable, but there is no response from nodes 4, 5"));
  EXPECT_EQ(client.call("RAFT.MEMBERS REMOVE 5"), "+OK\r\n");
  EXPECT_FALSE(client.send("RAFT.MEMBERS REMOVE 2 FORCE"));
  EXPECT_EQ(node.replica().members().status().joint, true);
}

TEST(Members, AddressesCanBeChanged) {
  test::OneNode node({}, 3);
  test::Client client(node);
  EXPECT_EQ(client.call("RAFT.MEMBERS UPDATE 3 127.0.0.1:8003 127.0.0.1:18003"), "+OK\r\n");
  EXPECT_EQ(node.told_members[2].client_port, 8003);
  const raft::Index index = node.replica().members().status().index;
  EXPECT_EQ(client.call("RAFT.MEMBERS UPDATE 3 127.0.0.1:8003 127.0.0.1:18003"), "+OK\r\n");
  EXPECT_EQ(node.replica().members().status().index, index);
  EXPECT_THAT(client.call("RAFT.MEMBERS UPDATE 3 127.0.0.1:7002 127.0.0.1:18003"),
              StartsWith("-ERR 127.0.0.1:7002 is already used by node 2"));
}

TEST(Members, AMoveThatTakesTheMajorityAwayNeedsForce) {
  test::OneNode node({}, 3);
  test::Client client(node);
  node.silence_follower(3);
  for (int i = 0; i < 20; ++i) {
    node.pass_ms(50);
    node.settle();
  }
  const std::string move = "RAFT.MEMBERS UPDATE 2 127.0.0.1:8002 127.0.0.1:18002";
  EXPECT_THAT(client.call(move), HasSubstr("until node 2 responds at the new address, "
                                           "because there is no response from node 3"));
  EXPECT_EQ(node.replica().members().status().index, 0U);
  EXPECT_THAT(client.call(move + " PERHAPS"), StartsWith("-ERR syntax error"));
  EXPECT_EQ(client.call(move + " FORCE"), "+OK\r\n");
  // Node 3 is silent, so the majority does not depend on it: it may move.
  EXPECT_EQ(client.call("RAFT.MEMBERS UPDATE 3 127.0.0.1:8003 127.0.0.1:18003"), "+OK\r\n");
}

TEST(Members, OneOfTwoVotersMovesByForceAndTheOnlyOneFreely) {
  test::OneNode pair({}, 2);
  test::Client client(pair);
  EXPECT_THAT(client.call("RAFT.MEMBERS UPDATE 2 127.0.0.1:8002 127.0.0.1:18002"),
              HasSubstr("because the other voters do not form a quorum"));
  test::OneNode single;
  test::Client there(single);
  EXPECT_EQ(there.call("RAFT.MEMBERS UPDATE 1 127.0.0.1:8001 127.0.0.1:18001"), "+OK\r\n");
}

TEST(Members, FollowersSayWhoLeads) {
  test::OneNode node({}, 3);
  test::Client client(node);
  node.depose();
  EXPECT_EQ(client.call(kAddFour), "-MOVED 0 127.0.0.1:7002\r\n");
  EXPECT_EQ(client.call("RAFT.TRANSFER"), "-MOVED 0 127.0.0.1:7002\r\n");
}

TEST(Members, ANodeThatTheOthersRefuseTellsClientsWhatTheySay) {
  test::OneNode node({}, 3);
  test::Client client(node);
  node.silence_follower(2);
  node.silence_follower(3);
  for (int i = 0; i < 40; ++i) {
    node.pass_ms(50);
    node.settle();
  }
  EXPECT_EQ(client.call("SET a b"), "-CLUSTERDOWN no leader is known at the moment; try again\r\n");
  node.refusal = "node 2 says why: it refuses us: node 1 is not a member any more";
  EXPECT_EQ(client.call("SET a b"), "-CLUSTERDOWN no leader is known: " + node.refusal + "\r\n");
}

TEST(Members, NothingOfThisGoesIntoATransaction) {
  test::OneNode node({}, 3);
  test::Client client(node);
  client.call("MULTI");
  EXPECT_THAT(client.call("RAFT.TRANSFER 2"), StartsWith("-ERR Command not allowed inside"));
  EXPECT_THAT(client.call(kAddFour), StartsWith("-ERR Command not allowed inside"));
}

TEST(Members, ANodeWithoutAGroupWaitsToBeAdded) {
  test::OneNode node(test::OneNode::Waiting{});
  test::Client client(node);
  EXPECT_EQ(node.replica().members().status().self, server::MembershipState::kWaiting);
  EXPECT_THAT(client.call("SET a b"), StartsWith("-CLUSTERDOWN node 1 is waiting to be added"));
  client.call("READONLY");
  EXPECT_THAT(client.call("GET a"), StartsWith("-CLUSTERDOWN node 1 is waiting to be added"));
  for (int i = 0; i < 100; ++i) {
    node.pass_ms(50);
    node.settle();
  }
  EXPECT_EQ(node.replica().consensus().status().elections_started, 0U);
}

// --- handing over -------------------------------------------------------------------------------

TEST(Transfer, IsAnsweredOnceAnotherNodeLeads) {
  test::OneNode node({}, 3);
  test::Client client(node);
  EXPECT_FALSE(client.send("RAFT.TRANSFER 2"));
  node.settle();
  EXPECT_THAT(node.told_to_lead, ElementsAre(2));
  EXPECT_EQ(client.take(), "");
  node.depose();
  node.settle();
  EXPECT_TRUE(client.send("RAFT.TRANSFER 2"));
  EXPECT_EQ(client.take(), "+OK\r\n");
}

TEST(Transfer, WaitsForWhatIsOnItsWayThroughTheLog) {
  test::OneNode node({}, 3);
  test::Client writer(node);
  test::Client late(node);
  test::Client client(node);
  node.stop_followers_disks();
  EXPECT_TRUE(writer.send("SET a 1"));
  node.settle();
  EXPECT_FALSE(client.send("RAFT.TRANSFER 2"));
  EXPECT_FALSE(late.send("SET a 2"));
  node.settle();
  EXPECT_TRUE(node.told_to_lead.empty());
  node.wake_followers();
  node.pass_ms(60);
  node.settle();
  EXPECT_EQ(writer.take(), "+OK\r\n");
  EXPECT_THAT(node.told_to_lead, ElementsAre(2));
  // The later write is not executed. Its client must send it to the next leader.
  EXPECT_FALSE(late.may_resume_called());
  node.depose();
  node.settle();
  ASSERT_TRUE(late.may_resume_called());
  EXPECT_EQ(late.call("SET a 2"), "-MOVED 15495 127.0.0.1:7002\r\n");
}

// The target has all entries, but a majority does not. If this node stepped down now, no node could
// tell the client whether its write is committed.
TEST(Transfer, WaitsForTheCommitAndNotOnlyForTheTarget) {
  test::OneNode node({}, 5);
  test::Client writer(node);
  test::Client client(node);
  for (const raft::NodeId id : {3, 4, 5}) node.silence_follower(id);
  EXPECT_TRUE(writer.send("SET a 1"));
  node.settle();
  EXPECT_FALSE(client.send("RAFT.TRANSFER 2"));
  node.settle();
  EXPECT_EQ(writer.take(), "");
  EXPECT_TRUE(node.told_to_lead.empty());
}

TEST(Transfer, ThatNobodyTakesLeavesLeadershipHere) {
  test::OneNode node({}, 3);
  test::Client writer(node);
  test::Client client(node);
  EXPECT_FALSE(client.send("RAFT.TRANSFER 2"));
  EXPECT_FALSE(writer.send("SET a 1"));
  node.settle();
  EXPECT_FALSE(writer.may_resume_called());
  for (int i = 0; i < 10; ++i) {
    node.pass_ms(50);
    node.settle();
  }
  ASSERT_TRUE(writer.may_resume_called());
  EXPECT_EQ(writer.call("SET a 1"), "+OK\r\n");
  EXPECT_TRUE(client.send("RAFT.TRANSFER 2"));
  EXPECT_THAT(client.take(), StartsWith("-ERR could not transfer leadership: the target node"));
}

TEST(Transfer, AnElectionThatIsInProgressIsRedirectedToTheTarget) {
  test::OneNode node({}, 3);
  test::Client client(node);
  EXPECT_FALSE(client.send("RAFT.TRANSFER 3"));
  node.settle();
  node.replica().step(
      {.from = 3,
       .to = 1,
       .term = node.replica().consensus().term() + 1,
       .body = raft::VoteRequest{
           .transfer = true, .last_index = 100, .last_term = node.replica().consensus().term()}});
  test::Client writer(node);
  EXPECT_EQ(writer.call("SET a 1"), "-MOVED 15495 127.0.0.1:7003\r\n");
  node.pass_ms(500);
  node.settle();
  EXPECT_THAT(writer.call("SET a 1"), StartsWith("-CLUSTERDOWN "));
}

TEST(Transfer, AReadThatTheStandbyHasConfirmedIsAnswered) {
  test::OneNode node({}, 3);
  test::Client admin(node);
  test::Client reader(node);
  ASSERT_TRUE(reader.send("SCAN 0"));
  ASSERT_FALSE(admin.send("RAFT.TRANSFER 2"));
  node.turn();
  node.deliver_answers();
  node.replica().consensus().shared().standby_turn(/*main_cpu_us=*/0);
  ASSERT_THAT(node.told_to_lead, ElementsAre(2));
  node.depose();
  node.settle();
  EXPECT_EQ(reader.take(), "*2\r\n$1\r\n0\r\n*0\r\n");
}

TEST(Transfer, AConfirmedReadIsAnsweredIfItsIndexCoversAnInternalEntry) {
  test::OneNode node({}, 3);
  test::Client reader(node);
  server::Consensus& consensus = node.replica().consensus();
  consensus.propose(server::InternalEntry{server::DigestCheck{}});
  node.turn();
  node.finish_writes();
  node.deliver_answers();
  ASSERT_TRUE(reader.send("SCAN 0"));
  node.replica().read_barrier().start_round();
  consensus.shared().standby_turn(/*main_cpu_us=*/0);
  node.deliver_answers();
  consensus.shared().standby_turn(/*main_cpu_us=*/0);
  node.depose();
  node.settle();
  EXPECT_EQ(reader.take(), "*2\r\n$1\r\n0\r\n*0\r\n");
}

TEST(Transfer, AFollowerHoldsCommandsDuringTheElectionButNotForEver) {
  test::OneNode node({}, 3);
  test::Client writer(node);
  const auto begin_election = [&] {
    node.depose();
    node.settle();
    const raft::Term term = node.replica().consensus().term();
    node.replica().step(
        {.from = 3,
         .to = 1,
         .term = term + 1,
         .body = raft::VoteRequest{.transfer = true, .last_index = 100, .last_term = term}});
    node.settle();
    EXPECT_FALSE(writer.send("SET a 1"));
  };
  begin_election();
  node.depose();
  node.settle();
  ASSERT_TRUE(writer.may_resume_called());
  EXPECT_EQ(writer.call("SET a 1"), "-MOVED 15495 127.0.0.1:7002\r\n");
  begin_election();
  node.silence_followers();
  node.pass_ms(400);
  node.settle();
  ASSERT_TRUE(writer.may_resume_called());
  EXPECT_THAT(writer.call("SET a 1"), StartsWith("-CLUSTERDOWN "));
}

TEST(Transfer, AnExecIsHeldDuringTheElection) {
  test::OneNode node({}, 3);
  test::Client writer(node);
  for (const char* command : {"MULTI", "SET a 1"}) writer.call(command);
  const raft::Term term = node.replica().consensus().term();
  node.replica().step(
      {.from = 3,
       .to = 1,
       .term = term + 1,
       .body = raft::VoteRequest{.transfer = true, .last_index = 100, .last_term = term}});
  node.settle();
  ASSERT_FALSE(writer.send("EXEC"));
  node.depose();
  EXPECT_EQ(writer.call("EXEC"), "-MOVED 15495 127.0.0.1:7002\r\n");
}

TEST(Transfer, ALeaderThatIsToRemoveOrMoveItselfTransfersLeadershipFirst) {
  for (const std::string change :
       {"RAFT.MEMBERS REMOVE 1", "RAFT.MEMBERS UPDATE 1 127.0.0.1:8001 127.0.0.1:18001"}) {
    test::OneNode node({}, 3);
    test::Client client(node);
    EXPECT_FALSE(client.send(change));
    node.settle();
    EXPECT_EQ(node.told_to_lead.size(), 1U);
    EXPECT_EQ(node.replica().members().status().index, 0U);
    node.depose();
    node.settle();
    EXPECT_TRUE(client.send(change));
    EXPECT_EQ(client.take(), "-MOVED 0 127.0.0.1:7002\r\n");
  }
}

}  // namespace
}  // namespace raftkv
