// Decides when the next snapshot is due, and how much of the log before a snapshot is kept. Both
// depend on what was applied since the last one. Single-threaded, no I/O.
#pragma once

#include <cstdint>
#include <deque>

#include "raft/types.h"

namespace raftkv::server {

struct SnapshotLimits {
  // A snapshot is due when the entries since the last one reach either limit. 0 disables a limit.
  // Both 0: snapshots are taken only on request.
  uint64_t log_bytes = uint64_t{1} << 30;
  uint64_t log_entries = 0;
  // A snapshot is also due when the entries since the last one have taken this long to apply, which
  // bounds the replay at a restart. Disabled if 0, or if `log_bytes` and `log_entries` are both 0.
  uint64_t apply_us = 30'000'000;
  // Replaces `log_bytes` for a node's first snapshot, and for its first after installing another
  // node's. Different values keep the nodes from taking snapshots at the same time. 0: as
  // `log_bytes`.
  uint64_t first_log_bytes = 0;
  // How much of the log before a snapshot is kept for followers that are a little behind. It never
  // exceeds either limit.
  uint64_t tail_entries = 100'000;
  uint64_t tail_bytes = uint64_t{64} << 20;
  // A follower that has been silent for this time may be gone for good, so the log is not kept for
  // it.
  uint64_t patience_us = 60'000'000;
  // The delay before a failed snapshot is retried.
  uint64_t retry_us = 10'000'000;
};

class SnapshotTrigger {
 public:
  // `snapshot`: the index of the snapshot from which this process starts. `cpu_clock_us`: the
  // processor time of the thread that applies entries, or null.
  SnapshotTrigger(SnapshotLimits limits, raft::Index snapshot,
                  uint64_t (*cpu_clock_us)() = nullptr);

  // `total_us`: the elapsed time that all entries of this process have taken to apply.
  void applied(const raft::Entry& entry, uint64_t total_us = 0);
  // The state was replaced by a snapshot from another node.
  void restored(raft::Index index);

  // `snapshot_bytes`: the size of the newest snapshot. The limits of bytes and time grow with it,
  // so that the work for snapshots stays in proportion to the writes, whatever the dataset's size.
  bool due(uint64_t snapshot_bytes = 0) const;
  // True if a restart would be clearly faster from a new snapshot of a dataset of this size.
  // `last_is_durable`: false while a restart could not use the snapshot that was begun last.
  bool replay_is_long(uint64_t dataset_bytes, bool last_is_durable) const;
  raft::Index applied_index() const { return applied_; }
  uint64_t bytes_applied() const { return bytes_total_; }  // since this process began
  uint64_t bytes_since() const { return bytes_total_ - bytes_at_snapshot_; }
  uint64_t entries_since() const { return applied_ - snapshot_index_; }

  // A snapshot of the current state begins. What is applied from now on counts for the next one.
  void begun();
  // Undoes begun(), because that snapshot failed.
  void failed();

  // The first entry that must stay in the log if there is a snapshot at `snapshot`.
  raft::Index first_kept(raft::Index snapshot) const;
  // The bytes of the applied entries after `index`, as far as this process knows them. The result
  // may be too large by up to kMarkBytes.
  uint64_t bytes_applied_after(raft::Index index) const;
  // The log now begins with the entry `first`.
  void log_begins_at(raft::Index first);

 private:
  void count_apply_time(uint64_t total_us);
  uint64_t log_bytes(uint64_t snapshot_bytes) const;

  // How many bytes had been applied when an entry ended. There is a mark for about every
  // kMarkBytes, as far back as the log goes.
  struct Mark {
    raft::Index index = 0;
    uint64_t bytes_end = 0;
  };
  static constexpr uint64_t kMarkBytes = uint64_t{1} << 18;

  SnapshotLimits limits_;
  uint64_t (*cpu_clock_us_)();
  raft::Index applied_;
  raft::Index snapshot_index_;           // index of the last snapshot that was begun
  raft::Index previous_snapshot_index_;  // index of the snapshot before snapshot_index_
  bool next_is_first_;                   // the next snapshot is the first: see first_log_bytes
  bool previous_was_first_ = false;
  uint64_t bytes_total_ = 0;
  uint64_t bytes_at_snapshot_ = 0;
  uint64_t bytes_at_previous_snapshot_ = 0;
  uint64_t counted_elapsed_us_ = 0;  // these two: when apply_us_total_ was last updated
  uint64_t counted_cpu_us_ = 0;
  uint64_t apply_us_total_ = 0;
  uint64_t apply_us_at_snapshot_ = 0;
  uint64_t apply_us_at_previous_snapshot_ = 0;
  std::deque<Mark> marks_;  // never empty
};

}  // namespace raftkv::server
