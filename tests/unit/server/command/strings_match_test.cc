// Commands and options of Redis releases after 7.0. The tests can't compare them with a stock
// server, because Debian has none.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "tests/unit/server/command/data_world.h"

namespace raftkv::test {
namespace {

TEST(SetIfEqual, ChecksTheCurrentValueFirstIfAsked) {
  DataWorld world;
  EXPECT_EQ(world.run("SET lock mine IFEQ x"), "nil");
  EXPECT_EQ(world.run("SET lock mine IFNE x"), "OK");
  EXPECT_EQ(world.run("SET lock yours IFEQ theirs"), "nil");
  EXPECT_EQ(world.run("SET lock yours IFEQ theirs GET"), "'mine'");
  EXPECT_EQ(world.run("SET lock yours IFEQ mine PX 1000"), "OK");
  EXPECT_EQ(world.run("PTTL lock"), "1000");
  EXPECT_EQ(world.run("SET lock x IFNE yours"), "nil");
  EXPECT_EQ(world.run("GET lock"), "'yours'");
  EXPECT_EQ(world.run("SET lock x IFEQ"), "-ERR syntax error");
  EXPECT_EQ(world.run("SET lock x IFEQ a NX"), "-ERR syntax error");
  EXPECT_EQ(world.run("SET lock x XX IFEQ a"), "-ERR syntax error");
  EXPECT_EQ(world.run("SET lock x IFEQ a IFNE b"), "-ERR syntax error");
  world.run("SADD set a");
  EXPECT_THAT(world.run("SET set x IFEQ a"), testing::StartsWith("-WRONGTYPE"));
}

TEST(Digest, IsWhatSetAndDelexCompare) {
  DataWorld world;
  EXPECT_EQ(world.run("DIGEST k"), "nil");
  world.run("SET k hello");
  // The output of `xxhsum -H3` for these bytes.
  EXPECT_EQ(world.run("DIGEST k"), "'9555e8555c62dcfd'");
  EXPECT_EQ(world.run("SET k world IFDEQ 0000000000000000"), "nil");
  EXPECT_EQ(world.run("SET k world IFDEQ 9555E8555C62DCFD"), "OK");
  EXPECT_EQ(world.run("SET k x IFDNE 9555e8555c62dcf"),
            "-ERR must be exactly 16 hexadecimal characters");
  EXPECT_EQ(world.run("DELEX k IFDEQ 9555e8555c62dcfd"), "0");
  EXPECT_EQ(world.run("DELEX k IFDNE 9555e8555c62dcfd"), "1");
}

TEST(Delex, DeletesOnlyTheValueThatWasMeant) {
  DataWorld world;
  EXPECT_EQ(world.run("DELEX k IFEQ a"), "0");
  world.run("SET k 12");
  EXPECT_EQ(world.run("DELEX k IFEQ 13"), "0");
  EXPECT_EQ(world.run("DELEX k IFNE 12"), "0");
  EXPECT_EQ(world.run("DELEX k IFEQ 12"), "1");
  EXPECT_EQ(world.run("EXISTS k"), "0");
  world.run("SET k 12");
  EXPECT_EQ(world.run("DELEX k XX 12"), "-ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE");
  EXPECT_EQ(world.run("DELEX k IFEQ"), "-ERR wrong number of arguments for 'delex' command");
  EXPECT_EQ(world.run("DELEX k"), "1");
  world.run("SADD k a");
  EXPECT_EQ(world.run("DELEX k IFEQ a"),
            "-ERR Key should be of string type if conditions are specified");
  EXPECT_THAT(world.run("DELIFEQ k a"), testing::StartsWith("-WRONGTYPE"));
  EXPECT_EQ(world.run("DELEX k"), "1");
  EXPECT_EQ(world.run("DELIFEQ k a"), "0");
  world.run("SET k a");
  EXPECT_EQ(world.run("DELIFEQ k b"), "0");
  EXPECT_EQ(world.run("DELIFEQ k a"), "1");
}

TEST(Msetex, SetsAllOrNoneWithOneTtl) {
  DataWorld world;
  EXPECT_EQ(world.run("MSETEX 2 a 1 b 2 EX 10"), "1");
  EXPECT_EQ(world.run("TTL a"), "10");
  EXPECT_EQ(world.run("TTL b"), "10");
  EXPECT_EQ(world.run("MSETEX 2 a 3 c 3 NX"), "0");
  EXPECT_EQ(world.run("MSETEX 2 a 3 c 3 XX"), "0");
  EXPECT_EQ(world.run("MGET a c"), "['1', nil]");
  EXPECT_EQ(world.run("MSETEX 2 a 4 b 4 XX KEEPTTL"), "1");
  EXPECT_EQ(world.run("TTL a"), "10");
  EXPECT_EQ(world.run("MSETEX 1 a 5"), "1");
  EXPECT_EQ(world.run("TTL a"), "-1");
  EXPECT_EQ(world.run("MSETEX 0 a 5"), "-ERR invalid numkeys value");
  EXPECT_EQ(world.run("MSETEX x a 5"), "-ERR invalid numkeys value");
  EXPECT_EQ(world.run("MSETEX 2 a 5"), "-ERR wrong number of key-value pairs");
  EXPECT_EQ(world.run("MSETEX 1 a 5 GET"), "-ERR syntax error");
  EXPECT_EQ(world.run("MSETEX 1 a 5 EX 0"), "-ERR invalid expire time in 'msetex' command");
}

}  // namespace
}  // namespace raftkv::test
