// Hashes: a small one is a listpack of fields and values. A large one has each field and its value.
// Redis 7.4 and Valkey 9 have further forms, in which each field has a TTL or a mark for none.
// Redis 8.10 can write only the values, and take the field names from a template.

#include "storage/data/type/hash.h"

#include <algorithm>
#include <optional>

#include "base/parse_number.h"
#include "storage/snapshot/format/listpack.h"
#include "storage/snapshot/format/old_packed.h"
#include "storage/snapshot/rdb/codec.h"

namespace raftkv::storage {
namespace {

using data::Hash;

constexpr uint8_t kTypeHashPlain = 4;
constexpr uint8_t kZipmap = 9;
constexpr uint8_t kHashZiplist = 13;
constexpr uint8_t kHashListpack = 16;
// The two RDB types with field TTLs begin with the earliest expiry. Redis may keep using them after
// the last TTL is gone.
constexpr uint8_t kTypeHashWithTtls = 24;
constexpr uint8_t kListpackWithTtls = 25;
// The same without the earliest expiry, from the release candidates of Redis 7.4.
constexpr uint8_t kHashWithAbsoluteTtls = kForeignType | 22;
constexpr uint8_t kListpackWithAbsoluteTtls = 23;
constexpr uint8_t kHashOfDragonfly = kForeignType | 31;
// The values of a template's fields, in a listpack or one by one. In a file the template is named
// by its id; a DUMP payload contains it.
constexpr uint8_t kTemplateAndListpack = 29;
constexpr uint8_t kTemplateIdInListpack = 30;
constexpr uint8_t kTemplateAndValues = 31;
constexpr uint8_t kTemplateIdAndValues = 32;
constexpr uint8_t kHashCodes[] = {kTypeHashPlain,
                                  kZipmap,
                                  kHashZiplist,
                                  kHashListpack,
                                  kTypeHashOfValkey,
                                  kTypeHashWithTtls,
                                  kListpackWithTtls,
                                  kHashWithAbsoluteTtls,
                                  kListpackWithAbsoluteTtls,
                                  kHashOfDragonfly,
                                  kTemplateAndListpack,
                                  kTemplateIdInListpack,
                                  kTemplateAndValues,
                                  kTemplateIdAndValues};

uint8_t hash_code(const data::ValueRef& value) {
  if (has_field_ttls(value)) return kTypeHashWithTtls;
  return data::view_of<Hash>(value).is_small() ? kHashListpack : kTypeHashPlain;
}

void encode_hash_fields(const Hash& hash, bool with_ttls, RdbEncoder& out) {
  const data::TimeMs earliest = with_ttls ? hash.earliest_expiry() : data::kNoExpiry;
  if (earliest != data::kNoExpiry) out.time(earliest);
  out.length(hash.size());
  for (data::Cursor at = hash.first(); at; at.next()) {
    if (earliest != data::kNoExpiry) {
      const data::TimeMs expiry = hash.expiry(at.key());
      out.length(expiry == data::kNoExpiry ? 0 : static_cast<uint64_t>(expiry - earliest) + 1);
    }
    out.string(at.key());
    out.string(at.value());
    out.pause();
  }
}

void encode_hash(const data::ValueRef& value, RdbEncoder& out) {
  const auto hash = data::view_of<Hash>(value);
  if (!hash.is_small()) return encode_hash_fields(hash, /*with_ttls=*/true, out);
  ListpackWriter packed;
  for (data::Cursor at = hash.first(); at; at.next()) {
    const data::Record field = at.record();
    packed.append(field.key);
    packed.append(field.value);
  }
  out.string(packed.finish());
}

struct DecodedField {
  std::string name;
  std::string_view value;
  std::optional<uint64_t> expiry_unix_ms;
};

// Converts a field's expiry to the log's clock. Unless the file is RaftKV's own, caps it at Redis's
// maximum: Valkey accepts later times, which Redis could not load from an export.
data::TimeMs field_expiry(const ValueInput& input, uint64_t unix_ms) {
  if (!input.exact) unix_ms = std::min<uint64_t>(unix_ms, Hash::kExpiryUnixMsMax);
  return std::max<data::TimeMs>(input.time(unix_ms), 0);
}

// Adds a decoded field with its TTL, even if it has expired.
void add_field(ValueInput& input, const DecodedField& field, Hash::Builder& hash) {
  hash.add(field.name, field.value,
           field.expiry_unix_ms ? field_expiry(input, *field.expiry_unix_ms) : data::kNoExpiry);
}

// Reads one field of an unpacked hash. `field.value` is valid until the next use of the input or of
// `memory`.
bool read_field(ValueInput& input, uint64_t earliest_ms, DecodedField& field, std::string& memory) {
  constexpr const char* kTtl = "a field TTL";
  RdbInput& in = input.bytes;
  uint64_t time = 0;
  field.expiry_unix_ms.reset();
  if (input.code == kTypeHashWithTtls || input.code == kHashWithAbsoluteTtls) {
    if (!in.length(time, kTtl)) return false;
    if (time != 0)
      field.expiry_unix_ms = input.code == kTypeHashWithTtls ? earliest_ms + time - 1 : time;
  }
  std::string_view name;
  if (!in.string(name, field.name, "a field")) return false;
  if (name.data() != field.name.data()) field.name.assign(name);
  if (!in.string(field.value, memory, "a field value")) return false;
  if (input.code != kTypeHashOfValkey && input.code != kHashOfDragonfly) return true;
  if (field.value.data() != memory.data()) field.value = memory.assign(field.value);
  if (input.code == kHashOfDragonfly) return read_dragonfly_ttl(input, field.expiry_unix_ms);
  if (!in.integer(time, 8, kTtl)) return false;
  if (static_cast<int64_t>(time) != -1) field.expiry_unix_ms = time;
  return true;
}

bool decode_fields(ValueInput& input, uint64_t earliest_ms, Hash::Builder& hash) {
  uint64_t left = 0;
  DecodedField field;
  std::string memory;
  if (!input.bytes.length(left, "the number of fields")) return false;
  if (input.exact) hash.make_large();
  for (; left != 0; --left) {
    if (!read_field(input, earliest_ms, field, memory)) return false;
    add_field(input, field, hash);
  }
  return true;
}

// The elements are the name, the value and perhaps the expiry time (0: none) of each field.
bool decode_packed(ValueInput& input, Hash::Builder& hash) {
  std::string memory;
  std::string_view packed;
  if (!input.bytes.string(packed, memory, "a packed hash")) return false;
  const size_t elements_of_field =
      input.code == kListpackWithTtls || input.code == kListpackWithAbsoluteTtls ? 3 : 2;
  size_t place = 0;
  DecodedField field;
  std::string value;
  const auto visit = [&](std::string_view text) {
    if (place == 0) field.name.assign(text);
    if (place == 1) field.value = elements_of_field == 2 ? text : value.assign(text);
    if (place == 2) {
      uint64_t time = 0;
      if (!parse_number(text, time)) return false;
      field.expiry_unix_ms = time == 0 ? std::nullopt : std::optional(time);
    }
    if (++place != elements_of_field) return true;
    add_field(input, field, hash);
    place = 0;
    return true;
  };
  const bool whole = input.code == kZipmap        ? read_zipmap(packed, visit)
                     : input.code == kHashZiplist ? read_ziplist(packed, visit)
                                                  : read_listpack(packed, visit);
  return (whole && place == 0) || input.refuse("invalid packed hash");
}

using Strings = std::vector<std::string>;

bool read_strings(RdbInput& in, uint64_t count, Strings& strings) {
  std::string memory;
  for (std::string_view text; count != 0; --count) {
    if (!in.string(text, memory, "a template-encoded hash")) return false;
    strings.emplace_back(text);
  }
  return true;
}

bool read_counted_strings(RdbInput& in, Strings& strings) {
  uint64_t count = 0;
  return in.length(count, "the number of fields") && read_strings(in, count, strings);
}

bool read_packed_strings(ValueInput& input, Strings& strings) {
  std::string memory;
  std::string_view packed;
  const auto keep = [&](std::string_view text) {
    strings.emplace_back(text);
    return true;
  };
  return input.bytes.string(packed, memory, "a packed hash") &&
         (read_listpack(packed, keep) || input.refuse("invalid packed hash"));
}

// Reads the field names that a DUMP payload contains.
bool read_own_template(ValueInput& input, Strings& names) {
  enum Form : uint8_t { kPacked, kOneByOne };
  uint64_t form = 0;
  if (!input.bytes.length(form, "a hash template")) return false;
  if (form == kPacked) return read_packed_strings(input, names);
  if (form == kOneByOne) return read_counted_strings(input.bytes, names);
  return input.refuse("unknown hash template encoding");
}

bool decode_with_template(ValueInput& input, Hash::Builder& hash) {
  const bool has_own = input.code == kTemplateAndListpack || input.code == kTemplateAndValues;
  const bool packed = input.code == kTemplateAndListpack || input.code == kTemplateIdInListpack;
  Strings own_names;
  Strings values;
  uint64_t id = 0;
  if (has_own && !read_own_template(input, own_names)) return false;
  if (packed) {  // the id is the first element
    if (!read_packed_strings(input, values)) return false;
    if (values.empty() || !parse_number(values.front(), id))
      return input.refuse("invalid packed hash");
    values.erase(values.begin());
  } else if (!has_own && !input.bytes.length(id, "a template ID")) {
    return false;
  }
  if (!has_own && (input.templates == nullptr || !input.templates->contains(id))) {
    return input.refuse("missing hash template");
  }
  const Strings& names = has_own ? own_names : input.templates->at(id);
  if (!packed && !read_strings(input.bytes, names.size(), values)) return false;
  if (values.size() != names.size()) return input.refuse("hash does not match its template");
  for (size_t i = 0; i < names.size(); ++i) hash.add(names[i], values[i]);
  return true;
}

bool decode_content(ValueInput& input, Hash::Builder& hash) {
  uint64_t earliest_ms = 0;
  if ((input.code == kTypeHashWithTtls || input.code == kListpackWithTtls) &&
      !input.bytes.integer(earliest_ms, 8, "a field TTL")) {
    return false;
  }
  switch (input.code) {
    case kZipmap:
    case kHashZiplist:
    case kHashListpack:
    case kListpackWithTtls:
    case kListpackWithAbsoluteTtls:
      return decode_packed(input, hash);
    case kTemplateAndListpack:
    case kTemplateIdInListpack:
    case kTemplateAndValues:
    case kTemplateIdAndValues:
      return decode_with_template(input, hash);
    default:
      return decode_fields(input, earliest_ms, hash);
  }
}

bool decode_hash(ValueInput& input, data::ValueRef& value) {
  Hash::Builder builder;
  data::Trees trees;
  if (!decode_content(input, builder)) return false;
  if (!builder.finish(trees)) return input.refuse("duplicate hash field");
  data::LazyFreeQueue lazy_free;
  Hash::Editor hash(trees, lazy_free);
  std::string field;
  for (uint64_t unix_ms = 0; next_member_ttl(input, field, unix_ms);) {
    if (hash.find(field)) hash.set_expiry(field, field_expiry(input, unix_ms));
  }
  if (hash.size() == 0) return input.accept_empty("hash has no fields");
  value = data::ValueRef(data::Type::kHash, std::move(trees));
  return true;
}

}  // namespace

bool read_hash_template(RdbInput& input, HashTemplates& templates) {
  uint64_t id = 0;
  if (!input.length(id, "a template ID")) return false;
  const auto [place, is_new] = templates.try_emplace(id);
  if (!is_new) return input.fail(input.offset(), "duplicate hash template");
  return read_counted_strings(input, place->second);
}

bool has_field_ttls(const data::ValueRef& value) {
  return value.type() == Hash::kType && data::view_of<Hash>(value).size_with_expiry() != 0;
}

void write_hash_for_valkey(std::string_view key, const data::ValueRef& value,
                           data::TimeMs expiry_ms, RdbEncoder& out) {
  out.begin_entry(key, kTypeHashOfValkey, expiry_ms);
  const auto hash = data::view_of<Hash>(value);
  out.length(hash.size());
  for (data::Cursor at = hash.first(); at; at.next()) {
    out.string(at.key());
    out.string(at.value());
    const data::TimeMs expiry = hash.expiry(at.key());
    expiry == data::kNoExpiry ? out.little_endian(UINT64_MAX, 8) : out.time(expiry);
    out.pause();
  }
}

void write_hash_for_redis_6(std::string_view key, const data::ValueRef& value,
                            data::TimeMs expiry_ms, RdbEncoder& out) {
  out.begin_entry(key, kTypeHashPlain, expiry_ms);
  encode_hash_fields(data::view_of<Hash>(value), /*with_ttls=*/false, out);
}

const TypeCodec kHashCodec = {.type = data::Type::kHash,
                              .codes = kHashCodes,
                              .code = hash_code,
                              .encode = encode_hash,
                              .decode = decode_hash};

}  // namespace raftkv::storage
