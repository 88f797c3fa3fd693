#include "server/lua/matches.h"

#include <algorithm>

namespace raftkv::lua {

// Finds one match by backtracking, with an explicit stack of the repetitions that could have
// another length. Captures need no undoing: each path to the end of the pattern sets all of them
// again.
class Matches::Search {
 public:
  // The limit for the repetitions and capture boundaries that one match passes.
  static constexpr uint32_t kComplexityMax = 199;

  // A repetition that currently ends at the offset `end`, which can still move towards `limit`.
  struct Choice {
    PatternPosition position;
    uint32_t end;
    uint32_t limit;
    uint32_t complexity;
  };
  using Choices = std::array<Choice, kComplexityMax>;

  Search(Matches& matches, Choices& choices)
      : matches_(matches),
        choices_(choices),
        lua_(matches.lua_),
        pattern_(matches.pattern_),
        text_(matches.text_.data()),
        size_(static_cast<uint32_t>(matches.text_.size())) {}

  bool run() {
    const uint32_t last = matches_.anchored_ ? matches_.from_ : size_;
    bool found = false;
    for (uint32_t start = matches_.from_; !found && start <= last; ++start) {
      const PatternItem& first = pattern_.item_at(lua_, {});
      if (first.needs_byte() && start < last && !first.contains(text_[start])) {
        start = scan(start, [&](char byte) { return !first.contains(byte); });
      }
      found = match_at(start, &first);
    }
    report_steps();
    return found;
  }

 private:
  using enum PatternItem::Kind;

  static constexpr uint32_t kStepsPerCheck = 4096;
  static constexpr uint64_t kNsPerStep = 3;

  bool match_at(uint32_t start, const PatternItem* item) {
    at_ = start;
    complexity_ = 0;
    for (; item->kind != kAccept; item = &pattern_.item_at(lua_, item->end)) {
      count_steps(1);
      if (!advance(*item) && (item = backtrack()) == nullptr) return false;
    }
    matches_.whole_ = {start, at_};
    matches_.accepted_ = item->end;
    return true;
  }

  // Moves past the text that `item` prefers to match. False if it does not match here.
  bool advance(const PatternItem& item) {
    if (item.needs_byte()) {
      if (!has_byte_of(item, at_)) return false;
      ++at_;
    }
    switch (item.kind) {
      case kOne:
      case kAccept:
        return true;
      case kLiteral:
        return consume({matches_.source_.data() + item.begin.offset + 1,
                        item.end.offset - item.begin.offset - 1});
      case kOneOrMore:
      case kLongest:
        return choose(item, scan(at_, [&](char byte) { return item.contains(byte); }), at_);
      case kShortest:
        return choose(item, at_, size_);
      case kOptional:
        return !has_byte_of(item, at_) || choose(item, at_ + 1, at_);
      case kBalanced:
        return consume_balanced(item);
      case kFrontier:  // the text counts as enclosed in zero bytes
        return item.contains(text_[at_]) && !item.contains(at_ > 0 ? text_[at_ - 1] : '\0');
      case kCaptureBegin:
      case kCapturePosition:
        matches_.captures_[item.operand] = {at_, Capture::kNoEnd};
        add_complexity();
        return true;
      case kCaptureEnd:
        matches_.captures_[item.operand].end = at_;
        add_complexity();
        return true;
      case kBackReference: {
        const Capture earlier = matches_.captures_[item.operand];
        return !earlier.is_position() && consume(matches_.text_of(earlier));
      }
      case kEndOfText:
        return at_ == size_;
    }
    std::unreachable();
  }

  bool choose(const PatternItem& item, uint32_t end, uint32_t limit) {
    add_complexity();
    if (end != limit) choices_[choice_count_++] = {item.begin, end, limit, complexity_};
    at_ = end;
    return true;
  }

  // Changes the length of the latest repetition that allows it, and returns its item, or null.
  const PatternItem* backtrack() {
    for (; choice_count_ > 0; --choice_count_) {
      Choice& choice = choices_[choice_count_ - 1];
      const PatternItem& item = pattern_.item_at(lua_, choice.position);
      if (item.kind == kShortest && !item.contains(text_[choice.end])) continue;
      at_ = item.kind == kShortest ? ++choice.end : --choice.end;
      complexity_ = choice.complexity - (item.kind == kOptional ? 1 : 0);
      if (choice.end == choice.limit) --choice_count_;
      return &item;
    }
    return nullptr;
  }

  bool has_byte_of(const PatternItem& item, uint32_t offset) const {
    return offset < size_ && item.contains(text_[offset]);
  }

  bool consume(std::string_view expected) {
    const auto length = static_cast<uint32_t>(expected.size());
    if (length > size_ - at_) return false;
    count_steps(length);
    return std::string_view(text_ + std::exchange(at_, at_ + length), length) == expected;
  }

  bool consume_balanced(const PatternItem& item) {
    const char opening = text_[at_ - 1];
    const auto closing = static_cast<char>(item.operand);
    int nested = 0;
    at_ = 1 + scan(at_, [&](char byte) {
            nested += byte == closing ? -1 : static_cast<int>(byte == opening);
            return nested >= 0;
          });
    return at_ <= size_;
  }

  // Returns the first offset from `offset` on whose byte fails the test, or the size of the text.
  template <typename Test>
  uint32_t scan(uint32_t offset, Test passes) {
    for (;;) {
      const uint32_t begin = offset;
      const uint32_t end = std::min(size_, begin + kStepsPerCheck);
      while (offset < end && passes(text_[offset])) ++offset;
      count_steps(offset - begin);
      if (offset - begin < kStepsPerCheck) return offset;
    }
  }

  void add_complexity() {
    if (++complexity_ > kComplexityMax) luaL_error(lua_, "pattern too complex");
  }
  void count_steps(uint32_t steps) {
    steps_ += steps;
    if (steps_ >= kStepsPerCheck) report_steps();
  }
  void report_steps() {
    if (!matches_.context_.spend_ns((std::exchange(steps_, 0) + 1) * kNsPerStep))
      raise_timeout(lua_);
  }

  Matches& matches_;
  Choices& choices_;
  lua_State* const lua_;
  CompiledPattern& pattern_;
  const char* const text_;
  const uint32_t size_;
  uint32_t at_ = 0;
  uint32_t complexity_ = 0;
  uint32_t steps_ = 0;  // not yet reported to the context
  uint32_t choice_count_ = 0;
};

// Flattening keeps the state of the search in registers.
[[gnu::flatten]] bool Matches::next() {
  pattern_.reassign(source_);  // Lua code may have used other patterns since the last match
  Search::Choices choices;     // not initialized, because that would dominate a short search
  if (from_ > text_.size() || !Search(*this, choices).run()) return false;
  from_ = anchored_ ? UINT32_MAX : std::max(whole_.end, whole_.begin + 1);
  return true;
}

Capture Matches::capture(uint32_t index) const {
  if (index >= std::max(capture_count(), 1U)) luaL_error(lua_, "invalid capture index");
  if ((accepted_.unclosed >> index & 1) != 0) luaL_error(lua_, "unfinished capture");
  return capture_count() == 0 ? whole_ : captures_[index];
}

}  // namespace raftkv::lua
