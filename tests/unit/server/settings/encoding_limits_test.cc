// Redis's limits for small containers. They are returned as they were set, under both of their
// names.
#include "server/settings/encoding_limits.h"

#include <gtest/gtest.h>

#include <map>

namespace raftkv::server {
namespace {

std::map<std::string, std::string> shown(const EncodingLimits& limits) {
  std::vector<Setting> settings;
  limits.add_to(settings);
  std::map<std::string, std::string> values;
  for (const Setting& setting : settings) {
    EXPECT_TRUE(setting.writable) << setting.name;
    EXPECT_TRUE(EncodingLimits::has(setting.name)) << setting.name;
    values[setting.name] = setting.value;
  }
  return values;
}

TEST(EncodingLimits, BeginWithTheDefaultsOfRedis) {
  const auto values = shown(EncodingLimits());
  EXPECT_EQ(values.at("hash-max-listpack-entries"), "512");
  EXPECT_EQ(values.at("zset-max-ziplist-value"), "64");
  EXPECT_EQ(values.at("list-max-listpack-size"), "-2");
  EXPECT_FALSE(EncodingLimits::has(""));
  EXPECT_FALSE(EncodingLimits::has("maxmemory"));
}

TEST(EncodingLimits, ShowWhatWasSetUnderBothNames) {
  EncodingLimits limits;
  EXPECT_TRUE(limits.change("hash-max-ziplist-value", "1kb"));
  EXPECT_TRUE(limits.change("list-max-listpack-size", "-99"));
  const auto values = shown(limits);
  EXPECT_EQ(values.at("hash-max-listpack-value"), "1024");
  EXPECT_EQ(values.at("hash-max-ziplist-value"), "1024");
  EXPECT_EQ(values.at("list-max-ziplist-size"), "-99");
}

// The errors are those of redis-server 7.0.15.
TEST(EncodingLimits, RefuseWhatIsNoLimit) {
  EncodingLimits limits;
  EXPECT_EQ(limits.change("hash-max-listpack-entries", "-1").error(),
            "argument must be between 0 and 9223372036854775807 inclusive");
  EXPECT_EQ(limits.change("hash-max-listpack-entries", "1kb").error(),
            "argument couldn't be parsed into an integer");
  EXPECT_EQ(limits.change("hash-max-listpack-value", "-1").error(),
            "argument must be a memory value");
  EXPECT_EQ(shown(limits), shown(EncodingLimits()));
}

}  // namespace
}  // namespace raftkv::server
