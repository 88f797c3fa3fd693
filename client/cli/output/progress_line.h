#pragma once

#include <fmt/format.h>

#include <cstdint>
#include <functional>

#include "client/cli/output/console.h"

namespace raftkv::client {

// A line of progress that is updated in place. It is shown only on a terminal.
class ProgressLine {
 public:
  explicit ProgressLine(const Console& console) : console_(console) {}
  ~ProgressLine() {
    if (used_) console_.err("\r\x1b[K");
  }
  ProgressLine(const ProgressLine&) = delete;
  ProgressLine& operator=(const ProgressLine&) = delete;

  std::function<void(uint64_t, uint64_t)> of(const char* what) {
    if (!console_.err_is_terminal) return {};
    return [this, what](uint64_t done, uint64_t all) {
      used_ = true;
      console_.err(fmt::format("\r\x1b[K{}: {} of {}", what, done, all));
    };
  }

 private:
  const Console& console_;
  bool used_ = false;
};

}  // namespace raftkv::client
