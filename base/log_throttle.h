// Keeps a condition that repeats every few milliseconds from filling the log.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "base/plural.h"

namespace raftkv {

// Allows a new line at most once a second, and a repeated one once in 30 seconds. Counts the
// suppressed lines. Not thread-safe.
class LogThrottle {
 public:
  static constexpr uint64_t kNewTextMs = 1000;
  static constexpr uint64_t kSameTextMs = 30'000;

  // True if the line is to be logged; then `suffix()` must be appended to it.
  bool should_log(std::string_view text, uint64_t now_ms) {
    const uint64_t interval = text == last_text_ ? kSameTextMs : kNewTextMs;
    if (has_logged_ && now_ms - last_ms_ < interval) {
      ++suppressed_;
      return false;
    }
    suffix_ = suppressed_ == 0 ? "" : " (" + plural(suppressed_, "message") + " suppressed)";
    has_logged_ = true;
    suppressed_ = 0;
    last_text_ = text;
    last_ms_ = now_ms;
    return true;
  }
  const std::string& suffix() const { return suffix_; }
  // Call this when the logged condition has ended: the next line is then allowed without a delay.
  void reset() { has_logged_ = false; }

 private:
  bool has_logged_ = false;
  uint64_t last_ms_ = 0;
  uint64_t suppressed_ = 0;
  std::string last_text_;
  std::string suffix_;
};

}  // namespace raftkv
