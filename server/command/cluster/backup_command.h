// RAFT.BACKUP: what raftkv-cli backup needs besides snapshots.
#pragma once

#include <cstdint>

#include "server/command/core/command.h"

namespace raftkv::server {

CommandSpec backup_command();

// Returns the age-ms argument of RAFT.BACKUP DONE in microseconds, for the state machine.
uint64_t backup_done_age_us(Args args);

}  // namespace raftkv::server
