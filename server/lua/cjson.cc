// The table `cjson`: the functions of json.h, and those that change their settings.

#include <array>
#include <climits>
#include <new>

#include "server/lua/context.h"
#include "server/lua/json.h"

namespace raftkv::lua {
namespace {

// All functions of an instance have its settings as upvalue 1.
JsonSettings& settings_of(lua_State* lua) {
  return *static_cast<JsonSettings*>(lua_touserdata(lua, lua_upvalueindex(1)));
}

template <void (*kConvert)(lua_State*, const JsonSettings&)>
int call_json_codec(lua_State* lua) {
  luaL_argcheck(lua, lua_gettop(lua) == 1, 1, "expected 1 argument");
  kConvert(lua, settings_of(lua));
  return 1;
}

// --- settings: an argument that is not nil changes one, and the result is its value -------------

struct JsonOption {
  int JsonSettings::* value;
  const char* const* words =
      nullptr;  // of a switch, in the order of their values; null for a number
  int min = 0;
  int max = INT_MAX;
};

// A function of cjson that has one argument and one result for each of its options.
struct JsonAccessor {
  const char* name;
  std::array<JsonOption, 3> options;
  int count = 1;
  Dialect since = Dialect::kLegacy;
};

constexpr const char* kSwitch[] = {"off", "on", nullptr};
constexpr const char* kSwitchOrNull[] = {"off", "on", "null", nullptr};
constexpr JsonAccessor kJsonAccessors[] = {
    {"encode_sparse_array",
     {{{&JsonSettings::sparse_as_object, kSwitch},
       {&JsonSettings::sparse_ratio},
       {&JsonSettings::sparse_safe}}},
     3},
    {"encode_max_depth", {{{.value = &JsonSettings::encode_depth_max, .min = 1}}}},
    {"decode_max_depth", {{{.value = &JsonSettings::decode_depth_max, .min = 1}}}},
    {"encode_number_precision", {{{.value = &JsonSettings::digits, .min = 1, .max = 14}}}},
    {"encode_keep_buffer", {{{&JsonSettings::keep_buffer, kSwitch}}}},
    {"encode_invalid_numbers", {{{&JsonSettings::encode_invalid_numbers, kSwitchOrNull}}}},
    {"decode_invalid_numbers", {{{&JsonSettings::decode_invalid_numbers, kSwitch}}}},
    {"decode_array_with_array_mt",
     {{{&JsonSettings::mark_arrays, kSwitch}}},
     1,
     Dialect::kCurrent}};

int parse_option(lua_State* lua, int argument, const JsonOption& option) {
  const int value = option.words == nullptr ? luaL_checkint(lua, argument)
                    : lua_isboolean(lua, argument)
                        ? lua_toboolean(lua, argument)
                        : luaL_checkoption(lua, argument, nullptr, option.words);
  if (value >= option.min && value <= option.max) return value;
  // Redis always blames the first argument.
  return luaL_argerror(
      lua, 1, lua_pushfstring(lua, "expected integer between %d and %d", option.min, option.max));
}

void push_option(lua_State* lua, const JsonOption& option, int value) {
  if (option.words == nullptr) return lua_pushinteger(lua, value);
  value > 1 ? lua_pushstring(lua, option.words[value]) : lua_pushboolean(lua, value);
}

// Upvalue 2 is an index into kJsonAccessors.
int access_options(lua_State* lua) {
  const JsonAccessor& accessor = kJsonAccessors[lua_tointeger(lua, lua_upvalueindex(2))];
  const int given = lua_gettop(lua);
  if (given > accessor.count) luaL_argerror(lua, accessor.count + 1, "found too many arguments");
  for (int argument = 1; argument <= accessor.count; ++argument) {
    const JsonOption& option = accessor.options[static_cast<size_t>(argument) - 1];
    int& value = settings_of(lua).*option.value;
    if (argument <= given && !lua_isnil(lua, argument)) value = parse_option(lua, argument, option);
    push_option(lua, option, value);
  }
  return accessor.count;
}

// --- instances ----------------------------------------------------------------------------------

int new_instance(lua_State* lua);

// Pushes an instance whose settings are at the top of the stack.
int push_instance(lua_State* lua) {
  constexpr luaL_Reg kFunctions[] = {{"encode", call_json_codec<encode_json>},
                                     {"decode", call_json_codec<decode_json>},
                                     {"new", new_instance}};
  lua_createtable(lua, 0, 16);
  for (const luaL_Reg& function : kFunctions) {
    lua_pushvalue(lua, -2);
    lua_pushcclosure(lua, function.func, 1);
    lua_setfield(lua, -2, function.name);
  }
  for (const JsonAccessor& accessor : kJsonAccessors) {
    if (accessor.since > context_of(lua).dialect()) continue;
    lua_pushvalue(lua, -2);
    lua_pushinteger(lua, &accessor - kJsonAccessors);
    lua_pushcclosure(lua, access_options, 2);
    lua_setfield(lua, -2, accessor.name);
  }
  lua_pushlightuserdata(lua, nullptr);
  lua_setfield(lua, -2, "null");
  lua_pushliteral(lua, "cjson");
  lua_setfield(lua, -2, "_NAME");
  lua_pushliteral(lua, "2.1.0");
  lua_setfield(lua, -2, "_VERSION");
  return 1;
}

int new_instance(lua_State* lua) {
  new (lua_newuserdata(lua, sizeof(JsonSettings))) JsonSettings();
  return push_instance(lua);
}

}  // namespace

int open_cjson(lua_State* lua) {
  lua_pushlightuserdata(lua, &context_of(lua).json);
  return push_instance(lua);
}

}  // namespace raftkv::lua
