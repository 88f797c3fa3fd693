// Takes a replica's own snapshots. When one is due, a point-in-time scan begins at the applied
// index, and advances by one slice per turn. Once the file is durable, the log is compacted (Raft
// paper, section 7).
//
// The newest file and the one before it are kept. If the newest one turns out to be damaged at a
// start, the older one and the log after it may still be complete.
//
// When disk space runs short, a snapshot is taken early, and the older file and the log's tail are
// given up. Single-threaded: the replica's thread.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "raft/node.h"
#include "server/command/core/host.h"
#include "server/replica/core/background_budget.h"
#include "server/replica/core/replica_options.h"
#include "server/replica/core/snapshot_trigger.h"
#include "server/replica/state/state_machine.h"
#include "storage/snapshot/snapshot_job.h"
#include "storage/snapshot/snapshot_store.h"

namespace raftkv::server {

class Consensus;

class SnapshotManager {
 public:
  using Clock = std::function<uint64_t()>;  // monotonic, microseconds

  // `store` must outlive this object. `newest`: the newest snapshot in the log's metadata, index 0
  // if there is none. `lost`: the index of a later one that is in the metadata, but whose file is
  // lost, or 0. No snapshot is taken before that index, because the log's metadata never go back.
  SnapshotManager(SnapshotManagerOptions options, storage::SnapshotStore& store,
                  const raft::SnapshotMeta& newest, raft::Index lost, Clock clock);

  // For a cluster that is founded after this node has started.
  const std::string& shard_id() const { return options_.shard_id; }
  void set_shard_id(const std::string& id) { options_.shard_id = id; }

  void entry_applied(const raft::Entry& entry, uint64_t total_us) {
    trigger_.applied(entry, total_us);
  }
  bool replay_is_long(const StateMachine& state) const {
    return trigger_.replay_is_long(state.databases().memory_used(),
                                   newest_in_log_metadata_ && !status_.in_progress);
  }
  bool is_due(const StateMachine& state) const { return !suspended_ && is_wanted(state); }
  // While suspended, no snapshot begins. So the newest snapshot stays, with the log after it.
  void set_suspended(bool suspended) { suspended_ = suspended; }
  bool is_suspended() const { return suspended_; }
  // True if a snapshot is due, or would be if snapshots were not suspended.
  bool is_wanted(const StateMachine& state) const;
  // Whether to call begin() now: a snapshot is due, and the state has no write in flight.
  bool wants_to_begin(const StateMachine& state) const {
    return is_due(state) && state.databases().undo().empty();
  }
  // Begins a snapshot. False if none can be taken yet.
  bool begin(const Consensus& consensus, StateMachine& state, uint64_t wall_us);
  // Returns the write rate for a dataset of this size, in bytes per second: at most `most`, or 0
  // (unlimited) if that is 0.
  static uint64_t write_rate(uint64_t dataset_bytes, uint64_t most);
  // Call this once a turn. Advances the scan, and tells the core of a finished snapshot. True if
  // there is more to do at once. After a wait for the disk, SnapshotWriterOptions::on_progress says
  // when to continue.
  bool advance(Consensus& consensus, StateMachine& state, uint64_t wall_us);
  // True if the writer's backlog is full, so no entry may be applied (back-pressure).
  bool stalled() const;
  // Bytes of the large values that the writer has yet to write. They are copy-on-write, so they
  // take extra memory only once their keys change.
  size_t held_bytes() const { return job_ != nullptr && !abandoned_ ? job_->held_bytes() : 0; }
  uint64_t bytes_written() const { return job_ != nullptr ? job_->bytes_written() : 0; }
  // While this is set, the file is written as fast as the disk allows.
  void set_urgent(bool urgent) {
    if (job_ != nullptr) job_->set_urgent(urgent || space_ != Space::kAmple);
  }

  // Asks for a snapshot of the current state, or of a later one if a snapshot is in progress. If
  // the newest one has the current state, it counts as saved now. False if nothing was ever
  // applied.
  bool request(const StateMachine& state, uint64_t wall_us);
  // Fails the snapshot that is wanted, before it begins. It is retried like any that has failed.
  void refuse(const StateMachine& state, const std::string& why);
  // Abandons the snapshot in progress, if any, because the dataset is about to be replaced.
  void abandon();
  // Abandons the snapshot in progress, and joins its writer thread.
  void end() { job_.reset(); }
  // The dataset was replaced by a snapshot from another node, whose file is in the store. Compacts
  // the log as after a snapshot of this node.
  void restored(Consensus& consensus, const raft::SnapshotMeta& meta, uint64_t wall_us);
  // The log's metadata now name the snapshot at `index` as the newest one. Compacts the log again,
  // since more entries may be durable by now.
  void recorded(Consensus& consensus, raft::Index index);
  // The file of the newest snapshot was deleted. Another one is taken, even of the same state.
  void on_newest_file_missing() { status_.index = status_.recorded_index = 0; }
  // Call this periodically once files of the log were deleted. The log can't record snapshots any
  // more, so they count as recorded when they are written, and the data can still be exported.
  void on_log_lost(Consensus& consensus) {
    log_lost_ = true;
    recorded(consensus, newest_.index);
  }

