#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <random>

#include "server/command/bitmap/bit_row.h"
#include "tests/unit/server/command/data_world.h"

namespace raftkv::test {
namespace {

using server::bitmap::BitRange;

bool bit_of(const std::string& row, uint64_t place) {
  return (static_cast<uint8_t>(row[place / 8]) >> (7 - place % 8) & 1) != 0;
}

TEST(BitCommands, CheckTheirArgumentsBeforeTheKey) {
  DataWorld world;
  world.run("RPUSH list a");
  for (const std::string key : {"absent", "list"}) {
    for (const std::string& call : {"BITCOUNT " + key + " a b", "BITPOS " + key + " 0 a"}) {
      EXPECT_EQ(world.run(std::string_view(call)), "-ERR value is not an integer or out of range");
    }
    EXPECT_EQ(world.call({"BITCOUNT", key, "-1", "-2", "foo"}), "-ERR syntax error");
    EXPECT_EQ(world.call({"BITPOS", key, "0", "0", "1", "foo"}), "-ERR syntax error");
  }
  EXPECT_EQ(world.run("BITCOUNT absent 0 1"), "0");
  EXPECT_EQ(world.run("BITPOS absent 1 0 1"), "-1");
}

TEST(BitRow, CountsAndFindsAsIfItLookedAtOneBitAfterTheOther) {
  std::mt19937_64 random(1);
  for (int round = 0; round < 2000; ++round) {
    std::string row(1 + random() % 600, random() % 2 == 0 ? '\0' : '\xff');
    for (uint64_t changes = random() % 4; changes > 0; --changes) {
      row[random() % row.size()] = static_cast<char>(random());
    }
    BitRange range{random() % (row.size() * 8), random() % (row.size() * 8)};
    if (range.first > range.last) std::swap(range.first, range.last);
    uint64_t count = 0;
    std::optional<uint64_t> first_set;
    std::optional<uint64_t> first_clear;
    for (uint64_t place = range.first; place <= range.last; ++place) {
      const bool set = bit_of(row, place);
      count += set ? 1 : 0;
      if (set && !first_set) first_set = place;
      if (!set && !first_clear) first_clear = place;
    }
    ASSERT_EQ(server::bitmap::count_bits(row, range), count);
    ASSERT_EQ(server::bitmap::find_bit(row, range, true), first_set);
    ASSERT_EQ(server::bitmap::find_bit(row, range, false), first_clear);
  }
}

// Reading the string a million times would take hours, on every replica.
TEST(Bitop, TakesNoLongerWhenOneStringIsNamedAMillionTimes) {
  DataWorld world;
  world.run("SETBIT long 80000000 1");
  std::vector<std::string> words = {"BITOP", "XOR", "result"};
  words.resize(words.size() + 1'000'000, "long");
  EXPECT_EQ(world.call(words), "10000001");
  EXPECT_EQ(world.run("BITCOUNT result"), "0");
  words.emplace_back("long");
  world.call(words);
  EXPECT_EQ(world.run("BITCOUNT result"), "1");
  words[1] = "AND";
  world.call(words);
  EXPECT_EQ(world.run("BITCOUNT result"), "1");
}

// Reading the long string again for each absent key would take hours.
TEST(Bitmaps, AreCombinedWithManyAbsentKeysInNoTime) {
  DataWorld world;
  world.run("SETBIT long 80000007 1");
  world.run("SETBIT short 7 1");
  for (const auto& [operation, bits] :
       std::vector<std::pair<std::string, std::string>>{{"OR", "2"}, {"XOR", "2"}, {"AND", "0"}}) {
    std::vector<std::string> words = {"BITOP", operation, "result", "short", "long"};
    for (int i = 0; i < 100'000; ++i) words.push_back("absent" + std::to_string(i));
    EXPECT_EQ(world.call(words), "10000001");
    EXPECT_EQ(world.run("BITCOUNT result"), bits) << operation;
  }
}

// BITFIELD may write a few bytes after the greatest length of a string, as in Redis.
TEST(Bitfield, StaysWithinTheLongestString) {
  DataWorld world;
  EXPECT_THAT(world.run("BITFIELD k SET u8 4294967289 1"), testing::StartsWith("-ERR bit offset"));
  EXPECT_EQ(world.run("BITFIELD k GET u8 4294967289"), "[0]");
}

TEST(Bitcount, CountsToTheEndIfOnlyAStartIsGiven) {
  DataWorld world;
  world.run("SET k foobar");
  EXPECT_EQ(world.run("BITCOUNT k 1"), "22");
}

TEST(Bitop, ComparesTheFirstStringWithTheOthersOrCountsToOne) {
  DataWorld world;
  world.call({"MSET", "a", "\x0f", "b", "\x33\x01", "c", "\x55"});
  for (const auto& [operation, result] : {std::pair("DIFF", std::string("\x08\0", 2)),
                                          {"DIFF1", "\x70\x01"},
                                          {"ANDOR", std::string("\x07\0", 2)},
                                          {"ONE", "\x68\x01"}}) {
    world.call({"BITOP", operation, "result", "a", "b", "c"});
    EXPECT_EQ(world.run("GET result"), "'" + result + "'") << operation;
  }
  world.run("BITOP ONE result a a a");
  EXPECT_EQ(world.run("BITCOUNT result"), "0");
}

}  // namespace
}  // namespace raftkv::test
