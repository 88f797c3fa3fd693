// The memory that a command waits for, after the ceiling has stopped it and rolled it back
// (docs/internals/memory.md, "Waiting for memory"). How much the command needs is unknown, so each
// attempt gets twice as much as the last. Main thread only.
#pragma once

#include <cstddef>
#include <cstdint>

#include "server/replica/execute/item.h"
#include "server/replica/memory/memory_budget.h"

namespace raftkv::server {

class MemoryRequest {
 public:
  // `command` is the value of ClientState::commands before that command began.
  // True if this command has waited, so it is its turn to use the reserved memory.
  bool is_for(uint64_t command) const { return command_ == command; }
  // Call this when the ceiling has stopped `item`. False if waiting would not help.
  bool renew(uint64_t command, const Item& item, const MemoryBudget& memory);
  // Call this only for the first of the waiting commands. True if it should run again.
  bool is_due(const MemoryBudget& memory, uint64_t now_us);
  size_t bytes() const { return bytes_; }

 private:
  uint64_t command_ = UINT64_MAX;
  size_t bytes_ = 0;
  uint64_t first_since_us_ = 0;  // since when it is the first; 0: it is not
  uint64_t slow_until_us_ = 0;   // when MemoryBudget::drains_slowly() was last true
  bool during_replay_ = false;
  bool is_last_attempt_ = false;
};

}  // namespace raftkv::server
