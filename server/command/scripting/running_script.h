// What is known about a script, or a function, that has been running for longer than a turn.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

namespace raftkv::server {

struct RunningScript {
  bool function = false;
  std::vector<std::string> command;
  uint64_t since_us = 0;  // monotonic
};

// The error for commands that would have to wait for the end of the script.
inline const char* busy_error(const RunningScript& running) {
  return running.function ? "BUSY Redis is busy running a script. You can only call FUNCTION KILL "
                            "or SHUTDOWN NOSAVE."
                          : "BUSY Redis is busy running a script. You can only call SCRIPT KILL or "
                            "SHUTDOWN NOSAVE.";
}

}  // namespace raftkv::server
