// An interruptible search for a Lua pattern. Lua's own functions cannot be stopped, and on a long
// string a pattern like `(".-x"):rep(9)` takes longer than any client waits.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <string_view>

#include "server/lua/context.h"

namespace raftkv::lua {

// A part of the searched text, as offsets from 0. No Lua string exceeds kMemoryBytesMax.
struct Capture {
  static constexpr uint32_t kNoEnd = UINT32_MAX;

  // True for (), which captures a position instead of text.
  bool is_position() const { return end == kNoEnd; }

  uint32_t begin;
  uint32_t end;
};

// The non-overlapping matches of a pattern in a text, from left to right. Lua code may run between
// two calls.
class Matches {
 public:
  enum Caret : uint8_t { kCaretAnchors, kCaretIsLiteral };

  // `text` and `pattern` must be Lua strings that outlive this object. The search begins at the
  // offset `from`. `caret` is the meaning of a leading ^.
  Matches(lua_State* lua, std::string_view text, std::string_view pattern, size_t from, Caret caret)
      : lua_(lua),
        context_(context_of(lua)),
        anchored_(caret == kCaretAnchors && pattern.starts_with('^')),
        text_(text),
        source_(pattern.substr(anchored_ ? 1 : 0)),
        pattern_(context_.patterns.get(source_)),
        from_(static_cast<uint32_t>(from)) {}

  // Advances to the next match, or returns false. Raises a Lua error if the pattern is malformed or
  // too complex, and on timeout.
  bool next();
  // The offset at which next() continues.
  size_t resume_offset() const { return from_; }

  // --- the current match
  Capture whole() const { return whole_; }
  uint32_t capture_count() const { return accepted_.captures; }
  // In a pattern without captures, index 0 is the whole match. Raises a Lua error if the capture
  // does not exist or lacks its closing parenthesis.
  Capture capture(uint32_t index) const;
  // `part` must not be a position.
  std::string_view text_of(Capture part) const {
    return {text_.data() + part.begin, part.end - part.begin};
  }

 private:
  class Search;

  lua_State* const lua_;
  Context& context_;
  const bool anchored_;
  const std::string_view text_;
  const std::string_view source_;
  CompiledPattern& pattern_;
  uint32_t from_;
  Capture whole_{};
  PatternPosition accepted_{};
  std::array<Capture, LUA_MAXCAPTURES> captures_;
};

}  // namespace raftkv::lua
