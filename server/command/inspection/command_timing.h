// Records slow commands and other delays, for SLOWLOG and LATENCY. For a fast command this costs
// one comparison.
#pragma once

#include <algorithm>
#include <cstdint>

#include "server/command/core/command.h"
#include "server/command/inspection/latency_monitor.h"
#include "server/command/inspection/slow_log.h"

namespace raftkv::server {

// Delays whose cause is not a command, by Redis's names. RaftKV's log replaces Redis's
// append-only file, so a sync of the log is an "aof-fsync-always".
inline constexpr std::string_view kSyncEvent = "aof-fsync-always";
inline constexpr std::string_view kLoopEvent = "event-loop";

// The upper bound of slowlog-max-len. One entry takes some kilobytes at most.
inline constexpr uint64_t kSlowLogLengthMax = 1'000'000;

struct CommandTimingOptions {
  int64_t slower_than_us = 10'000;  // the slow log records commands that take longer; -1: none
  uint64_t slow_log_length = 128;
  uint64_t latency_threshold_ms = 0;  // 0: the latency monitor is off
};

class CommandTiming {
 public:
  explicit CommandTiming(const CommandTimingOptions& options = {}) { configure(options); }

  const CommandTimingOptions& options() const { return options_; }
  void configure(const CommandTimingOptions& options);

  // `client`: the client that waits for the reply; null if it is not connected to this node.
  void record_command(const CommandSpec& spec, Args args, uint64_t took_ns,
                      const ClientState* client) {
    if (took_ns >= threshold_ns_) [[unlikely]]
      record_slow(spec, args, took_ns / 1000, client);
  }
  // A delay whose cause is not a command: `kind` is kSyncEvent or kLoopEvent.
  void record_event(std::string_view kind, uint64_t us);

  SlowLog& slow_log() { return slow_log_; }
  LatencyMonitor& latency() { return latency_; }
  const LatencyMonitor& latency() const { return latency_; }

 private:
  void record_slow(const CommandSpec& spec, Args args, uint64_t took_us, const ClientState* client);

  CommandTimingOptions options_;
  uint64_t threshold_ns_ = UINT64_MAX;
  SlowLog slow_log_;
  LatencyMonitor latency_;
};

}  // namespace raftkv::server
