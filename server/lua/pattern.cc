#include "server/lua/pattern.h"

#include <algorithm>
#include <bit>
#include <cstring>
#include <utility>

#include "server/lua/context.h"

namespace raftkv::lua {
namespace {

// Entry n contains the bytes below n.
const std::array<ByteSet, 257> kBytesBelow = [] {
  std::array<ByteSet, 257> sets;
  for (size_t n = 1; n < sets.size(); ++n) (sets[n] = sets[n - 1]).set(n - 1);
  return sets;
}();

ByteSet byte_range(uint8_t first, uint8_t last) {
  return kBytesBelow[last + 1U] & ~kBytesBelow[first];
}

// Entry x contains the bytes that %x matches in the C locale.
const std::array<ByteSet, 256> kEscapedSets = [] {
  const ByteSet digits = byte_range('0', '9');
  const ByteSet letters = byte_range('a', 'z') | byte_range('A', 'Z');
  const std::pair<size_t, ByteSet> classes[] = {
      {'a', letters},
      {'c', byte_range(0, 0x1F).set(0x7F)},
      {'d', digits},
      {'l', byte_range('a', 'z')},
      {'p', byte_range('!', '~') & ~(letters | digits)},
      {'s', byte_range('\t', '\r').set(' ')},
      {'u', byte_range('A', 'Z')},
      {'w', letters | digits},
      {'x', digits | byte_range('a', 'f') | byte_range('A', 'F')},
      {'z', byte_range(0, 0)}};
  std::array<ByteSet, 256> sets;
  for (size_t byte = 0; byte < sets.size(); ++byte) sets[byte].set(byte);
  for (const auto& [letter, members] : classes) {
    sets[letter] = members;
    sets[letter - 'a' + 'A'] = ~members;
  }
  return sets;
}();

// The kind of item that a character class forms with the character after it.
constexpr std::array<PatternItem::Kind, 256> kKindBySuffix = [] {
  std::array<PatternItem::Kind, 256> kinds{};
  kinds.fill(PatternItem::kOne);
  kinds['+'] = PatternItem::kOneOrMore;
  kinds['?'] = PatternItem::kOptional;
  kinds['*'] = PatternItem::kLongest;
  kinds['-'] = PatternItem::kShortest;
  return kinds;
}();

// Compiles one item. As in Lua 5.1, a pattern ends at its first zero byte.
class ItemCompiler {
 public:
  ItemCompiler(lua_State* lua, const char* source, PatternPosition position)
      : lua_(lua), source_(source), item_{.begin = position, .end = position, .bytes = {}} {}

  const PatternItem& compile() {
    item_.kind = read_item();
    ++item_.end.item;
    return item_;
  }

 private:
  using enum PatternItem::Kind;
  using Kind = PatternItem::Kind;

  uint8_t peek(uint32_t ahead = 0) const {
    return static_cast<uint8_t>(source_[item_.end.offset + ahead]);
  }
  uint8_t take() { return static_cast<uint8_t>(source_[item_.end.offset++]); }
  bool take_if(char wanted) { return peek() == static_cast<uint8_t>(wanted) && take() != 0; }
  void require(bool condition, const char* error) const {
    if (!condition) luaL_error(lua_, "%s", error);
  }

  Kind read_item() {
    if (take_if('%')) return read_escape();
    if (take_if('[')) return with_suffix(read_set());
    if (take_if('.')) return with_suffix(kBytesBelow.back());
    if (take_if('(')) return begin_capture();
    if (take_if(')')) return end_capture();
    if (peek() == 0) return kAccept;
    return peek(1) == 0 && take_if('$') ? kEndOfText : read_literal();
  }

  Kind with_suffix(const ByteSet& bytes) {
    item_.bytes = bytes;
    const Kind kind = kKindBySuffix[peek()];
    if (kind != kOne) take();
    return kind;
  }

  // A long literal becomes several items, so that each takes a bounded time.
  Kind read_literal() {
    constexpr uint32_t kLiteralBytesMax = 32;
    static constexpr std::array<bool, 256> kEndsLiteral = [] {
      std::array<bool, 256> ends{};
      ends[0] = true;
      for (const char magic : std::string_view("%[.()$")) ends[static_cast<uint8_t>(magic)] = true;
      return ends;
    }();
    if (const Kind kind = with_suffix(ByteSet().set(take())); kind != kOne) return kind;
    uint32_t more = 0;
    while (more + 1 < kLiteralBytesMax && !kEndsLiteral[peek(more)] &&
           kKindBySuffix[peek(more + 1)] == kOne) {
      ++more;
    }
    item_.end.offset += more;
    return more == 0 ? kOne : kLiteral;
  }

