// Converts JSON to Lua values, with the results and the errors of the library cjson.
//
// The library's own decoder can't pause or stop, and a text can be made to take it many seconds:
// see Context::count_string().
#pragma once

#include <lua.hpp>

namespace raftkv::lua {

struct JsonSettings {
  int depth_max = 0;
  bool invalid_numbers = false;  // accept NaN, Infinity, hexadecimal numbers and a leading + or 0
};

// Pushes the value of the text in the first argument, or raises an error.
void push_json(lua_State* lua, const JsonSettings& settings);

}  // namespace raftkv::lua
