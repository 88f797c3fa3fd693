#include "storage/snapshot/rdb/unsupported.h"

#include <fmt/format.h>

namespace raftkv::storage {
namespace {

// A module's name is packed into the 54 highest bits of its id, six for each character.
std::string name_of_module(uint64_t id) {
  constexpr std::string_view kCharacters =
      "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
  std::string name;
  for (int shift = 58; shift >= 10; shift -= 6) name += kCharacters[id >> shift & 63];
  return name;
}

// The fields of a module say how long they are, so that other readers can skip them.
bool skip_module_fields(RdbInput& in) {
  constexpr const char* kWhat = "the data of a module";
  while (true) {
    const uint64_t at = in.offset();
    uint64_t kind = 0;
    uint64_t ignored = 0;
    if (!in.length(kind, kWhat)) return false;
    bool read = false;
    switch (kind) {
      case 0:
        return true;
      case 1:  // signed
      case 2:  // unsigned
        read = in.length(ignored, kWhat);
        break;
      case 3:  // float
        read = in.integer(ignored, 4, kWhat);
        break;
      case 4:  // double
        read = in.integer(ignored, 8, kWhat);
        break;
      case 5:
        read = in.skip_string(kWhat);
        break;
      default:
        return in.fail(at, fmt::format("the data of a module has no field of kind {}", kind));
    }
    if (!read) return false;
  }
}

bool skip_array_element(RdbInput& in) {
  constexpr const char* kWhat = "an element of an array";
  enum Form : uint8_t { kString, kInteger, kDouble, kShortString };
  uint64_t ignored = 0;
  uint64_t form = 0;
  if (!in.length(ignored, "an index of an array") || !in.length(form, kWhat)) return false;
  if (form == kInteger || form == kDouble) return in.integer(ignored, 8, kWhat);
  if (form == kString || form == kShortString) return in.skip_string(kWhat);
  return in.fail(in.offset(), fmt::format("an array has no element of kind {}", form));
}

}  // namespace

bool skip_module_data(RdbInput& in, std::string& module_name) {
  uint64_t id = 0;
  if (!in.length(id, "the id of a module")) return false;
  module_name = name_of_module(id);
  return skip_module_fields(in);
}

bool skip_key_metadata(RdbInput& in) {
  constexpr const char* kWhat = "the metadata of a key";
  uint64_t left = 0;
  if (!in.length(left, kWhat)) return false;
  for (uint64_t name = 0; left != 0; --left) {
    if (!in.integer(name, 4, kWhat) || !skip_module_fields(in)) return false;
  }
  return true;
}

bool skip_array(RdbInput& in) {
  uint64_t left = 0;
  uint64_t has_cursor = 0;
  uint64_t cursor = 0;
  if (!in.length(left, "the size of an array") || !in.length(has_cursor, "an array")) return false;
  if (has_cursor != 0 && !in.length(cursor, "an array")) return false;
  for (; left != 0; --left) {
    if (!skip_array_element(in)) return false;
  }
  return true;
}

}  // namespace raftkv::storage