  Kind read_escape() {
    const uint8_t letter = take();
    require(letter != 0, "malformed pattern (ends with '%')");
    if (letter >= '0' && letter <= '9') {
      item_.operand = static_cast<uint8_t>(letter - '1');
      require(item_.operand < item_.end.captures && (item_.end.unclosed >> item_.operand & 1) == 0,
              "invalid capture index");
      return kBackReference;
    }
    if (letter == 'f') {
      require(take_if('['), "missing '[' after '%f' in pattern");
      item_.bytes = read_set();
      return kFrontier;
    }
    if (letter != 'b') return with_suffix(kEscapedSets[letter]);
    require(peek() != 0 && peek(1) != 0, "unbalanced pattern");
    item_.bytes.set(take());
    item_.operand = take();
    return kBalanced;
  }

  // True if the set whose members begin at `first` ends at `offset`. A bracket is a member if it
  // comes first, or after an odd number of percent signs.
  bool set_ends_at(uint32_t first, uint32_t offset) const {
    if (source_[offset] != ']' || offset == first) return false;
    const std::string_view before(source_ + first, offset - first);
    return (before.size() - (before.find_last_not_of('%') + 1)) % 2 == 0;
  }

  ByteSet read_set() {
    constexpr uint32_t kMembersPerCheck = 256;
    constexpr uint64_t kNsPerMember = 5;
    const bool complement = take_if('^');
    const uint32_t first = item_.end.offset;
    const auto ends = [&](uint32_t ahead) {
      require(peek(ahead) != 0, "malformed pattern (missing ']')");
      return set_ends_at(first, item_.end.offset + ahead);
    };
    ByteSet members;
    for (uint32_t count = 1; !ends(0); ++count) {
      if (count % kMembersPerCheck == 0) spend(lua_, kMembersPerCheck * kNsPerMember);
      const uint8_t byte = take();
      if (byte == '%') {
        // In [+-%%] the range takes one percent sign, and the other one adds the closing bracket.
        members |= kEscapedSets[ends(0) ? peek() : take()];
      } else if (peek() == '-' && !ends(1)) {
        take();
        members |= byte_range(byte, take());
      } else {
        members.set(byte);
      }
    }
    take();
    return complement ? ~members : members;
  }

  Kind begin_capture() {
    static_assert(LUA_MAXCAPTURES <= 32, "PatternPosition::unclosed has too few bits");
    require(item_.end.captures < LUA_MAXCAPTURES, "too many captures");
    item_.operand = static_cast<uint8_t>(item_.end.captures++);
    if (take_if(')')) return kCapturePosition;
    item_.end.unclosed |= 1U << item_.operand;
    return kCaptureBegin;
  }

  Kind end_capture() {
    require(item_.end.unclosed != 0, "invalid pattern capture");
    item_.operand = static_cast<uint8_t>(std::bit_width(item_.end.unclosed) - 1);
    item_.end.unclosed ^= 1U << item_.operand;
    return kCaptureEnd;
  }

  lua_State* const lua_;
  const char* const source_;
  PatternItem item_;
};

}  // namespace

void CompiledPattern::assign(std::string_view source) {
  if (source.size() != source_.size() || source.size() > source_copy_.size() ||
      std::memcmp(source.data(), source_copy_.data(), source.size()) != 0) {
    source.copy(source_copy_.data(), source_copy_.size());
    reached_ = 0;
  }
  source_ = source;
}

[[gnu::flatten]] void CompiledPattern::compile(lua_State* lua, PatternPosition position,
                                               PatternItem& item) {
  item = ItemCompiler(lua, source_.data(), position).compile();
  reached_ = std::max(reached_, item.end.item);
}

// Lua interns its strings, so the address serves as a hash of the content.
CompiledPattern& PatternCache::get(std::string_view source) {
  CompiledPattern& pattern = slots_[reinterpret_cast<uintptr_t>(source.data()) % slots_.size()];
  pattern.assign(source);
  return pattern;
}

}  // namespace raftkv::lua
