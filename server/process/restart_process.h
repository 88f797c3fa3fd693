#pragma once

#include <string>

namespace raftkv::server {

// Restarts this process with the same arguments and process id, as if it had been killed and
// started again. Returns only if that is not possible.
void restart_process(const std::string& why);

// The `why` of the restart_process() that started this process. Empty if it was started otherwise,
// or if nothing was wrong.
std::string why_restarted();

}  // namespace raftkv::server
