// The process of this node: its clocks, its statistics and events, and its shutdown.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "server/stats/event_log.h"
#include "server/stats/finding.h"
#include "server/stats/stats.h"

namespace raftkv::server {

struct ShutdownRequest {
  enum class Save : uint8_t { kAsConfigured, kAlways, kNever };

  Save save = Save::kAsConfigured;
  bool force = true;    // the node exits even if it cannot write Redis's files
  uint64_t client = 0;  // the ID of the client that waits for the exit; 0: none
};

// Main thread only.
class NodeControl {
 public:
  virtual ~NodeControl() = default;

  virtual const std::string& run_id() const = 0;  // new at each start, 40 hexadecimal digits
  virtual uint64_t wall_us() const = 0;           // Unix time
  virtual uint64_t monotonic_us() const = 0;      // of this turn
  virtual uint64_t started_monotonic_us() const = 0;

  virtual Stats& stats() = 0;
  virtual const EventLog& events() const = 0;
  virtual std::vector<Finding> cluster_findings() const { return {}; }

  // Returns free memory to the system, on a background thread.
  virtual void release_memory() {}
  virtual void request_shutdown(const ShutdownRequest& request) = 0;
  // How often a shutdown was abandoned, because Redis's files could not be written.
  virtual uint64_t failed_shutdowns() const { return 0; }
};

}  // namespace raftkv::server
