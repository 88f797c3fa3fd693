// RAFT.BACKUP: what raftkv-cli backup needs besides snapshots.
#pragma once

#include "server/command/core/command.h"

namespace raftkv::server {

CommandSpec backup_command();

}  // namespace raftkv::server
