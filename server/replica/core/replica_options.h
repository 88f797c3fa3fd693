// The settings of a replica. The server fills them from its flags, the simulator from a seed.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "raft/node.h"
#include "server/command/core/host.h"
#include "server/command/inspection/command_timing.h"
#include "server/replica/core/snapshot_trigger.h"
#include "server/replica/format/command_position.h"
#include "server/replica/state/once_table.h"
#include "storage/data/cluster_version.h"
#include "storage/data/databases.h"
#include "storage/snapshot/snapshot_job.h"

namespace raftkv::server {

enum class ReadMode : uint8_t {
  kReadIndex,  // a round of heartbeats confirms each batch of reads
  kLease,      // no round while the leader's lease lasts; trusts clocks to drift by less than 10 %
  kStale,      // any node answers from what it has
};

// What a node that does not lead does with the reads of a connection that said READONLY.
enum class FollowerReads : uint8_t {
  kOff,           // the client is redirected to the leader
  kLinearizable,  // the leader says up to which index this node must have applied, then it answers
  kStale,         // it answers from what it has
};

struct SnapshotManagerOptions {
  SnapshotLimits limits;
  uint64_t (*cpu_clock_us)() = nullptr;  // see SnapshotTrigger
  storage::SnapshotJobOptions job;
  std::string shard_id;
  // The most time that a turn may spend on scanning the dataset.
  uint64_t slice_us = 500;
  // Whether the write rate limit also applies while the log is not growing.
  bool throttles_when_idle = true;
};

struct ReplicaOptions {
  raft::Options raft;
  ReadMode read_mode = ReadMode::kReadIndex;
  uint64_t lease_us = 10'000;  // raft::Options::lease_us under ReadMode::kLease
  FollowerReads follower_reads = FollowerReads::kLinearizable;
  // A batch of writes (one log entry) is closed at this size, and the next batch begins.
  size_t batch_bytes = size_t{1} << 20;
  // The largest command, or transaction, that is accepted.
  size_t command_bytes_max = size_t{64} << 20;
  // The replica keeps command_bytes_max at MemoryBudget::default_entry_bytes().
  bool derives_entry_limit = false;
  // Limit for executed writes that wait to be proposed. Above it, further writes wait unexecuted.
  size_t queue_bytes_max = size_t{8} << 20;
  CommandTimingOptions timing;
  // Bytes that dataset and sessions may use before writes are refused; 0: no limit.
  uint64_t maxmemory = 0;
  uint64_t usable_memory = 0;  // in bytes; see plan_memory()
  // The limits that the log records with each RAFT.ONCE session that this node opens as leader.
  OnceLimits once;
  // How many entries of this leader may be uncommitted. At the limit, the next batch collects
  // writes (group commit): under load that makes batches large and syncs few.
  size_t entries_inflight_max = 4;
  // How long a batch waits at most for more writes (group_commit.h). 0: it does not wait.
  uint64_t commit_delay_us_max = 1'000;
  // The seed of the dataset's hash function. It counts only if this node is the first leader of its
  // cluster.
  uint64_t hash_seed = 0;
  // How many databases there are while this node leads.
  uint32_t databases = data::Databases::kDefaultCount;
  // The newest cluster version that this node supports. A cluster begins with the version of its
  // first leader.
  uint32_t cluster_version_max = data::newest_cluster_version();
  SnapshotManagerOptions snapshots;
  // The setting `shard`. From 2 on, the shard serves no keys until it has joined a cluster.
  uint32_t shard = 1;
  bool wait_to_join = false;  // shard 1 waits, too
  // An import of slots is ended if it gets no batch for this long.
  uint64_t abandoned_import_us = 300'000'000;
  // Time between two checks that the replicas have equal data. The leader's value counts. 0: no
  // checks.
  uint64_t digest_interval_us = 0;
  // Time that a turn may spend on hashing the dataset for the check that replicas have equal data.
  uint64_t digest_slice_us = 500;
  // An entry that only expires keys is proposed at most this often, unless more keys are due than
  // one entry deletes.
  uint64_t expire_interval_us = 20'000;
  // A leader whose disk is full transfers leadership after it has led for this time, and tries
  // again after the same time. If all disks are full, leadership changes no more often than this.
  uint64_t full_disk_transfer_us = 3'000'000;
  // A leader transfers leadership if its main thread has been blocked without using CPU time for
  // this long.
  uint64_t main_stall_us = 2'000'000;
  // A command, transaction or script is stopped and undone after this time. If the main thread is
  // still busy with it after twice the time, a leader transfers leadership.
  uint64_t main_busy_us = 30'000'000;
  // The time in one turn for each kind of work for subscribers, which main_busy_us cannot stop.
  uint64_t delivery_ns_max() const { return main_busy_us * 1000 / 4; }
  // The leader follows a large step of the wall clocks by itself (clock/clock_sync.h).
  bool auto_clock_reset = true;
  // For how long a committed entry may wait for its replay (apply/replay_lag.h).
  uint64_t replay_lag_us_max = 2'000'000;
  // Time that a turn may spend on applying the entries of other leaders. The next turn does the
  // rest.
  uint64_t apply_slice_us = 10'000;
  // A script yields to the loop whenever it has run for this time.
  uint64_t script_slice_us = 10'000;
  // A leader rolls back its uncommitted writes if reads wait for them, and the oldest entry has not
  // committed within this time. Large entries are given more time.
  uint64_t commit_stall_us = 2'000'000;
  // After a script has run for this time, other clients get the error BUSY instead of waiting for
  // its end. 0: they always wait.
  uint64_t busy_reply_ms = 5'000;
  // A client with more unread bytes of messages than this is disconnected. 0: no limit.
  uint64_t unread_push_bytes_max = 32 << 20;
  // An external replica that lags by more bytes than this is dropped. 0: only `maxmemory` limits
  // that.
  uint64_t backlog_bytes_max = 256 << 20;
  // External replicas can hold the types for which Redis needs a module.
  bool external_replica_modules = false;
  size_t script_memory_bytes = size_t{64} << 20;  // see lua::Limits
  uint64_t (*precise_clock_ns)() = nullptr;
  // Commands in the log of this node that must not be applied (poison_vote.h).
  std::vector<CommandPosition> skip_commands;
  // Memory that outlives the process. The replica writes there which command it is applying, while
  // it applies entries that may have crashed the process before. May be null.
  ApplyProgress* progress = nullptr;
};

}  // namespace raftkv::server
