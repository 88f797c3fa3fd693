// The memory that SORT and GEOSEARCHSTORE need for their results. The leader must know it before
// the command enters the log. (twins_test.cc covers all writes, but only with small values.)

#include "server/command/growth.h"

#include "tests/unit/server/command/data_world.h"

namespace raftkv::test {
namespace {

class StoredValue : public testing::TestWithParam<const char*> {};

TEST_P(StoredValue, TakesNoMoreThanWasCounted) {
  DataWorld world;
  const auto add = [&](std::vector<std::string> words, int first, bool scored) {
    for (int i = first; i < first + 50'000; ++i) {
      if (scored) words.push_back(std::to_string(i));
      words.push_back(std::to_string(i * 11));
    }
    world.call(words);
  };
  add({"SADD", "s1"}, 0, false);
  add({"ZADD", "z"}, 20'000, true);
  add({"RPUSH", "l"}, 0, false);
  const std::vector<std::string> words = split_words(GetParam());
  const std::vector<std::string_view> args(words.begin(), words.end());
  const auto* spec = server::CommandTable::instance().resolve(args);
  const size_t counted = server::growth_of(*spec, args, 100, {.databases = world.databases}).bytes;
  const size_t before = world.keyspace.live_memory();
  ASSERT_NE(world.call(words), "0");
  EXPECT_LE(world.keyspace.live_memory(), before + counted);
}

INSTANTIATE_TEST_SUITE_P(All, StoredValue,
                         testing::Values("SORT s1 STORE d", "SORT z ALPHA STORE d",
                                         "SORT l GET # GET # STORE d",
                                         "GEOSEARCHSTORE d z FROMLONLAT 0 0 BYRADIUS 30000 km",
                                         "GEORADIUS z 0 0 30000 km STORE d"));

}  // namespace
}  // namespace raftkv::test
