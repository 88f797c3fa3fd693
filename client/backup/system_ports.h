// The ports of a backup on a real machine.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "client/backup/backup_ports.h"

namespace raftkv::client {

// A restore needs the state machine, so raftkv-server does it (server/restore/commands.h).
inline constexpr char kNeedsServer[] =
    "this command requires raftkv-server in the same directory as raftkv-cli, or in PATH";
// Prefers the binary next to this one, which is of the same release.
std::string server_program();

// `nodes` are of one shard.
std::unique_ptr<BackupPorts> system_ports(const std::vector<Address>& nodes);

}  // namespace raftkv::client
