// Gives arbitrary bytes to cmsgpack. It must read the same values at once and one by one, and these
// must survive pack() and unpack(), once what is nested too deeply has been dropped.
#include "tests/fuzz/lua_script.h"

namespace {

constexpr char kScript[] = R"(
  local bytes = ARGV[1]
  pcall(cmsgpack.unpack_limit, bytes, bytes:byte(-1), bytes:byte(-2))
  local all = {pcall(cmsgpack.unpack, bytes)}
  if not all[1] then return all[2] end
  -- A table as a key is dropped at the limit of nesting, and nil is no key.
  local function again(v) return pcall(cmsgpack.unpack, cmsgpack.pack(v)) end
  local offset, place = #bytes > 0 and 0 or -1, 2
  while offset >= 0 do
    local value
    offset, value = cmsgpack.unpack_one(bytes, offset)
    assert(same(value, all[place]), 'the same values at once and one by one')
    local ok, kept = again(value)
    assert(ok or type(value) == 'table', 'what is packed can be unpacked')
    assert(type(value) == 'table' or same(value, kept), 'a simple value survives')
    assert(not ok or same(kept, select(2, again(kept))), 'a table survives')
    place = place + 1
  end
  return 'ok'
)";

}  // namespace

extern "C" int LLVMFuzzerInitialize(int* argc, char*** argv) {
  raftkv::fuzz::write_seeds_if_asked(
      *argc, *argv,
      {"\x93\x01\xa2xy\x82\xa1k\xc3\x02\xc0",
       "\xcc\xff\xcd\x01\x02\xd0\x80\xd2\x81\x02\x03\x04\xff",
       "\xca\x3f\xc1\x01\x01\xcb\x3f\xf1\x02\x03\x04\x05\x06\x07", "\xd9\x01x\x91\x91\x91\x90"});
  return 0;
}

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  static raftkv::fuzz::LuaScript script(raftkv::fuzz::kSame + kScript);
  script.run({raftkv::fuzz::text_of(data, size)});
  return 0;
}
