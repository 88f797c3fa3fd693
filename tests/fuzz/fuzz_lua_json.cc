// Gives arbitrary text to cjson.decode(). A value that it yields must survive encode() and
// decode(), once its numbers are rounded, and so must the text itself as a string.
//
// Input: one byte for the settings, then the text.
#include "tests/fuzz/lua_script.h"

namespace {

constexpr char kScript[] = R"(
  local choice, text = ARGV[1]:byte() or 0, ARGV[1]:sub(2)
  assert(cjson.decode(cjson.encode(text)) == text, 'a string survives')
  cjson.decode_invalid_numbers(choice % 2 == 0)
  local ok, value = pcall(cjson.decode, text)
  if not ok then return value end
  cjson.decode_invalid_numbers(true)
  cjson.encode_invalid_numbers(choice % 4 < 2 or 'null')
  cjson.encode_number_precision(14 - math.floor(choice / 4) % 14)
  cjson.encode_sparse_array(true, choice % 3, choice % 5)
  local function again(v) return cjson.decode(cjson.encode(v)) end
  -- Rounding may make a number infinite, which then may become null.
  local rounded = again(again(value))
  assert(same(rounded, again(rounded)), 'a value survives')
  -- JSON has no keys that are numbers, so these come from the numbers in an array.
  local sparse = {}
  for _, key in ipairs(type(value) == 'table' and value or {}) do
    if type(key) == 'number' and key == key then sparse[key] = true end
  end
  return cjson.encode(sparse)
)";

}  // namespace

extern "C" int LLVMFuzzerInitialize(int* argc, char*** argv) {
  raftkv::fuzz::write_seeds_if_asked(
      *argc, *argv,
      {R"(0{"a": [1, -2.5e10, true, false, null], "b": {"c": {}}})",
       R"(1"\"\\\/\b\f\n\r\t\u0041\u00e9\u20ac\ud83d\ude00")", "2[0x1p4, +1, 01, -inf, NaN, 1e999]",
       "3[1, 2, 12, 2147483648, 0.5]"});
  return 0;
}

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  static raftkv::fuzz::LuaScript script(raftkv::fuzz::kSame + kScript);
  script.run({raftkv::fuzz::text_of(data, size)});
  return 0;
}
