// The declarations of FUNCTION's subcommands.
#pragma once

#include <span>

#include "server/command/core/command.h"
#include "server/command/core/dataset_view.h"
#include "server/command/scripting/running_script.h"

namespace raftkv::server {

std::span<const CommandSpec> function_subcommands();
void kill_script(LocalContext& context, bool function);  // SCRIPT KILL, FUNCTION KILL
// Replies to FUNCTION STATS. `running`: null if no script has been running for long.
void reply_function_stats(const ScriptStats& stats, const RunningScript* running, uint64_t now_us,
                          resp::ReplyWriter& reply);

}  // namespace raftkv::server
