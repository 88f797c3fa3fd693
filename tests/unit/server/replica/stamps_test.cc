// What a leader logs, and that a replay of it has the same times and random numbers (payload.h).
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "tests/unit/server/replica/log_kit.h"

namespace raftkv {
namespace {

using test::Client;
using test::OneNode;
using testing::ElementsAre;

class Stamps : public testing::Test {
 protected:
  Stamps() {
    std::string add = "SADD set";
    for (int i = 0; i < 1000; ++i) add += " m" + std::to_string(i);
    client.call(add);
  }
  void send(std::initializer_list<const char*> commands) {
    for (const char* command : commands) ASSERT_TRUE(client.send(command)) << command;
  }
  raft::Index last() { return node.replica().consensus().last_index(); }

  OneNode node{{}, 3};
  Client client{node};
  test::Follower follower;
};

TEST_F(Stamps, OnlyCommandsThatChangeSomethingAreLogged) {
  const raft::Index before = last();
  send({"SADD set m1", "DEL absent", "INCR set", "SET set v NX", "EXPIRE absent 1", "GET absent"});
  node.settle();
  EXPECT_EQ(last(), before);
  send({"MULTI", "SADD set m1", "SET k v", "GET k", "INCR k", "DEL k", "EXEC"});
  node.settle();
  EXPECT_THAT(test::commands_after(node, before), ElementsAre("set", "del"));
}

TEST_F(Stamps, RandomNumbersDoNotDependOnWhatIsNotLogged) {
  for (int round = 0; round < 3; ++round) {
    send({"SPOP set 3", "SPOP absent", "SRANDMEMBER set", "SADD set m1", "SPOP set"});
    send({"MULTI", "SPOP set"});
    send({"SETRANGE large 100000000 x"});
    node.replica().memory().limits().set_own(1'000'000);
    send({"EXEC", "SPOP set 3", "EVAL return(redis.call('SPOP','set',2)) 0"});
    node.settle();
    EXPECT_THAT(client.take(), testing::HasSubstr("-EXECABORT"));
    EXPECT_TRUE(follower.agrees_with(node));
  }
}

TEST_F(Stamps, EachWriteDrawsOtherRandomNumbers) {
  std::set<std::string> drawn;
  for (int i = 0; i < 20; ++i) {
    client.call("COPY set copy REPLACE");
    drawn.insert(client.call("SPOP copy 3"));
    if (i % 2 == 0) continue;
    node.depose();
    node.become_leader();
  }
  EXPECT_EQ(drawn.size(), 20u);
}

// Time passes within one turn, and so within one entry.
TEST_F(Stamps, AWriteAfterALongCommandHasThePresentTime) {
  const raft::Index before = last();
  send({"SET early 1 PX 100", "SET kept 1 PX 1000", "XADD stream * f v"});
  node.pass_ms(200);
  send({"SET late 1 PX 100", "INCR early", "XADD stream * f v"});
  node.settle();
  ASSERT_EQ(last(), before + 1);
  client.take();
  EXPECT_EQ(client.call("PTTL late"), ":100\r\n");
  EXPECT_EQ(client.call("PTTL kept"), ":800\r\n");
  EXPECT_EQ(client.call("GET early"), "$1\r\n1\r\n");
  EXPECT_TRUE(follower.agrees_with(node));
}

// The entry gets its index before a batch that was executed earlier.
TEST_F(Stamps, AMembershipEntryBetweenBatchesChangesNothing) {
  client.call("SET due 5 PX 100");
  const raft::Index before = last();
  send({"INCR due", "SPOP set 3"});
  node.pass_ms(200);
  Client admin(node);
  const std::string add = "RAFT.MEMBERS ADD 4 127.0.0.1:7004 127.0.0.1:17004 NOPROMOTE";
  ASSERT_FALSE(admin.send(add));
  send({"RENAME set other", "SPOP other 3", "INCR due"});
  EXPECT_EQ(admin.call(add), "+OK\r\n");
  EXPECT_THAT(client.take(),
              testing::AllOf(testing::StartsWith(":6"), testing::EndsWith(":1\r\n")));
  const std::vector<raft::Entry> entries = test::entries_after(node, before);
  ASSERT_EQ(entries.size(), 2u);
  EXPECT_NE(entries[0].kind, raft::EntryKind::kCommands);
  EXPECT_TRUE(follower.agrees_with(node));
}

TEST_F(Stamps, OnlyAnExpiryRecordDeletesKeys) {
  client.call("SET due 1 PX 100");
  follower.catch_up(node);
  const uint64_t later_us = follower.state().log_time_us() + 200'000;
  follower.node.follow_entry(later_us);
  follower.node.settle();
  EXPECT_EQ(follower.state().keyspace().size(), 2u);
  std::string payload;
  server::append_expiry(payload, 10);
  follower.node.follow_entry(later_us, payload);
  follower.node.settle();
  EXPECT_EQ(follower.state().keyspace().size(), 1u);
}

}  // namespace
}  // namespace raftkv
