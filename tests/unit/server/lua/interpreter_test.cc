// What scripts may do, what stops them, and that a script leaves nothing for the next one.
// (tests/compat/differential/diff_scripts.py compares their replies with those of Redis.)
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <chrono>
#include <ctime>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "base/fiber.h"
#include "server/lua/interpreter.h"
#include "tests/support/cpu_time.h"

namespace raftkv::lua {
namespace {

using testing::HasSubstr;
using testing::StartsWith;

class Answers final : public ScriptHost {
 public:
  void call(std::span<const std::string_view> args, resp::ReplyWriter& reply) override {
    calls.emplace_back(args[0]);
    if (args[0] == "FAIL") return reply.error("ERR it failed");
    if (args[0] == "LARGE") return reply.bulk(std::string(33 << 20, 'x'));
    if (args[0] == "HELD") {
      const auto held = std::make_shared<const std::string>("held");
      reply.array(3);
      reply.bulk(held, *held);
      reply.bulk("<", held, *held, ">");
      return reply.bulk("");
    }
    if (args[0] == "ALIKE") {
      reply.array(alike.size());
      for (const std::string& one : alike) reply.bulk(one);
      return;
    }
    reply.bulk(args.back());
  }
  bool knows(std::span<const std::string_view>) override { return true; }
  void log(int, std::string_view text) override { logged = text; }
  Dialect dialect() const override { return dialect_of(cluster_version); }

  uint32_t cluster_version = 3;
  std::vector<std::string> calls;
  std::string logged;
  std::vector<std::string> alike;
};

class Scripts : public testing::Test {
 protected:
  std::string run(const std::string& source, std::vector<std::string_view> arguments = {}) {
    return run_by(interpreter, source, arguments);
  }
  std::string run_by(Interpreter& by, const std::string& source,
                     std::vector<std::string_view> arguments = {}) {
    const std::string sha = sha1_hex(source);
    resp::ReplyBuffer out;
    resp::ReplyWriter reply(out);
    fiber.start([&] {
      done = by.run(
          {.sha = sha, .source = source, .keys = {}, .arguments = arguments, .random_seed = ++seed},
          answers, reply);
    });
    return out.str();
  }

  static uint64_t clock_ns() {
    return static_cast<uint64_t>(std::chrono::steady_clock::now().time_since_epoch().count());
  }

