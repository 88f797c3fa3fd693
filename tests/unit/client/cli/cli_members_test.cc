// raftkv-cli members and transfer, with a fake cluster.
#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <atomic>
#include <map>
#include <memory>
#include <mutex>
#include <nlohmann/json.hpp>

#include "client/admin/member_loading.h"
#include "tests/support/fake_node.h"
#include "tests/unit/client/cli/cli_harness.h"

namespace raftkv::client {
namespace {

using ::testing::HasSubstr;
using Json = nlohmann::json;

Answer one_finding(int id, const std::string& rule, const std::string& what) {
  return text(fmt::format(
      "*1\r\n*8\r\n+severity\r\n+warning\r\n+node\r\n:{}\r\n+rule\r\n+{}\r\n+what\r\n+{}", id, rule,
      what));
}

// The members of a cluster and its leader. All fake nodes give the same answers.
class FakeCluster {
 public:
  explicit FakeCluster(int nodes) {
    for (int id = 1; id <= nodes; ++id) {
      nodes_[id] =
          std::make_unique<FakeNode>([this, id](const Args& args) { return on(id, args); });
    }
    for (auto& [id, node] : nodes_) {
      members_[id] = {"voter", node->address().to_string(), fmt::format("10.0.0.{}:17001", id)};
    }
  }

  std::string address(int id) const { return nodes_.at(id)->address().to_string(); }
  std::string addresses() const {
    std::string text;
    for (const auto& [id, node] : nodes_) text += (text.empty() ? "" : ",") + address(id);
    return text;
  }
  void lead(int id) {
    const std::lock_guard lock(mutex_);
    leader_ = id;
  }
  // How often a learner is asked for before it votes.
  void promote_after(int looks) { looks_until_promoted_ = looks; }
  // The next change takes effect, but its reply is lost.
  void lose_next_reply() { lose_reply_ = true; }
  // A node that replies to INFO with `state` three times, and has loaded its data after that.
  std::unique_ptr<FakeNode> slow_node(int id, const std::string& state) {
    slow_id_ = id;
    return std::make_unique<FakeNode>([this, id, state, polls = 0](const Args&) mutable {
      const std::lock_guard lock(mutex_);
      if (++polls == 4) changes_.emplace_back("loaded");
      return bulk(
          fmt::format("raft_node_id:{}\r\n{}\r\n", id, polls < 4 ? state : "raft_applied_index:7"));
    });
  }
  void put(int id, const std::string& role, const Address& client) {
    const std::lock_guard lock(mutex_);
    members_[id] = {role, client.to_string(), "10.0.0.6:17001"};
  }
  void die(int id) { nodes_.at(id)->die(); }
  std::vector<std::string> changes() {
    const std::lock_guard lock(mutex_);
    return changes_;
  }
  CliRun run(std::vector<std::string> args) {
    args.insert(args.end(), {"--nodes", addresses()});
    return cli(args);
  }

 private:
  struct Member {
    std::string role;
    std::string client;
    std::string peer;
    bool promote = false;
  };

  static std::string field(const std::string& name, const std::string& value) {
    return bulk(name).bytes + bulk(value).bytes;
  }
  static std::string field(const std::string& name, int64_t value) {
    return bulk(name).bytes + fmt::format(":{}\r\n", value);
  }

  Answer on(int id, const Args& args) {
    const std::lock_guard lock(mutex_);
    if (args[0] == "PING") return text("+PONG");
    if (args[0] == "RAFT.FINDINGS") return one_finding(slow_id_, "loading", "It is loading.");
    if (args[0] == "INFO")
      return bulk(
          fmt::format("raft_node_id:{}\r\nraft_leader_id:1\r\nraft_applied_index:7\r\n", id));
    if (args.size() > 1 && args[1] == "LIST") return list(id);
    if (leader_ == 0) return text("-CLUSTERDOWN no leader is known");
    if (id != leader_) return moved_to(nodes_.at(leader_)->address());
    std::string words;
    for (const std::string& arg : args) words += (words.empty() ? "" : " ") + arg;
    changes_.push_back(words);
    const std::string refusal = change(args);
    if (!refusal.empty()) return text("-" + refusal);
    return std::exchange(lose_reply_, false) ? hang_up() : ok();
  }

