// The records of containers, and the orders that they can have.
#pragma once

#define XXH_INLINE_ALL  // most keys are short: a call would cost as much as the hash
#include <xxhash.h>

#include <algorithm>
#include <bit>
#include <cstdint>
#include <cstring>
#include <string_view>

namespace raftkv::data {

// An element of a container: a field with its value, a member with its score, or only a key.
struct Record {
  std::string_view key;
  std::string_view value = {};
};

enum class Order : uint8_t {
  kRank,      // as inserted; a record is found only by its rank
  kInserted,  // as inserted, and a record is found by its key, too: for small containers
  kHash,      // by the hash of the key, then by its bytes
  kBytes,     // by the bytes of the key, as memcmp() compares them
};

enum class ValueForm : uint8_t {
  kNone,    // there is only the key
  kNumber,  // a PackedNumber, such as a score
  kAny,
  kNoneWithIntegerKey,  // stored like kNone. Marks a set of integers, which keeps them ascending
};
inline constexpr size_t kScoreBytes = 8;

// The record format of a tree. The same in all pages of a container.
struct Form {
  Order order;
  ValueForm value;

  // True if pages keep a byte of hash for each record.
  constexpr bool has_tags() const { return order == Order::kInserted || order == Order::kHash; }
  constexpr bool has_values() const {
    return value == ValueForm::kNumber || value == ValueForm::kAny;
  }
  friend constexpr bool operator==(Form a, Form b) {
    return a.order == b.order && a.value == b.value;
  }
};

// The seed is the same everywhere, so that the order is, too. It need not be secret: a balanced
// tree has no bad case that chosen keys could cause.
inline constexpr uint64_t kHashSeed = 0x52616674'4b56'0001;

// Returns the key hint, a number that sorts as the keys do: the hash, or the first eight bytes.
// Different keys may have the same number.
inline uint64_t key_hint_of(Order order, std::string_view key) {
  static_assert(std::endian::native == std::endian::little);
  switch (order) {
    case Order::kRank:
      return 0;
    case Order::kInserted:
    case Order::kHash:
      return XXH3_64bits_withSeed(key.data(), key.size(), kHashSeed);
    case Order::kBytes: {
      uint64_t first = 0;
      if (!key.empty()) std::memcpy(&first, key.data(), std::min(key.size(), sizeof(first)));
      return __builtin_bswap64(first);
    }
  }
  return 0;
}

// A key to look for, with its key hint.
struct Probe {
  Probe(Order order, std::string_view k) : Probe(k, key_hint_of(order, k)) {}
  Probe(std::string_view k, uint64_t g) : key(k), key_hint(g) {}
  uint8_t tag() const { return static_cast<uint8_t>(key_hint); }

  std::string_view key;
  uint64_t key_hint;
};

}  // namespace raftkv::data
