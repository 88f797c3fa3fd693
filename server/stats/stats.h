// The counters that INFO and /metrics show.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <utility>

#include "base/histogram.h"

namespace raftkv::server {

struct CommandStats {
  uint64_t calls = 0;
  uint64_t us = 0;            // spent in handlers
  uint64_t rejected = 0;      // before execution
  uint64_t failed = 0;        // the handler replied with an error
  DurationHistogram times{};  // of the handlers, in nanoseconds

  void add_time(uint64_t ns) {
    times.add(ns);
    us = times.sum() / 1000;
  }
};

// Counters of the process since start or CONFIG RESETSTAT. Main thread only.
struct Stats {
  uint64_t connections_received = 0;
  uint64_t connections_rejected = 0;
  uint64_t evicted_clients = 0;
  uint64_t commands_processed = 0;
  uint64_t input_bytes = 0;
  uint64_t output_bytes = 0;
  uint64_t socket_reads = 0;
  uint64_t socket_writes = 0;
  uint64_t query_limit_disconnections = 0;
  uint64_t output_limit_disconnections = 0;
  uint64_t wrong_passwords = 0;
  uint64_t denied_commands = 0;
  uint64_t denied_keys = 0;
  uint64_t denied_channels = 0;
  uint64_t evicted_scripts = 0;
  uint64_t evicted_idle_seconds = 0;  // the sum over the keys that this node evicted as leader
  uint64_t keyspace_hits = 0;
  uint64_t keyspace_misses = 0;
  uint64_t expired_keys = 0;
  uint64_t expired_fields = 0;
  uint64_t entries_applied = 0;
  uint64_t commands_applied = 0;  // writes in those entries
  uint64_t reads_granted = 0;
  uint64_t memory_refusals = 0;     // OOM errors, except for those of a full change stream
  uint64_t memory_waits = 0;        // times that a request or a command began to wait for memory
  uint64_t size_refusals = 0;       // commands that exceed a limit by themselves
  uint64_t commands_timed_out = 0;  // stopped at the time ceiling
  uint64_t standby_turns = 0;       // in which the standby thread ran consensus
  uint64_t moved_replies = 0;
  uint64_t cross_slot_calls = 0;  // that would fail if there were several shards
  uint64_t unknown_outcomes = 0;  // -UNKNOWN replies
  uint64_t full_syncs = 0;        // of external replicas
  uint64_t partial_syncs = 0;
  uint64_t refused_partial_syncs = 0;
  uint64_t once_duplicates = 0;  // commands of RAFT.ONCE that were answered and not executed again
  double ops_per_second = 0;     // sampled
  double input_kbps = 0;
  double output_kbps = 0;
  // The sums of what the other members have last reported. The standalone port shows the leader's
  // statistics, although each node limits its own clients.
  struct {
    uint64_t connections_rejected = 0;
    uint64_t evicted_clients = 0;
  } of_others;
  std::map<std::string, CommandStats, std::less<>> commands;  // by full name, "client|list"
  std::map<std::string, uint64_t, std::less<>> errors;        // by code, "ERR", "MOVED"

  // Grows with each reset(). Code that computes differences over time must start again then.
  uint64_t resets = 0;
  // Sets all counters to zero. References into `commands` stay valid: CONFIG RESETSTAT calls this
  // while its own call is being counted.
  void reset() {
    Stats fresh;
    fresh.resets = resets + 1;
    fresh.commands = std::move(commands);
    for (auto& [name, command] : fresh.commands) command = CommandStats();
    *this = std::move(fresh);
  }
};

}  // namespace raftkv::server
