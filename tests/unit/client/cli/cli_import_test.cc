// raftkv-cli import, with fake nodes.
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <unistd.h>

#include <cstdio>
#include <fstream>
#include <map>
#include <nlohmann/json.hpp>

#include "storage/snapshot/rdb/rdb_reader.h"
#include "tests/support/fake_node.h"
#include "tests/unit/client/cli/cli_harness.h"

namespace raftkv::client {
namespace {

using namespace std::string_literals;  // NOLINT(google-build-using-namespace): bytes with zeros
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using Json = nlohmann::json;

// The file has version 9, and no checksum was computed for it.
class CliImport : public ::testing::Test {
 protected:
  void SetUp() override {
    char name[] = "/tmp/raftkv-import-test-XXXXXX";
    const int fd = mkstemp(name);
    ASSERT_GE(fd, 0);
    close(fd);
    path_ = name;
  }
  void TearDown() override { (void)std::remove(path_.c_str()); }

  void write(const std::string& records) {
    std::ofstream(path_, std::ios::binary)
        << "REDIS0009" << records << "\xff" << std::string(8, '\0');
  }
  static std::string key(const std::string& name, const std::string& value) {
    return "\0"s + static_cast<char>(name.size()) + name + static_cast<char>(value.size()) + value;
  }
  CliRun import(const auto& node, std::vector<std::string> more = {}) {
    std::vector<std::string> args = {
        "import",       path_, "--nodes",      node.address().to_string(),
        "--timeout_ms", "500", "--patience_s", "1"};
    args.insert(args.end(), more.begin(), more.end());
    return cli(args);
  }

