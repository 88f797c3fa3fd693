// The table `cjson`: the functions of json.h, and those that change their settings.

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

void pad_arguments(lua_State* lua, int count) {
  luaL_argcheck(lua, lua_gettop(lua) <= count, count + 1, "found too many arguments");
  lua_settop(lua, count);
}

void set_number(lua_State* lua, int argument, int& setting, int min, int max) {
  if (!lua_isnil(lua, argument)) {
    const int wanted = luaL_checkint(lua, argument);
    if (wanted < min || wanted > max) {  // Redis blames the first argument in each case
      luaL_argerror(lua, 1, lua_pushfstring(lua, "expected integer between %d and %d", min, max));
    }
    setting = wanted;
  }
  lua_pushinteger(lua, setting);
}

constexpr const char* kOffOn[] = {"off", "on", nullptr};
constexpr const char* kOffOnNull[] = {"off", "on", "null", nullptr};

// The first argument is one of `words`, or a boolean for the first two.
void set_choice(lua_State* lua, int& setting, const char* const* words) {
  if (lua_isboolean(lua, 1)) {
    setting = lua_toboolean(lua, 1);
  } else if (!lua_isnil(lua, 1)) {
    setting = luaL_checkoption(lua, 1, nullptr, words);
  }
  setting <= 1 ? lua_pushboolean(lua, setting) : lua_pushstring(lua, words[setting]);
}

template <int JsonSettings::* kSetting, int kMax>
int number_setting(lua_State* lua) {
  pad_arguments(lua, 1);
  set_number(lua, 1, settings_of(lua).*kSetting, 1, kMax);
  return 1;
}

template <int JsonSettings::* kSetting, const char* const* kWords>
int choice_setting(lua_State* lua) {
  pad_arguments(lua, 1);
  set_choice(lua, settings_of(lua).*kSetting, kWords);
  return 1;
}

int sparse_array_settings(lua_State* lua) {
  pad_arguments(lua, 3);
  JsonSettings& settings = settings_of(lua);
  set_choice(lua, settings.sparse_as_object, kOffOn);
  set_number(lua, 2, settings.sparse_ratio, 0, INT_MAX);
  set_number(lua, 3, settings.sparse_safe, 0, INT_MAX);
  return 3;
}

// --- instances ----------------------------------------------------------------------------------

int new_instance(lua_State* lua);

// Pushes an instance whose settings are at the top of the stack.
int push_instance(lua_State* lua) {
  using S = JsonSettings;
  constexpr luaL_Reg kFunctions[] = {
      {"encode", call_json_codec<encode_json>},
      {"decode", call_json_codec<decode_json>},
      {"encode_sparse_array", sparse_array_settings},
      {"encode_max_depth", number_setting<&S::encode_depth_max, INT_MAX>},
      {"decode_max_depth", number_setting<&S::decode_depth_max, INT_MAX>},
      {"encode_number_precision", number_setting<&S::digits, S().digits>},
      {"encode_keep_buffer", choice_setting<&S::keep_buffer, kOffOn>},
      {"encode_invalid_numbers", choice_setting<&S::encode_invalid_numbers, kOffOnNull>},
      {"decode_invalid_numbers", choice_setting<&S::decode_invalid_numbers, kOffOn>},
      {"new", new_instance}};
  lua_createtable(lua, 0, 16);
  for (const luaL_Reg& function : kFunctions) {
    lua_pushvalue(lua, -2);
    lua_pushcclosure(lua, function.func, 1);
    lua_setfield(lua, -2, function.name);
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
