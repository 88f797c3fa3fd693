// Set commands, where they follow Redis 8 and Valkey 9. The comparison with Redis 7.0 has the rest.
#include <gtest/gtest.h>

#include "tests/unit/server/command/data_world.h"

namespace raftkv::test {
namespace {

TEST(SmallSet, KeepsTheOrderOfInsertionFromItsFirstTextOn) {
  DataWorld world;
  world.run("SADD s 3 1");
  EXPECT_EQ(world.run("OBJECT ENCODING s"), "'intset'");
  world.run("SADD s b a 2");
  EXPECT_EQ(world.run("SMEMBERS s"), "['1', '3', 'b', 'a', '2']");
  world.run("SREM s a b");
  world.run("SADD s 0");
  EXPECT_EQ(world.run("OBJECT ENCODING s"), "'listpack'");
  EXPECT_EQ(world.run("SMEMBERS s"), "['1', '3', '2', '0']");
}

TEST(Scans, CanLeaveOutValuesAndScores) {
  DataWorld world;
  world.run("HSET h a 1 b 2");
  world.run("ZADD z 1 a 2 b");
  EXPECT_EQ(world.run("HSCAN h 0 NOVALUES MATCH b"), "['0', ['b']]");
  EXPECT_EQ(world.run("ZSCAN z 0 COUNT 5 NOSCORES"), "['0', ['a', 'b']]");
  EXPECT_EQ(world.run("ZSCAN z 0 NOVALUES"), "-ERR NOVALUES option can only be used in HSCAN");
  EXPECT_EQ(world.run("HSCAN h 0 NOSCORES"), "-ERR syntax error");
}

TEST(SmallSet, IsSortedByItsMembersIfSortHasNoOrder) {
  DataWorld world;
  world.run("SADD s b a");
  EXPECT_EQ(world.run("SORT s BY nosort"), "['a', 'b']");
}

}  // namespace
}  // namespace raftkv::test
