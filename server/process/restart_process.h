// How the process exits or restarts itself at once, without a graceful shutdown. Any thread.
#pragma once

#include <span>
#include <string>

namespace raftkv::server {

// Logs `why` as an error, and exits with `code`.
[[noreturn]] void exit_because(const std::string& why, int code);

// These two restart the process with the same arguments and process id, as if it had been killed
// and started again. If exec fails, the process exits.
//
// Restarts because the next step needs a fresh process; nothing is wrong.
[[noreturn]] void restart_as_planned(const std::string& why);
// Restarts because the node's data are corrupt or have diverged; the next start discards them. The
// event log is in memory only, so the new process reports `why`.
[[noreturn]] void restart_after_error(const std::string& why);

// True if this process has restarted itself.
bool has_restarted();
// Hides the arguments from ps, as Redis does, but keeps them for a restart. Main thread, at
// startup.
void hide_arguments(std::span<char*> arguments);

// The `why` of the restart_after_error() that started this process; empty if there was none.
std::string restart_reason();

}  // namespace raftkv::server
