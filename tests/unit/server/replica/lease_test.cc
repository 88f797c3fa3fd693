// Leases, processes that are stopped in the middle of a turn, and absences of the main thread.
#include <gtest/gtest.h>

#include <algorithm>
#include <deque>

#include "server/command/cluster/member_context.h"
#include "server/replica/replica.h"
#include "server/session/session.h"
#include "tests/support/fake_host.h"
#include "tests/support/memory_log_store.h"
#include "tests/support/snapshot_memory.h"

namespace raftkv {
namespace {

// Member 1 of three. The other two agree to everything at once, until the test silences them.
class Member final : public server::ReplicaPorts,
                     public server::ReplicaEvents,
                     public server::SessionOwner {
 public:
  Member() {
    server::ReplicaOptions options;
    options.read_mode = server::ReadMode::kLease;
    options.lease_us = options.raft.election_timeout_us;
    options.raft.id = 1;
    options.raft.bootstrap = server::bootstrap_membership(host_.members_field);
    replica_ = std::make_unique<server::Replica>(options, *disk_.recover(), disk_, snapshots_,
                                                 stats_, *this);
    session_ = server::Session::open(*replica_, host_, *this, {});
  }
  ~Member() override { session_->close(); }

  void win() {
    for (int i = 0; i < 100 && !replica_->is_leader(); ++i) {
      pass_ms(50);
      settle();
    }
  }
  void settle() {
    for (int i = 0; i < 20; ++i) {
      replica_->end_turn();
      while (!writing_.empty()) {
        raft::DiskWrite persist = std::move(writing_.front());
        writing_.pop_front();
        EXPECT_TRUE(disk_.sync_through(persist.token.sequence).has_value());
        replica_->persisted(std::move(persist));
      }
      for (raft::Message& message : std::exchange(sent_, {})) agree(message);
    }
  }
  // The main thread is away, and the standby makes a turn every 10 ms.
  void be_away_ms(uint64_t ms, bool uses_processor = true) {
    away_ = true;
    for (uint64_t passed = 0; passed < ms; passed += 10) {
      pass_ms(10);
      if (uses_processor) ++cpu_us_;
      core().standby_turn(cpu_us_);
      for (raft::DiskWrite& write : std::exchange(writing_, {})) {
        EXPECT_TRUE(disk_.sync_through(write.token.sequence).has_value());
        core().persisted(std::move(write));
      }
      for (raft::Message& message : std::exchange(sent_, {})) {
        sent_while_away.push_back(message);
        agree(message);
      }
    }
    away_ = false;
  }
  template <typename Body>
  bool has_sent() const {
    return std::ranges::any_of(sent_while_away, [](const raft::Message& message) {
      return std::holds_alternative<Body>(message.body);
    });
  }
  server::SharedCore& core() { return replica_->consensus().shared(); }
  std::vector<raft::Message> sent_while_away;

  void silence_others() { silent_ = true; }
  void pass_us(uint64_t us) { now_us_ += us; }
  void pass_ms(uint64_t ms) { now_us_ += ms * 1000; }
  void send_command(std::vector<std::string_view> args) {
    ASSERT_EQ(session_->execute(args), server::Execution::kDone);
  }
  std::string replies() { return std::exchange(session_->output(), {}).str(); }
  server::Replica& replica() { return *replica_; }
  // Whether this node would vote for member 3 now.
  bool would_elect_another() {
    sent_.clear();
    replica_->consensus().begin_turn();
    replica_->step({.from = 3,
                    .to = 1,
                    .term = 9,
                    .body = raft::VoteRequest{.pre = true, .last_index = 99, .last_term = 8}});
    replica_->end_turn();
    return std::ranges::any_of(sent_, [](const raft::Message& message) {
      const auto* reply = std::get_if<raft::VoteReply>(&message.body);
      return reply != nullptr && reply->granted;
    });
  }

  void send(raft::Message message) override { sent_.push_back(std::move(message)); }
  void persist(raft::DiskWrite persist) override {
    disk_.stage(persist);
    writing_.push_back(std::move(persist));
  }
  raft::MonotonicUs now_monotonic_us() override { return now_us_; }
  uint64_t now_wall_us() override { return now_us_; }
  server::ReplicaEvents& event_log() override { return *this; }
  void send_snapshot(raft::NodeId, const raft::SnapshotMeta&) override {}
  void on_divergence(const server::DigestDifference&) override {}
  void membership_changed(const server::MembershipStatus&,
                          const std::vector<server::Member>&) override {}
  void output_ready() override {}
  void may_resume() override {}

 private:
  void agree(const raft::Message& message) {
    if (silent_) return;
    raft::Message answer{
        .from = message.to, .to = 1, .term = message.term, .time_us = now_us_, .body = {}};
    if (const auto* vote = std::get_if<raft::VoteRequest>(&message.body)) {
      answer.body = raft::VoteReply{.pre = vote->pre, .granted = true};
    } else if (const auto* append = std::get_if<raft::Append>(&message.body)) {
      last_[message.to] = append->prev_index + append->entries.size();
      answer.body = raft::AppendReply{.accepted = true, .match = last_[message.to]};
    } else if (const auto* heartbeat = std::get_if<raft::Heartbeat>(&message.body)) {
      answer.body =
          raft::HeartbeatReply{.round = heartbeat->round, .last_index = last_[message.to]};
    }
    away_ ? core().step(std::move(answer)) : replica_->step(std::move(answer));
  }

  test::FakeHost host_;
  server::Stats stats_;
  storage::MemoryLogStore disk_;
  storage::SnapshotMemory snapshots_;
  std::deque<raft::DiskWrite> writing_;
  std::vector<raft::Message> sent_;
  std::map<uint64_t, raft::Index> last_;
  bool silent_ = false;
  bool away_ = false;
  uint64_t cpu_us_ = 0;
  uint64_t now_us_ = 1'000'000'000;
  std::unique_ptr<server::Replica> replica_;
  server::Session* session_ = nullptr;
};

TEST(Lease, AnswersWithoutARoundWhileItLasts) {
  Member leader;
  leader.win();
  leader.send_command({"SET", "x", "1"});
  leader.settle();
  EXPECT_EQ(leader.replies(), "+OK\r\n");
  leader.silence_others();
  leader.send_command({"GET", "x"});
  leader.replica().end_turn();
  EXPECT_EQ(leader.replies(), "$1\r\n1\r\n");
}

TEST(Lease, EndsForReadsThatCameInATurnDuringWhichTheProcessWasStopped) {
  Member leader;
  leader.win();
  leader.send_command({"SET", "x", "1"});
  leader.settle();
  leader.replies();
  leader.silence_others();
  // The turn begins; then the process is stopped for five seconds.
  leader.replica().consensus().begin_turn();
  leader.pass_ms(5000);
  leader.send_command({"GET", "x"});
  leader.replica().end_turn();
  EXPECT_EQ(leader.replies().find("$1"), std::string::npos)
      << "others may have elected a leader and written meanwhile";
}

TEST(Lease, IsKeptByAFollowerThatHeardOfItAfterItsProcessWasStoppedInATurn) {
  constexpr uint64_t kTimeoutMs = 400;
  const auto heartbeat = [](uint64_t round) {
    return raft::Message{.from = 2, .to = 1, .term = 1, .body = raft::Heartbeat{.round = round}};
  };
  Member follower;
  follower.replica().step(heartbeat(1));
  follower.replica().end_turn();
  follower.replica().consensus().begin_turn();  // the turn begins; then the process is stopped
  follower.pass_ms(kTimeoutMs * 3 / 4);
  follower.replica().step(heartbeat(2));
  follower.replica().end_turn();
  follower.pass_ms(kTimeoutMs - 1);
  EXPECT_FALSE(follower.would_elect_another()) << "the leader may count on this answer";
  follower.pass_ms(1);
  EXPECT_TRUE(follower.would_elect_another());
}

TEST(Lease, IsNotJudgedByATimeFromBeforeALongCommand) {
  Member leader;
  leader.win();
  leader.settle();
  leader.silence_others();
  server::Consensus& consensus = leader.replica().consensus();
  ASSERT_NE(consensus.read(), 0u);
  ASSERT_EQ(consensus.take_ready().reads.size(), 1u);
  leader.pass_ms(5000);
  consensus.read();
  EXPECT_TRUE(consensus.take_ready().reads.empty());
}

TEST(Absence, TheStandbyKeepsTheTermAndCommitsButAppliesNothing) {
  Member leader;
  leader.win();
  leader.settle();
  const server::Consensus& consensus = leader.replica().consensus();
  const raft::Term term = consensus.term();
  leader.send_command({"SET", "x", "1"});
  leader.replica().end_turn();
  leader.be_away_ms(10'000);
  EXPECT_EQ(leader.core().node().commit_index(), consensus.last_index());
  EXPECT_LT(consensus.commit_index(), consensus.last_index())
      << "the main thread's copy has not changed";
  EXPECT_EQ(leader.replies(), "");
  leader.replica().visit_core();
  leader.replica().end_turn();
  EXPECT_EQ(leader.replies(), "+OK\r\n");
  EXPECT_TRUE(consensus.is_leader());
  EXPECT_EQ(consensus.term(), term);
}

TEST(Absence, MessagesOfTheStandbyCarryThePresentTime) {
  Member leader;
  leader.win();
  leader.settle();
  server::Consensus& consensus = leader.replica().consensus();
  const uint64_t before_us = consensus.log_now_us();
  leader.be_away_ms(5000);
  EXPECT_GE(leader.sent_while_away.back().time_us, before_us + 4'900'000);
  EXPECT_EQ(consensus.log_now_us(), before_us);
  consensus.read_clock();
  EXPECT_EQ(consensus.log_now_us(), before_us + 5'000'000);
}

TEST(Absence, ACopyOfASteeredClockAgreesWithTheSharedOne) {
  Member leader;
  leader.win();
  server::Consensus& consensus = leader.replica().consensus();
  consensus.steer_clock_by(-1'000'000);
  for (int i = 0; i < 1000; ++i) {
    leader.pass_us(7);
    consensus.read_clock();
  }
  const uint64_t copied_us = consensus.log_now_us();
  consensus.tick();
  EXPECT_EQ(consensus.log_now_us(), copied_us);
}

TEST(Absence, GrantsWaitForTheMainThread) {
  Member leader;
  leader.win();
  leader.settle();
  server::Consensus& consensus = leader.replica().consensus();
  const uint64_t read = consensus.read();
  leader.be_away_ms(100);
  ASSERT_TRUE(consensus.has_ready());
  const raft::Ready ready = consensus.take_ready();
  ASSERT_EQ(ready.reads.size(), 1u);
  EXPECT_EQ(ready.reads.front().last, read);
}

TEST(Absence, SideMessagesWaitInABoundedQueue) {
  constexpr size_t kMiB = size_t{1} << 20;
  Member member;
  for (int i = 0; i < 40; ++i) {
    member.core().step({.from = 2, .to = 1, .body = raft::SideMessage{std::string(kMiB, 'x')}});
  }
  EXPECT_EQ(member.core().visit().side_messages.size(),
            server::SharedCore::kQueuedSideMessageBytesMax / kMiB);
  EXPECT_TRUE(member.core().visit().side_messages.empty());
}

TEST(Absence, ABusyNodeLetsTheOthersCampaignFirst) {
  Member member;
  member.be_away_ms(790);
  EXPECT_FALSE(member.has_sent<raft::VoteRequest>());
  EXPECT_EQ(member.core().node().status().fitness, raft::Fitness::kImpaired);
  member.be_away_ms(1000);
  EXPECT_TRUE(member.has_sent<raft::VoteRequest>());
  member.be_away_ms(60'000);
  EXPECT_EQ(member.core().node().status().fitness, raft::Fitness::kUnfit);
  member.replica().visit_core();
  member.win();
  EXPECT_TRUE(member.replica().is_leader());
}

TEST(Absence, ALeaderThatHangsTransfersLeadershipAndStepsDownIfNobodyTakesOver) {
  for (const bool uses_processor : {false, true}) {
    Member leader;
    leader.win();
    leader.settle();
    leader.be_away_ms(uses_processor ? 59'900 : 1900, uses_processor);
    EXPECT_FALSE(leader.has_sent<raft::TimeoutNow>());
    leader.be_away_ms(200, uses_processor);
    EXPECT_TRUE(leader.has_sent<raft::TimeoutNow>());
    leader.be_away_ms(1000, uses_processor);
    EXPECT_FALSE(leader.core().node().is_leader());
  }
}

TEST(Absence, NothingIsProposedOrReadInATermThatTheMainThreadDoesNotKnow) {
  Member member;
  member.win();
  member.settle();
  member.core().step({.from = 2, .to = 1, .term = 5, .body = raft::HeartbeatReply{}});
  member.pass_ms(1000);
  member.be_away_ms(100);
  ASSERT_TRUE(member.core().node().is_leader());
  server::Consensus& consensus = member.replica().consensus();
  EXPECT_FALSE(consensus.propose(nullptr, 0).has_value());
  EXPECT_EQ(consensus.read(), 0u);
  member.replica().visit_core();
  EXPECT_NE(consensus.read(), 0u);
}

}  // namespace
}  // namespace raftkv
