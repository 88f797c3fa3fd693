// Derives all memory limits of a node from its memory and `maxmemory`, for every kind of start
// (docs/internals/memory.md, "The budget"). All sizes are in bytes. Any thread.
//
//   memory = the process + maxmemory + the pool for temporary memory
//
// Half of the pool is the headroom, which the leader may spend on a command. Every member must be
// able to replay that command, so the other half is left for what a member uses on its own: its
// clients, its snapshots, and the holes in its heap.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>

namespace raftkv::server {

// How many copies of a log entry a node holds at the worst moment: the payload, the memtable, and
// two buffers while RocksDB flushes it.
inline constexpr size_t kEntryCopies = 4;
// From this cluster version on, MemoryPlan::entry_bytes is the default of max_entry_bytes.
inline constexpr uint32_t kLargerEntriesVersion = 5;

struct MemoryPlan {
  // --- These depend only on the node's memory.

  // The log's buffers and the defaults marked `scales_down` are divided by this: 1, 2, 4 or 8.
  uint64_t buffer_divisor = 1;
  uint64_t process_bytes = 0;     // the program, and the buffers of the log and of snapshots
  uint64_t script_bytes = 0;      // the default of script_memory
  uint64_t safe_maxmemory = 0;    // the highest that leaves a sufficient pool, in whole MiB
  uint64_t base_entry_bytes = 0;  // the largest log entry whose copies fit in process_bytes

  // --- With a `maxmemory` of 0, these are the figures for its default.

  uint64_t headroom = 0;        // the ceiling is this far above maxmemory
  uint64_t fragmented_max = 0;  // for the holes in the heap
  uint64_t heap_max = 0;        // a larger heap is an emergency, in which clients are evicted
  uint64_t large_request_bytes = UINT64_MAX;  // for all large requests that are being received
  uint64_t entry_bytes = 0;  // the largest log entry whose copies fit in the headroom, up to 64 MiB
  // The highest explicit max_entry_bytes to advise. No copies are counted then, so they must fit
  // beside a command that takes the whole headroom.
  uint64_t affordable_entry_bytes = 0;
};

// `memory`: what the process may use, or 0 if that is unknown, as for a member of release 1.3.
MemoryPlan plan_memory(uint64_t memory, uint64_t maxmemory);
// The plan for the default maxmemory.
inline MemoryPlan plan_memory(uint64_t memory) {
  return plan_memory(memory, 0);
}

// "maxmemory is 900.00M, but only 742.00M of data fit safely in 1.00G of memory", or an empty
// string if `maxmemory` is safe.
std::string maxmemory_warning(uint64_t memory, uint64_t maxmemory);

}  // namespace raftkv::server
