#include "server/lua/bounded.h"

#include <algorithm>
#include <bit>
#include <cctype>
#include <climits>

#include "server/lua/string_builder.h"

extern "C" int luaopen_bit(lua_State* lua);

namespace raftkv::lua {
namespace {

// --- functions that take any number of numbers --------------------------------------------------

void convert_all_arguments(lua_State* lua) {
  for (int i = 1, count = lua_gettop(lua); i <= count; ++i) convert_numeric_string(lua, i);
}

// Converts the arguments that string.format() prints as numbers.
void convert_format_arguments(lua_State* lua) {
  const std::string_view format = check_string(lua, 1);
  size_t at = 0;
  for (int argument = 2; argument <= lua_gettop(lua); ++at) {
    spend(lua, 10);
    at = format.find('%', at);
    if (at != format.npos) at = format.find_first_not_of("-+ #.0123456789", at + 1);
    if (at == format.npos) return;
    if (format[at] == '%') continue;
    if (format[at] != 's' && format[at] != 'q') convert_numeric_string(lua, argument);
    ++argument;
  }
}

// Makes the function `name` of the library at the top of the stack call kConvert() first.
template <void (*kConvert)(lua_State*) = convert_all_arguments>
void convert_arguments_of(lua_State* lua, const char* name) {
  const lua_CFunction wrapper = [](lua_State* caller) {
    kConvert(caller);
    return lua_tocfunction(caller, lua_upvalueindex(1))(caller);
  };
  lua_getfield(lua, -1, name);
  lua_pushcclosure(lua, wrapper, 1);
  lua_setfield(lua, -2, name);
}

// --- string -------------------------------------------------------------------------------------

// string.rep(). Appends the result so far to itself, so that its length doubles with each copy.
int rep(lua_State* lua) {
  luaL_checkstring(lua, 1);
  const std::string_view text = string_at(lua, 1);
  const auto count = static_cast<size_t>(std::max<lua_Integer>(luaL_checkinteger(lua, 2), 0));
  if (!text.empty() && count > context_of(lua).limits().memory_bytes / text.size()) {
    raise_no_memory(lua);
  }
  const size_t whole = text.size() * count;
  StringBuilder out(lua);
  out.reserve(whole);
  out.add(text.substr(0, whole));
  while (out.view().size() < whole) out.add(out.view().substr(0, whole - out.view().size()));
  out.push();
  return 1;
}

// The result is as long as the argument; its bytes are byte_at(text, position).
int map_bytes(lua_State* lua, auto byte_at) {
  luaL_checkstring(lua, 1);
  const std::string_view text = string_at(lua, 1);
  StringBuilder out(lua);
  out.reserve(text.size());
  for (size_t position = 0; position < text.size();) {
    const size_t end = std::min(text.size(), position + StringBuilder::kPieceBytes);
    for (char* to = out.extend(end - position); position < end; ++position) {
      *to++ = static_cast<char>(byte_at(text, position));
    }
  }
  out.push();
  return 1;
}

template <int (*kChange)(int)>
int change_case(lua_State* lua) {
  return map_bytes(lua, [](std::string_view text, size_t position) {
    return kChange(static_cast<unsigned char>(text[position]));
  });
}

int reverse(lua_State* lua) {
  return map_bytes(
      lua, [](std::string_view text, size_t position) { return text[text.size() - 1 - position]; });
}

// --- table and bit ------------------------------------------------------------------------------

// Lua's own table.insert, table.sort and bit.tohex. Our wrappers call them with safe arguments
// only.
struct StockLuaFunctions {
  lua_CFunction insert, sort, to_hex;
};

const StockLuaFunctions& stock_lua_functions() {
  static const StockLuaFunctions kAll = [] {
    lua_State* lua = luaL_newstate();
    luaL_openlibs(lua);
    lua_pushcfunction(lua, luaopen_bit);
    lua_call(lua, 0, 0);
    const auto get = [lua](const char* library, const char* name) {
      lua_getglobal(lua, library);
      lua_getfield(lua, -1, name);
      return lua_tocfunction(lua, -1);
    };
    const StockLuaFunctions all{.insert = get("table", "insert"),
                                .sort = get("table", "sort"),
                                .to_hex = get("bit", "tohex")};
    lua_close(lua);
    return all;
  }();
  return kAll;
}

int concat(lua_State* lua) {
  size_t separator_size = 0;
  const char* separator = luaL_optlstring(lua, 2, "", &separator_size);
  luaL_checktype(lua, 1, LUA_TTABLE);
  const int64_t first = luaL_optint(lua, 3, 1);
  const int64_t last = luaL_opt(lua, luaL_checkint, 4, static_cast<int>(lua_objlen(lua, 1)));
  StringBuilder out(lua);
  for (int64_t at = first; at <= last; ++at) {
    spend_on_lookup(lua);
    lua_rawgeti(lua, 1, static_cast<int>(at));
    if (lua_isstring(lua, -1) == 0) {
      return luaL_error(lua, "invalid value (%s) at index %d in table for 'concat'",
                        luaL_typename(lua, -1), static_cast<int>(at));
    }
    if (at > first) out.add({separator, separator_size});
    out.add(string_at(lua, -1));
    lua_pop(lua, 1);
  }
  out.push();
  return 1;
}

int maxn(lua_State* lua) {
  luaL_checktype(lua, 1, LUA_TTABLE);
  lua_settop(lua, 1);
  lua_Number largest = 0;
  for (lua_pushnil(lua); next_pair(lua); lua_pop(lua, 1)) {
    if (lua_type(lua, -2) == LUA_TNUMBER) largest = std::max(largest, lua_tonumber(lua, -2));
  }
  lua_pushnumber(lua, largest);
  return 1;
}

constexpr int kMovesPerCheck = 1000;
constexpr uint64_t kNsPerMove = 30;

// Inserting shifts all values from `position` on. If that is negative, these can be two billion
// values, most of them nil. So the time limit is checked while they move.
int insert(lua_State* lua) {
  if (lua_gettop(lua) != 3) return stock_lua_functions().insert(lua);
  luaL_checktype(lua, 1, LUA_TTABLE);
  const int position = luaL_checkint(lua, 2);
  for (int at = static_cast<int>(lua_objlen(lua, 1)) + 1; at > position; --at) {
    if (at % kMovesPerCheck == 0) spend(lua, kMovesPerCheck * kNsPerMove);
    lua_rawgeti(lua, 1, at - 1);
    lua_rawseti(lua, 1, at);
  }
  lua_rawseti(lua, 1, position);  // the value was at the top
  return 0;
}

// table.remove(), with checks of the time limit while it shifts values: a sparse table of thirty
// values can have a length (#t) of a billion.
int remove_value(lua_State* lua) {
  luaL_checktype(lua, 1, LUA_TTABLE);
  const int last = static_cast<int>(lua_objlen(lua, 1));
  const int position = luaL_optint(lua, 2, last);
  if (position < 1 || position > last) return 0;
  lua_rawgeti(lua, 1, position);
  for (int at = position; at < last; ++at) {
    if (at % kMovesPerCheck == 0) spend(lua, kMovesPerCheck * kNsPerMove);
    lua_rawgeti(lua, 1, at + 1);
    lua_rawseti(lua, 1, at);
  }
  lua_pushnil(lua);
  lua_rawseti(lua, 1, last);
  return 1;
}

int is_less(lua_State* lua) {
  spend(lua, 100);
  lua_pushboolean(lua, lua_lessthan(lua, 1, 2));
  return 1;
}

// True if the table in the first argument has many values, or long strings. In the worst case
// each value is compared with each other one.
bool is_slow_to_sort(lua_State* lua) {
  constexpr size_t kMany = 1'000;
  constexpr size_t kManyBytes = size_t{64} << 10;
  const size_t count = lua_objlen(lua, 1);
  if (count > kMany) return true;
  size_t bytes = 0;
  for (size_t i = 1; i <= count; ++i) {
    lua_rawgeti(lua, 1, static_cast<int>(i));
    if (lua_type(lua, -1) == LUA_TSTRING) bytes += lua_objlen(lua, -1);
    lua_pop(lua, 1);
  }
  return bytes > kManyBytes;
}

// Lua's default comparison can't be stopped. For a large table it is replaced by one that can.
int sort(lua_State* lua) {
  if (lua_istable(lua, 1) && lua_isnoneornil(lua, 2) && is_slow_to_sort(lua)) {
    lua_settop(lua, 1);
    lua_pushcfunction(lua, is_less);
  }
  return stock_lua_functions().sort(lua);
}

// A negative number of digits means capital letters, and the library negates it. That does not work
// for -2147483648, and the library then writes outside of its buffer. So it becomes -8.
int to_hex(lua_State* lua) {
  constexpr lua_Number kLowBitsBelow =
      6755399441055744.0;  // 2^52 + 2^51: the low 32 bits of the sum are the number modulo 2^32
  const auto digits =
      static_cast<uint32_t>(std::bit_cast<uint64_t>(lua_tonumber(lua, 2) + kLowBitsBelow));
  if (digits == uint32_t{1} << 31) {
    lua_pushinteger(lua, -8);
    lua_replace(lua, 2);
  }
  return stock_lua_functions().to_hex(lua);
}

}  // namespace

void convert_numeric_string(lua_State* lua, int argument) {
  constexpr uint64_t kNsPerDigit = 2;
  if (lua_type(lua, argument) != LUA_TSTRING) return;
  spend(lua, lua_objlen(lua, argument) * kNsPerDigit);
  const lua_Number number = lua_tonumber(lua, argument);
  if (number == 0 && lua_isnumber(lua, argument) == 0) return;
  lua_pushnumber(lua, number);
  lua_replace(lua, argument);
}

int open_bit(lua_State* lua) {
  lua_pushcfunction(lua, luaopen_bit);
  lua_call(lua, 0, 1);
  lua_pushcfunction(lua, to_hex);
  lua_setfield(lua, -2, "tohex");
  for (const char* name : {"band", "bor", "bxor"}) convert_arguments_of(lua, name);
  return 1;
}

int unpack(lua_State* lua) {
  luaL_checktype(lua, 1, LUA_TTABLE);
  const int64_t first = luaL_optint(lua, 2, 1);
  const int64_t last =
      lua_isnoneornil(lua, 3) ? static_cast<int64_t>(lua_objlen(lua, 1)) : luaL_checkint(lua, 3);
  if (first > last) return 0;
  const int64_t count = last - first + 1;
  if (count >= INT_MAX || lua_checkstack(lua, static_cast<int>(count)) == 0) {
    return luaL_error(lua, "too many results to unpack");
  }
  for (int64_t i = first; i <= last; ++i) lua_rawgeti(lua, 1, static_cast<int>(i));
  return static_cast<int>(count);
}

void bound_math_library(lua_State* lua) {
  for (const char* name : {"max", "min"}) convert_arguments_of(lua, name);
}

void bound_string_library(lua_State* lua) {
  constexpr luaL_Reg kFunctions[] = {{"rep", rep},
                                     {"upper", change_case<toupper>},
                                     {"lower", change_case<tolower>},
                                     {"reverse", reverse},
                                     {nullptr, nullptr}};
  luaL_register(lua, nullptr, kFunctions);
  convert_arguments_of(lua, "char");
  convert_arguments_of<convert_format_arguments>(lua, "format");
}

void bound_table_library(lua_State* lua) {
  constexpr luaL_Reg kFunctions[] = {{"insert", insert}, {"remove", remove_value},
                                     {"concat", concat}, {"maxn", maxn},
                                     {"sort", sort},     {nullptr, nullptr}};
  luaL_register(lua, nullptr, kFunctions);
}

}  // namespace raftkv::lua
