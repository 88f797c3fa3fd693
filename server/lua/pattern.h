// Compiles Lua patterns (Lua 5.1 reference manual, section 5.4.1) for matches.h.
//
// A pattern has no alternatives and no repeated groups, so it compiles to a plain sequence of
// items, and the capture that a parenthesis belongs to is known at compile time.
#pragma once

#include <array>
#include <bitset>
#include <cstddef>
#include <cstdint>
#include <string_view>

#include <lua.hpp>

namespace raftkv::lua {

using ByteSet = std::bitset<256>;

// The state of the compiler between two items. All zero at the start of a pattern.
struct PatternPosition {
  uint32_t item;      // number of items so far
  uint32_t offset;    // in the pattern's source
  uint32_t captures;  // number of captures that have begun
  uint32_t unclosed;  // bit i is set if capture i has begun but not ended
};

struct PatternItem {
  enum Kind : uint8_t {
    // These begin with a byte of `bytes`.
    kOne,        // a character class
    kOneOrMore,  // class+
    kLiteral,    // characters that stand for themselves
    kBalanced,   // %bxy, where y is `operand`
    // These use `bytes`, but may match the empty string.
    kOptional,  // class?
    kLongest,   // class*
    kShortest,  // class-
    kFrontier,  // %f[set]
    // For these, `operand` is the index of a capture.
    kCaptureBegin,
    kCaptureEnd,
    kCapturePosition,
    kBackReference,

    kEndOfText,  // $
    kAccept,     // the end of the pattern
  };

  bool needs_byte() const { return kind <= kBalanced; }
  bool contains(char byte) const { return bytes[static_cast<unsigned char>(byte)]; }

  Kind kind = kAccept;
  uint8_t operand = 0;
  PatternPosition begin{};
  PatternPosition end{};
  ByteSet bytes;
};

// An item is compiled when a match first reaches it, because Lua reports a malformed item only
// then. Only a window of items is kept, so a pattern of any length needs the same memory.
class CompiledPattern {
 public:
  // Switches to `source`, which must be followed by a zero byte and stay alive while item_at() is
  // used. The compiled items are kept if the previous source was the same.
  [[gnu::noinline]] void assign(std::string_view source);
  // As assign(), but faster. `source` must have stayed alive since it was assigned.
  void reassign(std::string_view source) {
    if (source.data() != source_.data()) assign(source);
  }

  // `position` is the start of the pattern, or the `begin` or `end` of one of its items. The result
  // is valid until the next call. Raises a Lua error for a malformed item, and on timeout.
  const PatternItem& item_at(lua_State* lua, const PatternPosition& position) {
    PatternItem& item = window_[position.item % window_.size()];
    if (position.item >= reached_ || item.begin.item != position.item) compile(lua, position, item);
    return item;
  }

 private:
  [[gnu::noinline]] void compile(lua_State* lua, PatternPosition position, PatternItem& item);

  std::string_view source_;
  std::array<char, 256> source_copy_{};  // Lua may have freed `source_` by the next assign()
  uint32_t reached_ = 0;                 // number of items that were compiled at least once
  std::array<PatternItem, 64> window_;
};

// The recently used patterns of one Lua state.
class PatternCache {
 public:
  // Assigns `source` to a slot and returns it. A later call may take the slot for another pattern.
  CompiledPattern& get(std::string_view source);

 private:
  // A prime number of slots spreads aligned addresses evenly.
  std::array<CompiledPattern, 31> slots_;
};

}  // namespace raftkv::lua
