// Delays the next attempt after a failed snapshot transfer, and describes failures that persist.
// Each attempt reads the whole snapshot, so a permanent error must not be retried at full speed.
// Single-threaded. Times are monotonic.
#pragma once

#include <fmt/format.h>

#include <algorithm>
#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "raft/types.h"

namespace raftkv::server {

class TransferFailures {
 public:
  void failed(raft::NodeId to, std::string error, uint64_t now_us) {
    Failures& failures = by_receiver_[to];
    failures.retry_at_us = now_us + (kFirstDelayUs << std::min(failures.count++, kDoublingsMax));
    failures.waits = true;
    failures.error = std::move(error);
  }
  // Call this after a successful transfer.
  void forget(raft::NodeId to) { by_receiver_.erase(to); }

  // Returns the receivers whose delay has ended since the last call.
  std::vector<raft::NodeId> take_due(uint64_t now_us) {
    std::vector<raft::NodeId> due;
    for (auto& [to, failures] : by_receiver_) {
      if (now_us >= failures.retry_at_us && std::exchange(failures.waits, false)) due.push_back(to);
    }
    return due;
  }

  // "n2 (3 attempts): " and the last error. Empty unless transfers to `to` keep failing.
  std::string describe(raft::NodeId to) const {
    const auto found = by_receiver_.find(to);
    if (found == by_receiver_.end() || found->second.count < kReportedCountMin) return "";
    return fmt::format("n{} ({} attempts): {}", to, found->second.count, found->second.error);
  }

 private:
  static constexpr uint64_t kFirstDelayUs = 250'000;
  static constexpr uint64_t kDoublingsMax = 6;  // 16 s
  static constexpr uint64_t kReportedCountMin = 3;

  struct Failures {
    uint64_t count = 0;  // in a row
    uint64_t retry_at_us = 0;
    bool waits = false;
    std::string error;
  };

  std::map<raft::NodeId, Failures> by_receiver_;
};

}  // namespace raftkv::server
