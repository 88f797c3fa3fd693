// RAFT.IMPORT: import mode, in which raftkv-cli migrate is the only writer of keys
// (docs/internals/migration.md).
#pragma once

#include <cstddef>
#include <span>

#include "server/command/core/command.h"

namespace raftkv::server {

// Argument indexes of RAFT.IMPORT's subcommands. All but STATE begin with the token, which
// identifies the import.
inline constexpr size_t kImportTokenAt = 2;
inline constexpr size_t kImportSourceAt = 3;    // BEGIN
inline constexpr size_t kImportPreviousAt = 4;  // BEGIN, optional
inline constexpr size_t kImportSequenceAt = 3;  // APPLY
inline constexpr size_t kImportProgressAt = 4;  // APPLY
inline constexpr size_t kImportCommandsAt = 5;  // APPLY

std::span<const CommandSpec> import_commands();

}  // namespace raftkv::server
