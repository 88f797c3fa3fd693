// Gives arbitrary formats and data to the library struct. size(), unpack() and pack() must agree on
// the size of a structure.
//
// Input: a line with the format, a line with the offset for unpack(), then the data.
#include "tests/fuzz/lua_script.h"

namespace {

constexpr char kScript[] = R"(
  local format, offset, data = ARGV[1], tonumber(ARGV[2]), ARGV[3]
  pcall(struct.unpack, format, data, offset)
  pcall(struct.pack, format, offset, data, offset, offset, data)
  local fixed, size = pcall(struct.size, format)
  local values = {pcall(struct.unpack, format, data)}
  if not values[1] then return values[2] end
  local used = table.remove(values) - 1
  assert(used <= #data, 'only what is there is read')
  local ok, packed = pcall(struct.pack, format, unpack(values, 2))
  assert(not fixed or (size == used and ok and #packed == size), 'all agree on the size')
  return packed
)";

}  // namespace

extern "C" int LLVMFuzzerInitialize(int* argc, char*** argv) {
  raftkv::fuzz::write_seeds_if_asked(
      *argc, *argv,
      {">I2hbB\n1\nabcdefgh", "<i3 l T d f\n-1e30\nabcdefghijklmnopqrstuvwxyz0123456789",
       "!4 b i4 x !8 i16\n2\nabcdefghijklmnopqrstuvwxyz0123456789", "Bc0c2s\n3\n\x03xyzab"});
  return 0;
}

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  static raftkv::fuzz::LuaScript script(kScript);
  std::string_view input = raftkv::fuzz::text_of(data, size);
  const std::string_view format = raftkv::fuzz::take_line(input);
  const std::string_view offset = raftkv::fuzz::take_line(input);
  script.run({format, offset, input});
  return 0;
}
