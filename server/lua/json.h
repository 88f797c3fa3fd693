// Converts between JSON and Lua values, with the results and the errors of Redis's library cjson.
// That library itself is not used: it can't pause or stop, and its buffers are outside of the
// memory limit.
#pragma once

#include <string_view>

#include <lua.hpp>

namespace raftkv::lua {

// The bytes that have an escape sequence of two characters, and the letter for each.
inline constexpr std::string_view kJsonEscaped = "\"\\/\b\t\n\f\r";
inline constexpr std::string_view kJsonEscapeLetters = "\"\\/btnfr";

// A table is encoded as an array, even if it is empty, if this field of its metatable is true.
inline constexpr char kJsonArrayMark[] = "__is_cjson_array";

// What the functions cjson.encode_max_depth() etc. set. They are numbers, as these functions see
// them: a switch is 0 or 1.
struct JsonSettings {
  enum InvalidNumbers : int { kRefused, kAllowed, kAsNull };

  // An array is too sparse if its largest index is above `sparse_safe`, and above `sparse_ratio`
  // times the number of its values. Then it is an error, or an object with `sparse_as_object`.
  int sparse_as_object = 0;
  int sparse_ratio = 2;  // 0: no array is too sparse
  int sparse_safe = 10;
  int encode_depth_max = 1000;
  int encode_invalid_numbers = kRefused;  // NaN and infinity
  int digits = 14;
  int keep_buffer = 1;  // has no effect
  int decode_depth_max = 1000;
  int decode_invalid_numbers = kAllowed;  // also hexadecimal numbers, and a leading + or 0
  int mark_arrays = 0;                    // decoded arrays get a metatable with kJsonArrayMark
};

// These convert the first argument and push the result, or raise an error.
void encode_json(lua_State* lua, const JsonSettings& settings);
void decode_json(lua_State* lua, const JsonSettings& settings);

}  // namespace raftkv::lua
