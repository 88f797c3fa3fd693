// Formats log lines as text, as JSON or for systemd's journal. Each message is exactly one line.
#pragma once

#include "server/settings/config.h"

namespace raftkv::server {

// Call this once, after glog is initialized and before other threads log. True if a program reads
// stderr (JSON, or the journal), so that all messages must go through the log.
bool start_log_output(LogFormat format);

}  // namespace raftkv::server