  Fiber fiber;  // the stack that scripts have in the server
  Interpreter interpreter{
      {.run_us = 60'000'000, .memory_bytes = size_t{32} << 20, .clock_ns = clock_ns}};
  // Only for tests of the time limit: on a busy machine, any script may take this long.
  Interpreter timed{{.run_us = 20'000, .memory_bytes = size_t{32} << 20, .clock_ns = clock_ns}};
  Answers answers;
  uint64_t seed = 0;
  bool done = true;
};

TEST_F(Scripts, AskTheCallerAndReturnValues) {
  EXPECT_EQ(run("return redis.call('GET', ARGV[1])", {"k"}), "$1\r\nk\r\n");
  EXPECT_EQ(run("return {1, 'a', {ok = 'fine'}, false}"),
            "*4\r\n:1\r\n$1\r\na\r\n+fine\r\n$-1\r\n");
  EXPECT_THAT(run("redis.call('FAIL') redis.call('NEXT')"), StartsWith("-ERR it failed script: "));
  EXPECT_THAT(answers.calls, testing::ElementsAre("GET", "FAIL"));
  EXPECT_TRUE(done);
}

TEST_F(Scripts, GetStringsThatAReplyOnlyRefersTo) {
  EXPECT_EQ(run("return table.concat(redis.call('HELD'), '|')"), "$12\r\nheld|<held>|\r\n");
}

// The values of `weak` become garbage just before it is converted.
constexpr char kWeakTable[] =
    "local weak, kept = setmetatable({}, {__mode = 'v'}), {} "
    "for i = 1, 2000 do kept[i] = {} weak['k' .. i] = kept[i] end ";

TEST_F(Scripts, ReturnAsManyPairsOfAWeakTableAsTheyAnnounce) {
  const std::string source = std::string(kWeakTable) +
                             "local reply = {map = weak} collectgarbage() kept = nil "
                             "local garbage = string.rep('x', ARGV[1]) return reply";
  for (int bytes = 1000; bytes < 4'000'000; bytes += bytes / 2) {
    const std::string reply = run(source, {std::to_string(bytes)});
    EXPECT_EQ(std::stol(reply.substr(1)), 2 * std::ranges::count(reply, '$')) << bytes;
  }
}

TEST_F(Scripts, PackAsManyPairsOfAWeakTableAsTheyAnnounce) {
  // The long key makes the packer collect garbage.
  const std::string source = std::string(kWeakTable) +
                             "weak[string.rep('x', 7500000)] = 1 collectgarbage() kept = nil "
                             "return type(cmsgpack.unpack(cmsgpack.pack(weak)))";
  EXPECT_EQ(run(source), "$5\r\ntable\r\n");
}

TEST_F(Scripts, DrawUnrelatedNumbersFromNeighboringSeeds) {
  std::set<std::string> drawn;
  for (int i = 0; i < 200; ++i) drawn.insert(run("return math.random(16)"));
  EXPECT_EQ(drawn.size(), 16u);
}

TEST_F(Scripts, GetALaterMicrosecondEachUnlessTheClockIsSetBack) {
  std::vector<uint64_t> times;
  for (const uint64_t clock : {100, 100, 100, 101, 200, 50, 50}) {
    times.push_back(interpreter.next_time_us(clock));
  }
  EXPECT_THAT(times, testing::ElementsAre(100, 101, 102, 103, 200, 50, 51));
}

TEST_F(Scripts, ReadSharedMetatablesAndChangeOnlyTheirOwn) {
  EXPECT_EQ(run("return getmetatable('').__index.len('abc')"), ":3\r\n");
  EXPECT_EQ(run("return setmetatable({}, {__index = {x = 4}}).x"), ":4\r\n");
  for (const char* attempt :
       {"setmetatable(_G, {})", "setmetatable(redis, {})", "getmetatable(_G).__index = {}",
        "getmetatable('').__index = {}", "rawget(getmetatable(''), '__index').len = 1"}) {
    EXPECT_THAT(run(attempt), HasSubstr("Attempt to modify a readonly table")) << attempt;
  }
}

TEST_F(Scripts, LeaveNothingForTheNextOne) {
  // The effect of each attempt must be gone afterwards.
  for (const char* attempt : {"x = 1",
                              "rawset(_G, 'x', 1)",
                              "_G.x = 1",
                              "redis.x = 1",
                              "string.x = 1",
                              "rawset(string, 'x', 1)",
                              "select(2, pairs(string)).x = 1",
                              "getmetatable('').__index = {}",
                              "getmetatable('').__index.x = 1",
                              "setmetatable(_G, {__index = {x = 1}})",
                              "table.insert(_G, 1)",
                              "table.insert(string, 1)",
                              "getmetatable(_G).__index = {}",
                              "getmetatable(_G).__index.x = 1",
                              "KEYS = {1}",
                              "loadstring('x = 1')()",
                              "coroutine.wrap(function() x = 1 end)()",
                              "KEYS[1] = 1",
                              "cjson.encode_max_depth(1)",
                              "redis.setresp(3)",
                              "collectgarbage('stop')",
                              "for name, library in pairs(_G) do if type(library) == 'table' then "
                              "library.x = 1 end end"}) {
    run(attempt);
    EXPECT_THAT(run("return x"), HasSubstr("nonexistent global variable 'x'")) << attempt;
    EXPECT_EQ(run("return {#_G, #KEYS, ('x'):len()}"), "*3\r\n:0\r\n:0\r\n:1\r\n") << attempt;
    EXPECT_EQ(run("return {redis.x or string.x or cjson.x or 0}"), "*1\r\n:0\r\n") << attempt;
    EXPECT_EQ(run("return cjson.encode({{{1}}})"), "$7\r\n[[[1]]]\r\n") << attempt;
  }
}

TEST_F(Scripts, CanNotRunByteCode) {
  EXPECT_THAT(run("return {loadstring(string.dump(function() end))}"), StartsWith("*0"));
  EXPECT_THAT(run("local s = string.dump(function() end) "
                  "return {load(function() local t = s s = nil return t end)}"),
              StartsWith("*0"));
  EXPECT_THAT(run("\x1bLuaQ"), HasSubstr("bytecode"));
}

class CompiledScripts : public Scripts {
 protected:
  int kept_kib() {
    return std::stoi(run("collectgarbage() return collectgarbage('count')").substr(1));
  }
};

TEST_F(CompiledScripts, AreLimitedInNumber) {
  for (int i = 0; i < 4500; ++i) run("return " + std::to_string(i));
  const int full_kib = kept_kib();
  for (int i = 4500; i < 9000; ++i) run("return " + std::to_string(i));
  EXPECT_LT(kept_kib(), full_kib + 64);
}

// Compiled code may take an eighth of the memory limit, here 4 MiB.
TEST_F(CompiledScripts, AreLimitedInSizeAndEvictedOneByOne) {
  for (int i = 1; i <= 4000; ++i) {
    const std::string text = std::to_string(i) + std::string(2000, 'x');
    ASSERT_EQ(run("return #'" + text + "'"), ":" + std::to_string(text.size()) + "\r\n");
    if (i >= 1500 && i % 500 == 0) {
      EXPECT_GT(kept_kib(), 2500) << i;
      EXPECT_LT(kept_kib(), 5000) << i;
    }
  }
}

TEST_F(Scripts, MayReturnMoreValuesThroughPcallThanANegativeIndexCanAddress) {
  EXPECT_EQ(run("local function f(n) if n == 0 then return {err = 'x'} end return 1, 1, 1, 1, 1, "
                "1, 1, 1, 1, 1, f(n - 1) end local all = {pcall(f, 1010)} return type(all[#all])"),
            "$5\r\ntable\r\n");
}

TEST_F(Scripts, AreStoppedWhenTheirTimeIsOver) {
  for (const char* endless : {
           "while true do end",
           "while true do pcall(function() while true do end end) end",
           "while true do coroutine.wrap(function() while true do end end)() end",
           "local function again() return again() end again()",
           "local s = string.rep('x', 1000000) while true do local t = s .. 'y' end",
           "while true do redis.call('GET', 'k') end",
           "return string.rep('a', 100000):find(('.-'):rep(20) .. 'b')",
           "return string.rep(' ', 1000000):gsub('%s+$x', '')",
           "local t = {} for i = 1, 200000 do t[i] = -i end while true do table.sort(t) end",
           "local t = {'x'} for i = 1, 60 do t = {t, t} end return t",
           "local t = {'x'} for i = 1, 60 do t = {t, t} end return cjson.encode(t)",
       }) {
    EXPECT_THAT(
        run_by(timed, endless),
        StartsWith("-ERR the script was stopped because it exceeded the time limit of 20 ms"))
        << endless;
    EXPECT_FALSE(done);
    EXPECT_EQ(run_by(timed, "return 1"), ":1\r\n");
    EXPECT_TRUE(done);
  }
}

// If the interpreter only counted instructions, these scripts would run for many seconds or for
// ever.
TEST_F(Scripts, AreStoppedSoonWhateverTakesTheirTime) {
  for (const char* endless : {
           "xpcall(function() while true do end end, function() while true do end end)",
           "coroutine.wrap(function() xpcall(function() while true do end end, function() while "
           "true do end end) end)()",
           "return ('a'):rep(100):find(('a?'):rep(100) .. 'b')",
           "return ('a'):rep(1000000):find('(a*)%1b')",
           "return ('a'):rep(1000000):match(('a'):rep(500000) .. 'b')",
           "return ('('):rep(4000000):find('%b()')",
           "local s, set = ('a'):rep(4000000), '[' .. ('b'):rep(4000000) .. ']' while true do "
           "s:find(set) end",
           "local s = ('1'):rep(4000000) while true do local n = s + 0 end",
           "local s = ('x'):rep(4000000) while true do redis.sha1hex(s) end",
           "local t = {} for i = 1, 20000 do t[i] = {} end while true do collectgarbage() end",
           "local s = '\\221\\0\\61\\9\\0' .. ('\\192'):rep(4000000) "
           "while true do cmsgpack.unpack(s) end",
           "table.insert({}, -2147483648, 1)",
           "local s = 'return {1, 2, 3, 4' for i = 0, 27 do s = s .. ', [' .. 5 * 2 ^ i .. '] = 1' "
           "end table.remove(loadstring(s .. '}')(), 1)",
           "local s, t = ('x'):rep(2000000), {} for i = 1, 10000 do t[i] = s end table.sort(t)",
           "return ('a'):rep(100000):gsub('', ('%0'):rep(1000000))",
           "cjson.encode_sparse_array(false, 0) while true do pcall(cjson.encode, {[2^30] = 1}) "
           "end",
           "local row, all = {}, {} for i = 1, 4000 do row[i] = -1e300 / 7 all[i] = row end "
           "return cjson.encode(all)",
       }) {
    const double ms = test::cpu_ms([&] {
      EXPECT_THAT(
          run_by(timed, endless),
          StartsWith("-ERR the script was stopped because it exceeded the time limit of 20 ms"))
          << endless;
    });
    EXPECT_LT(ms, 500) << endless;
  }
}

// Such a table has no values, but each visit passes all its places.
TEST_F(Scripts, AreStoppedWhileTheyVisitAnEmptiedTable) {
  const std::string prepare =
      "local empty, all = {}, {} for i = 1, 1e6 do empty[i] = 1 end "
      "for i = 1, 1e6 do empty[i] = nil end for i = 1, 1e5 do all[i] = {map = empty} end "
      "redis.log(0, 'prepared') ";
  // The time is over once the script is prepared, and has been for some readings of the clock.
  static const std::string* logged;
  static uint64_t readings;
  logged = &answers.logged;
  Interpreter limited{{.run_us = 100, .clock_ns = [] {
                         return logged->empty() ? readings = 0 : readings += 1000;
                       }}};
  const double prepare_ms = test::cpu_ms([&] { run_by(limited, prepare); });
  for (const char* visit : {"return all", "cjson.encode(all)", "cmsgpack.pack(all)"}) {
    answers.logged.clear();
    const double ms = test::cpu_ms([&] {
      EXPECT_THAT(run_by(limited, prepare + visit), HasSubstr("exceeded the time limit"));
    });
    EXPECT_LT(ms, 2 * prepare_ms + 2000) << visit;
  }
}

// Lua's compiler needs seconds for this text.
TEST_F(Scripts, AreStoppedWhileTheyAreCompiled) {
  std::string slow = "local a return a";
  for (int i = 0; i < 60'000; ++i) slow += " and a";
  for (const std::string& source :
       {slow, std::string("return loadstring('local a return a' .. (' and a'):rep(60000))")}) {
    const double ms = test::cpu_ms([&] {
      EXPECT_THAT(
          run_by(timed, source),
          StartsWith("-ERR the script was stopped because it exceeded the time limit of 20 ms"));
    });
    EXPECT_LT(ms, 500);
    EXPECT_FALSE(done);
    EXPECT_EQ(run_by(timed, "return loadstring('return 1')()"), ":1\r\n");
  }
}

// Lua's own hash function leaves out the bytes in which these strings differ.
std::vector<std::string> strings_of_one_hash() {
  std::vector<std::string> alike(30'000, std::string(64, 'x'));
  for (size_t i = 0; i < alike.size(); ++i) {
    size_t rest = i;
    for (const size_t place : {58, 59, 61, 62}) {
      alike[i][place] = static_cast<char>('a' + rest % 16);
      rest /= 16;
    }
  }
  return alike;
}

// Each reading of the clock takes a millisecond, so only work that checks the clock times out.
Limits limits_of_200_clock_checks() {
  return {.run_us = 200'000, .clock_ns = [] {
            static uint64_t now_ns = 0;
            return now_ns += 1'000'000;
          }};
}

TEST_F(Scripts, AreStoppedWhileTheyGetTheirArguments) {
  Interpreter limited{limits_of_200_clock_checks()};
  const std::vector<std::string> alike = strings_of_one_hash();
  EXPECT_THAT(run_by(limited, "return 1", {alike.begin(), alike.end()}),
              HasSubstr("exceeded the time limit"));
  EXPECT_EQ(run_by(limited, "return #ARGV", {"a", "b"}), ":2\r\n");
}

TEST_F(Scripts, AreStoppedWhileTheyGetRepliesOrDecode) {
  Interpreter limited{limits_of_200_clock_checks()};
  answers.alike = strings_of_one_hash();
  std::string json = "[";
  for (const std::string& one : answers.alike) json += '"' + one + "\",";
  json += "0]";
  for (const char* slow : {"return #redis.call('ALIKE')", "return #cjson.decode(ARGV[1])"})
    EXPECT_THAT(run_by(limited, slow, {json}), HasSubstr("exceeded the time limit")) << slow;
}

TEST_F(Scripts, AreStoppedWhileOneCallConvertsManyLongStringsToNumbers) {
  Interpreter limited{limits_of_200_clock_checks()};
  const std::string long_one = std::string(20'000, '0') + "1";
  for (const std::string call :
       {"math.max(", "math.min(", "bit.band(", "bit.bor(", "bit.bxor(", "string.char(",
        "string.format(('%%%-3d'):rep(500), ", "struct.pack(('b'):rep(500), "}) {
    const std::string source =
        "local t = {} for i = 1, 500 do t[i] = ARGV[1] end " + call + "unpack(t)) return 1";
    EXPECT_EQ(run_by(limited, source, {"1"}), ":1\r\n") << call;
    EXPECT_THAT(run_by(limited, source, {long_one}), HasSubstr("exceeded the time limit")) << call;
  }
}

TEST_F(Scripts, ConvertStringsOnlyWhereNumbersAreExpected) {
  EXPECT_EQ(run("return ('%%%3s %d %q %.1f'):format('01', '02', '03', '0')"),
            "$15\r\n% 01 2 \"03\" 0.0\r\n");
  EXPECT_THAT(run("math.max('1', 'x')"),
              HasSubstr("bad argument #2 to 'max' (number expected, got string)"));
}

#ifdef RAFTKV_STATIC_LUA
// With Lua's own hash function, this takes over ten seconds.
TEST_F(Scripts, HandleSimilarStringsInLinearTime) {
  answers.alike = strings_of_one_hash();
  const double ms = test::cpu_ms([&] {
    EXPECT_EQ(run("local all, index = redis.call('ALIKE'), {} "
                  "for i, s in ipairs(all) do index[s] = i end "
                  "for i, s in ipairs(all) do assert(index[s:sub(1, 9) .. s:sub(10)] == i) end "
                  "return #all"),
              ":30000\r\n");
  });
  EXPECT_LT(ms, 2000);
}
#endif

TEST_F(Scripts, DecodeJsonAsCjsonDoes) {
  const auto decoded = [this](std::string_view json, const std::string& settings = "") {
    return run(settings +
                   " local ok, value = pcall(cjson.decode, ARGV[1]) "
                   "return {ok = ok and cjson.encode(value) or value}",
               {json});
  };
  const std::pair<const char*, std::string> kCases[] = {
      {R"( [1, -2.5e1, true, false, null, {"a": {}}] )", R"([1,-25,true,false,null,{"a":{}}])"},
      {R"("a\n\/\u0041\u00e9\u20ac\ud83d\ude00")", "\"a\\n\\/A\u00e9\u20ac\U0001F600\""},
      {"[0x10, +1]", "[16,1]"},
      {"", "Expected value but found T_END at character 1"},
      {"[1,]", "Expected value but found T_ARR_END at character 4"},
      {"[1 2]", "Expected comma or array end but found T_NUMBER at character 4"},
      {"{1:2}", "Expected object key string but found T_NUMBER at character 2"},
      {"1 x", "Expected the end but found invalid token at character 3"},
      {"-", "Expected value but found invalid number at character 1"},
      {R"("ab)", "Expected value but found unexpected end of string at character 4"},
      {R"("\x")", "Expected value but found invalid escape code at character 2"},
      {R"("\ud83d")", "Expected value but found invalid unicode escape code at character 2"}};
  for (const auto& [json, result] : kCases) EXPECT_EQ(decoded(json), "+" + result + "\r\n");
  EXPECT_THAT(decoded("0x10", "cjson.decode_invalid_numbers(false)"), HasSubstr("invalid number"));
  EXPECT_THAT(decoded("[[[]]]", "cjson.decode_max_depth(2)"), HasSubstr("structures (3) at"));
  EXPECT_THAT(decoded(std::string(100'000, '['), "cjson.decode_max_depth(1e9)"),
              HasSubstr("too many nested"));
}

TEST_F(Scripts, EncodeJsonAsCjsonDoes) {
  const std::pair<std::string, std::string> kCases[] = {
      {R"(v = {1, -0.5, 1e15, 1/3, true, cjson.null, {}})",
       "[1,-0.5,1e+15,0.33333333333333,true,null,{}]"},
      {R"(v = {['a/"\\\n\0\127\200'] = false})", "{\"a\\/\\\"\\\\\\n\\u0000\\u007f\310\":false}"},
      {"v = {[3] = 1}", "[null,null,1]"},
      {"v = {[1700000000000] = 1}", R"({"1700000000000":1})"},
      {"v = {[11] = 1}", "Cannot serialise table: excessively sparse array"},
      {"cjson.encode_sparse_array(true) v = {[1e8] = 1}", R"({"100000000":1})"},
      {"v = {[true] = 1}", "Cannot serialise boolean: table key must be a number or string"},
      {"v = type", "Cannot serialise function: type not supported"},
      {"v = 1/0", "Cannot serialise number: must not be NaN or Inf"},
      {"cjson.encode_invalid_numbers(true) v = {-1/0, 0/0}", "[-inf,nan]"},
      {"cjson.new().encode_number_precision(1) v = 1.25", "1.25"},
      {"v = {} v[1] = v", "Cannot serialise, excessive nesting (1001)"},
      {"cjson.encode_max_depth(1e9) v = {} v[1] = v",
       "Cannot serialise, excessive nesting (7998)"}};
  for (const auto& [code, text] : kCases) {
    EXPECT_EQ(run("local v " + code + " return {ok = select(2, pcall(cjson.encode, v))}"),
              "+" + text + "\r\n");
  }
}

TEST_F(Scripts, KeepEmptyJsonArraysOnRequest) {
  const std::string on = "cjson.decode_array_with_array_mt(true) local t = cjson.decode('[]') ";
  const std::string round_trip = "return cjson.encode(cjson.decode('[[],{}]'))";
  EXPECT_EQ(run(on + round_trip), "$7\r\n[[],{}]\r\n");
  EXPECT_EQ(run(round_trip), "$7\r\n[{},{}]\r\n");
  EXPECT_EQ(run(on + "return cjson.encode(setmetatable({1, x = 2}, getmetatable(t)))"),
            "$3\r\n[1]\r\n");
  EXPECT_THAT(run(on + "getmetatable(t).__is_cjson_array = false"), HasSubstr("readonly table"));
  run(on + "table.insert(getmetatable(t), 1)");
  EXPECT_EQ(run(on + "return #getmetatable(t)"), ":0\r\n");
}

TEST_F(Scripts, SeeChangesOfTheLibrariesOnlyFromClusterVersion3) {
  const char* const cases[][3] = {
      {"server.SERVER_NAME", "$-1", "valkey"},
      {"server.VALKEY_VERSION", "$-1", "8.0.0"},
      {"server.VALKEY_VERSION_NUM", "$-1", ":524288"},
      {"type(cjson.decode_array_with_array_mt)", "nil", "function"},
      {"cjson.encode(setmetatable({}, {__is_cjson_array = true}))", "{}", "[]"},
      {"cmsgpack.unpack_limit('ab', 0, 1)", ":98", ":1"},
      {"('aaa'):gsub('a', 'b', 2^32 + 1)", "bbb", "baa"},
      {"struct.pack('>=h', 0x6162)", "\nba\r", "invalid format option '='"},
      {"struct.pack('!3')", "alignment is not", "alignment 3 is not"},
      {"struct.pack('c2', 'a')", "argument #2", "argument #3"},
      {"struct.size('x2')", "invalid format option '2'", ":1\r"},
      {"struct.unpack('b', 'a', -1)", "1 or greater", "too short"},
      {"struct.unpack(' ', 'a', 3)", ":2\r", "too short"}};
  for (const auto& [expression, before, after] : cases) {
    answers.cluster_version = 2;
    EXPECT_THAT(run(std::string("return ") + expression), HasSubstr(before)) << expression;
    answers.cluster_version = 3;
    EXPECT_THAT(run(std::string("return ") + expression), HasSubstr(after)) << expression;
  }
}

TEST_F(Scripts, MayUseOtherPatternsBetweenTwoMatches) {
  EXPECT_EQ(
      run("return (('a1b22c'):gsub('%d+', function(digits) "
          "for i = 1, 2000 do digits:match('%a' .. i) end collectgarbage() return #digits end))"),
      "$5\r\na1b2c\r\n");
}

TEST_F(Scripts, DoNotMistakeAPatternForAFreedOneAtTheSameAddress) {
  EXPECT_EQ(run("for i = 0, 99 do assert(('0123456789'):find('[' .. i % 10 .. ']') == i % 10 + 1) "
                "collectgarbage() end return 1"),
            ":1\r\n");
}

TEST_F(Scripts, MatchPatternsOfAnyLengthButLimitedComplexity) {
  EXPECT_EQ(run("return ('a'):rep(1e6):match('a*()' .. ('.'):rep(100))"), ":999901\r\n");
  EXPECT_EQ(run("return #('a'):rep(1e6):match(('.'):rep(1e6))"), ":1000000\r\n");
  EXPECT_EQ(run("return #('a'):rep(300):match(('a?'):rep(199))"), ":199\r\n");
  EXPECT_THAT(run("return ('a'):rep(300):match(('a?'):rep(200))"),
              HasSubstr("pattern too complex"));
}

TEST_F(Scripts, ResumeCoroutinesWithoutFreeMemory) {
  const std::string prepare =
      "local t, u = {}, {} for i = 1, 3000 do t[i] = 0 end for i = 1, 1000 do u[i] = 0 end "
      "local function fill() "
      "  pcall(function() for i = 1, 3000 do t[i] = ('x'):rep(200000) .. i end end) "
      "  pcall(function() while true do t = {t} end end) "
      "end "
      "local made, wrapped = coroutine.create(function() end), coroutine.wrap(function() end) ";
  for (const std::string call : {"coroutine.resume(made, ...)", "wrapped(...)"}) {
    // The arguments of deep() make room on the stack of the script itself.
    const std::string source =
        prepare + "local function go(...) fill() return " + call +
        " end local function deep(...) go(unpack(u)) end pcall(deep, unpack(t)) return 1";
    EXPECT_THAT(run(source), testing::AnyOf(":1\r\n", HasSubstr("memory limit of 32 MB")));
  }
  EXPECT_EQ(
      run("local f = coroutine.wrap(function(a) return a + coroutine.yield(a) end) "
          "return {f(1), f(2), coroutine.resume(coroutine.create(function(a) return a end), 4)}"),
      "*4\r\n:1\r\n:3\r\n:1\r\n:4\r\n");
}

TEST_F(Scripts, HandleErrorsByTheirOwnFunctions) {
  EXPECT_EQ(run("return {xpcall(function() error('no', 0) end, function(e) return e .. '!' end)}"),
            "*2\r\n$-1\r\n$3\r\nno!\r\n");
  EXPECT_EQ(run("return {xpcall(function() return 1, 2 end, 0)}"), "*3\r\n:1\r\n:1\r\n:2\r\n");
}

TEST_F(Scripts, UnpackNoMoreValuesThanThereIsRoomFor) {
  for (const char* range : {"-2, 2147483647", "0, 2147483647", "-2147483648, -2",
                            "-2147483648, 2147483647", "1, 2147483647", "1, 8000"}) {
    EXPECT_THAT(run("return {unpack({1, 2, 3}, " + std::string(range) + ")}"),
                HasSubstr("too many results to unpack"))
        << range;
  }
  EXPECT_EQ(run("return {unpack({1, 2, 3})}"), "*3\r\n:1\r\n:2\r\n:3\r\n");
  EXPECT_EQ(run("return {unpack({1, 2, 3}, 2)}"), "*2\r\n:2\r\n:3\r\n");
  EXPECT_EQ(run("return {unpack({1, 2, 3}, 1, -1)}"), "*0\r\n");
  EXPECT_EQ(run("return select('#', unpack({}, -2147483648, -2147483646))"), ":3\r\n");
}

TEST_F(Scripts, GetNoMoreDigitsThanANumberHas) {
  EXPECT_EQ(run("return bit.tohex(65535)"), "$8\r\n0000ffff\r\n");
  EXPECT_EQ(run("return bit.tohex(65535, 3)"), "$3\r\nfff\r\n");
  EXPECT_EQ(run("return bit.tohex(65535, -9)"), "$8\r\n0000FFFF\r\n");
  for (const char* lowest : {"-2147483648", "2147483648", "'-2147483648'", "6442450944"}) {
    EXPECT_EQ(run("return bit.tohex(65535, " + std::string(lowest) + ")"), "$8\r\n0000FFFF\r\n");
  }
}

TEST_F(Scripts, AreStoppedWhenTheyNeedTooMuchMemory) {
  for (const char* greedy : {
           "return string.rep('x', 100000000)",
           "local t = {} for i = 1, 1e9 do t[i] = string.rep('x', 100000) .. i end",
           "local s, t = ('x'):rep(3000000), {} for i = 1, 30 do t[i] = 0 end "
           "for i = 1, 30 do t[i] = cmsgpack.pack(i, s) end",
           "local s, t = ('x'):rep(1e6), {} for i = 1, 40 do t[i] = s end redis.log(0, unpack(t))",
           "local s, t = ('x'):rep(1e6), {} for i = 1, 40 do t[i] = s end redis.call(unpack(t))",
           "local t = {('x'):rep(1e6)} for i = 1, 6 do t = {t, t} end return cmsgpack.pack(t)",
           "local key, t = ('x'):rep(1e6), {} for i = 1, 100 do t[i] = {[key] = 1} end "
           "return cjson.encode(t)",
           "cjson.encode_sparse_array(false, 0) return cjson.encode({[1e9] = 1})",
           "cjson.encode_max_depth(10000) local t = {('x'):rep(1e6)} for i = 1, 13 do t = {t, t} "
           "end "
           "for i = 1, 4100 do t = {t} end return cjson.encode(t)",
           // The collector runs where no C function can be called, so a finalizer would fail.
           "local tried local function deep() pcall(deep) if tried then return end tried = true "
           "local s = '' for i = 1, 1e4 do s = redis.sha1hex(s) end end "
           "for i = 1, 20 do cjson.new() end deep() "
           "local t = {} for i = 1, 9 do t[i] = string.rep(i, 1e7) end",
       }) {
    EXPECT_EQ(run(greedy),
              "-ERR the script was stopped because it exceeded the memory limit of 32 MB "
              "(--script_memory). No changes were made\r\n")
        << greedy;
    EXPECT_FALSE(done);
  }
  EXPECT_EQ(run("return {pcall(string.rep, 'x', 100000000)}"),
            "*2\r\n$-1\r\n$17\r\nnot enough memory\r\n");
  EXPECT_THAT(run("return #redis.call('LARGE')"), HasSubstr("memory limit of 32 MB"));
}

TEST_F(Scripts, HaveTheirArgumentsCountedAsTheirMemory) {
  EXPECT_THAT(run("return 1", {std::string(33 << 20, 'x')}), HasSubstr("memory limit of 32 MB"));
  EXPECT_FALSE(done);
}

// Wherever an allocation fails, the error is caught, and the state is fit for the next script.
TEST_F(Scripts, MayRunOutOfMemoryAtAnyPoint) {
  const std::string source =
      "local co = coroutine.wrap(function(digest) return redis.call('HELD', digest) end) "
      "local t = cjson.decode(cjson.encode({co(redis.sha1hex(ARGV[1]), unpack({}, 1, 100))})) "
      "return {map = cmsgpack.unpack(cmsgpack.pack(t))}";
  int completed = 0;
  for (size_t bytes = 0; bytes < 16'000; bytes += 16) {
    Interpreter tight{{.memory_bytes = bytes}};
    const std::string reply = run_by(tight, source, {"a"});
    if (reply.starts_with("*2\r\n")) {
      ++completed;
    } else {
      EXPECT_THAT(reply, HasSubstr("memory")) << bytes;
    }
  }
  EXPECT_GT(completed, 0);
}

TEST_F(Scripts, MayUseTheirMemoryForOneTableOrString) {
  EXPECT_EQ(run("local t = {} for i = 1, 132000 do t['k' .. i] = true end return 1"), ":1\r\n");
  EXPECT_EQ(run("local t = {} for i = 1, 1e6 do t[i] = i end return #t"), ":1000000\r\n");
  const std::string text(9 << 20, 'x');
  for (const char* copy : {"struct.pack('c0', ARGV[1])", "cjson.decode(cjson.encode(ARGV[1]))",
                           "cmsgpack.unpack(cmsgpack.pack(ARGV[1]))", "ARGV[1]:upper()",
                           "table.concat(ARGV)", "redis.call('ECHO', ARGV[1])"}) {
    EXPECT_EQ(run(std::string("return #") + copy, {text}), ":9437184\r\n") << copy;
  }
}

// Left to itself, Lua begins to collect when its memory has doubled.
TEST_F(Scripts, AreNotStoppedForTheirGarbage) {
  const std::string hold = "local t = {} for i = 1, 26 do t[i] = ('x'):rep(1e6) .. i end ";
  for (const char* waste :
       {"for i = 1, 200 do local s = t[1] .. i end", "for i = 1, 5e5 do local s = {i} end",
        "for i = 1, 100 do cjson.new().encode(t[1] .. i) end",
        "for i = 1, 9 do pcall(cjson.encode, t) local s = t[1] .. i end"}) {
    EXPECT_EQ(run(hold + waste + " return #t"), ":26\r\n") << waste;
  }
}

TEST_F(Scripts, AreNotStoppedForTheMemoryOfOthersThatWereOnlyCompiled) {
  const std::string greedy = "return #('x'):rep(15e6)";
  for (int i = 0; i < 40; ++i) {
    const std::string source = "return '" + std::to_string(i) + std::string(900'000, 'x') + "'";
    ASSERT_EQ(interpreter.compile(sha1_hex(source), source, answers), "");
  }
  EXPECT_EQ(run("return collectgarbage('count') < 10 * 1024"), ":1\r\n");
  EXPECT_EQ(run(greedy), ":15000000\r\n");
}

TEST_F(Scripts, CanNotMakeLongRepliesOfShortTables) {
  EXPECT_THAT(run("local t = {string.rep('x', 1000000)} for i = 1, 6 do t = {t, t} end return t"),
              HasSubstr("its reply is larger than 32 MB"));
  EXPECT_FALSE(done);
  EXPECT_THAT(run("local t = {} t[1] = t return t"), HasSubstr("reached lua stack limit"));
}

// These errors skip more frames than the shadow stack of ThreadSanitizer can hold.
TEST_F(Scripts, MayCatchAnyNumberOfErrors) {
  EXPECT_EQ(run("local n = 0 while n < 70000 and not pcall(string.rep) do n = n + 1 end return n"),
            ":70000\r\n");
}

TEST_F(Scripts, SayWhatIsWrongWithTheirSource) {
  EXPECT_EQ(run("return ("),
            "-ERR Error compiling script (new function): user_script:1: unexpected "
            "symbol near '<eof>'\r\n");
  EXPECT_TRUE(done);
}

}  // namespace
}  // namespace raftkv::lua
