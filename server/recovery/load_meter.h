// Tracks the progress of a node that is loading its data, for INFO, the log and systemd.
// Thread-safe.
#pragma once

#include <glog/logging.h>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <mutex>
#include <string>
#include <string_view>

#include "server/command/core/persistence.h"

namespace raftkv::server {

class LoadMeter {
 public:
  // `phase` is a phrase such as "reading dump.rdb". Each phase chooses the unit of its numbers.
  // Logs the progress every two seconds.
  void report(std::string_view phase, uint64_t done, uint64_t total) {
    const std::lock_guard lock(mutex_);
    const Clock::time_point now = Clock::now();
    if (phase != phase_ || done != done_) ++steps_;
    if (phase != phase_) {
      phase_ = phase;
      began_ = logged_ = now;
    }
    done_ = done;
    total_ = std::max(total, done);
    if (total_ == 0 || now - logged_ < std::chrono::seconds(2)) return;
    logged_ = now;
    LOG(INFO) << phase_ << ": " << 100 * done_ / total_ << "% done";
  }
  // The next report begins a new phase, even if that has the same name.
  void end_phase() {
    const std::lock_guard lock(mutex_);
    phase_.clear();
  }

  // Grows whenever a report shows progress. It is 0 until the first report.
  uint64_t steps() const {
    const std::lock_guard lock(mutex_);
    return steps_;
  }
  LoadStatus status() const {
    const std::lock_guard lock(mutex_);
    const auto elapsed_us = (Clock::now() - began_) / std::chrono::microseconds(1);
    return {.bytes = done_, .bytes_total = total_, .elapsed_us = static_cast<uint64_t>(elapsed_us)};
  }

 private:
  using Clock = std::chrono::steady_clock;

  mutable std::mutex mutex_;
  std::string phase_;
  uint64_t done_ = 0;
  uint64_t total_ = 0;
  uint64_t steps_ = 0;
  Clock::time_point began_;
  Clock::time_point logged_;
};

}  // namespace raftkv::server
