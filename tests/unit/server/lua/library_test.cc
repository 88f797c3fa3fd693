// What a library of functions may do while it is loaded, and what its functions can use when they
// are called. (tests/compat/differential/diff_functions.py compares replies with those of Redis.)
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "server/lua/interpreter.h"
#include "server/process/loop/system_clocks.h"

namespace raftkv::lua {
namespace {

using testing::HasSubstr;

class OkAnswers final : public ScriptHost {
 public:
  void call(std::span<const std::string_view>, resp::ReplyWriter& reply) override {
    reply.simple(status);
  }
  bool knows(std::span<const std::string_view>) override { return true; }
  void log(int, std::string_view text) override { logged.emplace_back(text); }

  std::string status = "OK";
  std::vector<std::string> logged;
};

class Libraries : public testing::Test {
 protected:
  // Loads a library. Returns the names of its functions in order, or the error.
  std::string load(const std::string& code) { return load_by(interpreter, code); }
  std::string load_by(Interpreter& by, const std::string& code) {
    const auto functions = by.load(sha1_hex(code), code, answers);
    if (!functions) return functions.error().text;
    std::string names;
    for (const auto& [key, function] : *functions) names += function.name + " ";
    return names;
  }
  std::string call(const std::string& code, std::string_view function) {
    const std::string sha = sha1_hex(code);
    const std::string_view keys[] = {"k"};
    const std::string_view arguments[] = {"a", "b"};
    resp::ReplyBuffer out;
    resp::ReplyWriter reply(out);
    interpreter.run({.sha = sha,
                     .source = code,
                     .function = function,
                     .keys = keys,
                     .arguments = arguments,
                     .random_seed = 1},
                    answers, reply);
    return out.str();
  }

