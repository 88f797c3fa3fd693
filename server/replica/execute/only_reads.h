// Some commands count as writes in Redis, although many of their calls change nothing. These
// functions find such calls.
#pragma once

#include "server/command/core/command.h"

namespace raftkv::server {

class StateMachine;

// True if this call of a write command changes nothing. It then runs as a read: it does not wait
// for room in the log, and counts as an access to its keys.
inline bool only_reads(const CommandSpec& spec, Args args) {
  return spec.only_reads != nullptr && spec.only_reads(args);
}

// For a command with runs_script(): whether its name or the flag no-writes says that no key and no
// library changes. False for an unknown script.
bool script_only_reads(const CommandSpec& spec, Args args, const StateMachine& state);

// For such a command: whether its flags forbid it to start while the data exceed `maxmemory`.
bool script_needs_memory(const CommandSpec& spec, Args args, const StateMachine& state);

// True if this call of a script runs as a read: also on a follower, and while writes can't commit.
// `queued`: it runs later, in a transaction. By then a function may have other flags.
bool script_is_read(const CommandSpec& spec, Args args, const StateMachine& state, bool queued);

}  // namespace raftkv::server
