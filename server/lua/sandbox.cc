// The globals of scripts. They are those of Redis 7.4, and scripts can't change them.
//
// A script sees a protected table as a userdata that it can read like the table. Functions that
// read raw tables (next, pairs, rawget) accept it as well, and functions that write to raw tables
// refuse it.

#include <cmath>

#include "server/lua/bounded.h"
#include "server/lua/context.h"

namespace raftkv::lua {
namespace {

constexpr char kReadonly[] = "Attempt to modify a readonly table";

// If the value at `index` is protected, replaces it by its table and returns true. This includes
// the globals of a run.
bool unwrap_protected(lua_State* lua, int index) {
  const int type = lua_type(lua, index);
  if ((type != LUA_TUSERDATA && type != LUA_TTABLE) || !lua_getmetatable(lua, index)) return false;
  lua_pushliteral(lua, "__newindex");
  lua_rawget(lua, -2);
  const bool is_protected = lua_tocfunction(lua, -1) == raise_readonly_table_error;
  lua_pop(lua, 1);
  if (is_protected) {
    lua_pushliteral(lua, "__index");
    lua_rawget(lua, -2);
    lua_replace(lua, index);
  }
  lua_pop(lua, 1);
  return is_protected;
}

// Continues with Lua's own function, which is upvalue 1 of its wrapper.
int call_stock_function(lua_State* lua) {
  return lua_tocfunction(lua, lua_upvalueindex(1))(lua);
}

// next() and rawget().
int read_raw_table(lua_State* lua) {
  unwrap_protected(lua, 1);
  return call_stock_function(lua);
}

// Upvalue 1 is our next(). The argument is not unwrapped, because the script gets it back.
int pairs(lua_State* lua) {
  if (lua_type(lua, 1) != LUA_TUSERDATA) luaL_checktype(lua, 1, LUA_TTABLE);
  lua_pushvalue(lua, lua_upvalueindex(1));
  lua_pushvalue(lua, 1);
  lua_pushnil(lua);
  return 3;
}

int rawset(lua_State* lua) {
  if (!unwrap_protected(lua, 1)) return call_stock_function(lua);
  lua_pushstring(lua, kReadonly);  // Redis gives no line number here
  return lua_error(lua);
}

int setmetatable(lua_State* lua) {
  return unwrap_protected(lua, 1) ? raise_readonly_table_error(lua) : call_stock_function(lua);
}

int type(lua_State* lua) {
  luaL_checkany(lua, 1);
  const int kind = lua_type(lua, 1);
  lua_pushstring(lua, lua_typename(lua, kind == LUA_TUSERDATA ? LUA_TTABLE : kind));
  return 1;
}

// As Lua's pcall(), but an error of redis.call() is returned as its text.
int pcall(lua_State* lua) {
  const int results = call_stock_function(lua);
  if (lua_toboolean(lua, 1) != 0 || !lua_istable(lua, -1)) return results;
  lua_pushliteral(lua, "err");
  lua_rawget(lua, -2);
  lua_remove(lua, lua_isstring(lua, -1) != 0 ? -2 : -1);
  return results;
}

// Calls the error handler that the script gave to xpcall() (upvalue 1), unless it has timed out.
// Lua calls no hook while it handles an error of a hook, so nothing could stop the handler then.
int handle_error(lua_State* lua) {
  if (context_of(lua).timed_out()) return 1;
  lua_settop(lua, 1);
  lua_pushvalue(lua, lua_upvalueindex(1));
  lua_insert(lua, 1);
  lua_call(lua, 1, 1);
  return 1;
}

int xpcall(lua_State* lua) {
  if (lua_gettop(lua) >= 2) {
    lua_settop(lua, 2);
    lua_pushcclosure(lua, handle_error, 1);
  }
  return call_stock_function(lua);
}

// --- coroutines ---------------------------------------------------------------------------------
// Error texts that resuming a coroutine may need. They are interned in advance and kept forever,
// because Lua exits the process if an allocation fails in a coroutine that is not running.
constexpr const char* kErrorsOfResume[] = {"C stack overflow", "error in error handling"};

// Grows the stack of the coroutine at `index` for its arguments, then resumes it with Lua's own
// function, which is upvalue 2.
int resume_with_room(lua_State* lua, int index) {
  if (lua_State* coroutine = lua_tothread(lua, index)) {
    context_of(lua).grow_stack(lua, coroutine, lua_gettop(lua) + 1);
  }
  return lua_tocfunction(lua, lua_upvalueindex(2))(lua);
}

int resume(lua_State* lua) {
  return resume_with_room(lua, 1);
}

// The function that coroutine.wrap() returns. Upvalue 1 is the coroutine, as Lua's own code
// expects.
int resume_wrapped(lua_State* lua) {
  return resume_with_room(lua, lua_upvalueindex(1));
}

// Upvalue 1 is Lua's own function.
int wrap_coroutine(lua_State* lua) {
  call_stock_function(lua);
  lua_getupvalue(lua, -1, 1);
  lua_insert(lua, -2);
  lua_pushcclosure(lua, resume_wrapped, 2);
  return 1;
}

// Replaces resume() and wrap() in the `coroutine` library at the top of the stack by versions that
// are safe when the script runs out of memory.
void guard_coroutines(lua_State* lua) {
  for (const char* error : kErrorsOfResume) {
    lua_pushboolean(lua, 1);
    lua_setfield(lua, LUA_REGISTRYINDEX, error);
  }
  lua_pushnil(lua);  // resume() has no upvalue 1
  lua_getfield(lua, -2, "resume");
  lua_pushcclosure(lua, resume, 2);
  lua_setfield(lua, -2, "resume");
  lua_getfield(lua, -1, "wrap");
  lua_pushcclosure(lua, wrap_coroutine, 1);
  lua_setfield(lua, -2, "wrap");
}

// --- compiling: only text, because byte code can do anything to the process ---------------------

int refuse_byte_code(lua_State* lua) {
  lua_pushnil(lua);
  lua_pushliteral(lua, "Lua bytecode is not allowed");
  return 2;
}

int loadstring(lua_State* lua) {
  size_t size = 0;
  const char* text = luaL_checklstring(lua, 1, &size);
  const char* name = luaL_optstring(lua, 2, text);
  if (size > 0 && text[0] == LUA_SIGNATURE[0]) return refuse_byte_code(lua);
  if (load_text(lua, {text, size}, name) == 0) return 1;
  lua_pushnil(lua);
  lua_insert(lua, -2);
  return 2;
}

// The first argument is a function that returns the text piece by piece.
int load(lua_State* lua) {
  luaL_checktype(lua, 1, LUA_TFUNCTION);
  const char* name = luaL_optstring(lua, 2, "=(load)");
  lua_settop(lua, 2);
  lua_pushliteral(lua, "");
  for (;;) {
    lua_pushvalue(lua, 1);
    lua_call(lua, 0, 1);
    if (lua_isnil(lua, -1) || (lua_isstring(lua, -1) && lua_objlen(lua, -1) == 0)) break;
    if (!lua_isstring(lua, -1)) return luaL_error(lua, "reader function must return a string");
    lua_concat(lua, 2);
  }
  lua_pop(lua, 1);
  lua_replace(lua, 1);
  lua_pushstring(lua, name);  // may collect garbage, so the original must still be on the stack
  lua_replace(lua, 2);
  return loadstring(lua);
}

// Options that would change the collector do nothing, because they would affect later scripts.
int collectgarbage(lua_State* lua) {
  const char* const kOptions[] = {"collect", "count",    "step",       "stop",
                                  "restart", "setpause", "setstepmul", nullptr};
  switch (luaL_checkoption(lua, 1, "collect", kOptions)) {
    case 0:
    case 2:
      context_of(lua).collect_garbage(lua);
      lua_pushinteger(lua, 0);
      return 1;
    case 1:
      lua_pushnumber(lua, static_cast<lua_Number>(context_of(lua).bytes()) / 1024);
      return 1;
    default:
      lua_pushinteger(lua, 0);
      return 1;
  }
}

// --- random numbers: those of drand48(), as in Redis --------------------------------------------

constexpr uint64_t kRandomMask = (uint64_t{1} << 48) - 1;

int random(lua_State* lua) {
  constexpr int kBits = 31;
  constexpr uint64_t kMost = (uint64_t{1} << kBits) - 1;
  uint64_t& state = context_of(lua).random_state;
  state = (state * 0x5DEECE66D + 0xB) & kRandomMask;
  const uint64_t drawn = state >> (48 - kBits);
  const lua_Number fraction = static_cast<lua_Number>(drawn % kMost) / kMost;
  const int args = lua_gettop(lua);
  if (args == 0) {
    lua_pushnumber(lua, fraction);
    return 1;
  }
  if (args > 2) return luaL_error(lua, "wrong number of arguments");
  const int low = args == 1 ? 1 : luaL_checkint(lua, 1);
  const int high = luaL_checkint(lua, args);
  luaL_argcheck(lua, low <= high, args, "interval is empty");
  lua_pushnumber(lua, std::floor(fraction * (static_cast<lua_Number>(high) - low + 1)) + low);
  return 1;
}

int randomseed(lua_State* lua) {
  const auto seed = static_cast<uint32_t>(luaL_checkint(lua, 1));
  context_of(lua).random_state = (uint64_t{seed} << 16) + 0x330E;
  return 0;
}

// --- the table of globals -----------------------------------------------------------------------

int raise_missing_global(lua_State* lua) {
  const char* name = lua_tostring(lua, 2);
  return luaL_error(lua, "Script attempted to access nonexistent global variable '%s'",
                    name != nullptr ? name : "?");
}

void set_function(lua_State* lua, const char* name, lua_CFunction function) {
  lua_pushcfunction(lua, function);
  lua_setfield(lua, -2, name);
}

// As set_function(), for a function that uses call_stock_function().
void wrap_stock_function(lua_State* lua, const char* name, lua_CFunction wrapper) {
  lua_getglobal(lua, name);
  lua_pushcclosure(lua, wrapper, 1);
  lua_setfield(lua, -2, name);
}

// Seconds since an arbitrary moment. Replicas need not agree: they get only a script's effects.
int os_clock(lua_State* lua) {
  lua_pushnumber(lua, static_cast<lua_Number>(context_of(lua).now_ns()) / 1e9);
  return 1;
}

int open_os(lua_State* lua) {
  lua_createtable(lua, 0, 1);
  set_function(lua, "clock", os_clock);
  return 1;
}

// Opens a library and pushes its table.
void open(lua_State* lua, lua_CFunction library) {
  lua_pushcfunction(lua, library);
  lua_call(lua, 0, 1);
}

void open_bundled_library(lua_State* lua, const char* name, lua_CFunction library) {
  open(lua, library);
  make_table_readonly(lua);
  lua_setfield(lua, -2, name);
}

// ("x"):upper() works by the metatable of strings. A script could change that table, so
// getmetatable() returns a protected copy. The globals are at the top of the stack.
void protect_string_metatable(lua_State* lua) {
  const int globals = lua_gettop(lua);
  lua_pushliteral(lua, "");
  lua_getmetatable(lua, -1);
  lua_createtable(lua, 0, 1);
  lua_getfield(lua, globals, "string");
  lua_setfield(lua, -2, "__index");
  make_table_readonly(lua);
  lua_setfield(lua, -2, "__metatable");
  lua_pop(lua, 2);
}

}  // namespace

int raise_readonly_table_error(lua_State* lua) {
  return luaL_error(lua, kReadonly);
}

void raise_on_missing_field(lua_State* lua) {
  lua_createtable(lua, 0, 1);
  set_function(lua, "__index", raise_missing_global);
  lua_setmetatable(lua, -2);
}

void make_view_metatable(lua_State* lua) {
  lua_createtable(lua, 0, 3);
  lua_insert(lua, -2);
  lua_setfield(lua, -2, "__index");
  set_function(lua, "__newindex", raise_readonly_table_error);
  lua_pushboolean(lua, 0);
  lua_setfield(lua, -2, "__metatable");
}

void make_table_readonly(lua_State* lua) {
  make_view_metatable(lua);
  lua_newuserdata(lua, 0);
  lua_insert(lua, -2);
  lua_setmetatable(lua, -2);
}

void push_globals(lua_State* lua) {
  for (const lua_CFunction library : {luaopen_base, luaopen_table, luaopen_string, luaopen_math}) {
    open(lua, library);
    lua_pop(lua, 1);
  }
  lua_createtable(lua, 0, 64);
  for (const char* name :
       {"_VERSION", "assert", "error", "gcinfo", "getmetatable", "ipairs", "rawequal", "select",
        "tonumber", "tostring", "coroutine", "math", "string", "table"}) {
    lua_getglobal(lua, name);
    lua_setfield(lua, -2, name);
  }
  set_function(lua, "collectgarbage", collectgarbage);
  set_function(lua, "load", load);
  set_function(lua, "loadstring", loadstring);
  wrap_stock_function(lua, "pcall", pcall);
  wrap_stock_function(lua, "rawget", read_raw_table);
  wrap_stock_function(lua, "rawset", rawset);
  set_function(lua, "type", type);
  set_function(lua, "unpack", unpack);
  wrap_stock_function(lua, "xpcall", xpcall);
  wrap_stock_function(lua, "next", read_raw_table);
  lua_getfield(lua, -1, "next");
  lua_pushcclosure(lua, pairs, 1);
  lua_setfield(lua, -2, "pairs");
  wrap_stock_function(lua, "setmetatable", setmetatable);

  lua_getfield(lua, -1, "coroutine");
  guard_coroutines(lua);
  lua_pop(lua, 1);
  lua_getfield(lua, -1, "math");
  bound_math_library(lua);
  set_function(lua, "random", random);
  set_function(lua, "randomseed", randomseed);
  lua_pop(lua, 1);
  lua_getfield(lua, -1, "string");
  bound_string_library(lua);
  bound_string_search(lua);
  lua_pop(lua, 1);
  lua_getfield(lua, -1, "table");
  bound_table_library(lua);
  lua_pop(lua, 1);
  for (const char* library : {"coroutine", "math", "string", "table"}) {
    lua_getfield(lua, -1, library);
    make_table_readonly(lua);
    lua_setfield(lua, -2, library);
  }
  open_bundled_library(lua, "bit", open_bit);
  open_bundled_library(lua, "cjson", open_cjson);
  open_bundled_library(lua, "cmsgpack", open_cmsgpack);
  open_bundled_library(lua, "struct", open_struct);
  open_bundled_library(lua, "os", open_os);
  open(lua, open_redis);
  set_redis_global(lua);

  protect_string_metatable(lua);
  raise_on_missing_field(lua);
}

}  // namespace raftkv::lua
