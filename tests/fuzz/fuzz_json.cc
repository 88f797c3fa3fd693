// Gives arbitrary text to the parser of JSON documents. What it accepts must become canonical text,
// which survives a layout, and being cut into records.
#include "tests/fuzz/json_check.h"

extern "C" int LLVMFuzzerInitialize(int* argc, char*** argv) {
  raftkv::fuzz::write_seeds_if_asked(
      *argc, *argv,
      {R"({"a": [1, -2.5e10, true, false, null], "b": {"c": {}}, "a": 0.000001})",
       R"("\"\\\/\b\f\n\r\t\u0001\u00e9\u20ac\ud83d\ude00")", "[18446744073709551616,-0,4.9e-324]",
       R"({"long":[[],")" + std::string(1100, 'x') + R"(",{"a":1}],"b":2})"});
  return 0;
}

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const auto parsed = raftkv::data::json::parse({reinterpret_cast<const char*>(data), size});
  if (parsed) raftkv::fuzz::require_canonical(*parsed);
  return 0;
}
