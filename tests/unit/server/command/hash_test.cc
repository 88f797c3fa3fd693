// The hash commands, compared with what Redis 7.0.15 answers.

#include <gtest/gtest.h>

#include <set>
#include <sstream>
#include <utility>

#include "tests/unit/server/command/data_world.h"

namespace raftkv::test {
namespace {

using namespace std::string_literals;  // NOLINT(google-build-using-namespace): bytes with zeros

constexpr char kWrongType[] = "-WRONGTYPE Operation against a key holding the wrong kind of value";

class HashCommands : public testing::Test {
 protected:
  std::string run(std::string_view line) { return world.run(line); }
  // Makes a hash with so many fields: f0 -> 0, f1 -> 1 and so on.
  void fill(const std::string& key, int fields) {
    for (int i = 0; i < fields; ++i) {
      world.call({"HSET", key, "f" + std::to_string(i), std::to_string(i)});
    }
  }

  DataWorld world;
};

TEST_F(HashCommands, FieldsAreSetAndRead) {
  EXPECT_EQ(run("HSET h a 1 b 2 a 3"), "2");
  EXPECT_EQ(run("HSET h a 4"), "0");
  EXPECT_EQ(run("HGET h a"), "'4'");
  EXPECT_EQ(run("HGET h c"), "nil");
  EXPECT_EQ(run("HGET absent a"), "nil");
  EXPECT_EQ(run("HMGET h b c a"), "['2', nil, '4']");
  EXPECT_EQ(run("HMGET absent b c"), "[nil, nil]");
  EXPECT_EQ(run("HMSET h c 5"), "OK");
  EXPECT_EQ(run("HLEN h"), "3");
  EXPECT_EQ(run("HLEN absent"), "0");
  EXPECT_EQ(run("HEXISTS h c"), "1");
  EXPECT_EQ(run("HEXISTS h d"), "0");
  EXPECT_EQ(run("HSET h long eleven-byte"), "1");
  EXPECT_EQ(run("HSTRLEN h long"), "11");
  EXPECT_EQ(run("HSTRLEN h absent"), "0");
}

TEST_F(HashCommands, PairsMustBeWhole) {
  EXPECT_EQ(run("HSET h a 1 b"), "-ERR wrong number of arguments for 'hset' command");
  EXPECT_EQ(run("HMSET h a 1 b"), "-ERR wrong number of arguments for 'hmset' command");
  EXPECT_EQ(run("EXISTS h"), "0");
}

TEST_F(HashCommands, SmallOnesKeepTheOrderOfInsertion) {
  run("HSET h z 1 a 2 m 3");
  run("HSET h a 4");
  EXPECT_EQ(run("HGETALL h"), "['z', '1', 'a', '4', 'm', '3']");
  EXPECT_EQ(run("HKEYS h"), "['z', 'a', 'm']");
  EXPECT_EQ(run("HVALS h"), "['1', '4', '3']");
  EXPECT_EQ(run("HGETALL absent"), "[]");
  world.protocol = resp::Protocol::kResp3;
  EXPECT_EQ(run("HGETALL h"), "{'z': '1', 'a': '4', 'm': '3'}");
  EXPECT_EQ(run("HGETALL absent"), "{}");
  EXPECT_EQ(run("HKEYS absent"), "[]");
  EXPECT_EQ(run("HGET absent a"), "nil");
}

TEST_F(HashCommands, DeletedFieldsTakeAnEmptyKeyWithThem) {
  run("HSET h a 1 b 2 c 3");
  EXPECT_EQ(run("HDEL h a a x"), "1");
  EXPECT_EQ(run("HDEL h b c"), "2");
  EXPECT_EQ(run("EXISTS h"), "0");
  EXPECT_EQ(run("HDEL h b"), "0");
  EXPECT_EQ(world.keyspace.size(), 0u);
}

TEST_F(HashCommands, HsetnxSetsOnlyWhatIsNotThere) {
  EXPECT_EQ(run("HSETNX h a 1"), "1");
  EXPECT_EQ(run("HSETNX h a 2"), "0");
  EXPECT_EQ(run("HGET h a"), "'1'");
}

TEST_F(HashCommands, FieldsCount) {
  EXPECT_EQ(run("HINCRBY h n 5"), "5");
  EXPECT_EQ(run("HINCRBY h n -7"), "-2");
  EXPECT_EQ(run("HINCRBY h n x"), "-ERR value is not an integer or out of range");
  run("HSET h n 9223372036854775807 text abc spaced 1.0");
  EXPECT_EQ(run("HINCRBY h n 1"), "-ERR increment or decrement would overflow");
  EXPECT_EQ(run("HINCRBY h text 1"), "-ERR hash value is not an integer");
  EXPECT_EQ(run("HINCRBYFLOAT h spaced 0.5"), "'1.5'");
  EXPECT_EQ(run("HINCRBYFLOAT h fresh 5.0e3"), "'5000'");
  EXPECT_EQ(run("HINCRBYFLOAT h text 1"), "-ERR hash value is not a float");
  EXPECT_EQ(run("HINCRBYFLOAT h fresh x"), "-ERR value is not a valid float");
  EXPECT_EQ(run("HINCRBYFLOAT h fresh inf"), "-ERR value is NaN or Infinity");
  EXPECT_EQ(run("HINCRBY absent n x"), "-ERR value is not an integer or out of range");
  EXPECT_EQ(run("EXISTS absent"), "0");
}

TEST_F(HashCommands, OtherTypesAreRefused) {
  run("SET s text");
  for (const char* line :
       {"HSET s a 1", "HMSET s a 1", "HSETNX s a 1", "HGET s a", "HMGET s a", "HDEL s a", "HLEN s",
        "HSTRLEN s a", "HEXISTS s a", "HKEYS s", "HVALS s", "HGETALL s", "HINCRBY s a 1",
        "HINCRBYFLOAT s a 1", "HRANDFIELD s", "HRANDFIELD s 2", "HSCAN s 0"}) {
    EXPECT_EQ(run(line), kWrongType) << line;
  }
  EXPECT_EQ(run("GET s"), "'text'");
  run("HSET h a 1");
  for (const char* line :
       {"GET h", "APPEND h x", "INCR h", "GETSET h x", "SET h x GET", "GETDEL h", "STRLEN h",
        "SETRANGE h 0 x", "GETRANGE h 0 1", "INCRBYFLOAT h 1", "GETEX h", "LCS h h"}) {
    EXPECT_EQ(run(line).substr(0, 10), line == "LCS h h"s ? "-ERR The s" : "-WRONGTYPE") << line;
  }
  EXPECT_EQ(run("MGET h s"), "[nil, 'text']");
  EXPECT_EQ(run("HGET h a"), "'1'");
}

TEST_F(HashCommands, TheEncodingIsRedisS) {
  run("HSET h a 1");
  EXPECT_EQ(run("TYPE h"), "hash");
  EXPECT_EQ(run("OBJECT ENCODING h"), "'listpack'");
  world.call({"HSET", "h", "b", std::string(64, 'x')});
  EXPECT_EQ(run("OBJECT ENCODING h"), "'listpack'");
  world.call({"HSET", "h", "b", std::string(65, 'x')});
  EXPECT_EQ(run("OBJECT ENCODING h"), "'hashtable'");
  run("HDEL h b");
  EXPECT_EQ(run("OBJECT ENCODING h"), "'hashtable'") << "once large, for ever";
  fill("many", 512);
  EXPECT_EQ(run("OBJECT ENCODING many"), "'listpack'");
  EXPECT_EQ(run("HGET many f300"), "'300'");
  run("HSET many another 1");
  EXPECT_EQ(run("OBJECT ENCODING many"), "'hashtable'");
  EXPECT_EQ(run("HGET many f300"), "'300'");
  EXPECT_EQ(run("HLEN many"), "513");
}

TEST_F(HashCommands, LargeOnesHaveAnOrderThatFollowsFromTheirFields) {
  fill("up", 1000);
  for (int i = 999; i >= 0; --i) {
    world.call({"HSET", "down", "f" + std::to_string(i), std::to_string(i)});
  }
  EXPECT_EQ(run("HGETALL up"), run("HGETALL down"));
}

// --- reading a part of the fields --------------------------------------------------------------

TEST_F(HashCommands, AScanMeetsEachFieldOnceAndEnds) {
  fill("h", 2000);
  std::set<std::string> seen;
  std::string cursor = "0";
  size_t calls = 0;
  do {
    std::vector<std::string> args = {"HSCAN", "h", cursor, "COUNT", "50"};
    std::string reply = world.run_bytes(args);
    std::string_view bytes = reply;
    ASSERT_EQ(bytes.substr(0, 5), "*2\r\n$");
    bytes.remove_prefix(4);
    cursor = read_reply(bytes);
    cursor = cursor.substr(1, cursor.size() - 2);
    bytes.remove_prefix(1);
    size_t elements = std::stoul(std::string(bytes));
    EXPECT_GE(elements, cursor == "0" ? 0u : 100u);
    bytes.remove_prefix(bytes.find("\r\n") + 2);
    for (; elements != 0; elements -= 2) {
      EXPECT_TRUE(seen.insert(read_reply(bytes)).second);
      read_reply(bytes);
    }
    ++calls;
  } while (cursor != "0" && calls < 100);
  EXPECT_EQ(seen.size(), 2000u);
  EXPECT_GE(calls, 39u);
}

// Among so many fields, some have the same cursor.
TEST_F(HashCommands, AScanIsCompleteIfItsClientKeepsTheCursorInAnInt) {
  constexpr int kFields = 150'000;
  fill("h", kFields);
  int cursor = 0;
  int found = 0;
  int calls = 0;
  do {
    const std::string reply = world.run_bytes({"HSCAN", "h", std::to_string(cursor), "COUNT", "1"});
    int elements = 0;
    uint64_t next = 0;
    std::istringstream lines(reply);
    lines.ignore(100, '$').ignore(100, '\n') >> next;
    lines.ignore(100, '*') >> elements;
    ASSERT_TRUE(std::in_range<int>(next)) << next;
    cursor = static_cast<int>(next);
    found += elements / 2;
  } while (++calls <= kFields && cursor != 0);
  EXPECT_EQ(found, kFields);
  EXPECT_LT(calls, kFields);
}

TEST_F(HashCommands, AScanOfASmallOneReturnsAll) {
  run("HSET h a 1 b 2 ab 3");
  EXPECT_EQ(run("HSCAN h 0"), "['0', ['a', '1', 'b', '2', 'ab', '3']]");
  EXPECT_EQ(run("HSCAN h 0 MATCH a* COUNT 1"), "['0', ['a', '1', 'ab', '3']]");
  EXPECT_EQ(run("HSCAN h x"), "-ERR invalid cursor");
  EXPECT_EQ(run("HSCAN h 0 COUNT 0"), "-ERR syntax error");
  EXPECT_EQ(run("HSCAN h 0 TYPE hash"), "-ERR syntax error");
  EXPECT_EQ(run("HSCAN absent 0 nonsense"), "['0', []]");
}

TEST_F(HashCommands, RandomFieldsAreFieldsAndDifferent) {
  for (const int fields : {3, 1000}) {
    const std::string key = "h" + std::to_string(fields);
    fill(key, fields);
    std::set<std::string> seen;
    for (int i = 0; i < 100; ++i) seen.insert(run("HRANDFIELD " + key));
    EXPECT_GE(seen.size(), fields == 3 ? 3u : 80u);
    for (const char* count : {"1", "2", "100", "900", "5000"}) {
      std::string reply = world.run_bytes({"HRANDFIELD", key, count});
      const size_t expected = std::min<size_t>(static_cast<size_t>(fields), std::stoul(count));
      std::string_view bytes = reply;
      ASSERT_EQ(bytes.substr(0, bytes.find("\r\n")), "*" + std::to_string(expected));
      bytes.remove_prefix(bytes.find("\r\n") + 2);
      std::set<std::string> drawn;
      while (!bytes.empty()) drawn.insert(read_reply(bytes));
      EXPECT_EQ(drawn.size(), expected) << "none comes twice";
    }
  }
}

TEST_F(HashCommands, RandomFieldsMayComeAgainAndHaveValues) {
  run("HSET h a 1");
  EXPECT_EQ(run("HRANDFIELD h -3"), "['a', 'a', 'a']");
  EXPECT_EQ(run("HRANDFIELD h -2 WITHVALUES"), "['a', '1', 'a', '1']");
  EXPECT_EQ(run("HRANDFIELD h 0"), "[]");
  EXPECT_EQ(run("HRANDFIELD absent"), "nil");
  EXPECT_EQ(run("HRANDFIELD absent -5"), "[]");
  EXPECT_EQ(run("HRANDFIELD h x"), "-ERR value is not an integer or out of range");
  EXPECT_EQ(run("HRANDFIELD h 1 WITH"), "-ERR syntax error");
  EXPECT_EQ(run("HRANDFIELD h -9223372036854775808"),
            "-ERR value is out of range, value must between -9223372036854775807 and "
            "9223372036854775807");
  EXPECT_EQ(run("HRANDFIELD h 9223372036854775807 WITHVALUES"), "-ERR value is out of range");
  EXPECT_EQ(run("HRANDFIELD h -1000001"), "-ERR value is out of range");
  world.protocol = resp::Protocol::kResp3;
  EXPECT_EQ(run("HRANDFIELD h 5 WITHVALUES"), "[['a', '1']]");
}

// --- commands for keys of any type -------------------------------------------------------------

TEST_F(HashCommands, KeysOfAnyTypeAreCopiedRenamedAndOverwritten) {
  fill("h", 1000);
  const std::string all = run("HGETALL h");
  EXPECT_EQ(run("COPY h copy"), "1");
  run("HSET h f1 changed");
  EXPECT_EQ(run("HGETALL copy"), all) << "a copy does not see later writes";
  EXPECT_EQ(run("RENAME copy moved"), "OK");
  EXPECT_EQ(run("HGETALL moved"), all);
  EXPECT_EQ(run("EXPIRE moved 10"), "1");
  EXPECT_EQ(run("HGETALL moved"), all);
  world.now += 10'000;
  EXPECT_EQ(run("HLEN moved"), "0");
  EXPECT_EQ(run("HSET moved a 1"), "1") << "what has expired is gone";
  EXPECT_EQ(run("HLEN moved"), "1");
  EXPECT_EQ(run("SET h text"), "OK");
  EXPECT_EQ(run("GET h"), "'text'");
  EXPECT_EQ(run("SCAN 0 TYPE hash"), "['0', ['moved']]");
}

// redis-server 7.0.15 dumped this payload, without compression.
TEST_F(HashCommands, DumpsASmallOneAsRedisDoes) {
  const std::string payload =
      "\x10\x40\x92\x92\x00\x00\x00\x12\x00\x81\x61\x02\x01\x01\x81\x62\x02\x83\x74\x77\x6f\x04"
      "\x81\x63\x02\xde\xd4\x02\x81\x64\x02\xf2\x70\x11\x01\x04\x81\x65\x02\xf4\x00\xf2\x05\x2a"
      "\x01\x00\x00\x00\x09\x81\x66\x02\xf4\x00\x00\x00\x00\x00\x00\x00\x80\x09\x81\x67\x02\xf2"
      "\xff\xff\x7f\x04\x81\x69\x02\x80\x01\x84\x6c\x6f\x6e\x67\x05\xe0\x40"s +
      std::string(64, 'x') + "\x42\xff\x0a\x00\x2f\x94\xb6\x79\xcb\x43\x44\xd7"s;
  EXPECT_EQ(world.call({"RESTORE", "h", "0", payload}), "OK");
  EXPECT_EQ(run("HGETALL h"),
            "['a', '1', 'b', 'two', 'c', '-300', 'd', '70000', 'e', '5000000000', 'f', "
            "'-9223372036854775808', 'g', '8388607', 'i', '', 'long', '" +
                std::string(64, 'x') + "']");
  EXPECT_EQ(run("OBJECT ENCODING h"), "'listpack'");
  EXPECT_EQ(run("DUMP h"), "'" + payload + "'");
}

TEST_F(HashCommands, RestoresALargeOneOfRedis) {
  const std::string payload = "\x04\x02\x01\x6e\xc0\x0c\x01\x66\x40\x41"s + std::string(65, 'y') +
                              "\x0a\x00\x15\xde\x66\x07\xc9\x37\x89\x91"s;
  EXPECT_EQ(world.call({"RESTORE", "h", "0", payload}), "OK");
  EXPECT_EQ(run("HGET h n"), "'12'");
  EXPECT_EQ(run("HGET h f"), "'" + std::string(65, 'y') + "'");
  EXPECT_EQ(run("OBJECT ENCODING h"), "'hashtable'");
  EXPECT_EQ(world.call({"RESTORE", "again", "0", world.call({"DUMP", "h"}).substr(1)}),
            "-ERR DUMP payload version or checksum are wrong");
}

}  // namespace
}  // namespace raftkv::test
