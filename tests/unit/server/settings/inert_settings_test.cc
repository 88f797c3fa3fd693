// Redis's limits for small containers. They are returned as they were set, under both of their
// names.
#include "server/settings/inert_settings.h"

#include <gtest/gtest.h>

#include <map>

namespace raftkv::server {
namespace {

std::map<std::string, std::string> shown(const InertSettings& limits) {
  std::vector<Setting> settings;
  limits.add_to(settings);
  std::map<std::string, std::string> values;
  for (const Setting& setting : settings) {
    EXPECT_TRUE(setting.writable) << setting.name;
    EXPECT_TRUE(InertSettings::has(setting.name)) << setting.name;
    values[setting.name] = setting.value;
  }
  return values;
}

TEST(InertSettings, BeginWithTheDefaultsOfRedis) {
  const auto values = shown(InertSettings());
  EXPECT_EQ(values.at("hash-max-listpack-entries"), "512");
  EXPECT_EQ(values.at("zset-max-ziplist-value"), "64");
  EXPECT_EQ(values.at("list-max-listpack-size"), "-2");
  EXPECT_FALSE(InertSettings::has(""));
  EXPECT_FALSE(InertSettings::has("maxmemory"));
}

TEST(InertSettings, ShowWhatWasSetUnderBothNames) {
  InertSettings limits;
  EXPECT_TRUE(limits.change("hash-max-ziplist-value", "1kb"));
  EXPECT_TRUE(limits.change("list-max-listpack-size", "-99"));
  const auto values = shown(limits);
  EXPECT_EQ(values.at("hash-max-listpack-value"), "1024");
  EXPECT_EQ(values.at("hash-max-ziplist-value"), "1024");
  EXPECT_EQ(values.at("list-max-ziplist-size"), "-99");
}

// The errors are those of redis-server 7.0.15.
TEST(InertSettings, RefuseInvalidLimits) {
  InertSettings limits;
  EXPECT_EQ(limits.change("hash-max-listpack-entries", "-1").error().text,
            "argument must be between 0 and 9223372036854775807 inclusive");
  EXPECT_EQ(limits.change("hash-max-listpack-entries", "1kb").error().text,
            "argument couldn't be parsed into an integer");
  EXPECT_EQ(limits.change("hash-max-listpack-value", "-1").error().text,
            "argument must be a memory value");
  EXPECT_EQ(shown(limits), shown(InertSettings()));
}

}  // namespace
}  // namespace raftkv::server