  std::string path_;
};

TEST_F(CliImport, WarnsThatTheBaseOfAnAppendOnlyFileLacksLaterWrites) {
  FakeNode node([](const Args&) { return ok(); });
  for (const char is_base : {'\0', '\1'}) {
    write("\xfa\x08"s + "aof-base\xc0" + is_base + key("a", "1"));
    const CliRun run = import(node);
    EXPECT_EQ(run.exit_code, kExitOk);
    EXPECT_EQ(run.err.contains(".incr.aof"), is_base == '\1') << run.err;
  }
}

TEST_F(CliImport, SendsEachKeyWithItsTtlAndSumsUp) {
  write(key("a", "1") + "\xfc\x00\xd8\xc3,\xbb\x03\x00\x00"s + key("b", "two") +
        "\xfd\x01\x00\x00\x00"s + key("gone", "x"));
  FakeNode node([](const Args&) { return ok(); });
  const CliRun run = import(node);
  EXPECT_EQ(run.exit_code, kExitOk) << run.err;
  EXPECT_THAT(run.out, HasSubstr("keys=3 imported=2 expired=1 existing=0"));
  EXPECT_THAT(node.requests_but_info(),
              ElementsAre(Args{"SET", "a", "1", "NX"},
                          Args{"SET", "b", "two", "PXAT", "4102444800000", "NX"}));
}

// RESTORE gets the hash in the format of DUMP.
TEST_F(CliImport, ContainersAreRestored) {
  write("\x04\x01h\x01\x01k\x01v\xfc\x00\xd8\xc3,\xbb\x03\x00\x00\x04\x01i\x01\x01k\x01w"s);
  std::string stored;
  FakeNode node([&](const Args& args) {
    if (args[0] == "PEXPIRETIME") return text(":-1");
    if (args[0] == "DUMP") return bulk(stored);
    if (args[1] != "h") return ok();
    stored = args[3];
    return text("-BUSYKEY Target key name already exists.");
  });
  const CliRun run = import(node);
  EXPECT_EQ(run.exit_code, kExitOk) << run.err;
  EXPECT_THAT(run.out, HasSubstr("keys=2 imported=2 expired=0 existing=0"));
  const std::vector<Args> requests = node.requests_but_info();
  ASSERT_GE(requests.size(), 2u);
  EXPECT_THAT(requests[0], ElementsAre("RESTORE", "h", "0", stored, "ABSTTL"));
  EXPECT_EQ(requests[1][2], "4102444800000");
}

TEST_F(CliImport, ReplaceSendsNoCondition) {
  write(key("a", "1"));
  FakeNode node([](const Args&) { return ok(); });
  const Json json = Json::parse(import(node, {"--replace", "--json"}).out);
  EXPECT_EQ(json["imported"], 1);
  EXPECT_EQ(json["ok"], true);
  EXPECT_THAT(node.requests_but_info(), ElementsAre(Args{"SET", "a", "1"}));
}

TEST_F(CliImport, AFileThatIsNotWhollyRightSendsNothing) {
  FakeNode node([](const Args&) { return ok(); });
  write(key("a", "1") + "\x07\x01q\x01x"s);
  CliRun run = import(node);
  EXPECT_EQ(run.exit_code, kExitFailed);
  EXPECT_THAT(run.err, HasSubstr("module data has a field of unknown type"));
  EXPECT_THAT(run.err, HasSubstr("Nothing was sent"));
  std::ofstream(path_) << "REDIS0009";
  EXPECT_THAT(import(node).err, HasSubstr("unexpected end of file"));
  run = cli({"import", "/no/such/file"});
  EXPECT_EQ(run.exit_code, kExitFailed);
  EXPECT_THAT(run.err, HasSubstr("could not read /no/such/file: No such file"));
  EXPECT_THAT(cli({"import", "/tmp"}).err, HasSubstr("use 'raftkv-cli restore'"));
  EXPECT_THAT(cli({"import", "/dev/null"}).err, HasSubstr("pipes are not supported"));
  EXPECT_THAT(node.requests_but_info(), IsEmpty());
  EXPECT_EQ(cli({"import"}).exit_code, kExitUsage);
}

TEST_F(CliImport, KeysGoToTheDatabasesThatTheyWereIn) {
  write(key("a", "1") + "\xfe\x02"s + key("b", "2") + "\xfe\x00"s + key("c", "3"));
  FakeNode node([](const Args&) { return ok(); });
  const CliRun run = import(node);
  EXPECT_EQ(run.exit_code, kExitOk) << run.err;
  EXPECT_THAT(run.out, HasSubstr("keys=3 imported=3"));
  // The first SELECT only checks that there is such a database.
  EXPECT_THAT(
      node.requests_but_info(),
      ElementsAre(Args{"SELECT", "2"}, Args{"SET", "a", "1", "NX"}, Args{"SET", "c", "3", "NX"},
                  Args{"SELECT", "2"}, Args{"SET", "b", "2", "NX"}));
}

TEST_F(CliImport, ADatabaseThatTheClusterDoesNotHaveEndsIt) {
  write("\xfe\x14"s + key("b", "2"));
  FakeNode node([](const Args& args) {
    return args[0] == "SELECT" ? text("-ERR DB index is out of range") : ok();
  });
  const CliRun run = import(node);
  EXPECT_EQ(run.exit_code, kExitFailed);
  EXPECT_THAT(run.err, HasSubstr("database 20: ERR DB index is out of range"));
  EXPECT_THAT(node.requests_but_info(), ElementsAre(Args{"SELECT", "20"}));
}

TEST_F(CliImport, UnsupportedDataIsCountedAndCanBeLeftOut) {
  FakeNode node([](const Args&) { return ok(); });
  // Two keys of a module, of which the first has a field of each kind, and other data of the
  // module.
  write(key("a", "1") +
        "\x07\x01q\x01\x01\x05\x02\x06\x03"
        "1234\x04"
        "12345678\x05\x02no\x00"s +
        "\x07\x01r\x01\x00"s + "\xf7\x01\x02\x01\x05\x01x\x00"s + key("b", "2"));
  const CliRun refused = import(node);
  EXPECT_EQ(refused.exit_code, kExitFailed);
  EXPECT_THAT(refused.err,
              HasSubstr("2 keys from module AAAAAAAAA ('q', 'r'), data from module AAAAAAAAA. "
                        "Use --skip_unsupported"));
  EXPECT_THAT(node.requests_but_info(), IsEmpty());
  const CliRun run = import(node, {"--skip_unsupported"});
  EXPECT_EQ(run.exit_code, kExitOk) << run.err;
  EXPECT_THAT(run.err, HasSubstr("skipped: "));
  EXPECT_THAT(node.requests_but_info(),
              ElementsAre(Args{"SET", "a", "1", "NX"}, Args{"SET", "b", "2", "NX"}));
}

TEST_F(CliImport, OnlyTheFirstKeysThatAreLeftOutAreNamed) {
  FakeNode node([](const Args&) { return ok(); });
  std::string arrays = "\xfe\x02";
  for (char name = 'a'; name <= 'z'; ++name) arrays += {28, 1, name, 0, 0};
  write(arrays);
  const std::string error = import(node).err;
  EXPECT_THAT(error, HasSubstr("26 keys of type array ('a' in database 2, 'b' in"));
  EXPECT_THAT(error, HasSubstr("'j' in database 2, ...)."));
}

TEST_F(CliImport, LibrariesOfFunctionsAreLoaded) {
  write(
      "\xf5\x0fsame name=xsame"
      "\xf5\x11other name=xother"
      "\xf5\x03new"s +
      key("a", "1"));
  FakeNode node([](const Args& args) {
    if (args[0] != "FUNCTION" || args[2] == "new") return ok();
    if (args[1] == "LOAD") return text("-ERR refused");
    return text("*1\r\n*2\r\n$12\r\nlibrary_code\r\n$15\r\nsame name=xsame");
  });
  const CliRun run = import(node);
  EXPECT_EQ(run.exit_code, kExitFailed);
  EXPECT_THAT(run.out, HasSubstr("keys=1 imported=1 expired=0 existing=0 libraries=2"));
  EXPECT_THAT(run.err, HasSubstr("already in the cluster with different code ('xother')"));
  EXPECT_EQ(node.requests_but_info()[1], (Args{"FUNCTION", "LOAD", "same name=xsame"}));
  EXPECT_EQ(node.requests_but_info()[2],
            (Args{"FUNCTION", "LIST", "LIBRARYNAME", "xsame", "WITHCODE"}));
}

TEST_F(CliImport, ARefusedLibraryIsNamedAndCanBeLeftOut) {
  write("\xf5\x11#!lua name=slow\nx"s + key("a", "1"));
  FakeNode node([](const Args& args) {
    if (args[0] != "FUNCTION") return ok();
    return text(args[1] == "LOAD" ? "-ERR FUNCTION LOAD timeout" : "*0");
  });
  const CliRun refused = import(node);
  EXPECT_EQ(refused.exit_code, kExitFailed);
  EXPECT_THAT(refused.err, HasSubstr("library 'slow' was rejected"));
  EXPECT_EQ(node.requests_but_info().at(0), (Args{"SET", "a", "1", "NX"}));
  const CliRun skipped = import(node, {"--skip_unsupported"});
  EXPECT_EQ(skipped.exit_code, kExitOk) << skipped.err;
  EXPECT_THAT(skipped.err, HasSubstr("skipped: library 'slow'"));
  EXPECT_THAT(skipped.out, HasSubstr("imported=1"));
}

TEST_F(CliImport, AConflictIsNamedWithItsDatabase) {
  write(key("s", "1") + "\xfe\x03"s + key("s", "1"));
  FakeNode node([](const Args& args) {
    if (args[0] == "SET") return text("$-1");
    if (args[0] == "GET") return bulk("2");
    return args[0] == "PEXPIRETIME" ? text(":-1") : ok();
  });
  EXPECT_THAT(import(node).err, HasSubstr("('s', 's' in database 3)"));
}

TEST_F(CliImport, KeysThatAreThereWithAnotherValueAreNamed) {
  write(key("mine", "1") + key("same", "2") + key("other", "3") + key("list", "4"));
  FakeNode node([](const Args& args) {
    if (args[0] == "SET") return args[1] == "mine" ? ok() : text("$-1");
    if (args[0] == "PEXPIRETIME") return text(":-1");
    if (args[1] == "list") return text("-WRONGTYPE no string");
    return bulk("2");
  });
  const CliRun run = import(node);
  EXPECT_EQ(run.exit_code, kExitFailed);
  EXPECT_THAT(run.out, HasSubstr("imported=2 expired=0 existing=2"));
  EXPECT_THAT(run.err, HasSubstr("('other', 'list')"));
}

TEST_F(CliImport, ARetryAfterALostReplyIsNotAConflict) {
  write(key("a", "1") + key("b", "2"));
  std::map<std::string, std::string> stored;
  bool lost = false;
  FakeNode node([&](const Args& args) {
    if (args[0] == "INFO") return bulk("");
    if (args[0] == "PEXPIRETIME") return text(":-1");
    if (args[0] == "GET") return bulk(stored[args[1]]);
    if (!stored.emplace(args[1], args[2]).second) return text("$-1");
    if (args[1] == "b" && !lost) {
      lost = true;
      return hang_up();
    }
    return ok();
  });
  const CliRun run = import(node);
  EXPECT_EQ(run.exit_code, kExitOk) << run.err;
  EXPECT_TRUE(lost);
  EXPECT_THAT(run.out, HasSubstr("imported=2"));
}

TEST_F(CliImport, AChangeOfLeadersIsSurvived) {
  std::string records;
  for (int i = 0; i < 100; ++i) records += key("k" + std::to_string(i), "v");
  write(records);
  FakeNode second([](const Args&) { return ok(); });
  int served = 0;
  FakeNode first([&](const Args&) {
    return ++served <= 30 ? ok()
           : served < 35  ? text("-CLUSTERDOWN no leader")
                          : moved_to(second.address());
  });
  const CliRun run = import(first, {"--pipeline", "7"});
  EXPECT_EQ(run.exit_code, kExitOk) << run.err;
  EXPECT_THAT(run.out, HasSubstr("imported=100"));
}

TEST_F(CliImport, TimesOutAndSaysWhatHappened) {
  write(key("a", "1"));
  // A node that refuses the write may be late with its last refusal, and that outcome is unknown.
  CliRun run = import(ClosedPort());
  EXPECT_EQ(run.exit_code, kExitFailed);
  EXPECT_THAT(run.err, HasSubstr("no node is reachable"));
  FakeNode silent([](const Args& args) { return args[0] == "INFO" ? ok() : hang_up(); });
  run = import(silent);
  EXPECT_EQ(run.exit_code, kExitUnknown);
  EXPECT_THAT(run.err, HasSubstr("may or may not have been written"));
  EXPECT_THAT(run.err, HasSubstr("It is safe to run the import again"));
  FakeNode full([](const Args&) { return text("-OOM memory"); });
  run = import(full, {"--json"});
  EXPECT_EQ(run.exit_code, kExitFailed);
  EXPECT_EQ(Json::parse(run.out)["error"], "OOM memory");
}

}  // namespace
}  // namespace raftkv::client
