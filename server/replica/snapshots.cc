// How a replica gets its dataset from a snapshot, and how it sends its snapshots to others.
#include <utility>

#include "base/check.h"
#include "server/replica/replica.h"

namespace raftkv::server {

void Replica::loaded(LoadedState state) {
  touch();
  if (!awaits_dataset_) return;
  RAFTKV_CHECK(state.meta.index == awaited_index_, "another snapshot was loaded than was due");
  state_.restore(std::move(state));
  tracking_.all_changed();
  awaits_dataset_ = false;
  node_.set_electable(true);
}

bool Replica::install(LoadedState state) {
  touch();
  RAFTKV_CHECK(!state_.lent(), "a dataset is replaced that another thread has");
  const raft::SnapshotMeta meta = state.meta;
  if (!wants_snapshot(meta)) return false;
  snapshots_.abandon();
  if (!node_.restore(meta)) return false;
  digests_.forget(state_);
  // Entries that wait to be applied are part of this snapshot, and so is a snapshot that is still
  // being loaded.
  unapplied_.clear();
  unapplied_next_ = 0;
  progress_.end();
  item_beside_.reset();
  state_.restore(std::move(state));
  tracking_.all_changed();
  snapshots_.restored(node_, meta, ports_.now_wall_us());
  if (std::exchange(awaits_dataset_, false)) node_.set_electable(true);
  return true;
}

bool Replica::request_snapshot() {
  touch();
  return !awaits_dataset_ && !diverged_ && snapshots_.request(state_);
}

void Replica::snapshot_sent(raft::NodeId to, raft::Index index) {
  touch();
  snapshots_.transfer_ended(to, index);
  node_.snapshot_sent(to, index);
}

// The newest snapshot may not be in the log's metadata yet, but its file is complete.
void Replica::send_snapshots(const std::vector<raft::SnapshotRequest>& requests) {
  if (diverged_) return;  // its data are wrong, and the next leader has a snapshot, too
  for (const raft::SnapshotRequest& request : requests) {
    const raft::SnapshotMeta& newest = snapshots_.newest();
    RAFTKV_CHECK(newest.index + 1 >= node_.first_index(), "the log was cut without a snapshot");
    snapshots_.transfer_began(request.to, newest.index);
    ports_.send_snapshot(request.to, newest);
  }
}

}  // namespace raftkv::server
