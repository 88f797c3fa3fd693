// Golden values for results that a processor or a system library could change. If a test fails on
// one platform only, nodes on that platform would diverge from the others.

#include <fmt/format.h>
#include <gtest/gtest.h>

#include "base/split_mix.h"
#include "storage/snapshot/format/crc64.h"
#include "tests/unit/server/command/data_world.h"

namespace raftkv::test {
namespace {

TEST(OnEveryPlatform, FloatIncrementsHaveThePrecisionAndRangeOfX86) {
  DataWorld world;
  EXPECT_EQ(world.run("INCRBYFLOAT a 1000.1"), "'1000.09999999999999998'");
  EXPECT_EQ(world.run("INCRBYFLOAT a 1e20"), "'100000000000000001000'");
  EXPECT_EQ(world.run("HINCRBYFLOAT h f 1e19"), "'10000000000000000000'");
  EXPECT_EQ(world.run("HINCRBYFLOAT h f 0.75"), "'10000000000000000001'");
  EXPECT_EQ(world.run("INCREX a BYFLOAT 5"), "['100000000000000001008', '8']");
  EXPECT_EQ(world.run("INCRBYFLOAT a 1e-4960"), "-ERR value is not a valid float");
  world.run("SET a 1e4932");
  world.run("INCREX a BYFLOAT 1e4932 SATURATE");
  EXPECT_EQ(world.run("GETRANGE a 0 24"), "'1189731495357231765021263'");
}

TEST(OnEveryPlatform, ScoresAtTheEndsOfTheRangeAreTheSame) {
  DataWorld world;
  for (const char* score : {"0x1.00000000000008p-1075", "3e-324", "+3e-324"}) {
    EXPECT_EQ(world.call({"ZINCRBY", score, score, "m"}), "'5e-324'");
  }
  for (const char* score : {"2e-324", "1.8e308", "0x1p1024"}) {
    EXPECT_EQ(world.call({"ZADD", "z", score, "m"}), "-ERR value is not a valid float");
  }
  EXPECT_EQ(world.run("ZREMRANGEBYSCORE 3e-324 0x1.00000000000008p-1075 1e999"), "1");
  world.run("RPUSH l 0x1.40000000000008p-1073 1e-323");
  EXPECT_EQ(world.run("SORT l"), "['1e-323', '0x1.40000000000008p-1073']");
}

TEST(OnEveryPlatform, DecimalsAreRoundedToEven) {
  EXPECT_EQ(DataWorld().run("GEOADD g 180.0078125 0.0234375 m"),
            "-ERR invalid longitude,latitude pair 180.007812,0.023438");
}

TEST(OnEveryPlatform, AHyperLogLogWithFullRegistersOverflowsAsOnX86) {
  DataWorld world;
  std::string sketch("HYLL\0\0\0\0\0\0\0\0\0\0\0\x80", 16);
  for (int i = 0; i < 16384 / 4; ++i) sketch += "\xf3\x3c\xcf";  // four registers of 51
  world.call({"SET", "h", sketch});
  EXPECT_EQ(world.run("PFCOUNT h"), "-9223372036854775808");
}

// Replaces each # by a digit.
std::string with_random_digits(std::string line, uint64_t& random) {
  for (char& letter : line) {
    if (letter == '#') letter = static_cast<char>('0' + next_random(random) % 10);
  }
  return line;
}

// The checksum covers the replies, which RAFT.ONCE may record, and the DUMP of each key.
TEST(OnEveryPlatform, TheSameWritesGiveTheSameRepliesAndDigest) {
  const char* const kWrites[] = {
      "INCRBYFLOAT float# -#.####################e#",
      "HINCRBYFLOAT hash \xc3\xa9# ###.#####e-#",
      "HEXPIRE hash 1### FIELDS 1 \xc3\xa9#",
      "INCREX bounded BYFLOAT #.##e1# UBOUND #.#e2# SATURATE",
      "ZINCRBY zset# #.#################e-## m##",
      "ZUNIONSTORE union 3 zset# zset# zset# WEIGHTS 0.## -#.#e29# inf",
      "GEOADD geo 1#.###### 4#.###### m###",
      "GEOSEARCHSTORE near geo FROMLONLAT 1#.## 4#.## BYBOX ### ### mi COUNT 1# STOREDIST",
      "GEORADIUS geo 1#.## 4#.## ### km WITHDIST WITHCOORD COUNT 1#",
      "PFADD hll# \xff### ####",
      "PFMERGE hll hll# hll#",
      "PFCOUNT hll",
      "BF.RESERVE bloom## 0.0####1 1## EXPANSION 2",
      "BF.MADD bloom## \x80### ####",
      "SADD set \xfe### m###",
      "SPOP set",
      "RPUSH list ##.#",
      "SORT list BY float* ALPHA LIMIT # 1# STORE sorted",
      "BITFIELD bits OVERFLOW SAT INCRBY i6 1# -1#",
      "XADD stream MAXLEN ~ 1## * field ####"};
  DataWorld world;
  uint64_t random = 1;
  uint64_t checksum = 0;
  for (int round = 0; round < 300; ++round) {
    for (const char* write : kWrites) {
      const std::string reply = world.run(with_random_digits(write, random));
      ASSERT_TRUE(!reply.starts_with("-") || reply == "-ERR item exists") << write << reply;
      checksum = storage::crc64(checksum, reply);
    }
  }
  for (const std::string& key : split_words("hash union near hll bloom11 set sorted stream")) {
    checksum = storage::crc64(checksum, world.call({"DUMP", key}));
  }
  EXPECT_EQ(checksum, 7882784163430675507u);
  const data::Keyspace::Digest digest = world.digest();
  EXPECT_EQ(fmt::format("{:016x}{:016x}", digest.high, digest.low),
            "bc780858c44c2b1cd4f9324c2f2a5658");
}

}  // namespace
}  // namespace raftkv::test
