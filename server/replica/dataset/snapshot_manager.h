// Takes a replica's own snapshots. When one is due, the dataset is cut at the applied index, and
// the cut is walked in slices between turns. When the file is durable, the core may drop the log
// before it.
//
// The newest file and the one before it are kept. If the newest one turns out to be damaged at a
// start, the older one and the log after it may still be complete. Single-threaded: the replica's
// thread.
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
#include "server/command/table/host.h"
#include "server/replica/background_budget.h"
#include "server/replica/dataset/snapshot_trigger.h"
#include "server/replica/state/state_machine.h"
#include "storage/snapshot/snapshot_job.h"
#include "storage/snapshot/snapshot_store.h"

namespace raftkv::server {

class CoreHandle;

struct SnapshotManagerOptions {
  SnapshotLimits limits;
  storage::SnapshotJobOptions cut;
  std::string cluster_id;
  // The most time that a turn may spend on walking the dataset.
  uint64_t slice_us = 500;
};

class SnapshotManager {
 public:
  using Clock = std::function<uint64_t()>;  // monotonic, microseconds

  // `store` must outlive the keeper. `newest`: the newest snapshot in the log's metadata, index 0
  // if there is none. `lost`: the index of a later one that is in the metadata, but whose file is
  // lost, or 0. No snapshot is taken before that index, because the log's metadata never go back.
  SnapshotManager(SnapshotManagerOptions options, storage::SnapshotStore& store,
                 const raft::SnapshotMeta& newest, raft::Index lost, Clock clock);

  // For a cluster that is founded after this node has started.
  void set_cluster_id(const std::string& id) { options_.cluster_id = id; }

  void entry_applied(const raft::Entry& entry, uint64_t total_us) {
    pace_.applied(entry, total_us);
  }
  bool is_due(const StateMachine& state) const { return !held_ && is_wanted(state); }
  // While this is set, no snapshot begins. So the newest one stays, with the log after it.
  void set_held(bool held) { held_ = held; }
  bool is_held() const { return held_; }
  // Whether a snapshot is due, or would be if it were not held.
  bool is_wanted(const StateMachine& state) const;
  // Whether to call begin() now: a snapshot is due, and the state has no write in flight.
  bool wants_to_begin(const StateMachine& state) const {
    return is_due(state) && state.databases().undo().empty();
  }
  // Begins a snapshot. False if none can be taken yet.
  bool begin(const CoreHandle& node, StateMachine& state, uint64_t wall_us);
  // How fast the file of a dataset of this size is written, in bytes per second. At most `most`, or
  // without a limit if that is 0.
  static uint64_t write_rate(uint64_t dataset_bytes, uint64_t most);
  // Call this once a turn. Walks on, and tells the core of a finished snapshot. True if there is
  // more to do at once. After a wait for the disk, SnapshotWriterOptions::on_progress says when to
  // go on.
  bool advance(CoreHandle& node, StateMachine& state, uint64_t wall_us);
  // True: so much waits for the disk that nothing more may be applied before it is written.
  bool stalled() const;
  // Bytes of the large values that the writer has yet to write. They take memory of their own only
  // as far as the keys have changed since.
  size_t held_bytes() const { return job_ != nullptr && !abandoned_ ? job_->held_bytes() : 0; }
  // While this is set, the file is written as fast as the disk allows.
  void set_urgent(bool urgent) {
    if (job_ != nullptr) job_->set_urgent(urgent);
  }

  // Asks for a snapshot of the present state, or of a later one if a snapshot is under way. If the
  // newest one has the present state, it counts as saved now. False if nothing was ever applied.
  bool request(const StateMachine& state, uint64_t wall_us);
  // Gives up the snapshot that is under way, if any, because the dataset is about to be replaced.
  void abandon();
  // Gives it up, and waits until its writer has ended.
  void end() { job_.reset(); }
  // The dataset was replaced by a snapshot from another node, whose file is in the store. Cuts the
  // log as after a snapshot of this node.
  void restored(CoreHandle& node, const raft::SnapshotMeta& meta, uint64_t wall_us);
  // The log's metadata now name the snapshot at `index` as the newest one. Cuts the log again:
  // entries that were not durable at the first cut can be cut now.
  void recorded(CoreHandle& node, raft::Index index);

  // The newest snapshot, whose file can be sent to others. Index 0: there is none.
  const raft::SnapshotMeta& newest() const { return newest_; }
  // The one that is being taken, or else the newest.
  const raft::SnapshotMeta& latest_begun() const { return status_.in_progress ? meta_ : newest_; }
  // The snapshot at `index` is being sent to `to`, which will need the log after it.
  void transfer_began(raft::NodeId to, raft::Index index) { transfers_[to].on_its_way = index; }
  // `to` has installed the snapshot at `index`. 0: the transfer has failed.
  void transfer_ended(raft::NodeId to, raft::Index index);
  // The log is kept from each of these entries on, as for a follower that needs it next.
  void keep_for_readers(std::vector<raft::Index> needed) { readers_ = std::move(needed); }
  // Call this once a turn. Cuts off the part of the log that was kept for followers and is not
  // needed any more. If the disk is full, cuts off all of that part.
  void tend_log(CoreHandle& node, bool disk_full);
  // As soon as a snapshot holds the entries up to `index`, the log does not keep them for any
  // follower.
  void cut_log_through(raft::Index index) { cut_through_ = std::max(cut_through_, index); }

  const SnapshotStatus& status() const { return status_; }

 private:
  // The indexes of the snapshots that were sent to a follower; 0: none.
  struct Transfer {
    raft::Index on_its_way = 0;
    raft::Index installed = 0;  // the last one; it still counts if a later transfer fails
  };

  void finished(CoreHandle& node, uint64_t wall_us);
  void failed(const std::string& why);
  void delete_abandoned_job();
  void replace_newest(const raft::SnapshotMeta& meta, uint64_t wall_us);
  void remove_old_files();
  uint64_t bytes_of(const raft::SnapshotMeta& meta) const;
  // Cuts off the log before the newest snapshot, except its tail and what followers need.
  void cut_log(CoreHandle& node, bool for_followers = true);
  raft::Index first_needed(const CoreHandle& node) const;

  SnapshotManagerOptions options_;
  storage::SnapshotStore& store_;
  Clock clock_;
  SnapshotTrigger pace_;
  BackgroundBudget slices_;
  std::unique_ptr<storage::SnapshotJob> job_;
  raft::SnapshotMeta meta_;  // of the snapshot that job_ writes
  raft::SnapshotMeta newest_;
  const raft::Index lost_;
  storage::SnapshotId previous_;
  bool recorded_ = true;    // newest_ is in the log's metadata; until then these name previous_
  bool abandoned_ = false;  // job_ was given up, and only its writer has to end
  uint64_t began_us_ = 0;
  uint64_t retry_at_us_ = 0;
  uint64_t newest_bytes_;
  std::map<raft::NodeId, Transfer> transfers_;
  std::vector<raft::Index> readers_;
  bool held_ = false;
  bool held_back_ = true;  // the last cut left entries because a follower needs them
  raft::Index cut_through_ = 0;
  SnapshotStatus status_;
};

}  // namespace raftkv::server
