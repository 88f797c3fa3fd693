#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <bit>
#include <cmath>

#include "base/memory_ceiling.h"
#include "server/command/json/regex.h"
#include "storage/data/json/patch.h"
#include "storage/data/json/text.h"
#include "tests/support/json_calls.h"
#include "tests/unit/server/command/data_world.h"

namespace raftkv::server {
namespace {

using testing::HasSubstr;
using testing::StartsWith;

std::string json_repeated(std::string_view part, size_t times) {
  std::string text;
  for (size_t i = 0; i < times; ++i) text += part;
  return text;
}

std::string json_nested(size_t depth) {
  return std::string(depth, '[') + std::string(depth, ']');
}

class JsonCommands : public testing::Test {
 protected:
  using Pairs = std::initializer_list<std::pair<std::string_view, std::string_view>>;

  void store(std::string text) { ASSERT_EQ(world.call({"JSON.SET", "k", "$", text}), "OK"); }
  std::string get(std::string_view path = ".") {
    const std::string reply = world.call({"JSON.GET", "k", std::string(path)});
    return reply.starts_with('\'') ? reply.substr(1, reply.size() - 2) : reply;
  }
  void expect_replies(Pairs calls) {
    for (const auto& [call, reply] : calls) EXPECT_EQ(world.run(call), reply) << call;
  }
  void expect_matches(Pairs paths) {
    for (const auto& [path, text] : paths) EXPECT_EQ(get(path), text) << path;
  }
  // The call must fail, and change nothing.
  std::string error_of(const std::vector<std::string>& words) {
    const auto before = world.digest();
    std::string reply = world.call(words);
    EXPECT_THAT(reply, StartsWith("-"));
    EXPECT_EQ(world.digest(), before) << reply;
    return reply;
  }