  // The newest snapshot, whose file can be sent to others. Index 0: there is none.
  const raft::SnapshotMeta& newest() const { return newest_; }
  // The snapshot in progress, or else the newest finished snapshot.
  const raft::SnapshotMeta& latest_begun() const { return status_.in_progress ? meta_ : newest_; }
  // The snapshot at `index` is being sent to `to`, which will need the log after it.
  void transfer_began(raft::NodeId to, raft::Index index) { transfers_[to].in_flight = index; }
  // `to` has installed the snapshot at `index`. 0: the transfer has failed.
  void transfer_ended(raft::NodeId to, raft::Index index);
  // Keeps the log from each index in `needed` on, as for a follower that needs that entry next.
  void keep_for_readers(std::vector<raft::Index> needed) {
    reader_next_indexes_ = std::move(needed);
  }
  // Call this once a turn. Compacts the entries that were retained for followers and are no longer
  // needed, or all of them if the disk is full.
  void compact_retained_log(Consensus& consensus, bool disk_full);
  // Compacts the log through `index` once a snapshot covers it, even if a follower needs it.
  void compact_log_through(raft::Index index) {
    compact_through_ = std::max(compact_through_, index);
  }

  // An upper bound for the size of the next snapshot, except with unusual data.
  uint64_t next_snapshot_bytes(const StateMachine& state) const;
  // Call this periodically. The host refuses writes unless about `needed_bytes` are free.
  void set_disk_space(const StateMachine& state, uint64_t free_bytes, uint64_t needed_bytes);
  // True if the disk has room for a copy of the log from the newest snapshot through `last`, and
  // for the snapshot that waits for that copy.
  bool has_room_to_copy_log(raft::Index last) const;
  // True if the node might lack the disk space for writes beside a new file.
  bool snapshot_would_stop_writes() const { return snapshot_would_stop_writes_; }

  const SnapshotStatus& status() const { return status_; }

 private:
  // The indexes of the snapshots that were sent to a follower; 0: none.
  struct Transfer {
    raft::Index in_flight = 0;
    raft::Index installed = 0;  // the last one; it still counts if a later transfer fails
  };

  enum class Space : uint8_t {
    kAmple,
    kShort,       // soon the next snapshot would not fit without stopping the writes
    kNearlyFull,  // the host refuses writes, or is about to
  };

  bool newest_file_is_missing() const { return status_.index != newest_.index; }
  bool is_automatic_snapshot_due() const;
  bool is_due_for_space() const;
  void on_job_finished(Consensus& consensus, uint64_t wall_us);
  void failed(const std::string& why);
  void record_failure(raft::Index index, const std::string& why);
  void delete_abandoned_job();
  void replace_newest(const raft::SnapshotMeta& meta, uint64_t wall_us);
  void remove_old_files();
  uint64_t snapshot_file_bytes(const raft::SnapshotMeta& meta) const;
  // Compacts the log up to the newest snapshot, except its tail and what followers need.
  void compact_log(Consensus& consensus, bool for_followers = true);
  raft::Index first_index_of_tail() const;
  raft::Index first_index_to_retain(const Consensus& consensus) const;

  SnapshotManagerOptions options_;
  storage::SnapshotStore& store_;
  Clock clock_;
  SnapshotTrigger trigger_;
  BackgroundBudget slice_budget_;
  std::unique_ptr<storage::SnapshotJob> job_;
  raft::SnapshotMeta meta_;  // of the snapshot that job_ writes
  raft::SnapshotMeta newest_;
  const raft::Index lost_snapshot_index_;
  storage::SnapshotId previous_snapshot_;
  bool newest_in_log_metadata_ =
      true;  // newest_ is in the log's metadata; until then these name previous_snapshot_
  bool abandoned_ = false;  // job_ was abandoned, but its writer is still running
  uint64_t began_us_ = 0;
  uint64_t retry_at_us_ = 0;
  uint64_t newest_bytes_;
  std::map<raft::NodeId, Transfer> transfers_;
  std::vector<raft::Index> reader_next_indexes_;
  bool suspended_ = false;
  bool log_lost_ = false;
  Space space_ = Space::kAmple;
  bool snapshot_would_stop_writes_ = false;
  uint64_t free_bytes_ = UINT64_MAX;
  bool next_snapshot_fits_ = true;
  bool retains_log_ = true;  // the last compaction kept entries for a follower
  raft::Index compact_through_ = 0;
  SnapshotStatus status_;
};

}  // namespace raftkv::server
