// Records all that a function can reach through its upvalues, to find out later if that has
// changed.
//
// A record is a Lua array. After the function and its globals come the objects, which are tables
// and functions: each one, the number of its values, and these values.

#include <bit>

#include "server/lua/context.h"

namespace raftkv::lua {
namespace {

// Beyond this, the comparison would take about as long as the code of the library.
constexpr int kRecordValuesMax = 4000;
constexpr int kFirstObject = kRecordedGlobals + 1;
constexpr size_t kBytesPerValue = 48;  // in the record, and in its object

// Pushes each value of the object at the top, and calls visit(), which must leave the stack as it
// is. Stops and returns false if visit() does.
template <typename Visit>
bool for_each_value(lua_State* lua, Visit visit) {
  const int object = lua_gettop(lua);
  const auto visit_and_pop = [&] {
    const bool goes_on = visit();
    lua_pop(lua, 1);
    return goes_on;
  };
  bool goes_on = true;
  if (lua_isfunction(lua, object)) {
    for (int i = 1; goes_on && lua_getupvalue(lua, object, i) != nullptr; ++i) {
      goes_on = visit_and_pop();
    }
    return goes_on;
  }
  if (!lua_getmetatable(lua, object)) lua_pushnil(lua);
  goes_on = visit_and_pop();
  for (lua_pushnil(lua); goes_on && lua_next(lua, object) != 0;) {
    goes_on = visit_and_pop() && visit();
  }
  lua_settop(lua, object);
  return goes_on;
}

// Coroutines and the closures of C functions have state that can't be seen. The only userdata that
// a library can get are read-only tables.
bool has_hidden_state(lua_State* lua) {
  if (!lua_iscfunction(lua, -1)) return lua_isthread(lua, -1);
  if (lua_getupvalue(lua, -1, 1) == nullptr) return false;
  lua_pop(lua, 1);
  return true;
}

// Adds the value at the top to the set at `seen`. False if it was there.
bool add_to_set(lua_State* lua, int seen) {
  lua_pushvalue(lua, -1);
  lua_rawget(lua, seen);
  const bool is_new = lua_isnil(lua, -1);
  lua_pop(lua, 1);
  lua_pushvalue(lua, -1);
  lua_pushboolean(lua, 1);
  lua_rawset(lua, seen);
  return is_new;
}

// Compares the two values at the top. Unlike for Lua, 0 and -0 differ, and NaN is equal to itself.
bool are_identical(lua_State* lua) {
  if (lua_type(lua, -1) != LUA_TNUMBER || lua_type(lua, -2) != LUA_TNUMBER) {
    return lua_rawequal(lua, -1, -2) != 0;
  }
  return std::bit_cast<uint64_t>(lua_tonumber(lua, -1)) ==
         std::bit_cast<uint64_t>(lua_tonumber(lua, -2));
}

}  // namespace

size_t push_reachable(lua_State* lua) {
  const int function = lua_gettop(lua);
  const int record = function + 1;
  const int seen = function + 2;
  lua_newtable(lua);
  lua_newtable(lua);
  int size = 0;
  size_t bytes = 0;
  const auto append = [&] {
    bytes += kBytesPerValue + (lua_type(lua, -1) == LUA_TSTRING ? lua_objlen(lua, -1) : 0);
    lua_pushvalue(lua, -1);
    lua_rawseti(lua, record, ++size);
    return size <= kRecordValuesMax;
  };
  for (const int index : {function, LUA_GLOBALSINDEX}) {
    lua_pushvalue(lua, index);
    append();
  }
  // Through this metatable the globals lead to Lua's libraries, which no script can change.
  if (lua_getmetatable(lua, -1)) add_to_set(lua, seen);
  for (int at = 1; at <= size; ++at) {
    lua_settop(lua, seen);
    lua_rawgeti(lua, record, at);
    bool recorded = !has_hidden_state(lua);
    if (recorded && (lua_istable(lua, -1) || lua_isfunction(lua, -1)) && add_to_set(lua, seen)) {
      append();
      const int count_at = ++size;
      recorded = for_each_value(lua, append);
      lua_pushinteger(lua, size - count_at);
      lua_rawseti(lua, record, count_at);
    }
    if (!recorded) {
      lua_settop(lua, function);
      return 0;
    }
  }
  lua_settop(lua, record);
  return bytes;
}

bool is_unchanged(lua_State* lua) {
  const int record = lua_gettop(lua);
  bool same = true;
  for (int at = kFirstObject; same; lua_settop(lua, record)) {
    lua_rawgeti(lua, record, at + 1);
    if (lua_isnil(lua, -1)) break;
    const int end = at + 2 + static_cast<int>(lua_tointeger(lua, -1));
    lua_rawgeti(lua, record, at);
    at += 2;
    const auto is_recorded = [&] {
      if (at == end) return false;
      lua_rawgeti(lua, record, at++);
      const bool identical = are_identical(lua);
      lua_pop(lua, 1);
      return identical;
    };
    same = for_each_value(lua, is_recorded) && at == end;
  }
  lua_settop(lua, record);
  return same;
}

}  // namespace raftkv::lua
