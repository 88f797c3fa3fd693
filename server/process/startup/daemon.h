// Redis's directives daemonize, logfile and pidfile. Main thread only.
#pragma once

#include <string>

#include "base/descriptor.h"
#include "base/error.h"
#include "server/settings/redis_arguments.h"

namespace raftkv::server {

class Daemon {
 public:
  // `umask` applies to a new logfile.
  Daemon(const RedisOptions& redis, unsigned umask);
  // Removes the PID file and the unix socket's file, and then closes the kept sockets. Scripts wait
  // for any of these, so the node must have released its data directory by then.
  ~Daemon();

  // Call this before any thread starts. With `daemonize`, it returns only in a child process. The
  // parent exits with 0 once the child has called started(), or else with the child's exit code.
  // A process that has `restarted` itself is already detached. The error is one line.
  Result<> start(bool restarted);
  // Call this once the node has its ports and its data directory, so that a second instance does
  // not overwrite the PID file of the first.
  void started(std::string unix_socket);

 private:
  Result<> detach();

  const bool detaches_;
  const bool logs_to_stdout_;
  const std::string logfile_;
  const unsigned log_mode_;
  const std::string pidfile_;
  std::string unix_socket_;
  Descriptor parent_;  // a pipe to the parent that waits for started()
  bool wrote_pidfile_ = false;
};

}  // namespace raftkv::server
