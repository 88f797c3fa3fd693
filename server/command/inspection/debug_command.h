// DEBUG: the harmless subcommands that tests of client libraries use. Refused unless
// --enable_debug_command allows them.
#pragma once

#include <optional>
#include <string_view>

#include "server/command/core/host.h"

namespace raftkv::server {

// The time of DEBUG SLEEP in microseconds; nothing if `args` are another command.
std::optional<uint64_t> debug_sleep_us(Args args);
// True if enable-debug-command lets this client run DEBUG. If not, replies with the error.
bool debug_allowed(LocalContext& context);
// Handles all subcommands but SLEEP, which the session handles.
void debug(LocalContext& context);

}  // namespace raftkv::server
