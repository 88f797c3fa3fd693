#include "storage/snapshot/rdb/codec.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/check.h"
#include "base/parse_number.h"
#include "storage/snapshot/rdb/module.h"
#include "storage/snapshot/rdb/unsupported.h"

namespace raftkv::storage {
namespace {

const TypeCodec* codec_if_any(data::Type type) {
  switch (type) {
    case data::Type::kBloom:
      return &kBloomCodec;
    case data::Type::kHash:
      return &kHashCodec;
    case data::Type::kJson:
      return &kJsonCodec;
    case data::Type::kList:
      return &kListCodec;
    case data::Type::kSet:
      return &kSetCodec;
    case data::Type::kStream:
      return &kStreamCodec;
    case data::Type::kString:
      return nullptr;
    case data::Type::kZset:
      return &kSortedSetCodec;
  }
  return nullptr;
}

// Null if no codec matches.
template <typename Matches>
const TypeCodec* find_codec(Matches matches) {
  for (size_t type = 1; type < std::size(data::kTypeTraits); ++type) {
    const TypeCodec* codec = codec_if_any(static_cast<data::Type>(type));
    if (codec != nullptr && matches(*codec)) return codec;
  }
  return nullptr;
}

const TypeCodec* codec_for(uint8_t code) {
  return find_codec(
      [code](const TypeCodec& codec) { return std::ranges::count(codec.codes, code); });
}

bool decode_module_value(ValueInput& input, data::ValueRef& value) {
  ModuleReader fields(input.bytes);
  ModuleId id;
  if (!fields.id(id)) return false;
  const TypeCodec* codec =
      find_codec([&](const TypeCodec& one) { return id.name == data::type_name(one.type); });
  input.module_version = id.version;
  if (codec == nullptr) {
    input.unsupported = "from module " + id.name;
  } else if (std::ranges::count(codec->module_versions, id.version) == 0) {
    input.unsupported = fmt::format("from module {} with encoding version {}", id.name, id.version);
  } else if (!codec->decode(input, value)) {
    return false;
  }
  return input.unsupported.empty() ? fields.end() : fields.skip_rest();
}

}  // namespace

const TypeCodec& codec_of(data::Type type) {
  const TypeCodec* codec = codec_if_any(type);
  RAFTKV_CHECK(codec != nullptr, "a container type has no RDB codec");
  return *codec;
}

std::optional<uint8_t> known_type(uint8_t type, unsigned version) {
  constexpr uint8_t kSharedMax = 21;   // all dialects agree on the types up to this one
  constexpr uint8_t kForeignMin = 29;  // we write Redis's types below this one into version 10, too
  if (type >= kForeignType) return std::nullopt;
  uint8_t code = type;
  switch (rdb::dialect_of(version)) {
    case rdb::Dialect::kEarly:
      if (type >= kForeignMin) code |= kForeignType;
      break;
    case rdb::Dialect::kRedis:
      if (type == kTypeHashOfValkey) code |= kForeignType;
      break;
    case rdb::Dialect::kValkey:
      if (type == kTypePathHash) return kForeignType | type;
      if (type > kSharedMax && type != kTypeHashOfValkey) return std::nullopt;
  }
  const bool known = code == rdb::kTypeString || code == kTypeModule || is_unsupported_type(code) ||
                     codec_for(code);
  return known ? std::optional(code) : std::nullopt;
}

bool decode_value(ValueInput& input, data::ValueRef& value) {
  if (input.code == kTypeModule) return decode_module_value(input, value);
  if (is_unsupported_type(input.code)) {
    return skip_unsupported_value(input.code, input.bytes, input.unsupported);
  }
  if (!codec_for(input.code)->decode(input, value)) return false;
  // A hash has taken its own TTLs.
  std::string member;
  for (uint64_t unix_ms = 0; next_member_ttl(input, member, unix_ms);) {
    input.unsupported = kWithMemberTtls;
  }
  return !input.bytes.failed();
}

bool next_member_ttl(ValueInput& input, std::string& member, uint64_t& unix_ms) {
  constexpr const char* kWhat = "a member TTL";
  RdbInput& in = input.bytes;
  if (!input.member_ttls_follow || !in.skip_if("\xfa\x13keydb-subexpire-key")) return false;
  std::string memory;
  std::string_view text;
  if (!in.string(text, memory, kWhat)) return false;
  member = text;
  const bool whole = in.skip_if("\xfa\x14keydb-subexpire-when") && in.string(text, memory, kWhat) &&
                     parse_number(text, unix_ms);
  return whole || input.refuse("invalid member TTL");
}

bool read_dragonfly_ttl(ValueInput& input, std::optional<uint64_t>& unix_ms) {
  constexpr uint64_t kEpochS = 1'675'209'600;  // its seconds count from February 2023
  std::string memory;
  std::string_view text;
  if (!input.bytes.string(text, memory, "a member TTL")) return false;
  unix_ms.reset();
  if (text == "-1") return true;
  uint32_t seconds = 0;
  if (!parse_number(text, seconds)) return input.refuse("invalid member TTL");
  unix_ms = (kEpochS + seconds) * 1000;
  return true;
}

}  // namespace raftkv::storage
