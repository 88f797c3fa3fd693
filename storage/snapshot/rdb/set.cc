// Sets: an intset is an array of integers. The others have their members one after the other,
// because Redis 7.0 can't read a set in a listpack.
//
// A snapshot must tell a listpack from a hash table that has shrunk to the same size. So the latter
// has its number of members in a longer form than needed, which every Redis reads.

#include "storage/data/type/set.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "base/wire.h"
#include "storage/data/entry.h"
#include "storage/snapshot/format/listpack.h"
#include "storage/snapshot/format/rdb_format.h"
#include "storage/snapshot/rdb/codec.h"

namespace raftkv::storage {
namespace {

using data::Set;

constexpr uint8_t kTypeSetPlain = 2;
constexpr uint8_t kTypeSetIntset = 11;
constexpr uint8_t kSetListpack = 20;                    // since Redis 7.2
constexpr uint8_t kSetOfDragonfly = kForeignType | 32;  // each member may have a TTL
constexpr uint8_t kSetCodes[] = {kTypeSetPlain, kTypeSetIntset, kSetListpack, kSetOfDragonfly};

constexpr uint64_t kLongLengthBytes = 5;

uint8_t set_code(const data::ValueRef& value) {
  return data::view_of<Set>(value).encoding() == Set::Encoding::kIntset ? kTypeSetIntset
                                                                        : kTypeSetPlain;
}

size_t width_of(int64_t value) {
  if (std::in_range<int16_t>(value)) return 2;
  return std::in_range<int32_t>(value) ? 4 : 8;
}

// The size of a number | how many numbers | the numbers, ascending. Everything is little-endian.
std::string integers_of(const Set& set) {
  std::vector<int64_t> numbers;
  for (data::Cursor at = set.first(); at; at.next()) {
    numbers.push_back(data::canonical_integer(at.key()).value());
  }
  const size_t width = std::max(width_of(numbers.front()), width_of(numbers.back()));
  std::string out;
  put_little_endian(out, width, 4);
  put_little_endian(out, numbers.size(), 4);
  for (const int64_t number : numbers) put_little_endian(out, static_cast<uint64_t>(number), width);
  return out;
}

void encode_set(const data::ValueRef& value, RdbEncoder& out) {
  const auto set = data::view_of<Set>(value);
  if (set.encoding() == Set::Encoding::kIntset) return out.string(integers_of(set));
  if (set.encoding() == Set::Encoding::kHashtable && set.size() <= Set::kListpackMembersMax) {
    out.little_endian(rdb::kLength32, 1);
    out.little_endian(__builtin_bswap32(static_cast<uint32_t>(set.size())), 4);
  } else {
    out.length(set.size());
  }
  for (data::Cursor at = set.first(); at; at.next()) {
    out.string(at.key());
    out.pause();
  }
}

bool decode_members(ValueInput& input, Set::Builder& set) {
  uint64_t members = 0;
  std::string memory;
  std::string_view member;
  const uint64_t begin = input.bytes.offset();
  if (!input.bytes.length(members, "the number of members")) return false;
  if (input.exact) {
    const bool large =
        members > Set::kListpackMembersMax || input.bytes.offset() - begin == kLongLengthBytes;
    set.convert_to(large ? Set::Encoding::kHashtable : Set::Encoding::kListpack);
  }
  for (; members != 0; --members) {
    if (!input.bytes.string(member, memory, "a member")) return false;
    set.add(member);
    std::optional<uint64_t> expiry;
    if (input.code == kSetOfDragonfly && !read_dragonfly_ttl(input, expiry)) return false;
    if (expiry) input.unsupported = kWithMemberTtls;
  }
  return true;
}

bool read_integers(std::string_view packed, const PackedVisitor& visit) {
  constexpr size_t kHeaderBytes = 2 * sizeof(uint32_t);
  if (packed.size() < kHeaderBytes) return false;
  const auto width = load_fixed<uint32_t>(packed.data());
  const auto count = load_fixed<uint32_t>(packed.data() + sizeof(width));
  packed.remove_prefix(kHeaderBytes);
  if (width != 2 && width != 4 && width != 8) return false;
  if (packed.size() != uint64_t{width} * count) return false;
  for (; !packed.empty(); packed.remove_prefix(width)) {
    if (!visit(std::to_string(load_signed(packed.substr(0, width))))) return false;
  }
  return true;
}

bool decode_packed(ValueInput& input, Set::Builder& set) {
  std::string memory;
  std::string_view packed;
  if (!input.bytes.string(packed, memory, "a packed set")) return false;
  if (input.code == kSetListpack) set.convert_to(Set::Encoding::kListpack);
  const auto visit = [&](std::string_view member) {
    set.add(member);
    return true;
  };
  const bool whole =
      input.code == kTypeSetIntset ? read_integers(packed, visit) : read_listpack(packed, visit);
  return whole || input.refuse("invalid packed set");
}

bool decode_set(ValueInput& input, data::ValueRef& value) {
  data::Trees trees;
  Set::Builder set;
  const bool packed = input.code == kTypeSetIntset || input.code == kSetListpack;
  if (!(packed ? decode_packed(input, set) : decode_members(input, set))) return false;
  if (!set.finish(trees)) return input.refuse("duplicate set member");
  if (Set(trees).size() == 0) return input.accept_empty("set has no members");
  value = data::ValueRef(data::Type::kSet, std::move(trees));
  return true;
}

}  // namespace

const TypeCodec kSetCodec = {.type = data::Type::kSet,
                             .codes = kSetCodes,
                             .code = set_code,
                             .encode = encode_set,
                             .decode = decode_set};

}  // namespace raftkv::storage
