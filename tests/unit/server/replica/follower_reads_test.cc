// Linearizable reads on a follower.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "tests/support/one_node.h"

namespace raftkv {
namespace {

using ::testing::StartsWith;

server::ReplicaOptions with(server::FollowerReads mode) {
  server::ReplicaOptions options;
  options.follower_reads = mode;
  return options;
}

// Member 1 of three was the leader and has written. Now it follows node 2.
class FollowerReads : public ::testing::Test {
 protected:
  explicit FollowerReads(server::FollowerReads mode = server::FollowerReads::kLinearizable)
      : node_(with(mode), 3), client_(node_) {
    client_.call("SET a 1");
    client_.call("SET short 1 PX 10000");
    node_.depose();
    node_.settle();
    client_.call("READONLY");
    next_entry();
    node_.settle();
  }
  // Like a connection that has received these commands at once: sends them as far as they run, and
  // keeps the others for the next call. Returns the replies.
  std::string receive(std::vector<std::string> commands = {}) {
    client_.session().state().total_input_bytes += commands.size();
    std::ranges::move(commands, std::back_inserter(input_));
    do {
      while (!input_.empty() && client_.send(input_.front())) input_.pop_front();
      node_.settle();
    } while (client_.may_resume_called());
    return client_.take();
  }
  void next_entry() { node_.follow_entry(node_.now_ms() * 1000); }

