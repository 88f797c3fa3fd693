// Formats log lines as text, as JSON or for systemd's journal. Each message is exactly one line.
// A destination that blocks does not block the node (line_queue.h).
#pragma once

#include <string>

#include "server/settings/config.h"

namespace raftkv::server {

// Call this once, after glog is initialized and before other threads log. True if a program reads
// stderr (JSON, or the journal), so that all messages must go through the log.
// From then on, stdio's `stderr` is queued, too. To redirect it, use dup2() and not freopen().
bool start_log_output(LogFormat format);

// Waits up to a second until the lines logged so far are written, and returns false if they are
// not. Call it before _exit() or exec(); exit() calls it by itself. Safe in a signal handler.
bool flush_log_output();

// Describes a current blockage or a recent loss of lines, for the doctor; empty if there is none.
// Also logs how many lines were dropped. Call it periodically, on the main thread.
std::string check_log_output();

}  // namespace raftkv::server
