#include "client/admin/diagnosis.h"

#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <nlohmann/json.hpp>

#include "tests/support/fake_node.h"
#include "tests/unit/client/cli/cli_harness.h"

namespace raftkv::client {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;
using testing::Not;
using testing::StartsWith;

const Finding kWell = {"good", Rule::kWell, 0, "All is well: n1 leads.", ""};
const Finding kEven = {"note", Rule::kEvenVoters, 0, "4 voters.", "Add one."};
const Finding kSlow = {"warning", Rule::kBehind, 2, "n2 is 12 s behind.", "Wait."};
const Finding kFull = {"error", Rule::kDiskFull, 3, "The disk of n3 is full.", "Make room."};
const Finding kSilent = {"warning", Rule::kSilent, 2, "n2 has not answered.", "Start n2 again."};

// Three members that answer, and have nothing to report. n1 leads.
struct DiagnosisTest : testing::Test {
  DiagnosisTest() {
    MembersView view;
    view.answered_by = view.leader = 1;
    for (uint64_t id = 1; id <= 3; ++id) {
      const Address address{"10.0.0." + std::to_string(id), 7001};
      MemberView& member = view.members.emplace_back();
      member.id = id;
      member.client = address.to_string();
      member.peer = "10.0.0." + std::to_string(id) + ":17001";
      member.active = true;
      NodeStatus node(address);
      node.id = id;
      node.role = id == 1 ? "leader" : "follower";
      node.term = 5;
      node.leader_id = 1;
      node.findings = {kWell};
      status.nodes.push_back(std::move(node));
    }
    status.nodes[0].membership = view;
    status.leader_id = 1;
  }
  NodeStatus& node(size_t id) { return status.nodes[id - 1]; }
  MemberView& seen(size_t id) { return status.nodes[0].membership->members[id - 1]; }
  void lose(size_t id, const std::string& why, Connection::Failure failure = {}) {
    NodeStatus lost(node(id).address);
    lost.error = why;
    lost.known_error =
        failure != Connection::Failure{} ? known_error_of(failure) : known_error_of_reply(why);
    lost.id = id;  // which the other nodes tell
    node(id) = std::move(lost);
  }
  std::vector<std::string> rules() {
    std::vector<std::string> rules;
    const auto diagnosis = diagnose(status);
    for (const Finding& finding : diagnosis->findings) rules.emplace_back(finding.name());
    return rules;
  }

