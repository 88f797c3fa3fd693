#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstdio>
#include <cstdlib>
#include <fstream>
#include <nlohmann/json.hpp>

#include "client/connection.h"
#include "tests/support/fake_node.h"
#include "tests/unit/client/cli/cli_harness.h"

namespace raftkv::client {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::StartsWith;
using Json = nlohmann::json;

// Runs a command against one node, which knows no sessions and gives the same answer to each other
// command. Keeps the commands that the node got.
class CliKv : public ::testing::Test {
 protected:
  CliRun run(const Answer& answer, std::vector<std::string> args) {
    FakeNode node([&answer](const Args& request) {
      return request[0] == "RAFT.SESSION" ? text("-ERR unknown command 'RAFT.SESSION'") : answer;
    });
    args.insert(args.end(), {"--nodes", node.address().to_string(), "--timeout_ms", timeout_ms_});
    const CliRun result = cli(args);
    asked_ = node.requests();
    std::erase_if(asked_, [](const Args& request) { return request[0] == "RAFT.SESSION"; });
    return result;
  }

  std::vector<Args> asked_;
  std::string timeout_ms_ = "10000";  // a busy machine may stop this process for a second
};

TEST(CliUsage, HelpListsTheCommands) {
  for (const auto& args : {Args{"--help"}, Args{"-h"}, Args{"help"}}) {
    const CliRun run = cli(args);
    EXPECT_EQ(run.exit_code, kExitOk);
    for (const char* command : {"status", "put", "get", "bench", "export", "import"}) {
      EXPECT_THAT(run.out, HasSubstr(std::string("\n  ") + command + " "));
    }
  }
}

TEST(CliUsage, HelpOfACommandListsItsFlagsAndTheCommonOnes) {
  for (const auto& args :
       {Args{"help", "bench"}, Args{"bench", "--help"}, Args{"bench", "--n", "5", "-h"}}) {
    const CliRun run = cli(args);
    EXPECT_EQ(run.exit_code, kExitOk);
    for (const char* flag : {"--n", "--clients", "--pipeline", "--value_size", "--read_share",
                             "--duration_s", "--warmup_s", "--keyspace", "--patience_s", "--once",
                             "--type", "--nodes", "--timeout_ms", "--json"}) {
      EXPECT_THAT(run.out, HasSubstr(std::string("\n  ") + flag)) << flag;
    }
  }
}

TEST(CliUsage, HelpForAGroupListsItsCommands) {
  for (const Args& args : {Args{"help", "upgrade"}, Args{"upgrade", "--help"}}) {
    const CliRun run = cli(args);
    EXPECT_EQ(run.exit_code, kExitOk);
    EXPECT_THAT(run.out, HasSubstr("upgrade status"));
    EXPECT_THAT(run.out, HasSubstr("upgrade finish"));
  }
}

TEST(CliUsage, AWrongCommandLineIsExplainedAndSendsNothing) {
  const auto expect_usage = [](const Args& args, const std::string& part) {
    const CliRun run = cli(args);
    EXPECT_EQ(run.exit_code, kExitUsage) << part;
    EXPECT_THAT(run.err, StartsWith("raftkv-cli: "));
    EXPECT_THAT(run.err, HasSubstr(part));
    EXPECT_THAT(run.err, HasSubstr("See: raftkv-cli "));
    EXPECT_EQ(run.out, "");
  };
  expect_usage({}, "no command specified");
  expect_usage({"pet"}, "unknown command 'pet'");
  expect_usage({"help", "pet"}, "unknown command 'pet'");
  expect_usage({"del", "k"}, "unknown command 'del'; use redis-cli");
  expect_usage({"members", "rm"}, "unknown command 'members rm'; use one of: members list");
  expect_usage({"--nodes", "a:1", "status"}, "the command must come before its flags");
  expect_usage({"members", "--json"}, "'members' requires a subcommand");
  expect_usage({"status", "-h", "127.0.0.1", "-p", "7001"}, "--nodes HOST:PORT");
  expect_usage({"status", "--shard", "0"}, "--shard must be a number from 1 to 32");
  expect_usage({"get"}, "get: --key is required");
  expect_usage({"get", "--key", "k", "--color"}, "get: unknown flag --color");
  expect_usage({"get", "--key", "k", "--nodes", "here"}, "--nodes: invalid address 'here'");
  expect_usage({"bench", "--clients", "1001"}, "--clients must be a number from 1 to 1000");
}

TEST_F(CliKv, PutPrintsOk) {
  const CliRun result = run(ok(), {"put", "--key", "k", "--value", "v"});
  EXPECT_EQ(result.exit_code, kExitOk);
  EXPECT_EQ(result.out, "OK\n");
  EXPECT_THAT(asked_, ElementsAre(Args{"SET", "k", "v"}));
}

TEST_F(CliKv, PutTakesATimeToLive) {
  run(ok(), {"put", "--key=k", "--value=v", "--ttl_ms=1500"});
  EXPECT_THAT(asked_, ElementsAre(Args{"SET", "k", "v", "PX", "1500"}));
}

TEST_F(CliKv, GetPrintsTheValue) {
  const CliRun result = run(bulk("a\nb"), {"get", "--key", "k"});
  EXPECT_EQ(result.exit_code, kExitOk);
  EXPECT_EQ(result.out, "a\nb\n");
  EXPECT_THAT(asked_, ElementsAre(Args{"GET", "k"}));
}

TEST_F(CliKv, GetOfAMissingKeyPrintsNilAndFails) {
  const CliRun result = run(text("$-1"), {"get", "--key", "k"});
  EXPECT_EQ(result.exit_code, kExitFailed);
  EXPECT_EQ(result.out, "(nil)\n");
}

TEST_F(CliKv, JsonIsOneObjectPerLine) {
  EXPECT_EQ(Json::parse(run(bulk("v"), {"get", "--key", "k", "--json"}).out),
            (Json{{"ok", true}, {"key", "k"}, {"value", "v"}}));
  EXPECT_EQ(Json::parse(run(text("$-1"), {"get", "--key", "k", "--json"}).out),
            (Json{{"ok", true}, {"key", "k"}, {"value", nullptr}}));
  EXPECT_EQ(Json::parse(run(ok(), {"put", "--key", "k", "--value", "v", "--json"}).out),
            (Json{{"ok", true}, {"key", "k"}}));
  const CliRun failed = run(text("-WRONGTYPE x"), {"get", "--key", "k", "--json"});
  EXPECT_EQ(failed.exit_code, kExitFailed);
  EXPECT_EQ(Json::parse(failed.out),
            (Json{{"ok", false}, {"kind", "server"}, {"error", "WRONGTYPE x"}}));
}

TEST_F(CliKv, JsonOfBytesThatAreNotTextIsStillJson) {
  const CliRun result = run(bulk("\xff\x01"), {"get", "--key", "k", "--json"});
  EXPECT_TRUE(Json::accept(result.out));
}

TEST_F(CliKv, AnUnknownOutcomeHasAnExitCodeOfItsOwnAndSaysWhatIsInDoubt) {
  timeout_ms_ = "300";
  for (const Answer& answer : {hang_up(), text("-UNKNOWN leadership lost")}) {
    const CliRun result = run(answer, {"put", "k", "v"});
    EXPECT_EQ(result.exit_code, kExitUnknown);
    EXPECT_THAT(result.err, HasSubstr("outcome unknown: "));
    EXPECT_THAT(result.err, HasSubstr("The value may or may not have been written"));
  }
}

TEST_F(CliKv, PutAndGetAreRepeatedUntilTheDeadline) {
  timeout_ms_ = "300";
  EXPECT_EQ(run(hang_up(), {"put", "--key", "k", "--value", "v"}).exit_code, kExitUnknown);
  EXPECT_GT(asked_.size(), 1U);
  EXPECT_EQ(run(hang_up(), {"get", "--key", "k"}).exit_code, kExitFailed);
  EXPECT_GT(asked_.size(), 1U);
}

TEST_F(CliKv, ADefiniteFailureIsReportedAsSuch) {
  timeout_ms_ = "300";
  const CliRun result = run(text("-CLUSTERDOWN no leader"), {"put", "k", "v"});
  EXPECT_EQ(result.exit_code, kExitFailed);
  EXPECT_THAT(result.err, HasSubstr("Nothing was changed"));
  EXPECT_THAT(result.err, HasSubstr("raftkv-cli status"));
}

// A node with the password "right". A connection must have sent it before other commands.
class CliPassword : public ::testing::Test {
 protected:
  CliPassword()
      : node_([this](const Args& args) {
          if (args[0] == "AUTH") {
            known_ = args.back() == "right";
            return known_ ? ok() : text("-WRONGPASS invalid username-password pair");
          }
          return known_ ? bulk("v") : text("-NOAUTH Authentication required.");
        }) {}
  ~CliPassword() override {
    unsetenv("RAFTKV_PASSWORD");
    unsetenv("REDISCLI_AUTH");
    Connection::use_login(Login());
  }
  CliRun get(std::vector<std::string> more = {}) {
    known_ = false;
    std::vector<std::string> args = {"get", "--key", "k", "--nodes", node_.address().to_string()};
    args.insert(args.end(), more.begin(), more.end());
    return cli(args);
  }

