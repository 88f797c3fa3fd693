// What has happened to the change streams of a simulated world.
#pragma once

#include <cstdint>

namespace raftkv::sim {

struct ChangeTotals {
  // Committed events, by their `op`.
  uint64_t start_events = 0;
  uint64_t end_events = 0;
  uint64_t put_events = 0;
  uint64_t del_events = 0;
  uint64_t expired_events = 0;
  uint64_t evicted_events = 0;
  uint64_t flush_events = 0;
  uint64_t gap_events = 0;
  // What clients got.
  uint64_t read_events = 0;
  uint64_t read_jumps = 0;
  uint64_t group_events = 0;
  uint64_t announced_gaps = 0;  // a group had missed events, and then received their `gap`
  uint64_t full_streams = 0;    // writes that KEEP refused
  uint64_t refused_forgeries = 0;
  // With shards.
  uint64_t moved_rules = 0;
  uint64_t outdated_handoffs = 0;  // refused because of a rule
};

}  // namespace raftkv::sim