  std::string change(const Args& args) {
    if (args[0] == "RAFT.TRANSFER") {
      leader_ = args.size() > 1 ? std::stoi(args[1]) : leader_ % 3 + 1;
      return "";
    }
    const int id = std::stoi(args[2]);
    if (args[1] == "ADD") {
      if (members_.contains(id)) return fmt::format("ERR node {} is a member already", id);
      members_[id] = {"learner", args[3], args[4], args.size() == 5};
    } else if (args[1] == "UPDATE") {
      members_[id].client = args[3];
      members_[id].peer = args[4];
    } else if (args[1] == "PROMOTE") {
      members_[id].role = "voter";
    } else {
      if (id == 9) return "ERR with node 9 removed nobody would answer";
      members_.erase(id);
      if (id == leader_) leader_ = members_.begin()->first;
    }
    return "";
  }

  Answer list(int id) {
    std::string out = "*14\r\n" + field("shard_id", std::string(40, 'c')) +
                      field("answered_by", id) + field("leader", leader_) + field("term", 3) +
                      field("index", 7) + field("phase", "stable") + bulk("members").bytes +
                      fmt::format("*{}\r\n", members_.size());
    for (auto& [number, member] : members_) {
      if (member.promote && member.role == "learner" && looks_until_promoted_-- <= 0) {
        member.role = "voter";
      }
      out += "*20\r\n" + field("id", number) + field("name", "n") + field("role", member.role) +
             field("client", member.client) + field("peer", member.peer) +
             field("leader", number == leader_) + field("promote", member.promote) +
             field("active", 1) + field("match", 5) +
             field("lag", 4 + std::max(looks_until_promoted_, 0));
    }
    return text(out.substr(0, out.size() - 2));
  }