  bool known_ = false;
  FakeNode node_;
};

TEST_F(CliPassword, ComesFromTheEnvironmentOrAFile) {
  setenv("REDISCLI_AUTH", "right", 1);
  EXPECT_EQ(get().out, "v\n");
  setenv("RAFTKV_PASSWORD", "wrong", 1);
  EXPECT_THAT(get().err, HasSubstr("request refused: WRONGPASS"));
  const std::string file = ::testing::TempDir() + "/cli_password." + std::to_string(getpid());
  std::ofstream(file) << "right\nolder\n";
  EXPECT_EQ(get({"--password_file", file}).out, "v\n");
  std::ofstream(file) << "\n";
  EXPECT_EQ(get({"--password_file", file}).exit_code, kExitUsage);
  std::remove(file.c_str());
  EXPECT_THAT(get({"--password_file", file}).err, HasSubstr("No such file"));
}

TEST_F(CliPassword, IsAskedForWithAClearMessage) {
  const CliRun result = get();
  EXPECT_EQ(result.exit_code, kExitFailed);
  EXPECT_THAT(result.err, HasSubstr("NOAUTH Authentication required. Specify the password with"));
  EXPECT_THAT(cli({"status", "--nodes", node_.address().to_string()}).out,
              HasSubstr("Specify the password with --password_file or RAFTKV_PASSWORD"));
}

// This error is for the whole connection, and not an answer to AUTH.
TEST_F(CliPassword, HidesNoRefusalOfTheConnection) {
  setenv("RAFTKV_PASSWORD", "right", 1);
  node_.answer_with([](const Args&) {
    return Answer{.bytes = "-DENIED Redis is running in protected mode\r\n", .close = true};
  });
  EXPECT_THAT(get().err, HasSubstr("request refused: DENIED"));
}

TEST_F(CliPassword, DoesNotHarmWhereNoneIsWanted) {
  setenv("RAFTKV_PASSWORD", "right", 1);
  node_.answer_with([](const Args& args) {
    return args[0] == "AUTH" ? text("-ERR AUTH <password> called without any password configured")
                             : bulk("v");
  });
  EXPECT_EQ(get().out, "v\n");
}

TEST(CliNodes, ComeFromTheEnvironmentUnlessGiven) {
  FakeNode node([](const Args&) { return bulk("v"); });
  ASSERT_EQ(setenv("RAFTKV_NODES", node.address().to_string().c_str(), 1), 0);
  EXPECT_EQ(cli({"get", "--key", "k"}).out, "v\n");
  const ClosedPort closed;
  EXPECT_EQ(cli({"get", "--key", "k", "--timeout_ms=100", "--nodes", closed.address().to_string()})
                .exit_code,
            kExitFailed);
  ASSERT_EQ(unsetenv("RAFTKV_NODES"), 0);
}

TEST(Cli, HelpsUsersOfOtherTools) {
  EXPECT_THAT(cli({"set", "k", "v"}).err, HasSubstr("did you mean 'put'?"));
  EXPECT_THAT(cli({"lpush", "k", "v"}).err, HasSubstr("use redis-cli"));
  EXPECT_THAT(cli({"statsu"}).err, HasSubstr("'statsu' (did you mean 'status'?)"));
  EXPECT_THAT(cli({"--version"}).out, HasSubstr("raftkv-cli "));
}

TEST(CliNodes, OneThatIsFrozenIsNotWaitedFor) {
  FakeNode frozen([](const Args&) { return silence(); });
  FakeNode node([](const Args& args) { return args[0] == "RAFT.SESSION" ? text(":1") : ok(); });
  const CliRun run = cli({"put", "k", "v", "--timeout_ms=60000", "--nodes",
                          frozen.address().to_string() + "," + node.address().to_string()});
  EXPECT_EQ(run.out, "OK\n") << run.err;
  // The client would have waited for the reply to any other request.
  for (const Args& request : frozen.requests()) EXPECT_EQ(request[0], "PING");
}

TEST(Cli, TakesAKeyWithoutItsFlagAndANodeByItsName) {
  FakeNode node([](const Args&) { return bulk("v"); });
  const CliRun got = cli({"get", "k", "--nodes", node.address().to_string()});
  EXPECT_EQ(got.out, "v\n") << got.err;
  const CliRun wrong = cli({"transfer", "--to", "x2"});
  EXPECT_EQ(wrong.exit_code, kExitUsage);
  EXPECT_THAT(wrong.err, HasSubstr("a node ID such as 2 or n2"));
}

}  // namespace
}  // namespace raftkv::client
