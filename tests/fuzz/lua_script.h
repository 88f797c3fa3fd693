// Runs a script on the fuzzer's input. The interpreter has no clock and estimates its time, so each
// input has the same result in each run.
#pragma once

#include <algorithm>
#include <cstdint>
#include <initializer_list>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "server/lua/interpreter.h"
#include "tests/fuzz/seeds.h"

namespace raftkv::fuzz {

class LuaScript final : private lua::ScriptHost {
 public:
  // `source` must return a string, and raises an error if a promise is broken.
  explicit LuaScript(std::string source) : source_(std::move(source)) {}

  // The script's result; none if it was stopped at a limit.
  std::optional<std::string> run(std::initializer_list<std::string_view> arguments) {
    resp::ReplyBuffer out;
    resp::ReplyWriter reply(out);
    const lua::Run run{.sha = "fuzz", .source = source_, .keys = {}, .arguments = arguments};
    if (!interpreter_.run(run, *this, reply)) return std::nullopt;
    const std::string& text = out.text();
    require(text.starts_with('$'), text.c_str());
    const size_t begin = text.find('\n') + 1;
    return text.substr(begin, text.size() - begin - resp::kCrlf.size());
  }

 private:
  void call(std::span<const std::string_view>, resp::ReplyWriter& reply) override { reply.ok(); }
  bool knows(std::span<const std::string_view>) override { return false; }
  void log(int, std::string_view) override {}

  const std::string source_;
  lua::Interpreter interpreter_{{.run_us = 5'000, .memory_bytes = lua::kMemoryBytesMin}};
};

// Defines same(a, b), which compares two values with their contents. A table as a key counts as
// equal to any other.
inline const std::string kSame = R"(
  local function same(a, b)
    if type(a) ~= 'table' or type(b) ~= 'table' then return a == b or (a ~= a and b ~= b) end
    for key, value in pairs(a) do
      if type(key) ~= 'table' and not same(value, b[key]) then return false end
    end
    for key in pairs(b) do
      if type(key) ~= 'table' and a[key] == nil then return false end
    end
    return true
  end
)";

inline std::string_view text_of(const uint8_t* data, size_t size) {
  return {reinterpret_cast<const char*>(data), size};
}

// Takes the first line from `input`, without its end.
inline std::string_view take_line(std::string_view& input) {
  const std::string_view line = input.substr(0, input.find('\n'));
  input.remove_prefix(std::min(line.size() + 1, input.size()));
  return line;
}

}  // namespace raftkv::fuzz
