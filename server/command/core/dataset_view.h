// Read-only access to the replicated state of this node, and to its size.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "server/command/core/key_events.h"
#include "server/stats/change_stream_status.h"
#include "storage/data/databases.h"

namespace raftkv::server {

// The sessions of RAFT.ONCE that this replica holds.
struct SessionStats {
  size_t count = 0;
  size_t bytes = 0;
};

struct MemoryStats {
  uint64_t counted = 0;             // bytes of dataset and sessions, which the limit applies to
  uint64_t smallest_maxmemory = 0;  // the smallest `maxmemory` of all members, 0: no member has one
  uint64_t counted_peak = 0;
  uint64_t receipts = 0;               // bytes of the replies that are kept for sidecar proxies
  uint64_t ceiling = 0;                // 0: none
  uint64_t safe_maxmemory = 0;         // the highest that fits this node's memory; 0: unknown
  bool can_evict = false;              // eviction can make room for writes
  uint64_t protected_bytes = 0;        // these two: see ProtectionSurvey
  std::string_view unmatched_items{};  // valid until the end of the turn
  uint64_t retained = 0;     // bytes of old values that snapshots, digests and unsent replies hold
  uint64_t reply_bytes = 0;  // see MemoryBudget
  uint64_t excess_reply_bytes = 0;   // see MemoryBudget
  bool replies_over_budget = false;  // see MemoryBudget
  bool commands_wait = false;        // for the memory that replies hold
  bool defragmenting = false;
  uint64_t defragmented_bytes = 0;  // moved since the process started
};

// The scripts and functions that the node keeps.
struct ScriptStats {
  size_t scripts = 0;
  size_t libraries = 0;
  size_t functions = 0;
  size_t bytes = 0;  // of all of them
};

struct ShardStatus;  // server/stats/shard_status.h

// Main thread only.
class DatasetView {
 public:
  virtual ~DatasetView() = default;

  // Aborts the process if an offloaded command owns the dataset.
  virtual const data::Databases& databases() const = 0;
  virtual uint32_t database_count() const = 0;  // may be called at any time
  virtual uint64_t applied_index() const = 0;   // of the last entry that the dataset includes
  virtual uint64_t log_time_us() const = 0;     // of the last applied entry
  virtual bool loading() const = 0;

  virtual MemoryStats memory() const { return {}; }
  virtual SessionStats sessions() const { return {}; }
  virtual ScriptStats script_stats() const { return {}; }

  // The server that the cluster imports from (RAFT.IMPORT); empty unless it is in import mode.
  virtual std::string import_source() const { return {}; }
  virtual ShardStatus shard() const = 0;
  virtual std::vector<ChangeStreamStatus> change_streams() const { return {}; }
  // notify-keyspace-events
  virtual EventClasses notified_events() const { return {}; }
};

}  // namespace raftkv::server
