// The library cjson, with limits on what it may encode. They are necessary because its buffers are
// not part of Lua's memory, and because it does not stop when the time is over. Its decoder is
// replaced by json_decode.h.

#include <algorithm>
#include <cmath>

#include "server/lua/context.h"
#include "server/lua/json_decode.h"

extern "C" int luaopen_cjson(lua_State* lua);

namespace raftkv::lua {
namespace {

// An encoded text may have 1/4 of the script's memory limit.
constexpr size_t kShareOfText = 4;
constexpr uint64_t kNsPerByte = 5;

size_t length_of(lua_State* lua, int index) {
  return lua_type(lua, index) == LUA_TSTRING ? lua_objlen(lua, index) : 0;
}

// Computes how many nulls the encoded form of a table has. A table whose keys are all positive
// integers becomes an array, with a null for each missing number, unless it is too sparse for the
// settings.
class Gaps {
 public:
  Gaps(lua_Number ratio, lua_Number safe) : ratio_(ratio), safe_(safe) {}

  void add_key(lua_State* lua, int index) {
    const lua_Number key = lua_type(lua, index) == LUA_TNUMBER ? lua_tonumber(lua, index) : 0;
    is_array_ = is_array_ && key >= 1 && std::floor(key) == key;
    largest_ = std::max(largest_, key);
    ++keys_;
  }
  lua_Number nulls() const {
    const bool too_sparse = ratio_ > 0 && largest_ > keys_ * ratio_ && largest_ > safe_;
    return is_array_ && !too_sparse ? largest_ - keys_ : 0;
  }

 private:
  lua_Number ratio_;
  lua_Number safe_;
  lua_Number largest_ = 0;
  lua_Number keys_ = 0;
  bool is_array_ = true;
};

// Subtracts the approximate length of the encoded value at the top from `left`. Stops and returns
// false if that is too small: a few tables that each hold the next one twice have a huge encoded
// form.
bool measure(lua_State* lua, size_t& left, const Gaps& settings) {
  constexpr uint64_t kNsPerValue = 50;
  constexpr lua_Number kBytesOfNull = 5;
  if (!context_of(lua).spend_ns(kNsPerValue)) return false;
  size_t bytes = 1 + length_of(lua, -1);
  if (lua_type(lua, -1) == LUA_TTABLE && lua_checkstack(lua, 4)) {
    Gaps gaps = settings;
    for (lua_pushnil(lua); lua_next(lua, -2) != 0; lua_pop(lua, 1)) {
      gaps.add_key(lua, -2);
      bytes += length_of(lua, -2);
      if (measure(lua, left, settings)) continue;
      lua_pop(lua, 2);
      return false;
    }
    if (gaps.nulls() * kBytesOfNull > static_cast<lua_Number>(left)) return false;
    bytes += static_cast<size_t>(gaps.nulls() * kBytesOfNull);
  }
  if (bytes > left) return false;
  left -= bytes;
  return true;
}

// Upvalue 2 of encode() is the library's encode_sparse_array(). Without arguments it returns the
// settings.
Gaps settings_of_gaps(lua_State* lua) {
  lua_pushvalue(lua, lua_upvalueindex(2));
  lua_call(lua, 0, 3);
  const Gaps settings(lua_tonumber(lua, -2), lua_tonumber(lua, -1));
  lua_pop(lua, 3);
  return settings;
}

// Upvalue 1 of the next functions is the library's own function.
int encode(lua_State* lua) {
  Context& context = context_of(lua);
  const size_t most = context.limits().memory_bytes / kShareOfText;
  size_t left = most;
  lua_settop(lua, 1);
  if (!measure(lua, left, settings_of_gaps(lua))) {
    return luaL_error(lua, "Cannot serialise: the text would have more than %d bytes",
                      static_cast<int>(most));
  }
  context.spend_ns((most - left) * kNsPerByte);
  lua_pushvalue(lua, lua_upvalueindex(1));
  lua_insert(lua, 1);
  return Context::call_as_guest(lua, 1);
}

int change_setting(lua_State* lua) {
  context_of(lua).cjson_is_set = true;
  lua_pushvalue(lua, lua_upvalueindex(1));
  lua_insert(lua, 1);
  return Context::call_as_guest(lua, lua_gettop(lua) - 1);
}

// The upvalues are the library's decode_max_depth() and decode_invalid_numbers(). Without arguments
// they return the settings.
int decode(lua_State* lua) {
  luaL_checkstring(lua, 1);
  for (const int setting : {1, 2}) {
    lua_pushvalue(lua, lua_upvalueindex(setting));
    lua_call(lua, 0, 1);
  }
  push_json(lua, {.depth_max = static_cast<int>(lua_tointeger(lua, -2)),
                  .invalid_numbers = lua_toboolean(lua, -1) != 0});
  return 1;
}

void wrap(lua_State* lua, const char* name, lua_CFunction function) {
  lua_getfield(lua, -1, name);
  lua_pushcclosure(lua, function, 1);
  lua_setfield(lua, -2, name);
}

}  // namespace

int open_cjson(lua_State* lua) {
  lua_pushcfunction(lua, luaopen_cjson);
  lua_call(lua, 0, 1);
  lua_getfield(lua, -1, "encode");
  lua_getfield(lua, -2, "encode_sparse_array");
  lua_pushcclosure(lua, encode, 2);
  lua_setfield(lua, -2, "encode");
  lua_getfield(lua, -1, "decode_max_depth");
  lua_getfield(lua, -2, "decode_invalid_numbers");
  lua_pushcclosure(lua, decode, 2);
  lua_setfield(lua, -2, "decode");
  for (const char* setting :
       {"encode_sparse_array", "encode_max_depth", "decode_max_depth", "encode_number_precision",
        "encode_keep_buffer", "encode_invalid_numbers", "decode_invalid_numbers"}) {
    wrap(lua, setting, change_setting);
  }
  lua_pushcfunction(lua, open_cjson);
  lua_setfield(lua, -2, "new");
  return 1;
}

}  // namespace raftkv::lua
