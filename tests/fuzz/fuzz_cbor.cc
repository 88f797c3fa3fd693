// Gives arbitrary bytes to the reader of CBOR. What it accepts must become canonical JSON text.
#include "storage/snapshot/format/cbor.h"
#include "tests/fuzz/json_check.h"

extern "C" int LLVMFuzzerInitialize(int* argc, char*** argv) {
  raftkv::fuzz::write_seeds_if_asked(
      *argc, *argv,
      {"\xa2\x61k\x83\xf4\xf5\xf6\x61l\x38\x63", "\x82\xf9\x3e\x01\xfa\x47\xc3\x50\x01",
       "\x83\xd8\x48\x42\x01\xff\xd8\x54\x42\x48\x42\xd8\x55\x44\x9a\x99\x99\x3e",
       std::string("\xda\x00\x01\x00\x00\x42\x8d\x3f", 8)});
  return 0;
}

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const auto parsed = raftkv::storage::parse_cbor({reinterpret_cast<const char*>(data), size});
  if (parsed) raftkv::fuzz::require_canonical(*parsed);
  return 0;
}
