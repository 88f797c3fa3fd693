// raftkv-cli import --from, with sources that a stock Redis 7.0 can't play.
// tests/integration/operations/tools_test.py has the others.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstdlib>
#include <map>

#include "storage/snapshot/rdb_payload.h"
#include "tests/support/fake_node.h"
#include "tests/unit/client/cli/cli_harness.h"

namespace raftkv::client {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

// The source is a Redis 6 with the keys a and b. Its clock shows the year 2100.
class CliLiveImport : public ::testing::Test {
 protected:
  static std::string dumped(std::string_view text) {
    return storage::dump_value(data::Version(text)).str();
  }
  static Answer executed(const Answer& dump, int ttl_ms) {
    return {.bytes = "*3\r\n" + dump.bytes + ":" + std::to_string(ttl_ms) + "\r\n*2\r\n" +
                     bulk("4102444800").bytes + bulk("7000").bytes};
  }

  CliRun import(Args args = {}) {
    FakeNode source([this](const Args& request) {
      return answers_.contains(request[0]) ? answers_[request[0]] : text("+QUEUED");
    });
    args.insert(args.begin(), {"import", "--from", source.address().to_string(), "--nodes",
                               node_.address().to_string()});
    CliRun run;
    run.exit_code = run_cli(args, {.out = [&run](std::string_view more) { run.out += more; },
                                   .err = [&run](std::string_view more) { run.err += more; },
                                   .err_is_terminal = true});
    asked_ = source.requests();
    return run;
  }

  std::map<std::string, Answer> answers_ = {
      {"INFO", bulk("redis_version:6.2.14\r\n# Keyspace\r\ndb0:keys=2\r\n")},
      {"SCAN", text("*2\r\n$1\r\n0\r\n*2\r\n$1\r\na\r\n$1\r\nb")},
      {"MEMORY", text("-ERR unknown command")},
      {"EXEC", executed(bulk(dumped("v")), 500)}};
  FakeNode node_{[](const Args&) { return ok(); }};
  std::vector<Args> asked_;
};

TEST_F(CliLiveImport, AnOlderRedisGivesDeadlinesByItsOwnClock) {
  const CliRun run = import();
  EXPECT_EQ(run.exit_code, kExitOk) << run.err;
  EXPECT_THAT(run.err, HasSubstr("\r2 of 2 keys"));
  EXPECT_THAT(asked_, ::testing::Contains(Args{"PTTL", "a"}));
  EXPECT_THAT(node_.requests_but_info(),
              ElementsAre(Args{"SET", "a", "v", "PXAT", "4102444800507", "NX"},
                          Args{"SET", "b", "v", "PXAT", "4102444800507", "NX"}));
}

TEST_F(CliLiveImport, ADeadlineOfAnOlderRedisMayDifferALittleFromThatOfAnEarlierImport) {
  node_.answer_with([](const Args& args) {
    if (args[0] == "PEXPIRETIME") return text(args[1] == "a" ? ":4102444800506" : ":4102444809000");
    return args[0] == "GET" ? bulk("v") : text("$-1");
  });
  EXPECT_THAT(import().out, HasSubstr("imported=1 expired=0 existing=1"));
}

TEST_F(CliLiveImport, AKeyThatIsDeletedAfterTheScanIsLeftOut) {
  answers_["EXEC"] = executed(text("$-1"), -2);
  EXPECT_THAT(import().out, HasSubstr("keys=2 imported=0 expired=2"));
  EXPECT_THAT(node_.requests_but_info(), IsEmpty());
}

TEST_F(CliLiveImport, ALargeKeyIsHandledBeforeTheNextOneIsDumped) {
  answers_["MEMORY"] = text(":5000000");
  answers_["EXEC"] = executed(bulk("ends the import"), -1);
  EXPECT_THAT(import().err, HasSubstr("the key 'a' in database 0 can't be imported"));
  EXPECT_THAT(asked_, ::testing::Not(::testing::Contains(Args{"DUMP", "b"})));
}

TEST_F(CliLiveImport, OnlyKeysThatAreKnownToBeUnsupportedCanBeSkipped) {
  const auto dump_all_as = [&](std::string payload) {
    storage::append_footer(payload);
    answers_["EXEC"] = executed(bulk(payload), -1);
  };
  dump_all_as({7, 1, 0});  // a value of a module, without fields
  EXPECT_THAT(import().err,
              HasSubstr("the key 'a' in database 0 can't be imported: RaftKV can't hold keys of "
                        "the module AAAAAAAAA. --skip-unsupported leaves it out"));
  EXPECT_THAT(import({"--skip-unsupported"}).err,
              HasSubstr("left out: 2 keys of the module AAAAAAAAA ('a', 'b')"));

  dump_all_as({99, 0});
  EXPECT_THAT(import({"--skip-unsupported"}).err,
              HasSubstr("the type 0x63 of RDB version 10 is not known"));
  EXPECT_THAT(node_.requests_but_info(), IsEmpty());
}

TEST_F(CliLiveImport, TheSourceDoesNotGetThePasswordOfTheCluster) {
  setenv("RAFTKV_PASSWORD", "of the cluster", 1);
  import();
  unsetenv("RAFTKV_PASSWORD");
  Connection::use_password("");
  EXPECT_EQ(node_.requests_but_info().at(0), (Args{"AUTH", "of the cluster"}));
  EXPECT_EQ(asked_.at(0), Args{"INFO"});
}

TEST_F(CliLiveImport, AnErrorOfTheSourceEndsTheImport) {
  for (const std::string command : {"EXEC", "SCAN", "INFO"}) {
    for (const Answer& answer : {hang_up(), ok(), text("-BUSY")}) {
      answers_[command] = answer;
      const CliRun run = import();
      EXPECT_EQ(run.exit_code, kExitFailed) << command;
      EXPECT_THAT(run.err, HasSubstr("the source 127.0.0.1:"));
    }
  }
  const ClosedPort closed;
  EXPECT_THAT(cli({"import", "--from", closed.address().to_string()}).err,
              HasSubstr("cannot connect to the source"));
}

TEST_F(CliLiveImport, WrongFlagsAreRefused) {
  EXPECT_EQ(import({"dump.rdb"}).exit_code, kExitUsage);
  EXPECT_EQ(import({"--from_password_file", "/no/such/file"}).exit_code, kExitUsage);
  EXPECT_EQ(cli({"import", "--from", "no port"}).exit_code, kExitUsage);
}

}  // namespace
}  // namespace raftkv::client
