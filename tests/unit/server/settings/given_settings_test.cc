#include "server/settings/given_settings.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <string>
#include <vector>

#include "base/text/closest_word.h"
#include "server/settings/config.h"

namespace raftkv::server {
namespace {

using ::testing::ElementsAre;
using ::testing::EndsWith;
using ::testing::HasSubstr;
using ::testing::Not;
using ::testing::StartsWith;

class GivenSettingsTest : public ::testing::Test {
 protected:
  std::string write(const std::string& text) {
    std::ofstream(path_, std::ios::trunc) << text;
    return "--config=" + path_;
  }
  static std::string error_of(const std::vector<std::string>& arguments) {
    const auto given = GivenSettings::read(arguments);
    return given ? "" : given.error().text;
  }
  std::string error_in(const std::string& text) {
    const std::string error = error_of({write(text)});
    EXPECT_THAT(error, StartsWith(path_ + ":"));
    return error.substr(std::min(error.size(), path_.size() + 1));
  }
  static std::string text(const GivenSettings& given, std::string_view name) {
    return given.text(*find_setting(name));
  }
  void TearDown() override { std::filesystem::remove(path_); }

  std::string path_ = ::testing::TempDir() + "given_settings.conf";
};

TEST_F(GivenSettingsTest, TheFileSetsWhatTheCommandLineDoesNot) {
  const std::string file = write(
      "# a node\r\n\n  maxclients = 77   # few\n\tmax_entry_bytes=64MiB\ndata_dir = /srv/a#b\n"
      "protected_mode = no\ntimeout = 5");
  const auto given = GivenSettings::read({"--timeout", "9", file});
  ASSERT_TRUE(given) << given.error();
  EXPECT_EQ(text(*given, "maxclients"), "77");
  EXPECT_EQ(text(*given, "data_dir"), "/srv/a#b");
  EXPECT_EQ(text(*given, "timeout"), "9");
  EXPECT_EQ(text(*given, "databases"), "16");
  const auto config = make_config(*given);
  ASSERT_TRUE(config) << config.error().text;
  EXPECT_EQ(config->replica.command_bytes_max, size_t{64} << 20);
  EXPECT_FALSE(config->clients.protected_mode);
}

// A heading is lost if the setting at which it begins is renamed.
TEST_F(GivenSettingsTest, HelpHasAllGroupsAndNoMarkup) {
  const std::string help = GivenSettings::help();
  size_t headings = 0;
  for (size_t at = 0; (at = help.find(":\n  --", at + 1)) != std::string::npos;) ++headings;
  EXPECT_EQ(headings, 15u);
  EXPECT_EQ(help.find('`'), std::string::npos);
  EXPECT_EQ(help.find("]("), std::string::npos);
}

TEST_F(GivenSettingsTest, HelpDescribesADefaultThatDependsOnOtherSettings) {
  EXPECT_THAT(GivenSettings::help(), HasSubstr("127.0.0.1:7001."));
}

TEST_F(GivenSettingsTest, WhatIsNotUnderstoodIsNamedWithItsLine) {
  EXPECT_EQ(error_in("\nmaxclient = 5\n"),
            "2: unknown setting 'maxclient'; did you mean maxclients?");
  EXPECT_EQ(error_in("maxclients 5"), "1: invalid syntax: expected 'name = value'");
  EXPECT_EQ(error_in("requirepass c2VjcmV0=="), "1: invalid syntax: expected 'name = value'");
  EXPECT_EQ(error_in("timeout=5\n#\ntimeout=6"), "3: timeout is already set on line 1");
  EXPECT_EQ(error_in("timeout = soon"),
            "1: timeout = soon: expected an integer from 0 to 2147483647");
  EXPECT_EQ(error_in("timeout = "), "1: timeout = : expected an integer from 0 to 2147483647");
  EXPECT_THAT(error_in("max_entry_bytes = 64 apples"),
              HasSubstr("expected a size in bytes, such as"));
  EXPECT_THAT(error_in("protected_mode = perhaps"), HasSubstr("expected true or false"));
  // A flag that is only for one start, a flag of a library, and the flag that names this file.
  EXPECT_THAT(error_in("force_new_cluster = true"), HasSubstr("unknown setting"));
  EXPECT_THAT(error_in("v = 1"), HasSubstr("unknown setting"));
  EXPECT_THAT(error_in("config = other"), HasSubstr("unknown setting"));
  EXPECT_EQ(error_of({"--config=/no/such/file"}),
            "--config=/no/such/file: No such file or directory");
  EXPECT_EQ(error_of({"--config=/"}), "--config=/: Is a directory");
}

TEST_F(GivenSettingsTest, APasswordMayStandInTheFileAndIsNeverShown) {
  const auto config = make_config(*GivenSettings::read({write("requirepass = hunter#2  # ours")}));
  ASSERT_TRUE(config);
  EXPECT_EQ(config->requirepass, "hunter#2");
  const SettingSpec& spec = *find_setting("requirepass");
  EXPECT_EQ(setting_text(spec, current_value(spec, *config)), "(not shown)");
  EXPECT_THAT(error_of({"--requirepass=hunter2"}),
              HasSubstr("visible to all users of this machine"));
  EXPECT_THAT(error_in("requirepass = 'hunter2'"), HasSubstr("must not contain spaces or quotes"));
  for (const std::string& error :
       {error_of({"--requirepass=hunter2"}), error_in("requirepass = \"hunter2\""),
        error_in("requirepass = hunter2 hunter2")}) {
    EXPECT_THAT(error, Not(HasSubstr("hunter2")));
  }
}

TEST_F(GivenSettingsTest, AWrongCommandLineGetsASuggestion) {
  EXPECT_EQ(error_in("port = 7001"), "1: unknown setting 'port'; did you mean listen (host:port)?");
  EXPECT_THAT(error_of({"--max_client=5"}), EndsWith("did you mean maxclients?"));
  EXPECT_THAT(error_of({"--flagfile=x"}), HasSubstr("did you mean config"));
  EXPECT_THAT(error_of({"--cluster_id=x"}), EndsWith("did you mean shard_id?"));
  EXPECT_THAT(error_of({"--cluster-enabled=yes"}), HasSubstr("use --listen"));
  EXPECT_THAT(error_in("appendonly = yes"), HasSubstr("it is not needed"));
  EXPECT_THAT(error_of({path_}), HasSubstr("--config=FILE"));
  EXPECT_EQ(error_of({"--zzzzzz"}), "unknown flag --zzzzzz");
  EXPECT_EQ(error_of({"--node_id"}), "--node_id requires a value");
  EXPECT_EQ(error_of({"--timeout=x"}), "--timeout=x: expected an integer from 0 to 2147483647");
  EXPECT_THAT(error_of({"--join", "7001"}), StartsWith("unexpected argument '7001'"));
  const auto given = GivenSettings::read(
      {"--noprotected_mode", "-timeout=3", "--timeout", "4", "--join", "--logtostderr"});
  ASSERT_TRUE(given) << given.error();
  EXPECT_EQ(text(*given, "protected_mode"), "false");
  EXPECT_EQ(text(*given, "timeout"), "4");
  EXPECT_EQ(text(*given, "join"), "true");
}

TEST_F(GivenSettingsTest, AnErrorAboutAValueNamesItsLocation) {
  const auto given = GivenSettings::read({write("\ntimeout = 5\nmaxclients = 0"), "--timeout=6"});
  ASSERT_TRUE(given);
  EXPECT_EQ(given->with_location({"maxclients", "--maxclients=0 is too few"}),
            path_ + ":3: --maxclients=0 is too few");
  EXPECT_EQ(given->with_location({"timeout", "--timeout=6 is odd"}), "--timeout=6 is odd");
  EXPECT_EQ(given->with_location({"", "the disk is full"}), "the disk is full");
  const auto config = make_config(*given);
  ASSERT_FALSE(config);
  EXPECT_EQ(config.error().setting, "maxclients");
}

TEST_F(GivenSettingsTest, ReadAgainItReportsWhatHasChanged) {
  const std::string file = write("timeout = 5\nmaxclients = 6\nnode_id = 7\ndata_dir = x");
  const auto before = GivenSettings::read({file, "--node_id=1"});
  ASSERT_TRUE(before);
  write("timeout = 5\nmaxclients = 66\nnode_id = 8\nread_mode = lease");
  const auto now = before->read_again();
  ASSERT_TRUE(now);
  EXPECT_THAT(now->changed_since(*before), ElementsAre("maxclients", "read_mode", "data_dir"));
  EXPECT_EQ(text(*now, "maxclients"), "66");
}

TEST(ClosestWord, SuggestsOnlySimilarWords) {
  const std::vector<std::string> known = {"listen", "peer_listen", "timeout", "maxclients"};
  EXPECT_EQ(closest_word("lisen", known), "listen");
  EXPECT_EQ(closest_word("time", known), "timeout");
  EXPECT_EQ(closest_word("max_clients", known), "maxclients");
  EXPECT_EQ(closest_word("colour", known), "");
  EXPECT_EQ(closest_word("x", known), "");
  EXPECT_EQ(closest_word(std::string(1 << 20, 'x'), known), "");
  EXPECT_EQ(edit_distance("kitten", "sitting"), 3U);
}

}  // namespace
}  // namespace raftkv::server
