// Notifies systemd (packaging/raftkv.service): readiness, cluster status, watchdog pings and the
// result of a reload. Without systemd's environment variables it does nothing.
//
// The protocol of sd_notify(3) is one datagram. libsystemd is not used for it, because it would
// load six more libraries into the server.
#pragma once

#include <time.h>

#include <atomic>
#include <chrono>
#include <cstdint>
#include <string>
#include <string_view>
#include <thread>

#include "base/descriptor.h"

namespace raftkv::server {

// Main thread only.
class ServiceManager {
 public:
  // Starts the watchdog's thread if WATCHDOG_USEC asks for it. The variables stay set, because
  // the process may restart itself (restart_process.h).
  ServiceManager();

  bool present() const { return socket_.valid(); }

  // Sends READY=1, unless it has been sent already.
  void ready();
  bool is_ready() const { return ready_; }
  // Postpones the start or stop timeout if `progress` has changed since the last call. Never
  // blocks. Another thread may call this until the main loop runs.
  void extend_timeout(uint64_t progress);
  // Sets the line for `systemctl status`. Never blocks; the next call retries a dropped one.
  void show(std::string status);
  // Writes the outcome of a SIGHUP for packaging/reload.sh. `error` is empty after a success.
  void reloaded(const std::string& error) const;
  void stopping() const;

 private:
  bool send(std::string_view message, int flags = 0) const;
  void feed_watchdog(const std::stop_token& stop, std::chrono::microseconds interval) const;

  std::string address_;  // of systemd's socket
  Descriptor socket_;
  std::string last_status_sent_;
  uint64_t last_progress_sent_ = 0;
  clockid_t main_cpu_clock_{};
  std::atomic<bool> ready_ = false;
  std::jthread watchdog_;  // last, because it uses the other members
};

}  // namespace raftkv::server