  test::DataWorld world;
};

TEST_F(JsonCommands, TextComesBackInOneSpelling) {
  for (const auto& [given, stored] :
       Pairs{{" [ 1 , { \"a\" :\tnull } ]\n", R"([1,{"a":null}])"},
             {"[1.0,1.50,1e2,-0,0.00001,0.000001,1E16]", "[1.0,1.5,100.0,-0.0,0.00001,1e-6,1e16]"},
             {"[18446744073709551615,-9223372036854775808,100000000000000000000]",
              "[18446744073709551615,-9223372036854775808,1e20]"},
             {"[1e-324,5e-324,0.10000000000000001]", "[0.0,5e-324,0.1]"},
             {"[0e999,-1e-99999999]", "[0.0,-0.0]"},
             {R"("\u0041\/\u0000\u000a\u001F\ud83d\ude00")",
              "\"A/\\u0000\\n\\u001f\xf0\x9f\x98\x80\""},
             {R"({"a":1,"b":{"c":1,"c":2},"\u0061":[3]})", R"({"a":[3],"b":{"c":2}})"}}) {
    store(std::string(given));
    EXPECT_EQ(get(), stored);
  }
}

TEST_F(JsonCommands, EachDoubleIsReadBackExactly) {
  std::mt19937_64 random(1);
  for (int i = 0; i < 5000; ++i) {
    const auto number = i % 2 == 0 ? std::bit_cast<double>(random())
                                   : static_cast<double>(random() % 100'000) / 1000;
    if (!std::isfinite(number)) continue;
    store(fmt::format("{:.17e}", number));
    const std::string shortest = get();
    ASSERT_EQ(std::strtod(shortest.c_str(), nullptr), number) << shortest;
    store(shortest);
    ASSERT_EQ(get(), shortest);
  }
}

// RAFT.ONCE keeps the reply, so it must be the same with each release of the parser.
TEST_F(JsonCommands, InvalidTextIsRefusedAfterItsLastValidToken) {
  for (const auto& [text, offset] :
       std::vector<std::pair<std::string, int>>{{"", 0},
                                                {"{", 1},
                                                {"[1,]", 2},
                                                {"[01]", 3},
                                                {"1 2", 1},
                                                {"NaN", 0},
                                                {"[tru]", 1},
                                                {"'a'", 0},
                                                {"/**/1", 0},
                                                {"\xef\xbb\xbf[]", 0},
                                                {std::string("1\0x", 3), 1},
                                                {"1.8e308", 0},
                                                {"[1e-100000000]", 1},
                                                {"[0e99999999999]", 1},
                                                {"\"\n\"", 0},
                                                {R"("\udc00")", 0},
                                                {R"("\ud800a")", 0},
                                                {"\"\xc0\x80\"", 0},
                                                {"{\"\xff\":1}", 1},
                                                {R"( {"a\"]" : [-1.5E+3, null} )", 25}}) {
    EXPECT_EQ(error_of({"JSON.SET", "k", "$", text}),
              fmt::format("-ERR invalid JSON after byte {}: syntax error, invalid UTF-8, or "
                          "number out of range",
                          offset))
        << text;
  }
}

TEST_F(JsonCommands, PathsSelectAsInTheRfcAndInRedis) {
  store(R"({"a":[0,1,2,3],"b":{"a":"xy","c-d":1.0},"$e":[{"n":1},{"n":"é"},{"m":[1,2]}]})");
  expect_matches({{"$..a", R"([[0,1,2,3],"xy"])"},
                  {"$.a[-1,0,0,9,-9]", "[3,0,0]"},
                  {"$.a[1:3]", "[1,2]"},
                  {"$.a[::-2]", "[3,1]"},
                  {"$['b'] [\"\\u0061\"]", R"(["xy"])"},
                  {"$.a[?@>0&&!(@==2)||@==0]", "[0,1,3]"},
                  {"$.a[?@==$.b.c-d]", "[1]"},
                  {"$.$e[?length(@.n)==1].n", R"(["é"])"},
                  {"$.$e[?count(@..*)>1&&value(@..[1])==2].m", "[[1,2]]"},
                  {"$.$e[?@.n!=1&&!@.m].n", R"(["é"])"},
                  {"$.b[?match(@,'x')]", "[]"},
                  {"$.b[?search(@,'x')]", R"(["xy"])"},
                  {"$.b.[?(@ =~ '(?i)Y$')]", R"(["xy"])"},
                  {"$.b[?@=~'(']", "[]"},
                  {"b.a", R"("xy")"},
                  {"['a'][1]", "1"},
                  {"$e[0].n", "1"},
                  {"..n", "1"},
                  {".x", "-ERR Path does not exist"}});
  for (const char* path :
       {"", "$.", "$[", "$[01]", "$['a]", "$[?1]", "$[?length(@.*)==1]", "$.\xff"})
    EXPECT_THAT(get(path), StartsWith("-ERR invalid path at byte")) << path;
}

TEST_F(JsonCommands, ReadsReplyAsInRedis) {
  store(R"({"a":[1,1.0,{"x":1,"y":2}],"s":"é\n","o":{"a":true},"e":[]})");
  world.run("SET string v");
  expect_replies({
      {"TYPE k", "ReJSON-RL"},
      {"JSON.GET k .s o.a .s", R"('{".s":"é\n","o.a":true}')"},
      {"JSON.GET k .e $.x", R"('{".e":[[]],"$.x":[]}')"},
      {"JSON.GET k INDENT > NEWLINE | SPACE _ $.o $.e",
       R"('{|>"$.o":_[|>>{|>>>"a":_true|>>}|>],|>"$.e":_[|>>[]|>]|}')"},
      {"JSON.GET k FORMAT EXPAND $", "-ERR FORMAT argument is not supported on RESP2"},
      {"JSON.GET k $.e FORMAT EXPAND", "'[[]]'"},
      {"JSON.GET none $", "nil"},
      {"JSON.MGET k none string $.o.a", "['[true]', nil, nil]"},
      {"JSON.MGET k .x", "[nil]"},
      {"JSON.TYPE k $.a.*", "['integer', 'number', 'object']"},
      {"JSON.TYPE k .x", "nil"},
      {"JSON.STRLEN k $['s','a']", "[3, nil]"},
      {"JSON.STRLEN k .a", "-WRONGTYPE wrong type of path value - expected string"},
      {"JSON.STRLEN none", "nil"},
      {"JSON.ARRLEN k $..a", "[3, nil]"},
      {"JSON.ARRLEN k .s", "-ERR Path does not exist or not an array"},
      {"JSON.ARRLEN none $", "-ERR could not perform this operation on a key that doesn't exist"},
      {"JSON.ARRINDEX k .a 1.0", "1"},
      {R"(JSON.ARRINDEX k $..a {"y":2,"x":1})", "[2, nil]"},
      {"JSON.ARRINDEX k .a 1.0 0 -2", "-1"},
      {"JSON.OBJKEYS k", "['a', 's', 'o', 'e']"},
      {"JSON.OBJLEN k $.*", "[nil, nil, 1, nil]"},
      {"JSON.RESP k $['a','o']", "[[[, 1, '1', [{, 'x', 1, 'y', 2]], [{, 'a', true]]"},
      {"JSON.DEBUG MEMORY k $.o", "[10]"},
      {"JSON.DEBUG MEMORY none", "0"},
  });
  EXPECT_THAT(world.run("JSON.GET string"), StartsWith("-WRONGTYPE"));
  world.protocol = resp::Protocol::kResp3;
  expect_replies({
      {"JSON.TYPE k $.e", "[['array']]"},
      {"JSON.TYPE none", "[nil]"},
      {"JSON.GET k FORMAT EXPAND $.a .x", "[[[1, 1, {'x': 1, 'y': 2}]], []]"},
      {"JSON.GET k FORMAT EXPAND1 $.a.*", R"([[1, 1, '{"x":1,"y":2}']])"},
      {"JSON.NUMINCRBY k .a.* 1", "[2, 2, nil]"},
  });
}

TEST_F(JsonCommands, WritesReplyAsInRedis) {
  expect_replies({
      {"JSON.SET k $.a 1", "-ERR new objects must be created at the root"},
      {"JSON.SET k $ {} XX", "nil"},
      {R"(JSON.SET k . {"n":1,"t":true,"s":"a"} NX)", "OK"},
      {"EXPIRE k 100", "1"},
      {"JSON.SET k $.n 2 NX", "nil"},
      {"JSON.SET k $.a [] XX", "nil"},
      {"JSON.SET k $.a [1,2,3]", "OK"},
      {"JSON.SET k $.x.y 1", "nil"},
      {"JSON.SET k $..x 1", "-ERR wrong static path"},
      {"JSON.SET k $.a[3] 1", "-ERR array index out of range"},
      {"JSON.NUMINCRBY k $.* 2", "'[3,null,null,null]'"},
      {"JSON.NUMMULTBY k .n 2.0", "'6.0'"},
      {"JSON.NUMINCRBY k $.a[0,0] 1", "'[2,2]'"},
      {"JSON.TOGGLE k $.*", "[nil, 0, nil, nil]"},
      {"JSON.TOGGLE k .t", "'true'"},
      {R"(JSON.STRAPPEND k $.s "\t")", "[2]"},
      {"JSON.ARRAPPEND k .a 4 5", "5"},
      {"JSON.ARRINSERT k $.a -5 0", "[6]"},
      {"JSON.ARRINSERT k $.a 7 0", "-ERR index out of bounds"},
      {"JSON.ARRPOP k $.a word", "['5']"},
      {"JSON.ARRPOP k FORMAT EXPAND $.a -99", "[0]"},
      {"JSON.ARRTRIM k .a 1 99", "3"},
      {R"(JSON.MERGE k $ {"t":null,"o":{"p":null,"q":[null]},"n":7})", "OK"},
      {"JSON.GET k", R"('{"n":7,"s":"a\t","a":[2,3,4],"o":{"q":[null]}}')"},
      {"JSON.CLEAR k $.*", "3"},
      {"JSON.ARRPOP k .a", "nil"},
      {"JSON.FORGET k .s", "1"},
      {"JSON.GET k", R"('{"n":0,"a":[],"o":{}}')"},
      {"JSON.SET k $ [[1],2]", "OK"},
      {"TTL k", "100"},
      {"JSON.DEL k $..*", "2"},
      {"EXISTS k", "0"},
  });
}

// A follower replays a write without knowing the protocol of its client.
TEST_F(JsonCommands, AWriteChangesTheSameInBothProtocols) {
  test::DataWorld resp3;
  resp3.protocol = resp::Protocol::kResp3;
  for (const char* call : {"JSON.SET k $ [1,2,3]", "JSON.ARRPOP k FORMAT EXPAND $",
                           "JSON.NUMINCRBY k .* 1", "JSON.NUMINCRBY k . 1"}) {
    world.run(call);
    resp3.run(call);
    EXPECT_EQ(world.digest(), resp3.digest()) << call;
  }
}

TEST_F(JsonCommands, AWriteThatFailsAtOneMatchChangesNone) {
  store("[1,9223372036854775807,1e308,[1,2],[]]");
  EXPECT_EQ(error_of({"JSON.NUMINCRBY", "k", "$.*", "1"}), "-ERR numeric overflow");
  EXPECT_EQ(error_of({"JSON.NUMMULTBY", "k", "$.*", "2.5"}), "-ERR result is not a number");
  error_of({"JSON.ARRINSERT", "k", "$.*", "1", "0"});
  error_of({"JSON.MSET", "new", "$", "1", "k", "$[0]", "2", "k", "$[9]", "3"});
}

TEST_F(JsonCommands, EachTripletOfMsetSeesTheEarlierOnes) {
  expect_replies({{"JSON.MSET k $ {} other $ 1 k $.a [0] k $.a[0] 2", "OK"},
                  {"JSON.MGET k other .", R"(['{"a":[2]}', '1'])"}});
}

TEST_F(JsonCommands, MsetSaysIfItHasSkippedATriplet) {
  expect_replies(
      {{"JSON.MSET k $ {} k $.x.y 1 k $.a 2", "nil"}, {"JSON.MGET k .", R"(['{"a":2}'])"}});
  store(R"({"x":{"z":[3,4]}})");
  error_of({"JSON.MSET", "k", "$.x", "{}", "k", "$.x.z[2]", "5"});
  expect_replies({{"JSON.MSET k $.x {} k $.x.z[1] 5 k $.x.* 6 k $.u 7", "nil"},
                  {"JSON.GET k", R"('{"x":{},"u":7}')"}});
}

TEST_F(JsonCommands, NoWriteMakesADocumentTooDeep) {
  store(json_nested(127));
  EXPECT_THAT(error_of({"JSON.SET", "k", "$", json_nested(128)}), HasSubstr("127 levels"));
  EXPECT_THAT(error_of({"JSON.SET", "k", "$", json_nested(1'000'000)}), HasSubstr("127 levels"));
  store(R"({"a":[]})");
  for (const auto& [command, path, room] : {std::tuple("JSON.ARRAPPEND", "$.a", 125U),
                                            {"JSON.SET", "$.b", 126U},
                                            {"JSON.MSET", "$.a", 126U},
                                            {"JSON.MERGE", "$.a", 126U}}) {
    EXPECT_THAT(error_of({command, "k", path, json_nested(room + 1)}), HasSubstr("127 levels"));
    EXPECT_THAT(world.call({command, "k", path, json_nested(room)}), testing::Not(StartsWith("-")));
  }
}

TEST_F(JsonCommands, NoWriteOrReplyIsTooLarge) {
  store('[' + json_repeated("[],", 99) + "[]]");
  const std::string megabyte = '"' + std::string(1 << 20, 'x') + '"';
  for (const char* command : {"JSON.SET", "JSON.MSET", "JSON.MERGE", "JSON.ARRAPPEND"})
    EXPECT_THAT(error_of({command, "k", "$.*", megabyte}), HasSubstr("63 MiB"));
  store('[' + megabyte + ']');
  EXPECT_THAT(get("$[" + json_repeated("0,", 600) + "0]"), HasSubstr("512 MiB"));
  std::string out;
  EXPECT_FALSE(data::json::append_with_layout(out, json_nested(128), {"wide", "", ""}, 1000));
  EXPECT_LT(out.size(), 1100);
}

TEST_F(JsonCommands, PathsThatMultiplyAreRefused) {
  store(json_nested(100));
  EXPECT_THAT(error_of({"JSON.DEL", "k", "$..*..*..*..*..*..*"}), HasSubstr("too expensive"));
  EXPECT_THAT(get("$" + json_repeated("[0,0]", 90) + ".x"), HasSubstr("too expensive"));
  EXPECT_THAT(get("$[?" + json_repeated("(", 1000)), HasSubstr("more than 32 levels"));
  EXPECT_THAT(get("$" + json_repeated(".a", 70'000)), HasSubstr("longer than"));
}

// Neither limit can stop RE2, so its work is judged before.
TEST_F(JsonCommands, APatternThatWouldTakeTooMuchIsNotRun) {
  store("[\"" + std::string(100'000, 'a') + "\"]");
  EXPECT_THAT(get("$[?@=~'a[ab]{999}[ab]{999}c']"), HasSubstr("too expensive"));
  EXPECT_EQ(get("$[?@=~'a[ab]{99}c']"), "[]");
  store(R"(["a"])");
  for (const auto& [times, fits] : {std::pair(2U, true), {400U, false}}) {
    MemoryCeiling ceiling(10'000'000);
    const std::string path = "$[?@=~'" + json_repeated("a{0,1000}b", times) + "']";
    EXPECT_EQ(ceiling.guard([&] { get(path); }), fits);
  }
}

TEST_F(JsonCommands, PatternsAreChargedForTheirWork) {
  store('[' + json_repeated(R"("user1234",)", 1999) + R"("a777"])");
  EXPECT_EQ(get(R"($[?match(@,'\\p{L}{1,20}777')])"), R"(["a777"])");
  const auto any_of_patterns = [](std::string_view prefix, int count) {
    std::string path = "$[?@=='a777'";
    for (int i = 0; i < count; ++i) path += fmt::format("||@=~'{}{}'", prefix, i);
    return path + ']';
  };
  EXPECT_EQ(get(any_of_patterns("^x", 17)), R"(["a777"])");
  EXPECT_EQ(get(any_of_patterns("^x", 66)), R"(["a777"])");
#ifndef __SANITIZE_ADDRESS__  // the budget is CPU time, and RE2 is much slower with that allocator
  store('[' + json_repeated(R"("user1234",)", 19'999) + R"("a777"])");
  EXPECT_EQ(get(R"($[?match(@,'\\p{L}{1,20}777')])"), R"(["a777"])");
#endif
  store(R"(["a"])");
  EXPECT_THAT(get(any_of_patterns(R"(\\pL{900})", 1)), HasSubstr("too expensive"));
  EXPECT_THAT(get(any_of_patterns(json_repeated(R"(\\pL|)", 2000), 1)), HasSubstr("too expensive"));
  // These patterns come from the document. Each is found to be invalid only at its end.
  std::string patterns;
  for (int i = 0; i < 500; ++i)
    patterns += fmt::format("\"(?i){}({}\",", json_repeated(R"(\\pL)", 400), i);
  store('[' + patterns + "0]");
  EXPECT_THAT(get("$[?'a'=~@]"), HasSubstr("too expensive"));
}

TEST_F(JsonCommands, PerlClassesAreUnicodeAsInRedis) {
  store(R"(["é_1","a","٣","\u2003","€"])");
  expect_matches({{R"($[?@=~'^\\w+$'])", R"(["é_1","a","٣"])"},
                  {R"($[?@=~'^[^\\W\\d]'])", R"(["é_1","a"])"},
                  {R"($[?@=~'^[][:upper:]\\d-]$'])", R"(["٣"])"},
                  {R"($[?@=~'\\W'&&@=~'[\\S]'])", R"(["€"])"},
                  {R"($[?@=~'^\\s$'])", "[\"\u2003\"]"},
                  {R"($[?@=~'\\\\w'])", "[]"}});
}

// Not through a command, because on an emulator the compilation exceeds the CPU time limit.
TEST(JsonRegex, ALongRepetitionOfAUnicodeClassFitsTheMemoryLimit) {
  const json::Regex regex(R"(^\w{1,128}$)", json::Regex::Syntax::kRedis);
  EXPECT_TRUE(regex.matches_part_of(json_repeated("é", 128)));
  EXPECT_FALSE(regex.matches_part_of(json_repeated("é", 129)));
}

TEST_F(JsonCommands, ThePathFormsOfNewerReleasesAreErrors) {
  store(R"({"a":[1],"a~":2,"a~b":3})");
  for (const char* path : {"$.a~", "$~", "$.a[0]~", "$.a.length()", "sum($.a)", "$.a[0] + 1",
                           "$.a[?@ in [1]]", "$[?@.a sizeof 1]", "$[?@==[1]]", "$[?sum(@)>0]"})
    EXPECT_THAT(get(path), HasSubstr("Redis 8.10 are not supported")) << path;
  expect_matches({{"$['a~']", "[2]"}, {"$.a~b", "[3]"}});
}

// Whether a filter matches gives the content away, whatever the command returns.
TEST(JsonKeys, EachCommandNeedsReadPermission) {
  size_t checked = 0;
  for (const CommandSpec& spec : CommandTable::instance().by_id()) {
    if (std::string_view(spec.group) != "json") continue;
    for (const KeySpec& key : spec.keys.specs()) {
      EXPECT_NE(key.access & kKeyAccess, 0U) << CommandTable::instance().full_name(spec);
      ++checked;
    }
  }
  EXPECT_GT(checked, 20U);
}

TEST(JsonPatch, TheTimeLimitStopsChangesThatAllocateNothing) {
  const std::atomic<uint64_t> clock = 1;
  data::json::Patch patch;
  MemoryCeiling ceiling(SIZE_MAX, {.clock = &clock, .at = 1});
  EXPECT_FALSE(ceiling.guard([&] { patch.trim({data::json::Value("[1,2]")}, 0, 1); }));
}

// The same writes go to a document that is one record, and to one with many.
TEST_F(JsonCommands, TheRecordsDependOnlyOnTheContent) {
  const std::string filler(500, '~');
  const auto shortened = [&](std::string text) {
    for (size_t at = 0; (at = text.find(filler, at)) != text.npos; ++at)
      text.replace(at, filler.size(), "~");
    return text;
  };
  test::JsonCalls long_calls(1, filler);
  test::JsonCalls short_calls(1, "~");
  test::DataWorld small;
  int large_documents = 0;
  for (int i = 0; i < 10'000; ++i) {
    const std::vector<std::string> call = short_calls.write();
    const std::string reply = shortened(world.call(long_calls.write()));
    const std::string expected = small.call(call);
    if (call[0] != "JSON.STRAPPEND") {
      ASSERT_EQ(reply, expected) << testing::PrintToString(call);
    }
    const std::string text = world.run("JSON.GET json");
    ASSERT_EQ(shortened(text), small.run("JSON.GET json")) << testing::PrintToString(call);
    if (text == "nil") continue;
    large_documents += text.size() > 3000;
    test::DataWorld parsed;
    ASSERT_EQ(parsed.call({"JSON.SET", "json", "$", text.substr(1, text.size() - 2)}), "OK");
    ASSERT_EQ(world.digest(), parsed.digest()) << testing::PrintToString(call);
  }
  EXPECT_GT(large_documents, 1000);
}

TEST_F(JsonCommands, ASmallChangeOfALargeDocumentTakesLittleMemory) {
  store('[' + json_repeated(R"({"n":1,"list":[1,2,3],"text":"some words"},)", 30'000) + "{}]");
  world.run("COPY k shared");  // as a snapshot does
  world.databases.undo().set_recording(true);
  for (const char* call : {"JSON.NUMINCRBY k $[15000].n 1", "JSON.ARRAPPEND k $[9].list 4",
                           "JSON.ARRINSERT k $ 5000 0", "JSON.MSET k $[1].n 2 k $[25000].n 2"}) {
    MemoryCeiling ceiling(50'000);
    EXPECT_TRUE(ceiling.guard([&] { world.run(call); })) << call;
  }
}

}  // namespace
}  // namespace raftkv::server
