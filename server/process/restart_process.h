// How the process exits or restarts itself at once, without a graceful shutdown. Any thread.
#pragma once

#include <string>

namespace raftkv::server {

// Logs `why` as an error, and exits with `code`.
[[noreturn]] void exit_because(const std::string& why, int code);

// These two restart the process with the same arguments and process id, as if it had been killed
// and started again. If that is not possible, the process ends.
//
// Nothing is wrong, but the next step needs a new start.
[[noreturn]] void restart_as_planned(const std::string& why);
// The data from which this node started are damaged or wrong, and the next start does without them.
// The events of this process end with it, so the new process reports `why`.
[[noreturn]] void start_over(const std::string& why);

// The `why` of the start_over() that started this process. Empty if it was started otherwise.
std::string why_restarted();

}  // namespace raftkv::server
