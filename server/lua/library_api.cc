// The globals of function libraries. While the code of a library runs, it has little more than
// redis.register_function(). Its functions have nearly the same globals as scripts.

#include <strings.h>

#include <algorithm>
#include <utility>

#include "server/lua/context.h"

namespace raftkv::lua {
namespace {

// Where the arguments of redis.register_function() are on the stack, once read_named_arguments() or
// read_positional_arguments() has sorted them.
constexpr int kName = 1;
constexpr int kDescription = 2;
constexpr int kCallback = 3;
constexpr int kNamedArgsIndex = 4;  // the table that had the arguments by name

// The next functions return an error for the client, or null.

// Reads the flags in the table at the top.
const char* read_flags(lua_State* lua, uint32_t& flags) {
  constexpr uint64_t kNsPerFlag = 100;
  for (int i = 1;; ++i) {
    if (!context_of(lua).spend_ns(kNsPerFlag)) return "ERR time limit exceeded";
    lua_rawgeti(lua, -1, i);
    const bool end = lua_isnil(lua, -1);
    const char* text = lua_tostring(lua, -1);
    const auto found = std::ranges::find_if(kFunctionFlags, [text](std::string_view flag) {
      return text != nullptr && strcasecmp(flag.data(), text) == 0;
    });
    lua_pop(lua, 1);
    if (end) return nullptr;
    if (found == kFunctionFlags.end()) return "ERR unknown flag given";
    flags |= 1u << (found - kFunctionFlags.begin());
  }
}

// Moves the value at the top to the stack index of the argument `name`.
const char* read_named_argument(lua_State* lua, const char* name, uint32_t& flags) {
  if (strcasecmp(name, "function_name") == 0) {
    if (!lua_isstring(lua, -1)) {
      return "ERR function_name argument given to redis.register_function must be a string";
    }
    lua_replace(lua, kName);
  } else if (strcasecmp(name, "description") == 0) {
    if (!lua_isstring(lua, -1)) {
      return "ERR description argument given to redis.register_function must be a string";
    }
    lua_replace(lua, kDescription);
  } else if (strcasecmp(name, "callback") == 0) {
    if (!lua_isfunction(lua, -1)) {
      return "ERR callback argument given to redis.register_function must be a function";
    }
    lua_replace(lua, kCallback);
  } else if (strcasecmp(name, "flags") == 0) {
    if (!lua_istable(lua, -1)) {
      return "ERR flags argument to redis.register_function must be a table representing function "
             "flags";
    }
    if (const char* wrong = read_flags(lua, flags)) return wrong;
    lua_pop(lua, 1);
  } else {
    return "ERR unknown argument given to redis.register_function";
  }
  return nullptr;
}

const char* read_named_arguments(lua_State* lua, uint32_t& flags) {
  if (!lua_istable(lua, 1)) {
    return "ERR calling redis.register_function with a single argument is only applicable to Lua "
           "table (representing named arguments).";
  }
  for (int i = 1; i < kNamedArgsIndex; ++i) {
    lua_pushnil(lua);
    lua_insert(lua, 1);
  }
  lua_pushnil(lua);
  while (lua_next(lua, kNamedArgsIndex) != 0) {
    if (!lua_isstring(lua, -2)) {
      return "ERR named argument key given to redis.register_function is not a string";
    }
    // lua_tostring() would turn a number into a string, and lua_next() needs the unchanged key.
    const char* name = lua_type(lua, -2) == LUA_TSTRING ? lua_tostring(lua, -2) : "";
    if (const char* wrong = read_named_argument(lua, name, flags)) return wrong;
  }
  if (lua_isnil(lua, kName)) {
    return "ERR redis.register_function must get a function name argument";
  }
  if (lua_isnil(lua, kCallback)) {
    return "ERR redis.register_function must get a callback argument";
  }
  return nullptr;
}

const char* read_positional_arguments(lua_State* lua) {
  if (!lua_isstring(lua, 1)) {
    return "ERR first argument to redis.register_function must be a string";
  }
  if (!lua_isfunction(lua, 2)) {
    return "ERR second argument to redis.register_function must be a function";
  }
  lua_pushnil(lua);
  lua_insert(lua, kDescription);
  return nullptr;
}

// Adds a function while its library is loaded. A name that differs from another one only in case is
// refused, because calls ignore case. (Redis accepts such names, and crashes when it removes them.)
const char* add_function(lua_State* lua, Registrations& all, uint32_t flags) {
  const std::string_view name = string_at(lua, kName);
  const std::string_view description = string_at(lua, kDescription);
  if (!is_library_name(name)) return kBadLibraryName;
  Functions& functions = *all.functions;
  std::string key = lower_name(name);
  if (functions.contains(key)) return "ERR Function already exists in the library";
  Function function{.name = std::string(name), .flags = flags};
  if (!lua_isnil(lua, kDescription)) function.description = description;
  all.text_bytes += name.size() + description.size();
  if (functions.size() >= kFunctionsMax || all.text_bytes > kFunctionTextMax) {
    return "ERR a library is limited to 1000 functions and 256 KB of names and descriptions";
  }
  functions.emplace(std::move(key), std::move(function));
  return nullptr;
}

bool is_called_function(lua_State* lua, const Registrations& all) {
  return all.functions == nullptr && !all.found && string_at(lua, kName) == all.wanted;
}

int register_function(lua_State* lua) {
  Registrations* all = context_of(lua).registrations;
  if (all == nullptr) {
    return raise(lua, "ERR redis.register_function can only be called on FUNCTION LOAD command");
  }
  const int count = lua_gettop(lua);
  if (count < 1 || count > 2) {
    return raise(lua, "ERR wrong number of arguments to redis.register_function");
  }
  uint32_t flags = 0;
  const char* wrong =
      count == 1 ? read_named_arguments(lua, flags) : read_positional_arguments(lua);
  if (wrong == nullptr && all->functions != nullptr) wrong = add_function(lua, *all, flags);
  if (wrong != nullptr) return raise(lua, wrong);
  if (is_called_function(lua, *all)) {
    lua_pushvalue(lua, kCallback);
    lua_setfield(lua, LUA_REGISTRYINDEX, Registrations::kCallback);
    all->found = true;
  }
  return 0;
}

}  // namespace

void push_library_globals(lua_State* lua) {
  lua_createtable(lua, 0, 1);
  lua_createtable(lua, 0, 8);
  open_redis(lua);
  for (const char* name : {"log", "LOG_DEBUG", "LOG_VERBOSE", "LOG_NOTICE", "LOG_WARNING",
                           "REDIS_VERSION", "REDIS_VERSION_NUM"}) {
    lua_getfield(lua, -1, name);
    lua_setfield(lua, -3, name);
  }
  lua_pop(lua, 1);
  lua_pushcfunction(lua, register_function);
  lua_setfield(lua, -2, "register_function");
  raise_on_missing_field(lua);
  set_redis_global(lua);
  raise_on_missing_field(lua);
}

void push_function_globals(lua_State* lua, int globals) {
  lua_createtable(lua, 0, 64);
  lua_pushnil(lua);
  while (lua_next(lua, globals) != 0) {
    lua_pushvalue(lua, -2);
    lua_insert(lua, -2);
    lua_rawset(lua, -4);
  }
  open_redis(lua);
  for (const char* name : {"breakpoint", "debug", "replicate_commands"}) {
    lua_pushnil(lua);
    lua_setfield(lua, -2, name);
  }
  set_redis_global(lua);
  raise_on_missing_field(lua);
}

}  // namespace raftkv::lua
