// Sorted sets: a small one is a listpack of members and scores. A large one has each member
// followed by its score, the highest score first.

#include "storage/data/type/sorted_set.h"

#include <cmath>
#include <cstring>

#include "storage/snapshot/format/listpack.h"
#include "storage/snapshot/format/old_packed.h"
#include "storage/snapshot/rdb/codec.h"

namespace raftkv::storage {
namespace {

using data::SortedSet;

constexpr uint8_t kTextScores = 3;  // before Redis 4
constexpr uint8_t kBinaryScores = 5;
constexpr uint8_t kSortedSetZiplist = 12;
constexpr uint8_t kSortedSetListpack = 17;
constexpr uint8_t kSortedSetCodes[] = {kTextScores, kBinaryScores, kSortedSetZiplist,
                                       kSortedSetListpack};

uint8_t sorted_set_code(const data::ValueRef& value) {
  return data::view_of<SortedSet>(value).is_small() ? kSortedSetListpack : kBinaryScores;
}

// Redis packs a whole number up to 2^62 as an integer, also if its text has an exponent.
void append_score(double score, ListpackWriter& packed) {
  constexpr double kIntegerMax = 0x1p62;
  if (std::abs(score) <= kIntegerMax && score == std::trunc(score)) {
    return packed.append_integer(static_cast<int64_t>(score));
  }
  data::ScoreBuffer text;
  packed.append(data::score_text(score, text));
}

void encode_with_binary_scores(const SortedSet& set, RdbEncoder& out) {
  out.length(set.size());
  for (SortedSet::Iterator at = set.at(set.size() - 1); at; at.previous()) {
    const double score = at.score();
    uint64_t bits = 0;
    std::memcpy(&bits, &score, sizeof(bits));
    out.string(at.member());
    out.little_endian(bits, sizeof(bits));
    out.pause();
  }
}

void encode_sorted_set(const data::ValueRef& value, RdbEncoder& out) {
  const auto set = data::view_of<SortedSet>(value);
  if (!set.is_small()) return encode_with_binary_scores(set, out);
  ListpackWriter packed;
  for (SortedSet::Iterator at = set.at(0); at; at.next()) {
    packed.append(at.member());
    append_score(at.score(), packed);
  }
  out.string(packed.finish());
}

// A length followed by digits, or one of three lengths that stand for a value without digits.
bool read_text_score(ValueInput& input, double& score) {
  constexpr uint8_t kNotANumber = 253;
  constexpr uint8_t kInfinity = 254;
  uint8_t length = 0;
  if (!input.bytes.byte(length, "a score")) return false;
  if (length >= kNotANumber) {
    score = length == kInfinity ? INFINITY : -INFINITY;
    return length != kNotANumber || input.refuse("score is not a number");
  }
  std::string digits;
  while (length != 0) {
    std::string_view part;
    const auto size = std::min<size_t>(length, RdbInput::kRawReadBytesMax);
    if (!input.bytes.take(part, size, "a score")) return false;
    digits += part;
    length = static_cast<uint8_t>(length - size);
  }
  const auto value = data::parse_score(digits);
  score = value.value_or(0);
  return value || input.refuse("score is not a number");
}

bool read_score(ValueInput& input, double& score) {
  if (input.code == kTextScores) return read_text_score(input, score);
  uint64_t bits = 0;
  if (!input.bytes.integer(bits, sizeof(bits), "a score")) return false;
  std::memcpy(&score, &bits, sizeof(score));
  return !std::isnan(score) || input.refuse("score is not a number");
}

bool decode_members(ValueInput& input, SortedSet::Builder& set) {
  uint64_t members = 0;
  std::string memory;
  std::string member;
  std::string_view text;
  if (!input.bytes.length(members, "the number of members")) return false;
  if (input.exact) set.make_large();
  for (; members != 0; --members) {
    double score = 0;
    if (!input.bytes.string(text, memory, "a member")) return false;
    member = text;
    if (!read_score(input, score)) return false;
    set.add(member, score);
  }
  return true;
}

bool decode_packed(ValueInput& input, SortedSet::Builder& set) {
  std::string memory;
  std::string_view packed;
  if (!input.bytes.string(packed, memory, "a packed sorted set")) return false;
  std::string member;
  bool has_member = false;
  const auto visit = [&](std::string_view text) {
    has_member = !has_member;
    if (has_member) {
      member = text;
      return true;
    }
    const auto score = data::parse_score(text);
    if (!score) return false;
    set.add(member, *score);
    return true;
  };
  const bool whole =
      input.code == kSortedSetZiplist ? read_ziplist(packed, visit) : read_listpack(packed, visit);
  return (whole && !has_member) || input.refuse("invalid packed sorted set");
}

bool decode_sorted_set(ValueInput& input, data::ValueRef& value) {
  data::Trees trees;
  SortedSet::Builder set;
  const bool packed = input.code == kSortedSetZiplist || input.code == kSortedSetListpack;
  if (!(packed ? decode_packed(input, set) : decode_members(input, set))) return false;
  if (!set.finish(trees)) return input.refuse("duplicate sorted set member");
  if (SortedSet(trees).size() == 0) return input.accept_empty("sorted set has no members");
  value = data::ValueRef(SortedSet::kType, std::move(trees));
  return true;
}

}  // namespace

void write_sorted_set_for_redis_6(std::string_view key, const data::ValueRef& value,
                                  data::TimeMs expiry_ms, RdbEncoder& out) {
  out.begin_entry(key, kBinaryScores, expiry_ms);
  encode_with_binary_scores(data::view_of<SortedSet>(value), out);
}

const TypeCodec kSortedSetCodec = {.type = SortedSet::kType,
                                   .codes = kSortedSetCodes,
                                   .code = sorted_set_code,
                                   .encode = encode_sorted_set,
                                   .decode = decode_sorted_set};

}  // namespace raftkv::storage
