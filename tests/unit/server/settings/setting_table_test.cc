#include "server/settings/setting_table.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <map>
#include <set>
#include <string>
#include <string_view>

#include "server/settings/config.h"

namespace raftkv::server {
namespace {

using ::testing::HasSubstr;

Result<Config> config_of(std::vector<std::string> arguments) {
  auto given = GivenSettings::read(std::move(arguments));
  if (!given) return std::unexpected(given.error());
  auto config = make_config(std::move(*given));
  if (!config) return std::unexpected(config.error().text);
  return *std::move(config);
}

TEST(SettingTable, EachDefaultValueIsOneThatMayBeGiven) {
  std::set<std::string_view> names;
  for (const SettingSpec& spec : setting_table()) {
    EXPECT_TRUE(names.insert(spec.name).second) << spec.name;
    EXPECT_FALSE(spec.meaning.empty()) << spec.name;
    const auto value = parse_setting(spec, spec.default_value);
    ASSERT_TRUE(value) << spec.name;
    EXPECT_TRUE(within_limits(spec, *value)) << spec.name;
  }
}

// Values are multiplied: by the unit in which the code counts, or by a share of a limit.
TEST(SettingTable, NoValueIsSoLargeThatItsProductsOverflow) {
  const std::map<std::string_view, uint64_t> ns_of = {
      {"s", 1'000'000'000}, {"ms", 1'000'000}, {"µs", 1'000}};
  for (const SettingSpec& spec : setting_table()) {
    if (const auto unit = ns_of.find(spec.unit); unit != ns_of.end()) {
      EXPECT_LE(spec.max, INT64_MAX / unit->second) << spec.name;
    } else if (spec.unit.starts_with("bytes")) {
      EXPECT_LE(spec.max, uint64_t{1} << 50) << spec.name;
    }
  }
}

TEST(SettingTable, AValueComesBackAsItWasGiven) {
  for (const SettingSpec& spec : setting_table()) {
    Config config;
    const SettingValue value = *parse_setting(spec, spec.default_value);
    set_setting(spec, value, config);
    EXPECT_EQ(current_value(spec, config), value) << spec.name;
    EXPECT_EQ(parse_setting(spec, setting_text(spec, value)), value) << spec.name;
  }
}

TEST(SettingTable, WhatIsOutOfRangeGetsAnErrorWithTheLimits) {
  EXPECT_EQ(config_of({"--session_reply_bytes=1"}).error().text,
            "--session_reply_bytes=1 is out of range; specify a value from 1KiB to 64MiB");
  EXPECT_THAT(config_of({"--snapshot_rate_bytes=1000"}).error().text, HasSubstr("GiB, or 0"));
  EXPECT_TRUE(config_of({"--snapshot_rate_bytes=0"}));
  EXPECT_THAT(config_of({"--read_mode=psychic"}).error().text,
              HasSubstr("read_index, lease, stale"));
  EXPECT_THAT(config_of({"--maxmemory=101%"}).error().text, HasSubstr("1% to 100%"));
}

TEST(SettingTable, ALeaseIsNoLongerThanTheElectionTimeout) {
  EXPECT_TRUE(config_of({"--read_mode=lease", "--lease_ms=400"}));
  EXPECT_THAT(config_of({"--read_mode=lease", "--lease_ms=401"}).error().text,
              HasSubstr("--election_timeout_ms=400"));
}

TEST(SettingTable, ANegativeNumberGetsAnErrorWithTheLimits) {
  EXPECT_EQ(config_of({"--timeout=-1"}).error().text,
            "--timeout=-1: expected an integer from 0 to 2147483647");
}

TEST(SettingTable, ThePageHasTheNamesInConfigAndTheSettingsOfTheCluster) {
  const std::string page = settings_markdown();
  EXPECT_THAT(page, testing::ContainsRegex("### client_query_bytes\n\n[^\n]+\n\n"
                                           "Default: [^\n]+`client-query-buffer-limit`"));
  EXPECT_THAT(page,
              testing::ContainsRegex("### maxmemory-policy\n\n[^\n]+\n\nDefault: noeviction"));
}

TEST(SettingTable, SettingsThatContradictEachOtherAreRefused) {
  EXPECT_THAT(config_of({"--heartbeat_ms=200"}).error().text, HasSubstr("to at least 600"));
  EXPECT_TRUE(config_of({"--heartbeat_ms=200", "--election_timeout_ms=600"}));
  EXPECT_THAT(config_of({"--tls=allow"}).error().text, HasSubstr("--tls_cert_file"));
}

TEST(SettingTable, AClusterNameLeavesRoomForTheShardNumber) {
  const size_t longest = kClusterNameBytesMax - std::string_view("/32").size();
  EXPECT_TRUE(config_of({"--cluster_name=" + std::string(longest, 'n')}));
  EXPECT_FALSE(config_of({"--cluster_name=" + std::string(longest + 1, 'n')}));
}

TEST(SettingTable, PercentilesAreAFewNumbersUpToAHundred) {
  const std::string flag = "--latency_tracking_info_percentiles=";
  EXPECT_EQ(config_of({flag + "0.0  99.90 100"}).value().latency_percentiles, "0 99.9 100");
  std::string many;
  for (int i = 0; i < 33; ++i) many += "1 ";
  for (const char* bad : {"50 a", "101", "-1", "nan", many.c_str()}) {
    const auto config = config_of({flag + bad});
    ASSERT_FALSE(config) << bad;
    EXPECT_THAT(config.error().text, HasSubstr("up to 32 numbers from 0 to 100"));
  }
}

}  // namespace
}  // namespace raftkv::server
