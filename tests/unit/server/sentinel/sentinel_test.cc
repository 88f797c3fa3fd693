// Which master a node names, and when. The test carries the notes between the nodes.
#include "server/sentinel/sentinel.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <deque>
#include <set>

#include "server/sentinel/sentinel_session.h"
#include "tests/support/fake_host.h"

namespace raftkv::server {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;
using testing::StartsWith;

constexpr uint64_t kDownAfterMs = 2000;

class SentinelClient final : public SessionOwner {
 public:
  SentinelClient(Sentinel& sentinel, Host& host) {
    ClientState state;
    state.address = "app:50000";
    session_ = SentinelSession::open(sentinel, host, *this, std::move(state));
  }
  ~SentinelClient() override { session_->close(); }

  void output_ready() override {}
  void may_resume() override { session_->execute(waiting_); }

  // The reply, or nothing if the command waits.
  std::string call(std::vector<std::string_view> words) {
    waiting_ = std::move(words);
    session_->execute(waiting_);
    return take();
  }
  std::string ask() { return call({"SENTINEL", "GET-MASTER-ADDR-BY-NAME", "m"}); }
  std::string take() { return std::exchange(session_->output().text(), ""); }

 private:
  RequestSink* session_;
  std::vector<std::string_view> waiting_;
};

// Node i has the client host "hi" and the single port 6000 + i. At first node 1 leads.
class SentinelTest : public testing::Test {
 protected:
  struct Note {
    uint64_t from;
    uint64_t to;
    std::string bytes;
  };

  SentinelTest() {
    for (uint64_t id = 1; id <= 3; ++id) start(id, "0.0.0.0");
    elect(1, 5);
  }

  void start(uint64_t id, const std::string& host) {
    hosts_[id].status_field.id = id;
    for (Member& member : hosts_[id].members_field) {
      member.client_host = "h" + std::to_string(member.id);
    }
    const SentinelOptions options{.name = "m",
                                  .standalone = {host, static_cast<uint16_t>(6000 + id)},
                                  .sentinel = {host, 26379},
                                  .on_loopback = host == "127.0.0.1",
                                  .down_after_ms = kDownAfterMs};
    const auto send = [this, id](uint64_t to, std::string bytes) {
      notes_.push_back({id, to, std::move(bytes)});
    };
    const auto connected = [this] { return std::vector(up_.begin(), up_.end()); };
    nodes_[id].emplace(hosts_[id], options, Sentinel::Peers{send, connected});
  }
  void elect(uint64_t leader, uint64_t term) {
    leader_ = leader;
    term_ = term;
    turn();
    deliver();
  }
  void turn(bool changing = false) {
    for (const uint64_t id : up_) nodes_[id]->follow(leader_, term_, changing);
  }
  void deliver() {
    for (; !notes_.empty(); notes_.pop_front()) {
      const Note& note = notes_.front();
      if (up_.contains(note.to)) {
        EXPECT_TRUE(nodes_[note.to]->on_side_message(note.from, note.bytes));
      }
    }
  }
  SentinelClient& client_of(uint64_t id) { return clients_.emplace_back(*nodes_[id], hosts_[id]); }
  static std::string address_of(uint64_t id) {
    return "*2\r\n$2\r\nh" + std::to_string(id) + "\r\n$4\r\n" + std::to_string(6000 + id) + "\r\n";
  }

