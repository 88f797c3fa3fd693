// All replicas skip a command that ends each node, or none does.
#include "server/replica/dataset/poison_vote.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "tests/support/one_node.h"

namespace raftkv {
namespace {

using server::CommandPosition;
using server::PoisonVote;
using test::Client;
using test::OneNode;
using testing::HasSubstr;
using testing::IsEmpty;
using testing::StartsWith;
using Kind = PoisonVote::Message::Kind;

TEST(PoisonVotes, SurviveTheirEncodingAndOtherMessagesAreIgnored) {
  for (const Kind kind : {Kind::kWaits, Kind::kApplied, Kind::kResync}) {
    const PoisonVote::Message note{.kind = kind, .command = {.index = 1207, .ordinal = 3}};
    const std::string bytes = PoisonVote::encode(note);
    EXPECT_EQ(PoisonVote::decode(bytes), note);
    EXPECT_EQ(PoisonVote::decode(bytes + "x"), std::nullopt);
    EXPECT_EQ(PoisonVote::decode(bytes.substr(0, bytes.size() - 1)), std::nullopt);
  }
  EXPECT_EQ(PoisonVote::decode(""), std::nullopt);
  EXPECT_EQ(PoisonVote::decode("\x02\x05"), std::nullopt);
}

class PoisonRecovery : public testing::Test {
 protected:
  // An entry with three commands, of which the second is to be skipped, and another entry after it.
  explicit PoisonRecovery(size_t voters = 1) : node({}, voters) {
    Client client(node);
    client.call("SET a 1");
    client.send("SET b 1");
    client.send("APPEND a xyz");
    client.send("SET c 1");
    node.settle();
    command = {.index = node.replica().state().applied_index(), .ordinal = 2};
    client.call("SET d 1");
  }

  void restart() {
    node.options().skip_commands = {command};
    node.restart();
    node.become_leader();
  }
  void pass_s(int seconds) {
    for (int i = 0; i < 10 * seconds; ++i) {
      node.pass_ms(100);
      node.settle();
    }
  }
  void hear(uint64_t from, Kind kind) {
    node.replica().step({.from = from,
                         .to = 1,
                         .term = node.replica().consensus().term(),
                         .body = raft::SideMessage{
                             .bytes = PoisonVote::encode({.kind = kind, .command = command})}});
  }
  std::string get(const std::string& key) {
    Client client(node);
    return client.call("GET " + key);
  }
  std::vector<Kind> notes_to(uint64_t member) {
    std::vector<Kind> kinds;
    for (const raft::Message& message : node.notes) {
      const auto note = PoisonVote::decode(std::get<raft::SideMessage>(message.body).bytes);
      if (note && message.to == member) kinds.push_back(note->kind);
    }
    return kinds;
  }

