// A seccomp filter that was written for Redis, such as that of Debian's redis-server.service, kills
// the process at a call that Redis does not make, and a process cannot ask what its filter allows.
#pragma once

#include <atomic>

namespace raftkv {

// If true, calls that the server can do without, such as setpriority(), must be skipped.
inline std::atomic<bool> avoid_optional_system_calls = false;

}  // namespace raftkv
