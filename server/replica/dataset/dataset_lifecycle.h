// Tracks whether the dataset is usable, and loads, installs and takes its snapshots. Main thread
// only.
//
// A dataset is not usable while its snapshot is being loaded, while the node waits before a poison
// command, and after it has diverged from the majority's.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <vector>

#include "server/replica/core/consensus.h"
#include "server/replica/dataset/poison_vote.h"
#include "server/replica/dataset/snapshot_manager.h"
#include "server/replica/memory/memory_budget.h"
#include "server/replica/state/state_machine.h"

namespace raftkv::server {

class DatasetLifecycle {
 public:
  DatasetLifecycle(Consensus& consensus, StateMachine& state, const MemoryBudget& memory,
                   const PoisonVote& poison_vote, storage::SnapshotStore& store,
                   const raft::RecoveredState& recovered);

  // True until the snapshot from which this process starts, or one that it installs, is loaded.
  bool awaits_snapshot() const { return loading_snapshot_index_ != 0; }
  // The entries up to this index were committed before this process started.
  raft::Index load_until() const { return load_until_; }
  // True if clients get LOADING instead of data.
  bool loading() const {
    return awaits_snapshot() || diverged_ || state_.applied_index() < load_until_ ||
           waits_to_skip();
  }
  bool waits_to_skip() const {
    return !awaits_snapshot() && poison_vote_.blocks_entry(state_.applied_index() + 1);
  }
  // True if loading() because of work in progress, which ends without an operator or a restart.
  bool is_rebuilding() const { return loading() && !diverged_ && !waits_to_skip(); }
  // True if the next entry of the log may be applied now.
  bool may_apply() const {
    return !awaits_snapshot() && !diverged_ && !waits_to_skip() &&
           state_.cluster_version() <= consensus_.options().cluster_version_max;
  }
  // True if the data must not change for now, because the snapshot that is being taken keeps too
  // many old values in memory.
  bool waits_for_snapshot() const {
    return snapshots_.stalled() ||
           (snapshots_.held_bytes() != 0 &&
            std::min(snapshots_.held_bytes(), memory_.retained()) > memory_.retained_max());
  }

  // True if the data must not grow for now, because deleted data has yet to be freed.
  bool waits_for_garbage() const { return memory_.waits_for_garbage(); }

  // Marks this node's data as wrong. From here on the node answers, applies and proposes nothing.
  // The next start discards its log as well. The others may count on this node for entries in that
  // log, so it will vote as if it still had them (RecoveredState::repair_until).
  void mark_diverged(const DigestDifference& difference);
  bool diverged() const { return diverged_; }
  // True if this node's data have diverged and may be deleted now: it does not lead any more, or
  // its leadership transfer has failed.
  bool may_be_discarded() const;

  // True if awaits_snapshot(), and it is this one.
  bool awaits(const raft::SnapshotMeta& meta) const {
    return meta.index == loading_snapshot_index_;
  }
  // Replaces the state with that of the awaited snapshot.
  void load(LoadedState state);
  // True if this node should accept a snapshot that another member offers. A leader never does: it
  // has all committed entries, and clients wait for their replies to them.
  bool wants_snapshot(const raft::SnapshotMeta& meta) const;
  // Drops the keys, and awaits another member's snapshot, which the core has accepted.
  void install(const raft::SnapshotMeta& meta);
  // Call this when no garbage is left. Has an installed snapshot loaded only then, because two
  // copies of the data may not fit into the memory.
  void on_garbage_freed();
  // Call this once a turn, after the replay. `behind`: the replay is far from the end of the log.
  void set_behind(bool behind);
  // The dataset's part in this node's fitness to lead. kImpaired means that it is still replaying.
  raft::Fitness fitness() const;

  SnapshotManager& snapshots() { return snapshots_; }
  const SnapshotManager& snapshots() const { return snapshots_; }
  // Requests a snapshot for one of the next turns. False if nothing was applied since the last one.
  bool request_snapshot();
  // While this is set, snapshots are written as fast as the disk allows.
  void hurry_snapshot(bool hurry) { snapshot_urgent_ = hurry; }
  // Speeds up the snapshot that will include `index`, because a client waits for it (SAVE). Until
  // it exists, the write rate limit applies only while the log is growing.
  void expedite_snapshot(raft::Index index) {
    expedited_index_ = std::max(expedited_index_, index);
  }
  // Removes or restores the rate limit for writing snapshots, for a shutdown or a backup job.
  void lift_snapshot_limit(bool lifts) { snapshot_rate_unlimited_ = lifts; }
  // Does a slice of the snapshot that is being taken. True if there is more to do at once.
  bool advance_snapshot();
  // When a failed snapshot is tried again; UINT64_MAX if none has failed.
  raft::MonotonicUs next_deadline() const;
  void send_snapshots(const std::vector<raft::SnapshotRequest>& requests);
  // The result of ReplicaPorts::send_snapshot(): the index that was installed, or 0 if it failed.
  void snapshot_sent(raft::NodeId to, raft::Index index);

 private:
  void update_fitness();

  Consensus& consensus_;
  StateMachine& state_;
  const MemoryBudget& memory_;
  const PoisonVote& poison_vote_;
  SnapshotManager snapshots_;
  const raft::Index load_until_;
  raft::Index loading_snapshot_index_;             // of the snapshot that is being loaded; 0: none
  bool load_is_due_ = false;                       // the host has yet to be asked to load it
  std::optional<raft::Fitness> reported_fitness_;  // to the Raft core
  bool behind_ = false;
  bool diverged_ = false;
  bool snapshot_urgent_ = false;
  bool snapshot_rate_unlimited_ = false;
  raft::Index expedited_index_ = 0;
  raft::Index last_seen_index_ = 0;  // the log's last index; it last changed at last_write_us_
  raft::MonotonicUs last_write_us_ = 0;
};

}  // namespace raftkv::server
