// A FLUSHALL or FLUSHDB in the log. A leader begins a new entry with the item that has it. So the
// state before that entry has every write before the flush.
#pragma once

#include <cstdint>
#include <string>

#include "raft/types.h"
#include "server/command/core/command.h"

namespace raftkv::server {

// Several flushes in one entry count as one.
struct Flush {
  const CommandSpec* command = nullptr;
  uint64_t keys = 0;     // how many keys the flush has deleted
  std::string client{};  // its address; known only to the leader that has executed the command
  // The index and time of the log entry with the flush, once that is committed.
  raft::Index index = 0;
  uint64_t time_us = 0;
};

// The FLUSHALL or FLUSHDB that this call is or carries; else null.
inline const CommandSpec* find_flush_command(const CommandSpec& spec, Args args) {
  const CommandSpec* command = spec.wrapped_at == nullptr ? &spec : unwrap(spec, args).spec;
  const bool flushes =
      command != nullptr && (command->flags & (kFlushesDatabase | kFlushesAllDatabases)) != 0;
  return flushes ? command : nullptr;
}

}  // namespace raftkv::server
