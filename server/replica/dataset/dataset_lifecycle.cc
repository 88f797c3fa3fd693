#include "server/replica/dataset/dataset_lifecycle.h"

#include <algorithm>
#include <utility>

#include "base/check.h"

namespace raftkv::server {

DatasetLifecycle::DatasetLifecycle(Consensus& consensus, StateMachine& state,
                                   const MemoryBudget& memory, const PoisonVote& poison_vote,
                                   storage::SnapshotStore& store,
                                   const raft::RecoveredState& recovered)
    : consensus_(consensus),
      state_(state),
      memory_(memory),
      poison_vote_(poison_vote),
      snapshots_(consensus.options().snapshots, store, recovered.snapshot, recovered.lost_snapshot,
                 [&consensus] { return consensus.ports().now_monotonic_us(); }),
      load_until_(std::min(recovered.hard_state.commit, recovered.last_index)),
      loading_snapshot_index_(recovered.snapshot.index) {}

void DatasetLifecycle::mark_diverged(const DigestDifference& difference) {
  diverged_ = true;
  update_fitness();
  snapshots_.abandon();
  if (consensus_.is_leader()) consensus_.transfer(0);
  consensus_.ports().on_divergence(difference);
}

bool DatasetLifecycle::may_be_discarded() const {
  return diverged_ && (!consensus_.is_leader() || consensus_.status().transfer_target == 0);
}

void DatasetLifecycle::load(LoadedState state) {
  RAFTKV_CHECK(awaits(state.meta), "the loaded snapshot is not the awaited one");
  state_.restore(std::move(state));
  loading_snapshot_index_ = 0;
  load_is_due_ = false;
  set_behind(state_.applied_index() < consensus_.commit_index());  // until the lag is measured
}

void DatasetLifecycle::set_behind(bool behind) {
  behind_ = behind;
  update_fitness();
}

raft::Fitness DatasetLifecycle::fitness() const {
  using enum raft::Fitness;
  // A node that has followed a leader may be the only one with that leader's last entries. It must
  // be electable even without its data, so that it can pass them on to a ready node.
  const bool has_known_leader = consensus_.status().leader_changes != 0;
  if (diverged_ || (awaits_snapshot() && !has_known_leader)) return kUnfit;
  // The recovery from a poison command may have to transfer leadership to a node that waits.
  if (waits_to_skip()) return kFit;
  return loading() || behind_ ? kImpaired : kFit;
}

void DatasetLifecycle::update_fitness() {
  const raft::Fitness current = fitness();
  if (std::exchange(reported_fitness_, current) != current) consensus_.set_dataset_fitness(current);
}

bool DatasetLifecycle::wants_snapshot(const raft::SnapshotMeta& meta) const {
  return !diverged_ && !consensus_.is_leader() && consensus_.wants_snapshot(meta);
}

void DatasetLifecycle::install(const raft::SnapshotMeta& meta) {
  state_.drop_data();
  snapshots_.restored(consensus_, meta, consensus_.ports().now_wall_us());
  loading_snapshot_index_ = meta.index;
  load_is_due_ = true;
  update_fitness();
}

void DatasetLifecycle::on_garbage_freed() {
  if (std::exchange(load_is_due_, false)) consensus_.ports().load_snapshot(snapshots_.newest());
}

bool DatasetLifecycle::request_snapshot() {
  consensus_.begin_turn();
  return !awaits_snapshot() && !diverged_ &&
         snapshots_.request(state_, consensus_.ports().now_wall_us());
}

bool DatasetLifecycle::advance_snapshot() {
  if (awaits_snapshot() || diverged_) return false;
  constexpr uint64_t kIdleUs = 100'000;
  const raft::MonotonicUs now = consensus_.monotonic_us();
  const raft::Index last = consensus_.last_index();
  if (std::exchange(last_seen_index_, last) != last) last_write_us_ = now;
  const bool uses_idle_time =
      now - last_write_us_ >= kIdleUs && (!consensus_.options().snapshots.throttles_when_idle ||
                                          snapshots_.newest().index < expedited_index_);
  const bool replaces_deleted_file = snapshots_.status().index != snapshots_.newest().index;
  snapshots_.set_urgent(snapshot_urgent_ || snapshot_rate_unlimited_ || uses_idle_time ||
                        replaces_deleted_file || waits_for_snapshot() ||
                        memory_.waits_for_garbage());
  return snapshots_.advance(consensus_, state_, consensus_.ports().now_wall_us());
}

// Returns when to retry a failed snapshot. Without this timer an idle single node would never wake.
raft::MonotonicUs DatasetLifecycle::next_deadline() const {
  const SnapshotStatus& status = snapshots_.status();
  if (status.error.empty() || status.in_progress) return UINT64_MAX;
  return consensus_.monotonic_us() + consensus_.options().snapshots.limits.retry_us;
}

// The newest snapshot may not be in the log's metadata yet, but its file is complete.
void DatasetLifecycle::send_snapshots(const std::vector<raft::SnapshotRequest>& requests) {
  if (diverged_) return;  // its data are wrong, and the next leader has a snapshot, too
  for (const raft::SnapshotRequest& request : requests) {
    const raft::SnapshotMeta& newest = snapshots_.newest();
    RAFTKV_CHECK(newest.index + 1 >= consensus_.first_index(),
                 "the log was compacted without a snapshot");
    snapshots_.transfer_began(request.to, newest.index);
    consensus_.ports().send_snapshot(request.to, newest);
  }
}

void DatasetLifecycle::snapshot_sent(raft::NodeId to, raft::Index index) {
  consensus_.begin_turn();
  snapshots_.transfer_ended(to, index);
  consensus_.snapshot_sent(to, index);
}

}  // namespace raftkv::server
