// What a store remembers about itself between writes, and how a DiskWrite changes that. Both stores
// share these rules.
#pragma once

#include <memory>
#include <vector>

#include "base/error.h"
#include "raft/node.h"
#include "raft/ready.h"
#include "storage/log/log_extent.h"

namespace raftkv::storage {

// The log as it will be on the disk once all applied DiskWrites are durable. Copying is cheap:
// copies share the parts that seldom change.
class LogState {
 public:
  // An empty log, or one that begins and ends where `extent` says.
  LogState();
  LogState(const LogExtent& extent, std::vector<raft::TermStart> terms,
           std::vector<raft::SnapshotMeta> snapshots);

  // Changes this state as writing `persist` changes the log. Aborts if `persist` does not
  // fit the log: a gap between entries, a falling term, or an invalid compaction.
  void apply(const raft::DiskWrite& persist);

  // Applies a compaction before the writes that precede it. If the log does not have the last entry
  // of the snapshot yet, the snapshot replaces the log, as if it had come from the leader.
  void compact_ahead(raft::LogCompaction compaction);
  // True if this state includes `compaction`, or a later one.
  bool includes(const raft::LogCompaction& compaction) const {
    return snapshot_index() >= compaction.snapshot.index &&
           extent_.first_index >= compaction.first_index;
  }

  const LogExtent& extent() const { return extent_; }
  // The newest recorded snapshot and the one before it, in this order.
  const std::vector<raft::SnapshotMeta>& snapshots() const { return *snapshots_; }
  raft::Index snapshot_index() const { return snapshots_->empty() ? 0 : snapshots_->front().index; }
  bool shares_snapshot_list_with(const LogState& other) const {
    return snapshots_ == other.snapshots_;
  }
  // Returns the term of entry `index`. Aborts unless `index` is in [first_index - 1, last_index].
  raft::Term term_at(raft::Index index) const;

 private:
  void compact(const raft::LogCompaction& compaction);
  void drop_before(raft::Index first_index);
  void record(const raft::SnapshotMeta& snapshot);
  void append(const std::vector<raft::Entry>& entries);
  void record_terms(const std::vector<raft::Entry>& entries);

  LogExtent extent_;
  std::shared_ptr<const std::vector<raft::TermStart>> terms_;
  std::shared_ptr<const std::vector<raft::SnapshotMeta>> snapshots_;
};

// The extent of an empty log that begins after the newest snapshot `base` (index 0: there is none).
// It remembers where the log `lost` ended.
LogExtent extent_after_discard(const LogExtent& lost, const raft::SnapshotMeta& base);

// True if `persist` is a probe, or has entries, a compaction, or another term or vote than
// `stored`. A new commit index alone is only a hint, and needs no sync.
bool needs_sync(const raft::DiskWrite& persist, const raft::HardState& stored);

// Collects the result of recover(), entry by entry in order of index, and finds entries that
// contradict each other.
class LogRecovery {
 public:
  // For a log that begins where `extent` says.
  explicit LogRecovery(const LogExtent& extent);

  // Fails with kCorruption if `entry` does not fit to the entry before, and with
  // kUnsupportedFormat if this release does not understand its membership.
  [[nodiscard]] Result<> add(const raft::Entry& entry);
  raft::Index last_index() const { return recovered_.last_index; }
  raft::Term last_term() const { return recovered_.last_term(); }
  const std::vector<raft::TermStart>& terms() const { return recovered_.term_starts; }

  raft::RecoveredState finish(const raft::HardState& hard_state, const LogState& state) &&;

 private:
  raft::RecoveredState recovered_;
};

}  // namespace raftkv::storage
