#include "server/lua/pattern.h"

#include <cctype>
#include <cstring>
#include <utility>

namespace raftkv::lua {

namespace {

int byte_of(char c) {
  return static_cast<unsigned char>(c);
}

// True if the byte belongs to the class %`letter`. A capital letter means all other bytes.
bool in_class(int byte, int letter) {
  bool is_in = false;
  switch (std::tolower(letter)) {
    case 'a':
      is_in = std::isalpha(byte) != 0;
      break;
    case 'c':
      is_in = std::iscntrl(byte) != 0;
      break;
    case 'd':
      is_in = std::isdigit(byte) != 0;
      break;
    case 'l':
      is_in = std::islower(byte) != 0;
      break;
    case 'p':
      is_in = std::ispunct(byte) != 0;
      break;
    case 's':
      is_in = std::isspace(byte) != 0;
      break;
    case 'u':
      is_in = std::isupper(byte) != 0;
      break;
    case 'w':
      is_in = std::isalnum(byte) != 0;
      break;
    case 'x':
      is_in = std::isxdigit(byte) != 0;
      break;
    case 'z':
      is_in = byte == 0;
      break;
    default:
      return letter == byte;
  }
  return std::isupper(letter) != 0 ? !is_in : is_in;
}

// True if the byte belongs to a set, which goes from the '[' at `set` to the ']' at `last`.
bool in_set(int byte, const char* set, const char* last) {
  const bool wanted = set[1] != '^';
  if (!wanted) ++set;
  for (++set; set < last; ++set) {
    if (*set == '%') {
      ++set;
      if (in_class(byte, byte_of(*set))) return wanted;
    } else if (set[1] == '-' && set + 2 < last) {
      if (byte_of(set[0]) <= byte && byte <= byte_of(set[2])) return wanted;
      set += 2;
    } else if (byte_of(*set) == byte) {
      return wanted;
    }
  }
  return !wanted;
}

}  // namespace

void Matcher::count_steps(ptrdiff_t steps) {
  constexpr ptrdiff_t kUnchargedMax = 1000;
  constexpr ptrdiff_t kNsPerStep = 4;
  steps_ += steps;
  if (steps_ < kUnchargedMax) return;
  spend(lua_, static_cast<uint64_t>(std::exchange(steps_, 0) * kNsPerStep));
}

const char* Matcher::match(const char* at) {
  captures_ = 0;
  depth_ = 0;
  return match(at, pattern_);
}

const char* Matcher::match(const char* at, const char* pattern) {
  if (++depth_ > kDepthMax) luaL_error(lua_, "pattern too complex");
  const char* end = match_rest(at, pattern);
  --depth_;
  return end;
}

const char* Matcher::match_rest(const char* at, const char* pattern) {
  for (;;) {
    count_steps();
    switch (*pattern) {
      case '\0':
        return at;
      case '(':
        return pattern[1] == ')' ? open_capture(at, pattern + 2, kPosition)
                                 : open_capture(at, pattern + 1, kOpen);
      case ')':
        return close_capture(at, pattern + 1);
      case '$':
        if (pattern[1] == '\0') return at == end_ ? at : nullptr;
        break;
      case '%':
        if (pattern[1] == 'b') {
          at = match_balanced(at, pattern + 2);
          if (at == nullptr) return nullptr;
          pattern += 4;
          continue;
        }
        if (pattern[1] == 'f') {
          const char* set = pattern + 2;
          if (*set != '[') luaL_error(lua_, "missing '[' after '%%f' in pattern");
          const char* set_end = end_of_item(set);
          count_steps(set_end - set);
          const int before = at == begin_ ? 0 : byte_of(at[-1]);
          const int here = at == end_ ? 0 : byte_of(*at);
          if (in_set(before, set, set_end - 1) || !in_set(here, set, set_end - 1)) return nullptr;
          pattern = set_end;
          continue;
        }
        if (std::isdigit(byte_of(pattern[1])) != 0) {
          at = match_capture(at, pattern[1]);
          if (at == nullptr) return nullptr;
          pattern += 2;
          continue;
        }
        break;
      default:
        break;
    }
    // Next is a single-byte item, and perhaps a quantifier.
    const char* item_end = end_of_item(pattern);
    count_steps(item_end - pattern);  // a set may be as long as any string
    const bool first = matches_one(at, pattern, item_end);
    switch (*item_end) {
      case '?':
        if (first) {
          if (const char* end = match(at + 1, item_end + 1)) return end;
        }
        pattern = item_end + 1;
        continue;
      case '*':
        return match_greedy(at, pattern, item_end);
      case '+':
        return first ? match_greedy(at + 1, pattern, item_end) : nullptr;
      case '-':
        return match_lazy(at, pattern, item_end);
      default:
        if (!first) return nullptr;
        ++at;
        pattern = item_end;
    }
  }
}

const char* Matcher::end_of_item(const char* item) const {
  const char first = *item++;
  if (first == '%') {
    if (*item == '\0') luaL_error(lua_, "malformed pattern (ends with '%%')");
    return item + 1;
  }
  if (first != '[') return item;
  if (*item == '^') ++item;
  do {  // a ']' that comes first is part of the set
    if (*item == '\0') luaL_error(lua_, "malformed pattern (missing ']')");
    if (*item++ == '%' && *item != '\0') ++item;
  } while (*item != ']');
  return item + 1;
}

bool Matcher::matches_one(const char* at, const char* item, const char* item_end) {
  if (at >= end_) return false;
  const int byte = byte_of(*at);
  switch (*item) {
    case '.':
      return true;
    case '%':
      return in_class(byte, byte_of(item[1]));
    case '[':
      return in_set(byte, item, item_end - 1);
    default:
      return byte_of(*item) == byte;
  }
}

const char* Matcher::match_greedy(const char* at, const char* item, const char* item_end) {
  const char* last = at;
  for (; matches_one(last, item, item_end); ++last) count_steps(item_end - item);
  for (; last >= at; --last) {
    if (const char* end = match(last, item_end + 1)) return end;
  }
  return nullptr;
}

const char* Matcher::match_lazy(const char* at, const char* item, const char* item_end) {
  for (;; ++at) {
    if (const char* end = match(at, item_end + 1)) return end;
    count_steps(item_end - item);
    if (!matches_one(at, item, item_end)) return nullptr;
  }
}

// --- captures -----------------------------------------------------------------------------------

const char* Matcher::open_capture(const char* at, const char* pattern, ptrdiff_t mark) {
  if (captures_ >= kCapturesMax) luaL_error(lua_, "too many captures");
  capture_[captures_++] = {at, mark};
  const char* end = match(at, pattern);
  if (end == nullptr) --captures_;
  return end;
}

const char* Matcher::close_capture(const char* at, const char* pattern) {
  int open = captures_ - 1;
  while (open >= 0 && capture_[open].size != kOpen) --open;
  if (open < 0) luaL_error(lua_, "invalid pattern capture");
  capture_[open].size = at - capture_[open].begin;
  const char* end = match(at, pattern);
  if (end == nullptr) capture_[open].size = kOpen;
  return end;
}

// %bxy: from an x to the y that closes it.
const char* Matcher::match_balanced(const char* at, const char* pattern) {
  if (pattern[0] == '\0' || pattern[1] == '\0') luaL_error(lua_, "unbalanced pattern");
  if (at >= end_ || *at != pattern[0]) return nullptr;
  int depth = 1;
  for (++at; at < end_; ++at) {
    count_steps();
    if (*at == pattern[1]) {
      if (--depth == 0) return at + 1;
    } else if (*at == pattern[0]) {
      ++depth;
    }
  }
  return nullptr;
}

const char* Matcher::match_capture(const char* at, char digit) {
  constexpr size_t kBytesComparedPerStep = 16;
  const int index = digit - '1';
  if (index < 0 || index >= captures_ || capture_[index].size == kOpen) {
    luaL_error(lua_, "invalid capture index");
  }
  const auto size = static_cast<size_t>(capture_[index].size);
  if (size > static_cast<size_t>(end_ - at)) return nullptr;
  count_steps(static_cast<ptrdiff_t>(size / kBytesComparedPerStep));
  return std::memcmp(capture_[index].begin, at, size) == 0 ? at + size : nullptr;
}

void Matcher::push_capture(int index, const char* from, const char* to) {
  if (index >= captures_) {
    if (index != 0) luaL_error(lua_, "invalid capture index");
    lua_pushlstring(lua_, from, static_cast<size_t>(to - from));
    return;
  }
  const Capture& capture = capture_[index];
  if (capture.size == kOpen) luaL_error(lua_, "unfinished capture");
  if (capture.size == kPosition) {
    lua_pushinteger(lua_, capture.begin - begin_ + 1);
  } else {
    lua_pushlstring(lua_, capture.begin, static_cast<size_t>(capture.size));
  }
}

int Matcher::push_captures(const char* from, const char* to) {
  const int count = captures_ == 0 && from != nullptr ? 1 : captures_;
  luaL_checkstack(lua_, count, "too many captures");
  for (int i = 0; i < count; ++i) push_capture(i, from, to);
  return count;
}

}  // namespace raftkv::lua
