#include <gtest/gtest.h>

#include "tests/unit/server/command/data_world.h"

namespace raftkv::test {
namespace {

std::vector<std::string> with_numbers(std::vector<std::string> words, int count) {
  for (int i = 0; i < count; ++i) words.push_back(std::to_string(i * 7919 % 100'003));
  return words;
}

TEST(Sort, TakesAsNumbersWhatRedis8AndValkey9Take) {
  const auto sorts = [](const std::string& text) {
    DataWorld world;
    world.call({"RPUSH", "l", text});
    return world.run("SORT l STORE sorted") == "1";
  };
  for (const char* text : {"+1", ".5", "-inf", "1e-320"}) EXPECT_TRUE(sorts(text)) << text;
  for (const char* text : {"", " 1", "1 ", "1e400", "1e-400"}) EXPECT_FALSE(sorts(text)) << text;
}

TEST(Sort, StoresTheSameWhateverTheOrderInWhichASetIsKept) {
  DataWorld one(0x1234);
  DataWorld two(0xdeadbeefcafe);
  for (DataWorld* world : {&one, &two}) {
    world->call(with_numbers({"SADD", "s"}, 1000));
    world->run("SORT s BY nosort STORE unordered");
    world->run("SORT s BY nosort DESC LIMIT 10 20 STORE part");
    // No member has such a key, so all members are equal.
    world->run("SORT s BY weight_* ALPHA STORE equal");
    world->run("SORT s BY weight_* STORE as_numbers");
  }
  for (const char* key : {"unordered", "part", "equal", "as_numbers"}) {
    const std::string range = std::string("LRANGE ") + key + " 0 -1";
    EXPECT_EQ(one.run(range), two.run(range)) << key;
  }
  EXPECT_EQ(one.run("LLEN unordered"), "1000");
}

TEST(Sort, WithoutAnOrderTakesARangeFromEitherEnd) {
  DataWorld world;
  world.run("RPUSH l a b c d e");
  world.run("ZADD z 1 a 2 b 3 c 4 d 5 e");
  for (const std::string sort : {"SORT l BY nosort ", "SORT z BY nosort "}) {
    EXPECT_EQ(world.run(sort + "LIMIT 1 2"), "['b', 'c']");
    EXPECT_EQ(world.run(sort + "DESC LIMIT 1 2"), "['d', 'c']");
    EXPECT_EQ(world.run(sort + "DESC LIMIT 3 9"), "['b', 'a']");
    EXPECT_EQ(world.run(sort + "LIMIT 5 1"), "[]");
  }
}

// Comparing the texts again for each pair would keep all replicas busy for hours.
TEST(Sort, ComparesLongTextsOnceHoweverManyElementsShareThem) {
  DataWorld world;
  const std::string text(20'000'000, 'x');
  world.call({"SET", "text_a", text + "a"});
  world.call({"SET", "text_b", text + "b"});
  std::vector<std::string> words = {"RPUSH", "l"};
  for (int i = 0; i < 50'000; ++i) words.emplace_back(i % 2 == 0 ? "b" : "a");
  world.call(words);
  EXPECT_EQ(world.run("SORT l BY text_* ALPHA STORE d"), "50000");
  EXPECT_EQ(world.run("LRANGE d 24999 25000"), "['a', 'b']");
}

TEST(Sort, RefusesWhatAShortCallCouldMakeEndless) {
  DataWorld world;
  world.call(with_numbers({"RPUSH", "l"}, 100'000));
  std::vector<std::string> words = {"SORT", "l"};
  for (int i = 0; i < 1000; ++i) words.insert(words.end(), {"GET", "#"});
  EXPECT_EQ(world.call(words), "-ERR SORT would return too many values");
  world.call({"SET", "text", std::string(1'000'000, 'x')});
  EXPECT_EQ(world.run("SORT l GET tex*t STORE d"), "100000");  // no such keys exist
  std::vector<std::string> same = {"RPUSH", "same"};
  same.resize(1002, "t");
  world.call(same);
  EXPECT_EQ(world.run("SORT same ALPHA GET tex* STORE d"),
            "-ERR SORT would store more than 512 MiB");
}

TEST(Sort, RefusesToReturnCopiesWithoutEnd) {
  DataWorld world;
  world.call({"HSET", "h", "f", std::string(1'000'000, 'x')});
  std::vector<std::string> words = {"RPUSH", "l"};
  words.resize(1002);
  world.call(words);
  EXPECT_EQ(world.run("SORT l BY nosort GET h*->f"),
            "-ERR SORT would copy more than 128 MiB into the reply");
  EXPECT_EQ(world.run("SORT l BY nosort LIMIT 0 2 GET no*->f"), "[nil, nil]");
}

// Making and looking up so many long names would keep all replicas busy for minutes.
TEST(Sort, RefusesLongPatternsForManyElements) {
  DataWorld world;
  world.call(with_numbers({"RPUSH", "l"}, 100'000));
  const std::string pattern = std::string(100'000, 'x') + "*";
  for (const std::vector<std::string>& words : std::vector<std::vector<std::string>>{
           {"SORT", "l", "BY", pattern}, {"SORT", "l", "GET", pattern, "STORE", "d"}}) {
    EXPECT_EQ(world.call(words), "-ERR SORT patterns would expand to more than 2 GiB of key names");
  }
  EXPECT_EQ(world.call({"SORT", "l", "LIMIT", "0", "1", "GET", pattern}), "[nil]");
}

}  // namespace
}  // namespace raftkv::test