  std::mutex mutex_;
  std::map<int, Member> members_;
  std::atomic<int> slow_id_ = 0;
  int leader_ = 1;
  int looks_until_promoted_ = 0;
  bool lose_reply_ = false;
  std::vector<std::string> changes_;
  // The last member, because the nodes' threads use the others until they end.
  std::map<int, std::unique_ptr<FakeNode>> nodes_;
};

TEST(CliMembers, ListsThemAsTheLeaderSeesThem) {
  FakeCluster cluster(3);
  cluster.lead(2);
  const CliRun run = cluster.run({"members", "list"});
  EXPECT_EQ(run.exit_code, kExitOk) << run.err;
  EXPECT_THAT(run.out, HasSubstr("n2    voter  " + cluster.address(2)));
  EXPECT_THAT(run.out, HasSubstr("shard ID: cccc"));
  const Json json = Json::parse(cluster.run({"members", "list", "--json"}).out);
  EXPECT_EQ(json["leader"], 2);
  EXPECT_EQ(json["shard_id"], std::string(40, 'c'));
  EXPECT_EQ(json["members"][0]["role"], "voter");
  EXPECT_EQ(json["members"][0]["lag"], 4);
}

TEST(CliMembers, ALoadingNodeDoesNotPassForAnUnshardedCluster) {
  const std::string replaying = "raft_node_id:1\r\nraft_leader_id:2\r\nraft_applied_index:7\r\n";
  for (const Answer& info :
       {text("-LOADING"), bulk("loading:1\r\n"), bulk("loading:1\r\n" + replaying)}) {
    FakeNode node([&info](const Args& args) { return args[0] == "INFO" ? info : ok(); });
    const std::string nodes = "--nodes=" + node.address().to_string();
    const CliRun run = cli({"members", "remove", "--id=2", "--deadline=2", nodes});
    EXPECT_EQ(run.exit_code, kExitFailed);
    EXPECT_THAT(run.err, HasSubstr("its data"));
    EXPECT_THAT(cli({"status", nodes}).out, ::testing::Not(HasSubstr("not a RaftKV node")));
  }
}

TEST(CliMembers, CommandsForAllShardsDoNotTrustAFollowerThatReportsNone) {
  FakeCluster followers(2);
  const CliRun run = followers.run({"upgrade", "finish", "--timeout_ms=1000"});
  EXPECT_EQ(run.exit_code, kExitFailed);
  EXPECT_THAT(followers.changes(), ::testing::IsEmpty());
}

TEST(CliMembers, WithoutALeaderTheListFailsAtItsDeadline) {
  FakeCluster cluster(1);
  cluster.lead(0);
  const CliRun run = cluster.run({"members", "list", "--deadline", "1"});
  EXPECT_EQ(run.exit_code, kExitFailed);
  EXPECT_THAT(run.err, HasSubstr("no known leader"));
}

TEST(CliMembers, AQueryThatTheDeadlineCutsShortDoesNotHideTheNodesAnswer) {
  FakeNode node([answered = false](const Args& args) mutable {
    if (args[0] != "RAFT.MEMBERS") return ok();
    return std::exchange(answered, true) ? silence() : members_of(1, 0, {});
  });
  const CliRun run =
      cli({"members", "list", "--deadline", "1", "--nodes", node.address().to_string()});
  EXPECT_THAT(run.err, HasSubstr("no known leader, then timed out"));
}

TEST(CliMembers, AddWaitsUntilTheNodeVotes) {
  FakeCluster cluster(3);
  cluster.promote_after(3);
  const CliRun run = cluster.run(
      {"members", "add", "--id", "6", "--client", "127.0.0.6:1", "--peer", "10.0.0.6:17001"});
  EXPECT_EQ(run.exit_code, kExitOk) << run.err;
  EXPECT_THAT(run.err,
              ::testing::ContainsRegex("node 6 is catching up as a learner .[4-6] entries behind"));
  EXPECT_THAT(run.out, HasSubstr("node 6 is now a voter"));
  EXPECT_THAT(run.out, HasSubstr("4 voters is no more fault-tolerant than one with 3"));
  EXPECT_EQ(cluster.changes(),
            (std::vector<std::string>{"RAFT.MEMBERS ADD 6 127.0.0.6:1 10.0.0.6:17001"}));
}

TEST(CliMembers, ProgressIsShownAtMostEveryFiveSeconds) {
  FakeCluster cluster(3);
  cluster.promote_after(8);
  const auto start = std::chrono::steady_clock::now();
  const CliRun run = cluster.run(
      {"members", "add", "--id", "6", "--client", "127.0.0.6:1", "--peer", "10.0.0.6:17001"});
  const auto intervals = (std::chrono::steady_clock::now() - start) / std::chrono::seconds(5);
  EXPECT_LE(std::ranges::count(run.err, '\n'), 2 + intervals) << run.err;
}

TEST(CliMembers, AddThatNeverCatchesUpEndsAtItsDeadlineAsUnknown) {
  FakeCluster cluster(3);
  cluster.promote_after(1'000'000);
  const CliRun run = cluster.run({"members", "add", "--id", "6", "--client", "127.0.0.6:1",
                                  "--peer", "10.0.0.6:17001", "--deadline", "1"});
  EXPECT_EQ(run.exit_code, kExitUnknown);
  EXPECT_THAT(run.err, HasSubstr("It is safe to run the command again"));
  EXPECT_THAT(run.err, HasSubstr("the change was requested but did not finish in time"));
  EXPECT_THAT(run.err, testing::Not(HasSubstr("no leader responded")));
}

TEST(CliMembers, ALearnerIsPromotedByHand) {
  FakeCluster cluster(3);
  EXPECT_EQ(cluster
                .run({"members", "add", "--id", "6", "--client", "127.0.0.6:1", "--peer",
                      "10.0.0.6:17001", "--no_promote"})
                .exit_code,
            kExitOk);
  EXPECT_EQ(cluster.changes().back(), "RAFT.MEMBERS ADD 6 127.0.0.6:1 10.0.0.6:17001 NOPROMOTE");
  const CliRun run = cluster.run({"members", "promote", "--id", "6", "--json"});
  EXPECT_EQ(run.exit_code, kExitOk) << run.out;
  EXPECT_EQ(Json::parse(run.out)["members"][3]["role"], "voter");
}

TEST(CliMembers, AChangeWhoseReplyIsLostIsLookedForBeforeItIsRepeated) {
  FakeCluster cluster(3);
  cluster.lose_next_reply();
  const CliRun run = cluster.run(
      {"members", "add", "--id", "6", "--client", "127.0.0.6:1", "--peer", "10.0.0.6:17001"});
  EXPECT_EQ(run.exit_code, kExitOk) << run.err;
  EXPECT_EQ(cluster.changes().size(), 1U);
}

TEST(CliMembers, AddOfAnIdThatIsTakenIsRefused) {
  FakeCluster cluster(3);
  const CliRun run = cluster.run(
      {"members", "add", "--id", "3", "--client", "127.0.0.6:1", "--peer", "10.0.0.6:17001"});
  EXPECT_EQ(run.exit_code, kExitFailed);
  EXPECT_THAT(run.err, HasSubstr("node 3 is already a member"));
  EXPECT_TRUE(cluster.changes().empty());
}

TEST(CliMembers, RemoveReportsWhatIsLeftToDo) {
  FakeCluster cluster(3);
  const CliRun run = cluster.run({"members", "remove", "--id", "1"});
  EXPECT_EQ(run.exit_code, kExitOk) << run.err;
  EXPECT_THAT(run.out, HasSubstr("node 1 has been removed"));
  EXPECT_THAT(run.out, HasSubstr("keep its data"));
  const CliRun again = cluster.run({"members", "remove", "--id", "1"});
  EXPECT_EQ(again.exit_code, kExitFailed);
  EXPECT_THAT(again.err, HasSubstr("node 1 is not a member; the members are 2, 3"));
}

TEST(CliMembers, ReplaceAddsFirstAndRemovesThen) {
  FakeCluster cluster(3);
  const CliRun run = cluster.run({"members", "replace", "--id", "2", "--new_id", "6", "--client",
                                  "127.0.0.6:1", "--peer", "10.0.0.6:17001"});
  EXPECT_EQ(run.exit_code, kExitOk) << run.err;
  EXPECT_EQ(cluster.changes(),
            (std::vector<std::string>{"RAFT.MEMBERS ADD 6 127.0.0.6:1 10.0.0.6:17001",
                                      "RAFT.MEMBERS REMOVE 2"}));
  EXPECT_THAT(run.out, HasSubstr("Next: stop node 2"));
}

// Like release 1.2, the fake leader promotes a learner that is still loading.
TEST(CliMembers, ReplaceKeepsTheOldNodeUntilTheNewOneHasItsData) {
  for (const char* state : {"loading:1\r\nraft_applied_index:7", "raft_applied_index:6"}) {
    FakeCluster cluster(3);
    const auto node = cluster.slow_node(6, state);
    const CliRun run =
        cluster.run({"members", "replace", "--id", "2", "--new_id", "6", "--force", "--client",
                     node->address().to_string(), "--peer", "10.0.0.6:17001"});
    EXPECT_EQ(run.exit_code, kExitOk) << run.err;
    EXPECT_THAT(cluster.changes(),
                testing::ElementsAre(HasSubstr("ADD"), "loaded", HasSubstr("REMOVE")));
  }
}

TEST(CliMembers, RemoveAndPromoteWaitForALoadingNodeUnlessForced) {
  const auto waits = [](const std::string& role, const Args& command) {
    FakeCluster cluster(3);
    const auto node = cluster.slow_node(6, "loading:1");
    cluster.put(6, role, node->address());
    EXPECT_EQ(cluster.run(command).exit_code, kExitOk);
    return cluster.changes().at(0) == "loaded";
  };
  EXPECT_TRUE(waits("voter", {"members", "remove", "--id=2"}));
  EXPECT_FALSE(waits("voter", {"members", "remove", "--id=2", "--force"}));
  EXPECT_FALSE(waits("voter", {"members", "remove", "--id=6"}));
  EXPECT_FALSE(waits("learner", {"members", "remove", "--id=2"}));
  EXPECT_TRUE(waits("learner", {"members", "promote", "--id=6"}));
  EXPECT_FALSE(waits("learner", {"members", "promote", "--id=6", "--force"}));
}

// One fake node plays both the leader (n1) and the member (n6).
class MemberLoading : public testing::Test {
 protected:
  // Polls once. On a busy machine, discards polls that took so long that a query may have timed
  // out.
  bool extends_deadline(const std::string& info, std::string_view expected) {
    const std::string id = active_ ? "raft_node_id:6\r\n" : "";
    node_.answer_with([id, info, findings = findings_](const Args& args) {
      return args[0] == "INFO" ? bulk(id + info + "\r\n") : findings;
    });
    MembersView view;
    view.answered_at = node_.address();
    view.leader = 1;
    view.index = 100;
    MemberView member;
    member.id = 6;
    member.client = client_.to_string();
    member.lag = lag_;
    member.active = active_;
    const Deadline give_up_at = Clock::now() + kPatient.command_timeout;
    for (;;) {
      const ProgressDeadline before = deadline_;
      const Deadline timeout_at = Clock::now() + kNodeTimeout;
      const std::string state = poll_loading(view, member, deadline_);
      if (Clock::now() < timeout_at || Clock::now() >= give_up_at) {
        EXPECT_THAT(state, HasSubstr(std::string(expected)));
        EXPECT_EQ(state.empty(), expected.empty());
        return deadline_.at() > before.at();
      }
      deadline_ = before;
    }
  }

