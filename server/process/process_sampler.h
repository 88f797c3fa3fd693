// Samples what is too expensive to measure per request: disk, memory, links and rates. Main thread,
// without the consensus lock.
#pragma once

#include <uv.h>

#include <cstdint>

#include "server/health/process_status.h"
#include "server/node/event_reporter.h"
#include "server/process/authentication.h"
#include "server/process/client_ports.h"
#include "server/process/node_storage.h"
#include "server/process/peer_network.h"
#include "server/replica/replica_views.h"
#include "server/settings/config.h"
#include "server/stats/stats.h"

namespace raftkv::server {

class ProcessSampler {
 public:
  // The references must outlive this object.
  ProcessSampler(const Config& config, uv_loop_t* loop, const ReplicaSlot& replica,
                 NodeStorage& storage, const PeerNetwork& peers, ClientPorts& client_ports,
                 const Authentication& authentication, EventReporter& events,
                 ProcessStatus& process);

  // Call this once the data directory is open. Collects the values that do not change.
  void start();
  // Call this twice a second. Updates the ProcessStatus, and reports a full disk.
  void sample();
  // Call this twice a second, with the monotonic clock. Updates the rates in `stats`.
  void sample_rates(Stats& stats, uint64_t now_us);

 private:
  // The values from which the rates were computed last.
  struct Counters {
    uint64_t time_us = 0;
    uint64_t resets = 0;
    uint64_t commands = 0;
    uint64_t input_bytes = 0;
    uint64_t output_bytes = 0;
  };

  void report_disk_full();
  void measure_disk();

  const Config& config_;
  uv_loop_t* const loop_;
  const ReplicaSlot& replica_;
  NodeStorage& storage_;
  const PeerNetwork& peers_;
  ClientPorts& client_ports_;
  const Authentication& authentication_;
  EventReporter& events_;
  ProcessStatus& process_;

  Counters last_;
  bool disk_full_reported_ = false;
  bool measuring_disk_ = false;  // the thread pool is measuring the free disk space
};

}  // namespace raftkv::server
