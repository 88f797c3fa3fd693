// Hashes: a small one is a listpack of fields and values. A large one has each field and its value.

#include "storage/data/type/hash.h"

#include "storage/snapshot/type/codec.h"
#include "storage/snapshot/type/listpack.h"
#include "storage/snapshot/type/old_packed.h"

namespace raftkv::storage {
namespace {

using data::Hash;

constexpr uint8_t kFields = 4;
constexpr uint8_t kZipmap = 9;
constexpr uint8_t kHashZiplist = 13;
constexpr uint8_t kHashListpack = 16;
constexpr uint8_t kHashCodes[] = {kFields, kZipmap, kHashZiplist, kHashListpack};

uint8_t hash_code(const data::Version& value) {
  return data::view_of<Hash>(value).is_small() ? kHashListpack : kFields;
}

void encode_hash(const data::Version& value, RdbEncoder& out) {
  const auto hash = data::view_of<Hash>(value);
  if (hash.is_small()) {
    ListpackWriter packed;
    for (data::Cursor at = hash.first(); at; at.next()) {
      packed.append(at.key());
      packed.append(at.value());
    }
    return out.string(packed.finish());
  }
  out.length(hash.size());
  for (data::Cursor at = hash.first(); at; at.next()) {
    out.string(at.key());
    out.string(at.value());
    out.pause();
  }
}

bool decode_fields(ValueInput& input, Hash::Editor& hash) {
  uint64_t fields = 0;
  std::string field_memory;
  std::string value_memory;
  std::string_view field;
  std::string_view value;
  if (!input.bytes.length(fields, "the number of fields")) return false;
  if (input.exact) hash.make_large();
  for (; fields != 0; --fields) {
    if (!input.bytes.string(field, field_memory, "a field")) return false;
    if (field.data() != field_memory.data()) field = field_memory.assign(field);
    if (!input.bytes.string(value, value_memory, "the value of a field")) return false;
    if (!hash.set(field, value)) return input.refuse("a field comes twice");
  }
  return true;
}

bool decode_packed(ValueInput& input, Hash::Editor& hash) {
  std::string memory;
  std::string_view packed;
  if (!input.bytes.string(packed, memory, "a packed hash")) return false;
  std::string field;
  bool has_field = false;
  const auto visit = [&](std::string_view text) {
    has_field = !has_field;
    if (has_field) field.assign(text);
    return has_field || hash.set(field, text);
  };
  const bool whole = input.code == kZipmap        ? read_zipmap(packed, visit)
                     : input.code == kHashZiplist ? read_ziplist(packed, visit)
                                                  : read_listpack(packed, visit);
  return (whole && !has_field) || input.refuse("a packed hash is damaged");
}

bool decode_hash(ValueInput& input, data::Version& value) {
  data::Trees trees;
  data::Trash trash;
  Hash::Editor hash(trees, trash);
  if (!(input.code == kFields ? decode_fields(input, hash) : decode_packed(input, hash)))
    return false;
  if (hash.size() == 0) return input.accept_empty("a hash has no fields");
  value = data::Version(data::Type::kHash, std::move(trees));
  return true;
}

}  // namespace

const TypeCodec kHashCodec = {.type = data::Type::kHash,
                              .codes = kHashCodes,
                              .code = hash_code,
                              .encode = encode_hash,
                              .decode = decode_hash};

}  // namespace raftkv::storage
