#include "storage/snapshot/rdb/codec.h"

#include <algorithm>

#include "base/check.h"
#include "base/parse_number.h"
#include "storage/snapshot/rdb/unsupported.h"

namespace raftkv::storage {
namespace {

constexpr const TypeCodec* kCodecs[] = {&kHashCodec, &kListCodec, &kSetCodec, &kSortedSetCodec,
                                        &kStreamCodec};

}  // namespace

const TypeCodec& codec_of(data::Type type) {
  const auto* const found =
      std::ranges::find_if(kCodecs, [&](const TypeCodec* codec) { return codec->type == type; });
  RAFTKV_CHECK(found != std::end(kCodecs), "every type can be written");
  return **found;
}

const TypeCodec* codec_for(uint8_t code) {
  for (const TypeCodec* codec : kCodecs) {
    if (std::ranges::find(codec->codes, code) != codec->codes.end()) return codec;
  }
  return nullptr;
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
      if (type > kSharedMax && type != kTypeHashOfValkey) return std::nullopt;
  }
  const bool known = code == rdb::kTypeString || is_unsupported_type(code) || codec_for(code);
  return known ? std::optional(code) : std::nullopt;
}

bool decode_value(ValueInput& input, data::ValueRef& value) {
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
  constexpr const char* kWhat = "the TTL of a member";
  RdbInput& in = input.bytes;
  if (!input.member_ttls_follow || !in.skip_if("\xfa\x13keydb-subexpire-key")) return false;
  std::string memory;
  std::string_view text;
  if (!in.string(text, memory, kWhat)) return false;
  member = text;
  const bool whole = in.skip_if("\xfa\x14keydb-subexpire-when") && in.string(text, memory, kWhat) &&
                     parse_number(text, unix_ms);
  return whole || input.refuse("the TTL of a member is damaged");
}

bool read_dragonfly_ttl(ValueInput& input, std::optional<uint64_t>& unix_ms) {
  constexpr uint64_t kEpochS = 1'675'209'600;  // its seconds count from February 2023
  std::string memory;
  std::string_view text;
  if (!input.bytes.string(text, memory, "the TTL of a member")) return false;
  unix_ms.reset();
  if (text == "-1") return true;
  uint32_t seconds = 0;
  if (!parse_number(text, seconds)) return input.refuse("the TTL of a member is damaged");
  unix_ms = (kEpochS + seconds) * 1000;
  return true;
}

}  // namespace raftkv::storage