  FakeNode node_{[](const Args&) { return ok(); }};
  Address client_ = node_.address();
  uint64_t lag_ = 100;
  bool active_ = true;
  Answer findings_ = text("*0");
  ProgressDeadline deadline_{std::chrono::seconds(60)};
};

TEST_F(MemberLoading, OnlyProgressExtendsTheDeadline) {
  const std::string loaded = "loading:1\r\nloading_total_bytes:200\r\nloading_loaded_bytes:";
  EXPECT_TRUE(extends_deadline(loaded + "50", "loading its data (25%)"));
  EXPECT_FALSE(extends_deadline(loaded + "50", "(25%)"));
  EXPECT_FALSE(extends_deadline(loaded + "20", "(10%)")) << "it has crashed and started over";
  EXPECT_TRUE(extends_deadline(loaded + "60", "(30%)"));
  EXPECT_TRUE(extends_deadline("raft_applied_index:80", "entry 80 of 100"));
  EXPECT_FALSE(extends_deadline("raft_applied_index:80", "entry 80 of 100"));
}

TEST_F(MemberLoading, ALearnerThatCannotKeepUpMakesNoProgress) {
  lag_ = 200;
  EXPECT_TRUE(extends_deadline("raft_applied_index:100", ""));
  EXPECT_TRUE(extends_deadline("raft_applied_index:150", ""));
  lag_ = 300;
  EXPECT_FALSE(extends_deadline("raft_applied_index:200", ""));
  EXPECT_FALSE(extends_deadline("raft_first_index:250\r\nraft_snapshots_installed:3", "too slow"));
}

TEST_F(MemberLoading, AStartingNodeIsAwaitedButAStoppedOneIsNot) {
  active_ = false;
  EXPECT_TRUE(extends_deadline("loading:1\r\nloading_loaded_bytes:5", "is loading"));
  const ClosedPort closed;
  client_ = closed.address();
  findings_ = one_finding(6, "silent", "n6 has not responded.");
  EXPECT_FALSE(extends_deadline("", ""));
}

TEST_F(MemberLoading, AnExplicitDeadlineNeverMoves) {
  deadline_ = ProgressDeadline(std::chrono::seconds(60), Clock::now() + std::chrono::hours(1));
  EXPECT_FALSE(extends_deadline("raft_applied_index:80", "entry 80 of 100"));
}

TEST_F(MemberLoading, ATransferIsProgressUnlessItKeepsFailing) {
  EXPECT_TRUE(extends_deadline("raft_first_index:50", "is receiving a snapshot"));
  findings_ = one_finding(1, "snapshot", "n1 could not send its snapshot to n6: no room.");
  EXPECT_FALSE(extends_deadline("raft_first_index:50", "no room"));
}

TEST_F(MemberLoading, TheLeaderIsAskedAboutAnUnreachableNode) {
  const ClosedPort closed;
  client_ = closed.address();
  findings_ = one_finding(6, "loading", "n6 is loading its data.");
  EXPECT_FALSE(extends_deadline("", "n6 is loading its data."));
}

TEST(CliMembers, ReplaceAtTheSameAddressDoesNotAdviseToDeleteTheNewNode) {
  FakeCluster cluster(3);
  for (int attempt = 0; attempt < 2; ++attempt) {
    const CliRun run = cluster.run({"members", "replace", "--id", "2", "--new_id", "6", "--client",
                                    cluster.address(2), "--peer", "10.0.0.2:17001"});
    EXPECT_EQ(run.exit_code, kExitOk) << run.err;
    EXPECT_THAT(run.out, ::testing::Not(HasSubstr("delete")));
  }
}

TEST(CliMembers, ReplaceAtTheSameAddressRemovesFirst) {
  FakeCluster cluster(3);
  const CliRun run = cluster.run({"members", "replace", "--id", "2", "--new_id", "6", "--client",
                                  cluster.address(2), "--peer", "10.0.0.2:17001"});
  EXPECT_EQ(run.exit_code, kExitOk) << run.err;
  ASSERT_EQ(cluster.changes().size(), 2U);
  EXPECT_EQ(cluster.changes()[0], "RAFT.MEMBERS REMOVE 2");
  EXPECT_EQ(cluster.changes()[1], "RAFT.MEMBERS ADD 6 " + cluster.address(2) + " 10.0.0.2:17001");
}

TEST(CliMembers, ARefusedPasswordIsNotTakenForAMissingMajority) {
  for (const std::string refusal : {"-NOAUTH Authentication required.", "-WRONGPASS invalid"}) {
    const FakeNode node([&refusal](const Args&) { return text(refusal); });
    for (Args args :
         {Args{"members", "list"}, Args{"transfer"}, Args{"export", "--out", "unused.rdb"}}) {
      args.push_back("--nodes=" + node.address().to_string());
      const CliRun run = cli(args);
      EXPECT_EQ(run.exit_code, kExitFailed);
      EXPECT_THAT(run.err, HasSubstr("--password_file"));
      EXPECT_THAT(run.err, ::testing::Not(HasSubstr("waiting for a leader")));
    }
  }
}

TEST(CliMembers, UpdateGivesNewAddresses) {
  FakeCluster cluster(3);
  const CliRun run = cluster.run(
      {"members", "update", "--id", "3", "--client", "127.0.0.9:1", "--peer", "10.0.0.9:17001"});
  EXPECT_EQ(run.exit_code, kExitOk) << run.err;
  EXPECT_EQ(cluster.changes().size(), 1U);
}

TEST(CliMembers, WhatTheServerRefusesIsReported) {
  FakeCluster cluster(3);
  cluster.run(
      {"members", "add", "--id", "9", "--client", "127.0.0.9:1", "--peer", "10.0.0.9:17001"});
  const CliRun run = cluster.run({"members", "remove", "--id", "9"});
  EXPECT_EQ(run.exit_code, kExitFailed);
  EXPECT_THAT(run.err, HasSubstr("request refused: ERR with node 9 removed"));
}

TEST(CliTransfer, FollowsTheLeaderAndNamesTheNewOne) {
  FakeCluster cluster(3);
  cluster.lead(2);
  const CliRun run = cluster.run({"transfer", "--to", "3"});
  EXPECT_EQ(run.exit_code, kExitOk) << run.err;
  EXPECT_THAT(run.out, HasSubstr("node 3 is now the leader"));
  EXPECT_EQ(Json::parse(cluster.run({"transfer", "--json"}).out)["leader"], 1);
}

TEST(CliMembers, WrongCommandLinesSendNothing) {
  FakeCluster cluster(1);
  EXPECT_EQ(cluster.run({"members"}).exit_code, kExitUsage);
  const CliRun unknown = cluster.run({"members", "lose"});
  EXPECT_EQ(unknown.exit_code, kExitUsage);
  EXPECT_THAT(unknown.err, HasSubstr("members add"));
  EXPECT_EQ(cluster.run({"members", "add", "--client", "h:1", "--peer", "h:2"}).exit_code,
            kExitUsage);
  EXPECT_EQ(
      cluster.run({"members", "add", "--id", "0", "--client", "h:1", "--peer", "h:2"}).exit_code,
      kExitUsage);
  const CliRun address =
      cluster.run({"members", "add", "--id", "2", "--client", "nowhere", "--peer", "h:2"});
  EXPECT_EQ(address.exit_code, kExitFailed);
  EXPECT_THAT(address.err, HasSubstr("--client"));
  EXPECT_TRUE(cluster.changes().empty());
  const CliRun help = cli({"help", "members", "add"});
  EXPECT_EQ(help.exit_code, kExitOk);
  EXPECT_THAT(help.out, HasSubstr("--no_promote"));
}

}  // namespace
}  // namespace raftkv::client
