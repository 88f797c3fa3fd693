#include "server/replica/state/library_codec.h"

#include <cstdint>
#include <utility>

#include "base/ascii.h"
#include "base/wire.h"

namespace raftkv::server {

namespace {

// The number of functions, then for each one its flags, name and description. Each text has its
// length before it. The length of a description is one more than its bytes, and 0 if there is none.
// All numbers have 4 bytes.
using Number = uint32_t;

void append(std::string& out, size_t value) {
  put_fixed(out, static_cast<Number>(value));
}

}  // namespace

std::string encode_functions(const lua::Functions& functions) {
  std::string out;
  append(out, functions.size());
  for (const auto& [key, function] : functions) {
    append(out, function.flags);
    append(out, function.name.size());
    out.append(function.name);
    append(out, function.description ? function.description->size() + 1 : 0);
    out.append(function.description.value_or(""));
  }
  return out;
}

std::optional<lua::Functions> decode_functions(std::string_view& bytes) {
  WireReader reader(bytes);
  lua::Functions functions;
  for (Number left = reader.fixed32("function count"); left > 0 && !reader.failed(); --left) {
    lua::Function function;
    function.flags = reader.fixed32("flags");
    function.name = reader.take(reader.fixed32("name length"), "name");
    if (const Number size = reader.fixed32("description length"); size != 0) {
      function.description = reader.take(size - 1, "description");
    }
    std::string key = lower_word(function.name);
    functions.emplace(std::move(key), std::move(function));
  }
  if (reader.failed()) return std::nullopt;
  bytes = reader.rest();
  return functions;
}

}  // namespace raftkv::server
