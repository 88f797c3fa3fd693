// Looks for a Redis that is still running. Redis neither locks its dump nor keeps it open, so this
// relies on circumstantial evidence. It blocks, and may be called on any thread.
#pragma once

#include <string>

namespace raftkv::server {

// The process ID of a Redis or Valkey that runs in the directory of `dump`, or "". Also "" if that
// directory has another RDB file, which suggests that the process is another instance.
std::string find_redis_using(const std::string& dump);

}  // namespace raftkv::server
