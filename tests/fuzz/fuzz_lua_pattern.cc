// Gives arbitrary patterns to string.find(), match(), gmatch() and gsub(). Results and errors must
// be those of Lua's own functions. These can't be stopped, so they run only if ours ended in time.
//
// Input: a line with the pattern, a line with the replacement, then the text.
#include <lua.hpp>

#include "tests/fuzz/lua_script.h"

namespace {

using raftkv::fuzz::require;

constexpr char kScript[] = R"(
  local pattern, replacement, text, out = ARGV[1], ARGV[2], ARGV[3], {}
  local function add(...)
    for _, value in ipairs({...}) do out[#out + 1] = tostring(value) end
    return ...
  end
  local number = (replacement:byte() or 0) % 16 - 8
  add(pcall(string.find, text, pattern))
  add(pcall(string.find, text, pattern, number, true))
  add(pcall(string.match, text, pattern, number))
  add(pcall(string.gsub, text, pattern, replacement))
  add(pcall(string.gsub, text, pattern, {a = 'b', b = false, c = {}}, number))
  add(pcall(string.gsub, text, pattern, add))
  local next_match = text:gmatch(pattern)
  repeat local ok, found = add(pcall(next_match)) until not (ok and found)
  return table.concat(out, '|')
)";

// The result of the script with Lua's own libraries.
std::string expected(std::initializer_list<std::string_view> arguments) {
  static lua_State* const lua = [] {
    lua_State* made = luaL_newstate();
    luaL_openlibs(made);
    require(luaL_loadstring(made, kScript) == 0, "the script compiles");
    return made;
  }();
  lua_settop(lua, 1);
  lua_newtable(lua);
  for (int place = 0; const std::string_view argument : arguments) {
    lua_pushlstring(lua, argument.data(), argument.size());
    lua_rawseti(lua, -2, ++place);
  }
  lua_setglobal(lua, "ARGV");
  lua_pushvalue(lua, 1);
  require(lua_pcall(lua, 0, 1, 0) == 0, "the script catches all errors");
  return {lua_tostring(lua, -1), lua_objlen(lua, -1)};
}

}  // namespace

extern "C" int LLVMFuzzerInitialize(int* argc, char*** argv) {
  raftkv::fuzz::write_seeds_if_asked(
      *argc, *argv,
      {"(%w+)=(%w*)\n%2:%1%%\na=1, b=, c=3", "^%s*(.-)%s*$\n%0\n  x y ", "%b()()\n\nf(a(b)c)d",
       "%f[%a][^%d_a-c]?(.)%1\n<%1>\nTHEE quuick", "[]%]-]+%z\nx\n]-]"});
  return 0;
}

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  static raftkv::fuzz::LuaScript script(kScript);
  std::string_view text = raftkv::fuzz::text_of(data, size);
  const std::string_view pattern = raftkv::fuzz::take_line(text);
  const std::string_view replacement = raftkv::fuzz::take_line(text);
  const auto result = script.run({pattern, replacement, text});
  // Lua 5.1 has neither of these limits.
  if (!result || result->contains("pattern too complex") || result->contains("not enough memory")) {
    return 0;
  }
  require(*result == expected({pattern, replacement, text}), "the results are those of Lua");
  return 0;
}
