// How long it takes to combine sets. All replicas have to do it.
#include <gtest/gtest.h>

#include "tests/unit/server/command/data_world.h"

namespace raftkv::test {
namespace {

// Reading the set again each time would take hours.
TEST(CombineSets, ReadsASetOnceHoweverOftenItIsNamed) {
  DataWorld world;
  std::vector<std::string> add = {"SADD", "s"};
  for (int i = 0; i < 100'000; ++i) add.push_back(std::to_string(i));
  world.call(add);
  for (const auto& [command, left] : std::vector<std::pair<std::string, std::string>>{
           {"SINTERSTORE", "100000"}, {"SUNIONSTORE", "100000"}, {"SDIFFSTORE", "0"}}) {
    std::vector<std::string> words = {command, "d"};
    words.resize(100'000, "s");
    EXPECT_EQ(world.call(words), left) << command;
  }
  std::vector<std::string> sorted = {"ZINTERSTORE", "d", "17"};
  sorted.resize(3 + 17, "s");
  EXPECT_EQ(world.call(sorted), "-ERR the same set cannot be specified more than 16 times");
}

TEST(Scores, HaveTheFewestDigitsThatReadBackInEachReply) {
  DataWorld world;
  EXPECT_EQ(world.run("ZINCRBY z 1.1 a"), "'1.1'");
  world.run("ZADD z 1e17 b");
  EXPECT_EQ(world.run("ZUNION 1 z WITHSCORES"), "['a', '1.1', 'b', '100000000000000000']");
  EXPECT_EQ(world.run("ZSCAN z 0"), "['0', ['a', '1.1', 'b', '100000000000000000']]");
}

// A sum of doubles depends on the order of its terms, and replicas must agree.
TEST(CombineSets, AUnionOfManySetsAddsTheScoresInTheirOrder) {
  DataWorld world;
  std::string keys;
  double sum = 0;
  for (int i = 1; i <= 40; ++i) {
    const std::string key = "z" + std::to_string(i);
    world.run("ZADD " + key + " 0." + std::to_string(i) + "1 all 1 " + key);
    sum += std::stod("0." + std::to_string(i) + "1");
    keys += " " + key;
  }
  EXPECT_EQ(world.run("ZUNIONSTORE d 40" + keys), "41");
  EXPECT_EQ(std::stod(world.run("ZSCORE d all").substr(1)), sum);
  EXPECT_EQ(world.run("ZRANGE d 0 2"), "['z1', 'z10', 'z11']");
}

TEST(CombineSets, SubtractsManySmallSets) {
  DataWorld world;
  for (int i = 0; i < 1000; ++i) world.run("SADD s " + std::to_string(i));
  std::vector<std::string> others;
  for (int i = 0; i < 40; ++i) {
    others.push_back("t" + std::to_string(i));
    world.run("SADD " + others.back() + " x " + std::to_string(i));
  }
  std::vector<std::string> plain = {"SDIFFSTORE", "d", "s"};
  std::vector<std::string> sorted = {"ZDIFFSTORE", "z", "41", "s"};
  for (std::vector<std::string>* words : {&plain, &sorted}) {
    words->insert(words->end(), others.begin(), others.end());
    EXPECT_EQ(world.call(*words), "960");
  }
  EXPECT_EQ(world.run("SISMEMBER d 39"), "0");
  EXPECT_EQ(world.run("ZSCORE z 40"), "'1'");
}

}  // namespace
}  // namespace raftkv::test
