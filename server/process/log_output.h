// Formats log lines on stderr as JSON or for systemd's journal.
#pragma once

#include "server/settings/config.h"

namespace raftkv::server {

// Call this once, after glog is initialized and before other threads log. Leaves the output to glog
// if it writes files, or if the format is text and stderr is not systemd's journal. Returns whether
// it has taken the output over.
bool start_log_output(LogFormat format);

}  // namespace raftkv::server
