// An interruptible matcher for Lua patterns (Lua 5.1 reference manual, section 5.4.1). Lua's own
// functions can't be stopped, and on a long string a pattern like `(".-x"):rep(9)` takes longer
// than any client waits.
#pragma once

#include <cstddef>
#include <cstdint>

#include "server/lua/context.h"

namespace raftkv::lua {

// Its functions raise a Lua error if the pattern is malformed, or if the script times out.
class Matcher {
 public:
  // `pattern` ends with a zero byte.
  Matcher(lua_State* lua, const char* text, size_t size, const char* pattern)
      : lua_(lua), begin_(text), end_(text + size), pattern_(pattern) {}

  // The end of the match that begins at `at`; null if there is none. Sets the captures.
  const char* match(const char* at);

  const char* begin() const { return begin_; }
  const char* end() const { return end_; }
  // Pushes the captures, or the whole match if there are none and `from` is not null.
  int push_captures(const char* from, const char* to);
  // Pushes one capture. If there are none, 0 is the whole match.
  void push_capture(int index, const char* from, const char* to);

 private:
  static constexpr int kCapturesMax = 32;
  static constexpr int kDepthMax = 200;
  static constexpr ptrdiff_t kOpen = -1;
  static constexpr ptrdiff_t kPosition = -2;
  struct Capture {
    const char* begin;
    ptrdiff_t size;  // or one of the marks above
  };

  const char* match(const char* at, const char* pattern);
  const char* match_rest(const char* at, const char* pattern);
  const char* open_capture(const char* at, const char* pattern, ptrdiff_t mark);
  const char* close_capture(const char* at, const char* pattern);
  const char* match_balanced(const char* at, const char* pattern);
  const char* match_capture(const char* at, char digit);
  const char* match_greedy(const char* at, const char* item, const char* item_end);
  const char* match_lazy(const char* at, const char* item, const char* item_end);
  bool matches_one(const char* at, const char* item, const char* item_end);
  const char* end_of_item(const char* item) const;
  // Counts work: a step takes about as long as looking at one byte.
  void count_steps(ptrdiff_t steps = 1);

  lua_State* const lua_;
  const char* const begin_;
  const char* const end_;
  const char* const pattern_;
  int depth_ = 0;
  ptrdiff_t steps_ = 0;  // not yet charged to Context::spend_ns()
  int captures_ = 0;
  Capture capture_[kCapturesMax] = {};
};

}  // namespace raftkv::lua