  ClusterStatus status;
};

TEST_F(DiagnosisTest, IsOneSentenceIfAllIsWell) {
  EXPECT_EQ(diagnose(status)->summary, kWell.what);
  EXPECT_THAT(diagnose(status)->findings, IsEmpty());
}

TEST_F(DiagnosisTest, TrustsTheLeaderAndEachNodeAboutItself) {
  node(1).findings = {kWell, kEven, kSlow};
  node(2).findings = {{"error", Rule::kMajority, 0, "No majority.", ""}, kSlow};
  node(3).findings = {kFull, {"warning", Rule::kSilent, 2, "n2 is silent.", ""}};
  EXPECT_THAT(diagnose(status)->findings, ElementsAre(kFull, kSlow, kEven));
  EXPECT_EQ(diagnose(status)->summary, "");
}

TEST_F(DiagnosisTest, WithoutALeaderANodeThatFollowsOneKnowsMost) {
  lose(1, "Connection refused");
  node(2).leader_id = 0;
  node(2).findings = {kEven};
  node(3).findings = {kFull};
  EXPECT_EQ(best_informed_node(status), &node(3));
}

TEST_F(DiagnosisTest, ANodeThatOnlyThisMachineMissesIsNamed) {
  lose(3, "timed out");
  EXPECT_THAT(rules(), ElementsAre("unreachable"));
  seen(3).active = false;
  EXPECT_THAT(rules(), IsEmpty()) << "the leader says so itself";
}

TEST_F(DiagnosisTest, ANodeThatOnlyTheLeaderMissesIsNamed) {
  seen(2).active = false;
  EXPECT_THAT(rules(), ElementsAre("cut-off"));
  EXPECT_THAT(diagnose(status)->findings[0].advice, HasSubstr("10.0.0.2:17001"));
}

TEST_F(DiagnosisTest, ANodeThatRunsIsNotToBeStarted) {
  node(1).findings = {kSilent};
  seen(2).active = false;
  EXPECT_THAT(rules(), ElementsAre("cut-off"));
  const Finding finding = diagnose(status)->findings.at(0);
  EXPECT_EQ(finding.what, "n2 is running, but is cut off from the leader. n2 has not answered.");
  EXPECT_THAT(finding.advice, StartsWith("Fix the network"));
  lose(2, "request timed out", Connection::Failure::kNoAnswer);
  EXPECT_THAT(rules(), ElementsAre("hangs"));
  EXPECT_EQ(diagnose(status)->findings.at(0).what, kSilent.what) << "it is said only once";
}

TEST_F(DiagnosisTest, ALearnerThatIsPartitionedIsNotToBeAddedAgain) {
  node(1).findings = {kSilent};
  seen(2).active = false;
  node(2).findings = {{"warning", Rule::kWaiting, 2, "n2 waits to be added.", "Run members add."}};
  EXPECT_THAT(rules(), ElementsAre("cut-off"));
}

TEST_F(DiagnosisTest, ACauseThatANodeKnowsIsNotBlamedOnTheNetwork) {
  seen(2).active = false;
  for (const Rule rule : {Rule::kDiskHangs, Rule::kDiskFull, Rule::kRefused}) {
    const Finding cause = {"warning", rule, 2, "The cause.", "The advice."};
    node(1).findings = {cause};
    EXPECT_THAT(diagnose(status)->findings, ElementsAre(cause));
  }
  node(1).findings = {kSilent};
  node(2).findings = {{"warning", Rule::kDiskHangs, 2, "The disk of n2 hangs.", "Look at it."}};
  EXPECT_THAT(rules(), ElementsAre("disk-hangs"));
}

TEST_F(DiagnosisTest, NobodyIsToldToForceANewClusterWhileAMajorityRuns) {
  node(1).findings = {
      {"error", Rule::kMajority, 0, "No majority.", "Start n2, or --force_new_cluster."}};
  summarize(status);
  EXPECT_THAT(diagnose(status)->findings.at(0).what, StartsWith("3 of 3 voters are running, but"));
  EXPECT_THAT(diagnose(status)->findings.at(0).advice, Not(HasSubstr("force")));
  EXPECT_THAT(diagnose(status)->findings.at(0).advice, HasSubstr("--cluster to the new addresses"));
  lose(2, "Connection refused");
  lose(3, "Connection refused");
  seen(2).active = seen(3).active = false;
  summarize(status);
  EXPECT_EQ(diagnose(status)->findings, node(1).findings);
}

TEST_F(DiagnosisTest, FoundersThatWaitForTheSameNodeShareAFinding) {
  lose(3, "Connection refused");
  seen(3).active.reset();
  node(1).findings = {
      {"error", Rule::kFounding, 1, "n1 has no cluster yet: it waits for n3.", "Do.", "n3"}};
  node(2).findings = {
      {"error", Rule::kFounding, 2, "n2 has no cluster yet: it waits for n3.", "Do.", "n3"}};
  EXPECT_THAT(diagnose(status)->findings,
              ElementsAre(Finding{
                  "error", Rule::kFounding, 0,
                  "n1 and n2 have not bootstrapped the cluster yet: they are waiting for n3.",
                  "Do.", "n3"}));
  node(2).findings[0].awaits = "n1 and n3";
  EXPECT_THAT(rules(), ElementsAre("founding", "founding"));
}

TEST_F(DiagnosisTest, AnotherPasswordAndAWrongAddressAreNamed) {
  lose(2, "WRONGPASS invalid username-password pair or user is disabled.");
  NodeStatus stranger({"10.0.0.9", 7001});
  stranger.error = "timed out";
  status.nodes.push_back(stranger);
  EXPECT_THAT(rules(), ElementsAre("password", "address"));
}

TEST_F(DiagnosisTest, TheAdviceFollowsTheReasonOfARefusal) {
  const auto advice = [this](const std::string& error, Connection::Failure failure = {}) {
    lose(2, error, failure);
    return diagnose(status)->findings.at(0).advice;
  };
  EXPECT_THAT(advice("ERR max number of clients reached"), HasSubstr("Increase maxclients"));
  EXPECT_THAT(advice("DENIED Redis is running in protected mode"), HasSubstr("without a password"));
  EXPECT_THAT(advice("WRONGPASS invalid username-password pair"), HasSubstr("SIGHUP"));
  EXPECT_THAT(advice("WRONGPASS invalid username-password pair"), StartsWith("Check --user"));
  EXPECT_THAT(advice("NOTLS in any words"), StartsWith("Specify --tls"));
  EXPECT_THAT(advice("?", Connection::Failure::kNoAnswer), HasSubstr("suspended"));
  EXPECT_THAT(advice("?", Connection::Failure::kOutdatedCertificate), HasSubstr("must be renewed"));
  EXPECT_THAT(advice("ERR a key named WRONGPASS requires TLS"), HasSubstr("firewall"));
  EXPECT_THAT(advice("timed out"), HasSubstr("firewall"));
}

TEST_F(DiagnosisTest, ANodeOfAnotherClusterIsNamed) {
  node(1).shard_id = "aaaa";
  node(2).shard_id = "aaaa";
  node(3).shard_id = "bbbb";
  EXPECT_THAT(rules(), ElementsAre("other-cluster"));
  EXPECT_EQ(diagnose(status)->summary, "");
}

TEST_F(DiagnosisTest, NeedsANodeThatJudges) {
  for (size_t id = 1; id <= 3; ++id) node(id).findings.clear();
  EXPECT_FALSE(diagnose(status));
}

std::string bulk_text(const std::string& value) {
  return fmt::format("${}\r\n{}\r\n", value.size(), value);
}

// A cluster of one node that reports these findings about itself.
FakeNode::Handler judging(const std::vector<Finding>& findings) {
  return [=](const Args& args) {
    if (args.at(0) == "INFO") {
      return bulk("raft_node_id:1\r\nraft_role:leader\r\nraft_term:1\r\nraft_leader_id:1\r\n");
    }
    if (args.at(0) != "RAFT.FINDINGS") return text("-ERR unknown command");
    std::string reply = fmt::format("*{}\r\n", findings.size());
    for (const Finding& one : findings) {
      reply += "*10\r\n" + bulk_text("severity") + bulk_text(one.severity) + bulk_text("rule") +
               bulk_text(std::string(one.name())) + bulk_text("node") +
               fmt::format(":{}\r\n", one.node) + bulk_text("what") + bulk_text(one.what) +
               bulk_text("advice") + bulk_text(one.advice);
    }
    return Answer{.bytes = reply};
  };
}

TEST(CliDoctor, ReportsToScriptsByItsExitCode) {
  FakeNode node(judging({kWell}));
  const std::string address = node.address().to_string();
  CliRun run = cli({"doctor", "--nodes", address});
  EXPECT_EQ(run.exit_code, 0);
  EXPECT_EQ(run.out, "All is well: n1 leads.\n");
  node.answer_with(judging({kWell, kEven}));
  run = cli({"doctor", "--nodes", address});
  EXPECT_EQ(run.exit_code, 0);
  EXPECT_EQ(run.out, "All is well: n1 leads.\n\nnote: 4 voters.\nAdd one.\n");
  node.answer_with(judging({kSlow, kEven}));
  run = cli({"doctor", "--nodes", address});
  EXPECT_EQ(run.exit_code, 1);
  EXPECT_EQ(run.out, "warning: n2 is 12 s behind.\nWait.\n\nnote: 4 voters.\nAdd one.\n");
  const ClosedPort dead;
  run = cli({"doctor", "--nodes", dead.address().to_string()});
  EXPECT_EQ(run.exit_code, 2);
  EXPECT_THAT(run.err, HasSubstr("could not query any node"));
  EXPECT_THAT(run.err, HasSubstr("Connection refused"));
}

TEST(CliDoctor, RecognizesAnotherProtocolByItsFirstByte) {
  for (const auto& [bytes, advice] : {std::pair{"HTTP/1.1 400 Bad Request\r\n", "an HTTP port"},
                                      std::pair{"\x15\x03\x03", "expects TLS"}}) {
    const FakeNode node([answer = Answer{.bytes = bytes}](const Args&) { return answer; });
    EXPECT_THAT(cli({"doctor", "--nodes", node.address().to_string()}).err, HasSubstr(advice));
  }
}

TEST(CliDoctor, KeepsTheRulesOfANewerRelease) {
  const FakeNode node(judging({{"warning", Rule::kUnknown, 1, "A.", "", "", "new-a"},
                               {"warning", Rule::kUnknown, 1, "B.", "", "", "new-b"}}));
  const auto json =
      nlohmann::json::parse(cli({"doctor", "--json", "--nodes", node.address().to_string()}).out);
  ASSERT_EQ(json["findings"].size(), 2);
  EXPECT_EQ(json["findings"][1]["rule"], "new-b");
}

TEST(CliDoctor, HasTheSameAsJson) {
  const FakeNode node(judging({kWell, kEven}));
  const CliRun run = cli({"doctor", "--json", "--nodes", node.address().to_string()});
  const auto json = nlohmann::json::parse(run.out);
  EXPECT_EQ(json["well"], true);
  EXPECT_EQ(json["findings"].size(), 1);
  EXPECT_EQ(json["findings"][0]["rule"], "even-voters");
}

}  // namespace
}  // namespace raftkv::client
