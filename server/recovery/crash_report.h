// A command that crashes the leader is in no log, so the process prints its name before it exits.
#pragma once

namespace raftkv::server {

// Installs handlers for the fatal signals. They call `flush_log`, write one line to stderr if the
// crashing thread runs a command, and then let the signal kill the process, within two seconds even
// if stderr is blocked. Sanitizers keep their own handlers, which omit SIGABRT.
void install_crash_handler(bool (*flush_log)());

}  // namespace raftkv::server
