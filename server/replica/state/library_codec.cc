#include "server/replica/state/library_codec.h"

#include <cstdint>
#include <utility>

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

class Reader {
 public:
  explicit Reader(std::string_view& bytes) : bytes_(bytes) {}

  Number number() { return static_cast<Number>(load_little_endian(text(sizeof(Number)))); }
  std::string_view text(size_t size) {
    failed_ = failed_ || size > bytes_.size();
    if (failed_) return {};
    const std::string_view taken = bytes_.substr(0, size);
    bytes_.remove_prefix(size);
    return taken;
  }
  bool failed() const { return failed_; }

 private:
  std::string_view& bytes_;
  bool failed_ = false;
};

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
  Reader reader(bytes);
  lua::Functions functions;
  for (Number left = reader.number(); left > 0 && !reader.failed(); --left) {
    lua::Function function;
    function.flags = reader.number();
    function.name = reader.text(reader.number());
    if (const Number size = reader.number(); size != 0) {
      function.description = reader.text(size - 1);
    }
    std::string key = lua::lower_name(function.name);
    functions.emplace(std::move(key), std::move(function));
  }
  if (reader.failed()) return std::nullopt;
  return functions;
}

}  // namespace raftkv::server