  // It has no clock and counts instructions, so that no result depends on the machine's speed.
  Interpreter interpreter{Limits{}};
  OkAnswers answers;
};

constexpr char kCounter[] =
    "local n = 0 redis.register_function('count', function() n = n + 1 return n end)";

// Otherwise a reply would depend on which node leads.
TEST_F(Libraries, KeepNothingFromOneCallToTheNext) {
  for (int i = 0; i < 3; ++i) EXPECT_EQ(call(kCounter, "count"), ":1\r\n");
}

TEST_F(Libraries, KeepNoChangeHoweverDeepOrLateItIs) {
  for (const char* change : {
           "t.a.b[1] = 2",
           "t.a.b[1] = nil",
           "t.a.b[2] = 1",
           "t.a = {b = {1}}",
           "key.x = 1",
           "set()",
           "nothing = 1",
           "zero = -zero",
           "setmetatable(t, {})",
           "table.insert(_G, 1)",
           "words()",
           "t.a.b[1] = 2 error('x')",
           "coroutine.wrap(set)()",
       }) {
    // The function changes something only in its second call, and shows the state in the others.
    const std::string code = std::string(R"(
        local key = {}
        local t = {a = {b = {1}}, [key] = true}
        t.self, t.first = t, t.a
        local hidden, zero, nothing = 0, 0
        local function set() hidden = 1 end
        local function get() return hidden end
        local words = ('a b c d e'):gmatch('%a')
        local function state()
          return {t.a.b, t.a == t.first, key.x or 0, get(), nothing or 0, tostring(1 / zero),
                  getmetatable(t) == nil, #_G}
        end
        redis.register_function('f', function()
          if redis.call('PING').ok == 'OK' then return state() end
        )") + change + (std::string_view(change) == "words()" ? " return words()" : "") +
                             " end)";
    const std::string fresh = call(code, "f");
    ASSERT_THAT(fresh, testing::StartsWith("*8")) << change;
    answers.status = "CHANGE";
    const std::string changed = call(code, "f");
    EXPECT_EQ(call(code, "f"), changed) << change;
    answers.status = "OK";
    EXPECT_EQ(call(code, "f"), fresh) << change;
  }
}

TEST_F(Libraries, DoNotRunAgainForAFunctionThatChangesNothing) {
  const std::string code =
      "local t = {sum = 0} for i = 1, 100000 do t.sum = t.sum + 1 end "
      "redis.register_function('f', function() return t.sum end)";
  EXPECT_EQ(call(code, "f"), ":100000\r\n");
  const uint64_t first_ns = interpreter.busy_ns();
  for (int i = 0; i < 10; ++i) EXPECT_EQ(call(code, "f"), ":100000\r\n");
  EXPECT_LT(interpreter.busy_ns() - first_ns, first_ns / 10);
}

// An emptied table keeps its slots, and a string counts once for each reference to it.
TEST_F(Libraries, DoNotPileUpMemoryBetweenCalls) {
  const std::string code = R"(
      local text, same, tables = ('x'):rep(2^20), {}, {}
      for i = 1, 1000 do same[i] = text end
      for i = 1, 20 do tables[i] = {} end
      redis.register_function('f', function()
        local t = tables[tonumber(redis.call('PING').ok)]
        for i = 1, 2^17 + 1 do t[i] = true end
        for i = 1, 2^17 + 1 do t[i] = nil end
        collectgarbage()
        return #same and collectgarbage('count')
      end))";
  for (int i = 1; i <= 20; ++i) {
    answers.status = std::to_string(i);
    const std::string kib = call(code, "f");
    ASSERT_THAT(kib, testing::StartsWith(":"));
    ASSERT_LT(std::stoi(kib.substr(1)), 32 << 10) << i;
  }
}

TEST_F(Libraries, GiveTheirFunctionsKeysAndArguments) {
  EXPECT_EQ(
      call("redis.register_function('f', function(keys, args) return {#keys, args[2]} end)", "f"),
      "*2\r\n:1\r\n$1\r\nb\r\n");
}

TEST_F(Libraries, LogWhatTheySayOnce) {
  const std::string code =
      "redis.log(redis.LOG_NOTICE, 'loaded') "
      "redis.register_function('f', function() redis.log(redis.LOG_NOTICE, 'called') end)";
  EXPECT_EQ(load(code), "f ");
  call(code, "f");
  call(code, "f");
  EXPECT_THAT(answers.logged, testing::ElementsAre("loaded", "called", "called"));
}

// Redis accepts both functions, but crashes when the library is removed.
TEST_F(Libraries, HaveNoTwoFunctionsThatDifferInCaseAlone) {
  EXPECT_THAT(load("redis.register_function('f', function() end) "
                   "redis.register_function('F', function() end)"),
              HasSubstr("Function already exists in the library"));
}

TEST_F(Libraries, AreStoppedWhenTheyTakeTooLongToLoad) {
  Interpreter timed{{.load_us = 100'000, .clock_ns = server::precise_clock_ns}};
  for (const char* endless : {
           "while true do end",
           "local s = ('x'):rep(1000000) while true do local t = s .. 'y' end",
           "return ('a'):rep(100000):find((('.-'):rep(20)) .. 'b')",
       }) {
    EXPECT_THAT(load_by(timed, endless),
                ::testing::MatchesRegex("ERR Error registering functions: ERR FUNCTION LOAD "
                                        "timeout: a library must load within [0-9]+ ms"))
        << endless;
    EXPECT_EQ(load_by(timed, kCounter), "count ");
  }
}

// Lua runs no instructions while the flags are read, so they can't be counted.
TEST_F(Libraries, AreStoppedAmongTheFlagsOfAFunction) {
  const auto loaded = [&](int flags) {
    Interpreter counting{{.load_us = 5'000}};
    const std::string code = "local f = {} for i = 1, " + std::to_string(flags) +
                             " do f[i] = 'no-writes' end redis.register_function{"
                             "function_name = 'f', callback = redis.log, flags = f}";
    return counting.load(sha1_hex(code), code, answers).has_value();
  };
  EXPECT_TRUE(loaded(10'000));
  EXPECT_FALSE(loaded(100'000));
}

// If loading could take as long as a whole call, no time would be left for the function.
TEST_F(Libraries, MayTakeOnlyAPartOfACall) {
  Interpreter counting{{.run_us = 1'000, .load_us = 250}};  // an instruction takes 10 ns
  const auto loading = [&](int rounds) {
    const std::string code = "for i = 1, " + std::to_string(rounds) + " do end " + kCounter;
    return counting.load(sha1_hex(code), code, answers).has_value();
  };
  EXPECT_TRUE(loading(15'000));
  EXPECT_FALSE(loading(50'000));
}

TEST_F(Libraries, HaveALimitOfFunctionsAndTheirText) {
  EXPECT_THAT(load("for i = 1, 1001 do redis.register_function('f' .. i, redis.log) end"),
              HasSubstr("is limited to 1000 functions"));
  EXPECT_THAT(load("redis.register_function{function_name = 'f', callback = redis.log, "
                   "description = ('x'):rep(300000)}"),
              HasSubstr("256 KB"));
}

TEST_F(Libraries, CanNotChangeWhatOthersFind) {
  const char* code =
      "local lib = redis redis.register_function('f', function() "
      "local tries = 0 "
      "for _, t in pairs({lib, redis, string, _G}) do "
      "if pcall(function() t.x = 1 end) then tries = tries + 1 end end "
      "cjson.encode_max_depth(1) return tries end)";
  EXPECT_EQ(call(code, "f"), ":0\r\n");
  EXPECT_EQ(call("redis.register_function('f', function() return cjson.encode({{{1}}}) end)", "f"),
            "$7\r\n[[[1]]]\r\n");
}

// A library may register different functions in another release of the server.
TEST_F(Libraries, MayHaveLostAFunction) {
  EXPECT_THAT(call(kCounter, "other"), HasSubstr("ERR Function not found"));
}

}  // namespace
}  // namespace raftkv::lua