  test::OneNode node_;
  test::Client client_;
  std::deque<std::string> input_;
};

TEST_F(FollowerReads, AsksTheLeaderAndAnswersOnceItHasApplied) {
  node_.answer_reads(false);
  EXPECT_EQ(receive({"GET a"}), "");
  EXPECT_EQ(node_.read_requests, 1U);
  node_.answer_reads(true);
  node_.pass_ms(110);
  next_entry();  // the leader is heard from, so it is asked again
  node_.settle();
  EXPECT_EQ(node_.read_requests, 2U);
  EXPECT_EQ(receive(), "$1\r\n1\r\n");
}

TEST_F(FollowerReads, AScriptThatOnlyReadsRunsAfterTheLeadersAnswer) {
  node_.answer_reads(false);
  EXPECT_EQ(receive({"EVAL_RO return(redis.call('GET','a')) 0"}), "");
  node_.answer_reads(true);
  node_.pass_ms(110);
  next_entry();
  EXPECT_EQ(receive(), "$1\r\n1\r\n");
  EXPECT_THAT(receive({"EVAL_RO return(redis.call('DEL','a')) 0"}), StartsWith("-ERR Write comm"));
  EXPECT_THAT(receive({"EVAL return(1) 0"}), StartsWith("-MOVED "));
}

TEST_F(FollowerReads, AScriptDoesNotDecideThatAKeyHasExpired) {
  node_.pass_ms(300);
  for (int i = 0; i < 40; ++i, node_.pass_ms(300)) {
    node_.replica().step({.from = 2,
                          .to = 1,
                          .term = node_.replica().consensus().term(),
                          .body = raft::Heartbeat{.commit = 0, .round = 1}});
  }
  EXPECT_THAT(receive({"EVAL_RO return(redis.call('GET','short')) 0"}), StartsWith("-MOVED "));
}

// A script that never ends, on a follower.
class FollowerScript : public FollowerReads {
 protected:
  FollowerScript() {
    const std::string_view call[] = {"EVAL_RO", "while true do end", "0"};
    ++client_.session().state().total_input_bytes;
    while (!node_.replica().executor().scripts().paused()) {
      client_.session().execute(call);
      node_.turn();
      node_.deliver_answers();
    }
  }
  void turns_for_ms(int ms) {
    for (; ms > 0; ms -= 100) {
      node_.pass_ms(100);
      next_entry();
      node_.finish_writes();
      node_.turn();
    }
  }
  bool replay_is_current() {
    return node_.replica().state().applied_index() == node_.replica().consensus().commit_index();
  }
};

TEST_F(FollowerScript, SeesOneStateAndHoldsUpTheReplayOnlyForAWhile) {
  turns_for_ms(1500);
  EXPECT_FALSE(replay_is_current());
  EXPECT_EQ(client_.take(), "");
  turns_for_ms(1000);
  EXPECT_THAT(client_.take(), StartsWith("-MOVED "));
  EXPECT_TRUE(replay_is_current());
}

TEST_F(FollowerReads, ReadsOfATurnShareAQuestion) {
  test::Client other(node_);
  other.call("READONLY");
  const size_t before = node_.read_requests;
  EXPECT_FALSE(other.send("GET a"));
  EXPECT_EQ(receive({"GET a", "GET b"}), "$1\r\n1\r\n$-1\r\n");
  EXPECT_EQ(other.call("GET a"), "$1\r\n1\r\n");
  EXPECT_EQ(node_.read_requests, before + 1);
  EXPECT_EQ(receive({"GET a"}), "$1\r\n1\r\n");
  EXPECT_EQ(node_.read_requests, before + 2) << "it has come after the first question";
}

TEST_F(FollowerReads, WithoutReadonlyTheLeaderIsNamed) {
  client_.call("READWRITE");
  EXPECT_EQ(client_.call("GET a"), "-MOVED 15495 127.0.0.1:7002\r\n");
  client_.call("READONLY");
  EXPECT_EQ(client_.call("SET a 2"), "-MOVED 15495 127.0.0.1:7002\r\n");
  client_.call("MULTI");
  EXPECT_THAT(client_.call("GET a"), StartsWith("-MOVED "));
  client_.call("DISCARD");
  EXPECT_THAT(client_.call("WATCH a"), StartsWith("-MOVED "));
}

TEST_F(FollowerReads, AReadWithoutKeysNeedsNoReadonlyAndAsksTheLeader) {
  client_.call("READWRITE");
  for (const char* read : {"DBSIZE", "SCAN 0", "KEYS *", "RANDOMKEY", "FUNCTION LIST"}) {
    const size_t before = node_.read_requests;
    EXPECT_THAT(receive({read}), testing::MatchesRegex("[:*$].*")) << read;
    EXPECT_EQ(node_.read_requests, before + 1) << read;
  }
  EXPECT_THAT(client_.call("FLUSHALL"), StartsWith("-MOVED "));
}

TEST_F(FollowerReads, ALeaderThatDoesNotAnswerIsGivenUp) {
  node_.answer_reads(false);
  EXPECT_EQ(receive({"GET a", "PING"}), "");
  for (int i = 0; i < 17; ++i) {
    node_.pass_ms(50);
    next_entry();
    node_.settle();
  }
  EXPECT_EQ(receive(), "-MOVED 15495 127.0.0.1:7002\r\n+PONG\r\n");
}

// The follower must not answer from a state that is older than the index that the leader named.
TEST_F(FollowerReads, WaitsUntilTheIndexIsApplied) {
  node_.answer_reads(false);
  EXPECT_EQ(receive({"GET a"}), "");
  node_.replica().step(
      {.from = 2,
       .to = 1,
       .term = node_.replica().consensus().term(),
       .body = raft::ReadReply{.number = node_.last_read_number,
                               .index = node_.replica().consensus().commit_index() + 1}});
  node_.settle();
  EXPECT_EQ(receive(), "");
  next_entry();
  EXPECT_EQ(receive(), "$1\r\n1\r\n");
}

TEST_F(FollowerReads, AKeyThatIsDueIsSettledByTheNextEntry) {
  node_.pass_ms(10'050);
  node_.replica().step({.from = 2,
                        .to = 1,
                        .term = node_.replica().consensus().term(),
                        .body = raft::Heartbeat{.commit = 0, .round = 5}});
  // The follower does not know yet whether the key is gone. The reply to the next command waits,
  // too.
  EXPECT_EQ(receive({"GET short", "GET a"}), "");
  next_entry();
  node_.settle();
  EXPECT_EQ(receive(), "$-1\r\n$1\r\n1\r\n");
}

TEST_F(FollowerReads, AKeyThatNobodySettlesSendsToTheLeader) {
  node_.pass_ms(10'050);
  node_.replica().step({.from = 2,
                        .to = 1,
                        .term = node_.replica().consensus().term(),
                        .body = raft::Heartbeat{.commit = 0, .round = 5}});
  EXPECT_EQ(receive({"GET short", "GET a"}), "");
  node_.pass_ms(150);
  node_.replica().step({.from = 2,
                        .to = 1,
                        .term = node_.replica().consensus().term(),
                        .body = raft::Heartbeat{.commit = 0, .round = 6}});
  node_.settle();
  EXPECT_EQ(receive(), "-MOVED 2103 127.0.0.1:7002\r\n$1\r\n1\r\n");
}

class StaleFollowerReads : public FollowerReads {
 protected:
  StaleFollowerReads() : FollowerReads(server::FollowerReads::kStale) {}
};

TEST_F(StaleFollowerReads, AskNobody) {
  EXPECT_EQ(client_.call("GET a"), "$1\r\n1\r\n");
  EXPECT_EQ(node_.read_requests, 0U);
}

// Without new entries the log's time stands still. If this node is cut off, that may last for ever.
TEST_F(StaleFollowerReads, JudgeExpiryByTheNodesOwnClock) {
  EXPECT_EQ(client_.call("GET short"), "$1\r\n1\r\n");
  const auto left = [&] { return std::stoi(client_.call("PTTL short").substr(1)); };
  const int before = left();
  node_.pass_ms(5000);
  EXPECT_NEAR(left(), before - 5000, 2);
  node_.pass_ms(5001);
  EXPECT_EQ(client_.call("GET short"), "$-1\r\n");
  client_.call("MULTI");
  client_.call("GET short");
  EXPECT_EQ(client_.call("EXEC"), "*1\r\n$-1\r\n");
}

class NoFollowerReads : public FollowerReads {
 protected:
  NoFollowerReads() : FollowerReads(server::FollowerReads::kOff) {}
};

TEST_F(NoFollowerReads, SendEveryReadToTheLeader) {
  EXPECT_EQ(client_.call("GET a"), "-MOVED 15495 127.0.0.1:7002\r\n");
}

}  // namespace
}  // namespace raftkv
