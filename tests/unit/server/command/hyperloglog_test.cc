#include <gtest/gtest.h>

#include <random>

#include "tests/unit/server/command/data_world.h"

namespace raftkv::test {
namespace {

std::string value_of(DataWorld& world, const std::string& key) {
  return world.call({"GET", key});
}

TEST(Pfcount, LeavesTheValueAsItIs) {
  DataWorld world;
  world.run("PFADD k a b c");
  const std::string before = value_of(world, "k");
  EXPECT_EQ(world.run("PFCOUNT k"), "3");
  EXPECT_EQ(value_of(world, "k"), before);
}

TEST(Pfcount, FollowsEachChangeAndAgreesWithAMergeInBothEncodings) {
  DataWorld world;
  for (int i = 0; i <= 4000; ++i) {
    const std::string element = std::to_string(i);
    world.call({"PFADD", "all", element});
    world.call({"PFADD", i % 2 == 0 ? "even" : "odd", element});
    ASSERT_EQ(world.call({"PFADD", "all", element}), "0");
    if (i % 100 != 0) continue;
    ASSERT_EQ(world.run("PFCOUNT all"), world.run("PFCOUNT even odd"));
    ASSERT_NEAR(std::stoi(world.run("PFCOUNT all")), i + 1, i / 30);
    world.run("PFMERGE merged even odd");
    ASSERT_EQ(world.run("PFCOUNT merged"), world.run("PFCOUNT all"));
  }
  EXPECT_EQ(world.run("PFDEBUG ENCODING merged"), "dense");
  EXPECT_EQ(value_of(world, "merged"), value_of(world, "all"));
}

// SET can store any bytes at a key that these commands use.
TEST(HyperLogLog, AnswersWhateverItsBytesAre) {
  DataWorld world;
  std::mt19937_64 random(1);
  std::vector<std::string> many = {"PFADD", "dense"};
  for (int i = 0; i < 5000; ++i) many.push_back(std::to_string(i));
  world.call(many);
  world.run("PFADD sparse a b c d e f g h i j k l m n");
  std::vector<std::string> good;
  for (const char* key : {"sparse", "dense"}) {
    const std::string quoted = value_of(world, key);
    good.push_back(quoted.substr(1, quoted.size() - 2));
  }
  int damaged = 0;
  for (int round = 0; round < 20'000; ++round) {
    std::string bytes = good[random() % 10 == 0];
    for (uint64_t changes = 1 + random() % 3; changes > 0; --changes) {
      const size_t at = 4 + random() % (bytes.size() - 4);
      if (random() % 4 == 0 && bytes.size() < 1000) {
        bytes.resize(std::max<size_t>(at, 5));
      } else if (random() % 4 == 0) {
        bytes.insert(at, 1 + random() % 5, static_cast<char>(random()));
      } else {
        bytes[at] = static_cast<char>(random());
      }
    }
    world.call({"SET", "k", bytes});
    const std::vector<std::vector<std::string>> calls = {{"PFCOUNT", "k"},
                                                         {"PFCOUNT", "k", "sparse"},
                                                         {"PFADD", "k", std::to_string(round)},
                                                         {"PFMERGE", "m", "k"},
                                                         {"PFMERGE", "k", "sparse"},
                                                         {"PFDEBUG", "DECODE", "k"},
                                                         {"PFDEBUG", "TODENSE", "k"}};
    const std::string reply = world.call(calls[random() % calls.size()]);
    ASSERT_NE(reply, "malformed");
    if (reply.starts_with("-INVALIDOBJ") || reply.starts_with("-WRONGTYPE")) {
      ++damaged;
      ASSERT_EQ(value_of(world, "k"), "'" + bytes + "'");
    }
  }
  EXPECT_GT(damaged, 1000);
}

}  // namespace
}  // namespace raftkv::test
