// A command that crashes the leader is in no log, so the process names it before it ends.
#pragma once

namespace raftkv::server {

// Installs handlers for the fatal signals. They write one line to stderr if the crashing thread
// runs a command, and then let the signal end the process. Sanitizers keep their own handlers.
void name_command_at_crash();

}  // namespace raftkv::server
