// The name of the command that the calling thread runs, for the report of a crash.
#pragma once

#include <utility>

namespace raftkv::server {

class RunningCommand {
 public:
  explicit RunningCommand(const char* name) : outer_(std::exchange(name_, name)) {}
  ~RunningCommand() { name_ = outer_; }
  RunningCommand(const RunningCommand&) = delete;
  RunningCommand& operator=(const RunningCommand&) = delete;

  // Null if there is none. A signal handler may call this.
  static const char* name() { return name_; }

 private:
  static constinit inline thread_local const char* name_ = nullptr;
  const char* const outer_;
};

}  // namespace raftkv::server
