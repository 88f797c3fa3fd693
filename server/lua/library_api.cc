// The globals of function libraries. While the code of a library runs, it has little more than
// redis.register_function(). Its functions have nearly the same globals as scripts.

#include <strings.h>

#include <algorithm>
#include <utility>

#include "base/ascii.h"
#include "server/lua/context.h"

namespace raftkv::lua {
namespace {

// The stack indexes at which bind_arguments() leaves the arguments of redis.register_function().
// The arguments as they were passed are below them.
enum ParameterSlot : int { kName = 3, kCallback, kDescription, kFlags };

struct Parameter {
  const char* name;
  ParameterSlot slot;
  int type;
  const char* wrong_by_name;
  // Only the required parameters can be passed by position.
  const char* wrong_by_position = nullptr;
  const char* missing = nullptr;
};

constexpr Parameter kParameters[] = {
    {"function_name", kName, LUA_TSTRING,
     "ERR function_name argument given to redis.register_function must be a string",
     "ERR first argument to redis.register_function must be a string",
     "ERR redis.register_function must get a function name argument"},
    {"callback", kCallback, LUA_TFUNCTION,
     "ERR callback argument given to redis.register_function must be a function",
     "ERR second argument to redis.register_function must be a function",
     "ERR redis.register_function must get a callback argument"},
    {"description", kDescription, LUA_TSTRING,
     "ERR description argument given to redis.register_function must be a string"},
    {"flags", kFlags, LUA_TTABLE,
     "ERR flags argument to redis.register_function must be a table representing function flags"}};

// Returns the index of the entry that the value at `index` names, ignoring case, or raises `error`.
size_t find_by_name(lua_State* lua, int index, const auto& entries, auto name_of,
                    const char* error) {
  const char* name = lua_type(lua, index) == LUA_TSTRING ? lua_tostring(lua, index) : "";
  const auto found = std::ranges::find_if(
      entries, [&](const char* known) { return strcasecmp(known, name) == 0; }, name_of);
  if (found == std::end(entries)) raise(lua, error);
  return static_cast<size_t>(found - std::begin(entries));
}

uint32_t flag_bits(lua_State* lua) {
  const auto name_of = [](std::string_view flag) { return flag.data(); };
  uint32_t bits = 0;
  for (int i = 1; lua_rawgeti(lua, kFlags, i), !lua_isnil(lua, -1); ++i, lua_pop(lua, 1)) {
    spend_on_lookup(lua);
    bits |= 1U << find_by_name(lua, -1, kFunctionFlags, name_of, "ERR unknown flag given");
  }
  lua_pop(lua, 1);
  return bits;
}

// These push the next argument and return its parameter, or return null after the last one.
const Parameter* next_by_position(lua_State* lua, int done) {
  if (kParameters[done].wrong_by_position == nullptr) return nullptr;
  lua_pushvalue(lua, done + 1);
  return &kParameters[done];
}

const Parameter* next_by_name(lua_State* lua, int done) {
  if (done == 0) {
    lua_pushvalue(lua, 1);
    lua_pushnil(lua);
  }
  if (!next_pair(lua)) return nullptr;
  if (lua_isstring(lua, -2) == 0) {
    raise(lua, "ERR named argument key given to redis.register_function is not a string");
  }
  return &kParameters[find_by_name(lua, -2, kParameters, &Parameter::name,
                                   "ERR unknown argument given to redis.register_function")];
}

// Moves each argument to the slot of its parameter, and returns the flags.
uint32_t bind_arguments(lua_State* lua) {
  const bool by_name = lua_gettop(lua) == 1;
  if (by_name && !lua_istable(lua, 1)) {
    raise(lua,
          "ERR calling redis.register_function with a single argument is only applicable to Lua "
          "table (representing named arguments).");
  }
  lua_settop(lua, kFlags);
  const auto next_argument = by_name ? next_by_name : next_by_position;
  uint32_t flags = 0;
  for (int done = 0; const Parameter* parameter = next_argument(lua, done); ++done) {
    lua_tostring(lua, -1);  // converts a number
    if (lua_type(lua, -1) != parameter->type) {
      raise(lua, by_name ? parameter->wrong_by_name : parameter->wrong_by_position);
    }
    lua_replace(lua, parameter->slot);
    if (parameter->slot == kFlags) flags |= flag_bits(lua);
  }
  for (const Parameter& parameter : kParameters) {
    if (parameter.missing != nullptr && lua_isnil(lua, parameter.slot))
      raise(lua, parameter.missing);
  }
  return flags;
}

// Adds a function while its library is loaded. A name that differs from another one only in case is
// refused, because calls ignore case. (Redis accepts such names, and crashes when it removes them.)
// Returns an error for the client, or null.
const char* add_function(lua_State* lua, Registrations& all, uint32_t flags) {
  const std::string_view name = string_at(lua, kName);
  const std::string_view description = string_at(lua, kDescription);
  if (!is_library_name(name)) return kBadLibraryName;
  Functions& functions = *all.functions;
  std::string key = lower_word(name);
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
  const uint32_t flags = bind_arguments(lua);
  const char* wrong = all->functions != nullptr ? add_function(lua, *all, flags) : nullptr;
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
  for (const char* name :
       {"log", "LOG_DEBUG", "LOG_VERBOSE", "LOG_NOTICE", "LOG_WARNING", "REDIS_VERSION",
        "REDIS_VERSION_NUM", "SERVER_NAME", "VALKEY_VERSION", "VALKEY_VERSION_NUM"}) {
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
