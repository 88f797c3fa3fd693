// A follower forwards the writes that cluster clients send to all nodes.
#include <gmock/gmock.h>

#include <algorithm>
#include <string>

#include "server/replica/format/side_message.h"
#include "server/session/shared_change.h"
#include "tests/unit/server/replica/log_kit.h"

namespace raftkv::test {
namespace {

// The follower is behind: it accepts two passwords, of which the leader has revoked one.
class Forwarding : public testing::TestWithParam<std::string> {
 protected:
  void SetUp() override {
    ASSERT_EQ(admin.call("ACL SETUSER admin on >revoked >kept +@all"), "+OK\r\n");
    follower.catch_up(leader);
    ASSERT_EQ(admin.call("ACL SETUSER admin <revoked"), "+OK\r\n");
    follower.node.answer_reads(false);
    follower.node.replica().access().confirm_logins(0);
  }
  void send_and_catch_up(const std::string& password) {
    ASSERT_EQ(client.call("AUTH admin " + password), "+OK\r\n");
    ASSERT_FALSE(client.send(GetParam()));
    follower.node.settle();
    ASSERT_FALSE(client.send(GetParam()));
    ASSERT_FALSE(has_forwarded());
    follower.node.after_turn = [this] {  // as the server does
      if (!done && client.may_resume_called()) done = client.send(GetParam());
    };
    follower.node.answer_reads(true);
    follower.catch_up(leader);
    run_for_ms(follower.node, 200);
  }
  bool has_forwarded() const {
    return std::ranges::any_of(follower.node.notes, [](const raft::Message& note) {
      return std::get<raft::SideMessage>(note.body).bytes[0] ==
             static_cast<char>(server::SideMessageType::kSharedChange);
    });
  }

  OneNode leader{{}, 3};
  Client admin{leader};
  Follower follower;
  Client client{follower.node};
  bool done = false;
};

TEST_P(Forwarding, AWriteWaitsUntilItsLoginIsConfirmed) {
  send_and_catch_up("kept");
  EXPECT_FALSE(done);
  EXPECT_TRUE(has_forwarded());
}

// The leader gets only the name of the user, and would execute the write.
TEST_P(Forwarding, TheWriteOfARevokedLoginIsNotForwarded) {
  send_and_catch_up("revoked");
  EXPECT_TRUE(done);
  EXPECT_FALSE(has_forwarded());
}

INSTANTIATE_TEST_SUITE_P(All, Forwarding, testing::Values("SCRIPT FLUSH", "SCRIPT LOAD --"));

TEST(ForwardedWrite, WaitsForFourElectionTimeouts) {
  server::ReplicaOptions options;
  options.raft.election_timeout_us = 3'000'000;
  Follower follower(options);
  Client client(follower.node);
  ASSERT_FALSE(client.send("SCRIPT FLUSH"));
  follower.node.settle();  // confirms the login
  for (int second = 0; second < 12; ++second) {
    ASSERT_FALSE(client.send("SCRIPT FLUSH")) << "after " << second << " s";
    follower.node.follow_entry(follower.state().log_time_us());  // prevents an election
    run_for_ms(follower.node, 1000);
  }
  ASSERT_TRUE(client.send("SCRIPT FLUSH"));
  EXPECT_THAT(client.take(), testing::StartsWith("-UNKNOWN the leader did not respond"));
}

TEST(ForwardedChanges, TheLeaderLimitsTheirBytes) {
  OneNode leader{{}, 3};
  Follower follower;
  follower.catch_up(leader);
  const std::string script(1 << 20, ' ');
  const std::string_view args[] = {"SCRIPT", "LOAD", script};
  for (int i = 0; i < 20; ++i) {
    follower.node.replica().shared_changes().forward_to_leader({}, false, args);
    follower.node.settle();
    const std::string& bytes = std::get<raft::SideMessage>(follower.node.notes.back().body).bytes;
    leader.replica().shared_changes().on_request({0, 2}, std::string_view(bytes).substr(1));
  }
  server::ForwardedChanges(leader.replica(), leader.host()).advance();
  leader.settle();
  const auto is_refusal = [](const raft::Message& note) {
    return std::get<raft::SideMessage>(note.body).bytes.contains("too many changes are pending");
  };
  EXPECT_EQ(std::ranges::count_if(leader.notes, is_refusal), 4);
}

}  // namespace
}  // namespace raftkv::test