  OneNode node;
  CommandPosition command;
};

TEST_F(PoisonRecovery, ANodeAloneContinuesWithoutTheCommandAndWithAllOthers) {
  restart();
  EXPECT_EQ(node.replica().state().applied_index(), command.index - 1);
  EXPECT_THAT(get("a"), StartsWith("-LOADING"));
  pass_s(3);
  EXPECT_EQ(get("a"), "$1\r\n1\r\n");
  for (const char* key : {"b", "c", "d"}) EXPECT_EQ(get(key), "$1\r\n1\r\n") << key;
  EXPECT_THAT(node.skipping.back(), HasSubstr("all members agreed to skip command 2 of entry"));
  // The log begins after the entry, so that no node gets it again, and this one does not read it
  // again.
  EXPECT_GT(node.replica().consensus().first_index(), command.index);
  node.options().skip_commands.clear();
  const server::StartPoint start = node.restart();
  ASSERT_GE(start.snapshot.index, command.index);
  node.replica().loaded(std::move(*node.read_snapshot(start.snapshot)));
  node.become_leader();
  EXPECT_EQ(get("a"), "$1\r\n1\r\n");
}

TEST_F(PoisonRecovery, SeveralCommandsAreDecidedOneAfterTheOther) {
  node.options().skip_commands = {{command.index + 1, 1}, command, {command.index, 1}};
  node.restart();
  node.become_leader();
  pass_s(8);
  for (const char* key : {"a", "c"}) EXPECT_EQ(get(key), "$1\r\n1\r\n") << key;
  for (const char* key : {"b", "d"}) EXPECT_EQ(get(key), "$-1\r\n") << key;
}

TEST_F(PoisonRecovery, ALoggedDecisionSurvivesARestart) {
  restart();
  node.stop_disk();  // so that no snapshot is recorded
  pass_s(3);
  node.start_disk();
  node.finish_writes();
  const raft::Index last = node.replica().consensus().last_index();
  node.restart();
  node.become_leader();
  if (node.replica().dataset().awaits_snapshot())
    GTEST_SKIP() << "it starts from a snapshot behind it";
  node.settle();
  EXPECT_GE(node.replica().state().applied_index(), command.index);
  EXPECT_GE(node.replica().consensus().last_index(), last);
  EXPECT_EQ(get("a"), "$1\r\n1\r\n");
}

class PoisonRecoveryOfThree : public PoisonRecovery {
 protected:
  PoisonRecoveryOfThree() : PoisonRecovery(3) {}
};

TEST_F(PoisonRecoveryOfThree, EveryReachableMemberMustWaitForIt) {
  restart();
  pass_s(4);
  EXPECT_EQ(notes_to(2).back(), Kind::kWaits);
  EXPECT_EQ(notes_to(3).back(), Kind::kWaits);
  hear(2, Kind::kWaits);
  node.settle();
  EXPECT_EQ(node.replica().state().applied_index(), command.index - 1) << "what does node 3 have?";
  hear(3, Kind::kWaits);
  node.settle();
  EXPECT_GT(node.replica().state().applied_index(), command.index);
  EXPECT_EQ(get("a"), "$1\r\n1\r\n");
}

TEST_F(PoisonRecoveryOfThree, AMemberThatIsDownIsNotWaitedForAsLongAsThereIsAMajority) {
  restart();
  node.silence_follower(3);
  pass_s(4);
  EXPECT_EQ(node.replica().state().applied_index(), command.index - 1) << "one of three is none";
  hear(2, Kind::kWaits);
  node.settle();
  EXPECT_GT(node.replica().state().applied_index(), command.index);
}

TEST_F(PoisonRecoveryOfThree, AFollowerContinuesWhenTheEntryThatSaysSoIsCommitted) {
  node.options().skip_commands = {command};
  node.restart();
  node.depose();
  node.settle();
  EXPECT_EQ(node.replica().state().applied_index(), command.index - 1);
  node.follow_entry(
      node.now_ms() * 1000,
      server::encode_internal_entry(server::PoisonDecision{.command = {command.index, 1}}),
      raft::EntryKind::kInternal);
  node.settle();
  EXPECT_EQ(node.replica().state().applied_index(), command.index - 1) << "that is another one";
  node.follow_entry(node.now_ms() * 1000,
                    server::encode_internal_entry(server::PoisonDecision{.command = command}),
                    raft::EntryKind::kInternal);
  node.settle();
  EXPECT_EQ(node.replica().state().applied_index(), node.replica().consensus().last_index());
}

TEST_F(PoisonRecoveryOfThree, AMemberThatAppliedItLeadsAndGivesItsDataToTheOthers) {
  restart();
  pass_s(4);
  hear(2, Kind::kApplied);
  node.settle();
  EXPECT_THAT(node.told_to_lead, testing::Contains(2));
  EXPECT_THAT(node.differences, IsEmpty());
  node.depose();
  hear(2, Kind::kResync);
  node.settle();
  ASSERT_EQ(node.differences.size(), 1u);
  EXPECT_THAT(node.differences[0].why, HasSubstr("node 2 has applied command 2 of entry"));
  EXPECT_EQ(node.replica().state().applied_index(), command.index - 1);
}

// This node has applied the command, and hears that others can't.
TEST_F(PoisonRecoveryOfThree, AMemberThatHasAppliedItOffersItsDataOnceItsLogBeginsBehindIt) {
  EXPECT_LE(node.replica().consensus().first_index(), command.index);
  hear(2, Kind::kWaits);
  node.settle();
  EXPECT_EQ(notes_to(2).back(), Kind::kApplied);
  EXPECT_GT(node.replica().consensus().first_index(), command.index);
  hear(2, Kind::kWaits);
  node.settle();
  EXPECT_EQ(notes_to(2).back(), Kind::kResync);
  EXPECT_EQ(get("a"), "$4\r\n1xyz\r\n") << "and serves meanwhile";
}

TEST_F(PoisonRecoveryOfThree, ANodeSaysOnceThatAnotherWaitsForAnotherCommand) {
  restart();
  command.ordinal = 3;
  for (int i = 0; i < 3; ++i) hear(2, Kind::kWaits);
  ASSERT_EQ(node.skipping.size(), 1u);
  EXPECT_THAT(node.skipping[0],
              testing::ContainsRegex("node 2 is waiting to skip command [0-9]+:3, but this node is "
                                     "waiting to skip command [0-9]+:2"));
}

TEST_F(PoisonRecoveryOfThree, ANodeThatWaitsBeforeALaterEntryOffersItsData) {
  node.options().skip_commands = {{command.index + 1, 1}};
  node.restart();
  node.become_leader();
  ASSERT_TRUE(node.replica().dataset().waits_to_skip());
  EXPECT_EQ(node.replica().dataset().fitness(), raft::Fitness::kFit) << "it must accept a transfer";
  for (int i = 0; i < 2; ++i) {
    hear(2, Kind::kWaits);
    node.settle();
  }
  EXPECT_THAT(notes_to(2), testing::Contains(Kind::kResync));
}

class PoisonRecoveryWithALearner : public PoisonRecoveryOfThree {
 protected:
  PoisonRecoveryWithALearner() {
    EXPECT_EQ(Client(node).call("RAFT.MEMBERS ADD 4 127.0.0.1:7004 127.0.0.1:17004 NOPROMOTE"),
              "+OK\r\n");
  }
};

TEST_F(PoisonRecoveryWithALearner, TheVotersSkipWhatOnlyTheLearnerHasApplied) {
  restart();
  pass_s(4);
  hear(4, Kind::kApplied);
  EXPECT_THAT(node.skipping, IsEmpty());
  hear(2, Kind::kWaits);
  hear(3, Kind::kWaits);
  node.settle();
  EXPECT_EQ(get("a"), "$1\r\n1\r\n");
}

TEST_F(PoisonRecoveryWithALearner, DataAreOfferedWhileTheLearnerIsDown) {
  node.silence_follower(4);
  node.restart();
  node.become_leader();
  for (int i = 0; i < 2; ++i) {
    hear(2, Kind::kWaits);
    node.settle();
  }
  EXPECT_EQ(notes_to(2).back(), Kind::kResync);
}

}  // namespace
}  // namespace raftkv