  std::map<uint64_t, test::FakeHost> hosts_;
  std::map<uint64_t, std::optional<Sentinel>> nodes_;
  std::deque<SentinelClient> clients_;
  std::set<uint64_t> up_ = {1, 2, 3};
  std::deque<Note> notes_;
  uint64_t leader_ = 0;
  uint64_t term_ = 0;
};

TEST_F(SentinelTest, AFollowerNamesTheLeaderOnlyAfterAnAnswerToALaterQuestion) {
  EXPECT_EQ(client_of(1).ask(), address_of(1));
  SentinelClient& early = client_of(2);
  SentinelClient& late = client_of(2);
  EXPECT_EQ(early.ask(), "");
  turn();
  EXPECT_EQ(late.ask(), "");
  deliver();
  EXPECT_EQ(early.take(), address_of(1));
  EXPECT_EQ(late.take(), "");
  EXPECT_TRUE(nodes_[2]->has_pending_work());
  turn();
  deliver();
  EXPECT_EQ(late.take(), address_of(1));
}

TEST_F(SentinelTest, ALostQuestionIsRepeated) {
  SentinelClient& client = client_of(2);
  client.ask();
  turn();
  notes_.clear();
  nodes_[2]->tick(500);
  deliver();
  EXPECT_EQ(client.take(), address_of(1));
}

TEST_F(SentinelTest, WithoutALeaderANodeNamesItselfAndLaterNobody) {
  SentinelClient& client = client_of(2);
  EXPECT_EQ(client.ask(), "");
  up_.erase(1);
  turn();
  EXPECT_EQ(client.take(), address_of(2));
  nodes_[2]->tick(kDownAfterMs);
  EXPECT_THAT(client.ask(), StartsWith("-NOQUORUM"));
  EXPECT_THAT(client.call({"SENTINEL", "MASTERS"}), HasSubstr("s_down,master"));
  elect(2, 6);
  EXPECT_EQ(client.ask(), address_of(2));
}

TEST_F(SentinelTest, DuringATransferClientsWaitForTheSuccessor) {
  nodes_[1]->follow(1, 5, /*changing=*/true);
  for (const uint64_t id : up_) EXPECT_EQ(client_of(id).ask(), "");
  nodes_[3]->follow(1, 5, /*changing=*/false);
  deliver();
  leader_ = 0;
  turn(/*changing=*/true);
  elect(2, 6);
  turn();
  deliver();
  for (SentinelClient& client : clients_) EXPECT_EQ(client.take(), address_of(2));
}

TEST_F(SentinelTest, AfterAFailedTransferClientsGetTheOldLeader) {
  nodes_[1]->follow(1, 5, /*changing=*/true);
  for (const uint64_t id : {1U, 2U}) EXPECT_EQ(client_of(id).ask(), "");
  nodes_[2]->follow(1, 5, /*changing=*/false);
  deliver();
  turn();
  nodes_[2]->tick(500);
  deliver();
  for (SentinelClient& client : clients_) EXPECT_EQ(client.take(), address_of(1));
}

TEST_F(SentinelTest, ABusyLeaderKeepsNoClientWaitingAndIsNoReasonForAFailover) {
  SentinelClient& subscriber = client_of(2);
  subscriber.call({"PSUBSCRIBE", "*"});
  SentinelClient& client = client_of(2);
  client.ask();
  nodes_[2]->tick(kDownAfterMs);
  EXPECT_EQ(client.take(), address_of(1));
  deliver();
  EXPECT_THAT(subscriber.take(), testing::Not(HasSubstr("master")));
}

TEST_F(SentinelTest, ValkeysTermsAreKnown) {
  SentinelClient& client = client_of(1);
  EXPECT_EQ(client.call({"SENTINEL", "GET-PRIMARY-ADDR-BY-NAME", "m"}), address_of(1));
  EXPECT_EQ(client.call({"SENTINEL", "PRIMARIES"}), client.call({"SENTINEL", "MASTERS"}));
  EXPECT_THAT(client_of(2).call({"SENTINEL", "FAILOVER", "m", "x"}), StartsWith("-ERR wrong"));
  EXPECT_EQ(client_of(2).call({"SENTINEL", "FAILOVER", "m", "COORDINATED"}), "+OK\r\n");
}

TEST_F(SentinelTest, AFailoverNeedsALeaderWithASentinelPort) {
  start(2, "0.0.0.0");
  nodes_[2]->follow(1, 5, /*changing=*/false);
  EXPECT_THAT(client_of(2).call({"SENTINEL", "FAILOVER", "m"}), HasSubstr("no Sentinel port"));
}

TEST_F(SentinelTest, ClientsThatGotTheNodesOwnPortAreToldToReturnToTheSameLeader) {
  SentinelClient& subscriber = client_of(2);
  subscriber.call({"SUBSCRIBE", "+switch-master"});
  elect(0, 6);
  elect(1, 6);
  EXPECT_EQ(subscriber.take(), "");
  elect(0, 7);
  EXPECT_EQ(client_of(2).ask(), address_of(2));
  elect(1, 7);
  EXPECT_THAT(subscriber.take(), HasSubstr("m h2 6002 h1 6001"));
}

TEST_F(SentinelTest, TheLeaderKnowsForAWhileWhichHostsHaveAskedForReplicas) {
  client_of(2).ask();
  turn();
  deliver();
  EXPECT_FALSE(nodes_[1]->is_replica_client("app:50001"));
  for (const uint64_t asked : {2U, 1U}) {
    client_of(asked).call({"SENTINEL", "REPLICAS", "m"});
    deliver();
    EXPECT_TRUE(nodes_[1]->is_replica_client("app:50001"));
    EXPECT_FALSE(nodes_[1]->is_replica_client("other:50001"));
    nodes_[1]->tick(10'000);
    EXPECT_FALSE(nodes_[1]->is_replica_client("app:50001"));
  }
}

TEST_F(SentinelTest, AMemberThatFailsIsDownUntilItIsBack) {
  SentinelClient& subscriber = client_of(1);
  subscriber.call({"PSUBSCRIBE", "?sdown"});
  up_.erase(3);
  nodes_[1]->tick(1);
  EXPECT_THAT(subscriber.take(), HasSubstr("+sdown\r\n$33\r\nslave h3:6003 h3 6003 @ m h1 6001"));
  EXPECT_THAT(client_of(1).call({"SENTINEL", "REPLICAS", "m"}), HasSubstr("s_down,slave"));
  up_.insert(3);
  nodes_[3]->tick(1);
  deliver();
  EXPECT_THAT(subscriber.take(), HasSubstr("-sdown"));
}

TEST_F(SentinelTest, ALoopbackPortOfAnotherMachineIsNeverNamed) {
  start(1, "127.0.0.1");
  start(2, "127.0.0.1");
  elect(1, 6);
  EXPECT_EQ(client_of(2).ask(), "*2\r\n$9\r\n127.0.0.1\r\n$4\r\n6002\r\n");
}

TEST_F(SentinelTest, ANodeThatStopsIsNamedByNobody) {
  nodes_[1]->set_stopping(true);
  EXPECT_THAT(client_of(1).ask(), StartsWith("-NOQUORUM"));
  SentinelClient& client = client_of(2);
  client.ask();
  elect(1, 5);
  EXPECT_EQ(client.take(), "");
  elect(3, 6);
  EXPECT_EQ(client.take(), address_of(3));
}

TEST_F(SentinelTest, ALateRequestForAFailoverDoesNotDeposeTheLeaderOfALaterTerm) {
  EXPECT_EQ(client_of(2).call({"SENTINEL", "FAILOVER", "m"}), "+OK\r\n");
  elect(1, 6);
  EXPECT_THAT(hosts_[1].transfers_field, IsEmpty());
  client_of(2).call({"SENTINEL", "FAILOVER", "m"});
  deliver();
  EXPECT_THAT(hosts_[1].transfers_field, ElementsAre(0));
}

}  // namespace
}  // namespace raftkv::server
