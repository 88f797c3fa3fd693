// How RDB files store containers. Each type has a codec in a file of its own (hash.cc and others),
// and codec.cc lists them.
//
// The encoded form is canonical: it depends only on the content and on whether the container is
// large, so it is the same on all replicas. It is the form that Redis 7.0 writes, or Redis 7.4
// for a hash with field TTLs.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "storage/data/value_ref.h"
#include "storage/snapshot/format/rdb_input.h"
#include "storage/snapshot/rdb/portability.h"
#include "storage/snapshot/rdb/rdb_encoder.h"

namespace raftkv::storage {

// Added to the type bytes that have another meaning in another dialect. No type byte has this bit.
inline constexpr uint8_t kForeignType = 0x80;

// The field names that hashes in a file of Redis 8.10 share, by the id of their template.
using HashTemplates = std::unordered_map<uint64_t, std::vector<std::string>>;

// The input of decode().
struct ValueInput {
  uint8_t code;  // the RDB type byte of the value, from known_type()
  RdbInput& bytes;
  // For our own files: a container that was written as a large one stays large. Otherwise it is
  // small if it can be, as when Redis loads it.
  bool exact;
  // Some releases of Redis wrote containers without elements, and Redis skips them in a file.
  bool may_be_empty = false;
  data::TimeMs unix_epoch = 0;               // of the dataset that gets the value
  const HashTemplates* templates = nullptr;  // null in a DUMP payload
  // The TTLs of KeyDB's EXPIREMEMBER may follow the value: see next_member_ttl().
  bool member_ttls_follow = false;
  uint16_t module_version = 0;  // of the fields, if the type is a module's
  // Set by the decoder if the value is sound, but RaftKV can't hold all of it. The decoder still
  // reads to the value's end. The text completes "keys ...": "of type array".
  std::string unsupported = {};

  // Converts a Unix time from the file to the log's clock: the inverse of RdbEncoder::time().
  data::TimeMs time(uint64_t unix_ms) const {
    return static_cast<data::TimeMs>(unix_ms + static_cast<uint64_t>(unix_epoch));
  }
  // Reports what is wrong, which ends the reading. Always returns false.
  bool refuse(const char* problem) { return bytes.fail(bytes.offset(), problem); }
  // The result of decode() for a container without elements.
  bool accept_empty(const char* problem) { return may_be_empty || refuse(problem); }
};

struct TypeCodec {
  data::Type type;
  std::span<const uint8_t> codes = {};  // the RDB type bytes that decode() accepts
  // For the type of a module, in place of `codes`: the versions that decode() accepts. It gets the
  // input after the id, and stops before the end mark (module.h), or anywhere between two fields if
  // it sets ValueInput::unsupported.
  std::span<const uint16_t> module_versions = {};
  // Returns the RDB type byte of the encoding that encode() writes for `value`.
  uint8_t (*code)(const data::ValueRef& value);
  // Calls RdbEncoder::pause() periodically.
  void (*encode)(const data::ValueRef& value, RdbEncoder& out);
  // Reads the value. False if the input has failed. An accepted empty container does not set
  // `value`.
  bool (*decode)(ValueInput& input, data::ValueRef& value);
};

// The codec of a container's type.
const TypeCodec& codec_of(data::Type type);

// The code for decode_value() of a type byte in a file or payload of this version; nothing if the
// type is not known.
std::optional<uint8_t> known_type(uint8_t type, unsigned version);
// Reads a value of a known type other than a string, as TypeCodec::decode() does. `value` must not
// be used if that sets `input.unsupported`.
[[nodiscard]] bool decode_value(ValueInput& input, data::ValueRef& value);

// KeyDB writes the TTL of a field or member as two AUX records after the value. Reads the next
// pair. False if there is none, or if the input has failed.
[[nodiscard]] bool next_member_ttl(ValueInput& input, std::string& member, uint64_t& unix_ms);
// Reads the expiry that Dragonfly writes after a field or member. `unix_ms` is empty if it has
// none.
[[nodiscard]] bool read_dragonfly_ttl(ValueInput& input, std::optional<uint64_t>& unix_ms);
// The text of ValueInput::unsupported for a set or sorted set with such TTLs.
inline constexpr char kWithMemberTtls[] = "with per-member TTLs";

// Reads the record rdb::kHashTemplate, after its opcode.
[[nodiscard]] bool read_hash_template(RdbInput& input, HashTemplates& templates);

// A hash with field TTLs, as Valkey and newer releases of Dragonfly write it.
inline constexpr uint8_t kTypeHashOfValkey = 22;
void write_hash_for_valkey(std::string_view key, const data::ValueRef& value,
                           data::TimeMs expiry_ms, RdbEncoder& out);
bool has_field_ttls(const data::ValueRef& value);

// The opcode and name of the AUX fields that may follow a stream, and are a part of it (stream.cc).
// Their values are never compressed.
inline constexpr std::string_view kActiveTimesField = "\xfa\x0draftkv-active";
inline constexpr std::string_view kActiveTimesName = kActiveTimesField.substr(2);

// features_of() and write_for(), for a stream.
std::set<Feature> stream_features(const data::ValueRef& value);
void write_stream_for(RdbTarget target, std::string_view key, const data::ValueRef& value,
                      data::TimeMs expiry_ms, RdbEncoder& out);

// These write a value with its key and expiry in a format that Redis 5 and 6 read. Field TTLs are
// omitted.
void write_hash_for_redis_6(std::string_view key, const data::ValueRef& value,
                            data::TimeMs expiry_ms, RdbEncoder& out);
void write_list_for_redis_6(std::string_view key, const data::ValueRef& value,
                            data::TimeMs expiry_ms, RdbEncoder& out);
void write_sorted_set_for_redis_6(std::string_view key, const data::ValueRef& value,
                                  data::TimeMs expiry_ms, RdbEncoder& out);

extern const TypeCodec kBloomCodec;
extern const TypeCodec kHashCodec;
extern const TypeCodec kJsonCodec;
extern const TypeCodec kListCodec;
extern const TypeCodec kSetCodec;
extern const TypeCodec kSortedSetCodec;
extern const TypeCodec kStreamCodec;

}  // namespace raftkv::storage
