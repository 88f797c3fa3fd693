// The deadline for work whose duration grows with the data. No fixed limit suits every dataset, so
// the deadline moves whenever the work makes progress.
#pragma once

#include <chrono>
#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "client/io_loop.h"

namespace raftkv::client {

// The deadline that --deadline sets. A `limit` of 0 means that the flag was not given.
inline std::optional<Deadline> fixed_deadline(Clock::time_point start, std::chrono::seconds limit) {
  if (limit.count() == 0) return std::nullopt;
  return start + limit;
}

class ProgressDeadline {
 public:
  // Expires after `stall_timeout` without progress. If the user has set a `fixed` deadline, only
  // that one applies.
  explicit ProgressDeadline(Clock::duration stall_timeout,
                            std::optional<Deadline> fixed = std::nullopt)
      : stall_timeout_(stall_timeout), fixed_(fixed) {}

  Deadline at() const { return fixed_.value_or(progressed_at_ + stall_timeout_); }
  bool expired() const { return Clock::now() >= at(); }

  void extend() { progressed_at_ = Clock::now(); }
  // Extends the deadline if the counter is higher than ever before. Work that keeps failing and
  // starting over therefore times out.
  void observe(const std::string& counter, uint64_t value) {
    uint64_t& highest = highest_[counter];
    if (value <= highest) return;
    highest = value;
    extend();
  }

 private:
  Clock::duration stall_timeout_;
  std::optional<Deadline> fixed_;
  Clock::time_point progressed_at_ = Clock::now();
  std::map<std::string, uint64_t> highest_;
};

}  // namespace raftkv::client
