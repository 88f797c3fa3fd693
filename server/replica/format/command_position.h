// The position of a command in the log: the index of its entry, and its 1-based ordinal in that
// entry. Each command of a transaction has its own ordinal.
#pragma once

#include <atomic>
#include <compare>
#include <cstddef>
#include <cstdint>

#include "raft/types.h"

namespace raftkv::server {

struct CommandPosition {
  raft::Index index = 0;
  uint64_t ordinal = 0;

  friend auto operator<=>(const CommandPosition&, const CommandPosition&) = default;
};

// How many commands --skip_command may name.
inline constexpr size_t kSkippedCommandsMax = 200;

// The command that a replica is applying, in memory that outlives the process (crash_marker.h).
struct ApplyProgress {
  std::atomic<uint64_t> index = 0;  // 0: none
  std::atomic<uint64_t> ordinal = 0;

  void store(CommandPosition command) {
    index.store(command.index, std::memory_order_relaxed);
    ordinal.store(command.ordinal, std::memory_order_relaxed);
  }
};

}  // namespace raftkv::server
