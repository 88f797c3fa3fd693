// The place of a command in the log: the index of its entry, and its number in that entry, from 1
// on. Each command of a transaction has its own number.
#pragma once

#include <atomic>
#include <compare>
#include <cstddef>
#include <cstdint>

#include "raft/types.h"

namespace raftkv::server {

struct CommandPosition {
  raft::Index index = 0;
  uint64_t place = 0;

  friend auto operator<=>(const CommandPosition&, const CommandPosition&) = default;
};

// How many commands --skip_command may name.
inline constexpr size_t kSkippedCommandsMax = 200;

// The command that a replica is applying, in memory that outlives the process (crash_marker.h).
struct ApplyProgress {
  std::atomic<uint64_t> index = 0;  // 0: none
  std::atomic<uint64_t> place = 0;

  void tell(CommandPosition command) {
    index.store(command.index, std::memory_order_relaxed);
    place.store(command.place, std::memory_order_relaxed);
  }
};

}  // namespace raftkv::server
