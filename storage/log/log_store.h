// The contract of a durable Raft log. RocksDB's store and the simulator's store both fulfil it, and
// one contract test checks both (tests/log_store).
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "base/error.h"
#include "raft/log_reader.h"
#include "raft/node.h"
#include "raft/ready.h"

namespace raftkv::storage {

// Disk statistics, for INFO and the metrics.
struct LogStoreStats {
  uint64_t bytes_on_disk = 0;
  raft::Index first_index = 0;  // 0 while the log is empty
  raft::Index last_index = 0;   // that of the snapshot while the log is empty
};

// Entries that are damaged or missing.
struct LogDamage {
  std::string text;  // one line: which, where, and what is wrong with them
  // The newest membership in the log that can still be read. Nothing: that of the snapshot counts.
  std::optional<raft::Membership> membership;
};

enum class Discard : uint8_t {
  kEntries,  // the log then begins after the newest snapshot
  kAll,      // as if it had never been compacted, with no snapshot recorded
};

// Threads: one thread (the log writer's) calls write(). Another one (the replica's) may call read()
// at the same time, but only for entries whose write() has returned and that no compaction was
// asked to drop. recover() is called once, before both.
class LogStore : public raft::LogReader {
 public:
  // Verifies the checksum of every record, and returns what the store has: the hard state, the
  // extent and terms of the log, and the newest snapshot. If a crash tore the last write, that
  // write is dropped, because it was never durable.
  //
  // Errors: kCorruption, kUnsupportedFormat, kIo. If only entries are damaged, damage() tells more.
  // A node that can get them from other nodes may then call discard_log(). Until then the store is
  // not changed.
  virtual Result<raft::RecoveredState> recover() = 0;

  // The entries that made the last recover() fail. Nothing if it succeeded or had another error.
  virtual const std::optional<LogDamage>& damage() const = 0;

  // The recorded snapshots: the newest one, and then the one before it. May be called after
  // recover(), on the thread that writes, or before anything is written.
  virtual std::vector<raft::SnapshotMeta> snapshots() const = 0;

  // Empties the log, durably, so that other nodes can fill it again. RecoveredState::repair_until
  // is set, even after restarts, until the log is as recent as the lost one. The old log is kept
  // aside until then. Call this after recover(), even if that failed because of damage(), and
  // before the first write. Then call recover() once more.
  virtual Result<> discard_log(Discard what) = 0;

  // Makes all of `batch` durable, in order, with one sync. Returns only after the sync. After a
  // crash, either all of the DiskWrites are there or the first ones, each complete. (A commit index
  // that comes alone may wait for the next write: it is a hint.) Entries that a compaction drops
  // are never seen again, and their space is freed in the background.
  //
  // After kDiskFull nothing of the batch is durable, the store is unharmed, and the same batch may
  // be written again once the disk has room. After any other error the store is unusable, and the
  // process must exit.
  [[nodiscard]] virtual Result<> write(std::span<const raft::DiskWrite* const> batch) = 0;

  // Any thread: the disk has little room left. Accepted entries can still be written, but no more
  // should be accepted.
  virtual bool disk_full() const = 0;

  virtual LogStoreStats stats() const = 0;
};

}  // namespace raftkv::storage
