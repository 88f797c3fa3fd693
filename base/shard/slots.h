// The hash slots of Redis Cluster: which slot a key belongs to, and sets of slots.
#pragma once

#include <bitset>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"

namespace raftkv {

inline constexpr uint16_t kSlotCount = 16384;

// The part of the key that decides its slot. Keys with the same part in braces share a slot. Only
// the first '{' counts, and an empty part does not: "{}x" and "{}y" are hashed as a whole.
std::string_view hash_tag_or_key(std::string_view key);
// CRC16 (XMODEM) of hash_tag_or_key(), modulo kSlotCount.
uint16_t key_slot(std::string_view key);

// Both ends are included.
struct SlotRange {
  uint16_t first = 0;
  uint16_t last = 0;

  bool contains(uint16_t slot) const { return first <= slot && slot <= last; }
  friend bool operator==(const SlotRange&, const SlotRange&) = default;
};

class SlotSet {
 public:
  SlotSet() = default;
  explicit SlotSet(SlotRange range) { add(range); }
  static SlotSet all() { return SlotSet(Bits().set()); }
  // Parses "0-99,200", or "" for no slot. The error says what is wrong.
  static Result<SlotSet> parse(std::string_view text);

  void add(SlotRange range);
  bool contains(uint16_t slot) const { return bits_[slot]; }
  // These look at all slots.
  bool empty() const { return bits_.none(); }
  size_t size() const { return bits_.count(); }
  // In ascending order. Adjacent ranges are joined.
  std::vector<SlotRange> ranges() const;
  std::string text(char separator = ',') const;

  friend SlotSet operator|(const SlotSet& a, const SlotSet& b) {
    return SlotSet(a.bits_ | b.bits_);
  }
  friend SlotSet operator&(const SlotSet& a, const SlotSet& b) {
    return SlotSet(a.bits_ & b.bits_);
  }
  friend SlotSet operator-(const SlotSet& a, const SlotSet& b) {
    return SlotSet(a.bits_ & ~b.bits_);
  }
  friend bool operator==(const SlotSet&, const SlotSet&) = default;

 private:
  using Bits = std::bitset<kSlotCount>;
  explicit SlotSet(const Bits& bits) : bits_(bits) {}

  Bits bits_;
};

}  // namespace raftkv
