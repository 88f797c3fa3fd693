// What a replica does at the end of each turn, phase by phase.
#include <algorithm>
#include <cstddef>
#include <functional>
#include <utility>
#include <vector>

#include "server/replica/replica.h"

namespace raftkv::server {

// The order of the phases matters, and the comment on each phase says why. A phase that returns
// true has work left, and needs another turn immediately.
bool Replica::end_turn() {
  consensus_.begin_turn();  // unless an input or a command has already begun the turn

  update_role();
  bool more = resume_commands();
  apply_and_propose();
  more |= react_to_commits();
  more |= run_maintenance();
  throttle_writes();
  more |= release_output();

  RAFTKV_CHECK(consensus_.leading() || state_.databases().undo().empty(),
               "a node that is not the leader has uncommitted changes");
  consensus_.end_turn();
  return more || applier_.more() || executor_.more();
}

// --- the phases ----------------------------------------------------------------------------------

// Advances Raft's timers, and starts or stops leading. This comes first, so that a deposed leader
// rolls back its uncommitted writes before any waiting command is resumed.
void Replica::update_role() {
  // Messages that were read in this turn may have waited while the process was stopped. Leases must
  // be checked against a later time than theirs, so the clock is read again.
  consensus_.tick();
  applier_.begin_turn();
  // A deposed leader first learns which of its batches were committed.
  if (consensus_.leading() && !consensus_.is_leader()) process_ready();
  sync_role_with_core();
  members_.report_memory_limit();
}

// Runs the work that no new request triggers: a paused script, the leader's own writes, blocked
// commands and unconfirmed logins. This precedes apply_and_propose(), so that their writes and
// reads can share this turn's log entry and ReadIndex round.
bool Replica::resume_commands() {
  resume_script();
  state_.shard().set_disputed(gossip_.is_disputed());
  // A command of this turn may have handed off slots, whose keys lead() starts to delete.
  release_lost_slots();
  if (consensus_.leading()) lead();
  const bool may_serve = consensus_.leading()
                             ? executor_.may_write() && !pause_.holds_writes(monotonic_us())
                             : executor_.idle() && !dataset_.loading();
  const bool more_to_serve = observers_.key_waits().advance(may_serve);
  observers_.key_waits().time_out_due(monotonic_us());
  poison_recovery_.advance();
  logins_.begin_turn();
  return more_to_serve;
}

// Applies committed entries, starts a ReadIndex round for the turn's reads, and proposes its
// writes. Repeats while the core has output, because a commit lets the next batch be proposed.
void Replica::apply_and_propose() {
  do {
    applier_.apply_slice();
    read_barrier_.on_applied(state_.applied_index());
    read_barrier_.start_round();
    if (consensus_.leading()) propose();
  } while (process_ready());
}

// Acts on the topology and the users as apply_and_propose() has left them. No later phase applies
// an entry.
bool Replica::react_to_commits() {
  // A follower learns of a handoff only by applying it.
  release_lost_slots();
  gossip_.send();
  // Tells a leader's ACL users that the whole log is applied. Otherwise they could wait for an
  // index from before the restart, which a log that an operator has truncated does not reach.
  // UINT64_MAX is reserved for the users that DeclaredSettings keeps in force beyond this point.
  if (state_.users().remembers() && executor_.is_ready_leader())
    state_.users().applied(UINT64_MAX - 1);
  return logins_.end_turn();
}

// Runs periodic and background work. This follows the turn's commits, because a snapshot can begin
// only while the dataset has no uncommitted changes.
bool Replica::run_maintenance() {
  versions_.advance();
  memory_.record_peak();
  if (options_.derives_entry_limit) options_.command_bytes_max = memory_.default_entry_bytes();
  synchronize_clock();
  return work_in_background();
}

// Decides whether new writes must wait, and rolls back writes whose commit has stalled. This
// follows run_maintenance(), so that writes do not wait for a snapshot that has just begun.
void Replica::throttle_writes() {
  replay_lag_.advance(applier_.backlog_us());
  // A series of ACL changes must not outrun the followers' acknowledgements.
  executor_.hold_writes(defragmenter_.holds_writes() || replay_lag_.holds_writes() ||
                        memory_.waits_for_garbage() || access_.has_unannounced_change());
  executor_.end_turn();
}

// Releases the replies and messages that waited for a commit or a ReadIndex round, and wakes
// waiting sessions. This comes last, when all commits and rollbacks of the turn are known.
bool Replica::release_output() {
  // The feed must see a snapshot that began in this turn before another command runs.
  feed_.end_turn(executor_.is_ready_leader());
  // Invalidations are queued behind the gates, and published messages emerge from them.
  observers_.end_turn({.batch = batches_.newest()});
  const bool hands_over = leadership_.transfer_holds_writes() && is_drained();
  const bool more = sidecar_links_.refresh_checkpoints(hands_over);
  gates_.release();
  pub_sub_.end_turn();
  resume_waiting();
  return more;
}

// --- the steps of the phases ---------------------------------------------------------------------

// Adopts the core's membership and role.
void Replica::sync_role_with_core() {
  members_.sync_with_core();
  const raft::Term term = consensus_.is_leader() ? consensus_.term() : 0;
  if (term == consensus_.leading_term()) return;
  if (consensus_.leading()) stop_leading();
  if (term != 0) begin_leading(term);
  consensus_.events().leadership_changed(consensus_.status());
}

void Replica::begin_leading(raft::Term term) {
  executor_.stop_script("CLUSTERDOWN this node became the leader while the script was running");
  leadership_.begin(term);
  clock_sync_.begin_leading();
  executor_.begin_leading();
  gossip_.begin_leading();
  sidecar_links_.begin_leading();
}

// Undoes the writes that are not committed, and ends a paused script.
void Replica::stop_leading() {
  leadership_.end();
  executor_.roll_back();
  pause_.hold_for_handoff(0);
}

// A script on a follower holds up the replay. If that takes too long, its client goes to the
// leader.
void Replica::resume_script() {
  if (executor_.script_holds_replay() && replay_lag_.is_behind()) {
    executor_.stop_script(leadership_.redirect(0));
  }
  executor_.resume_script();
}

// Ends what clients and external replicas have begun with slots that this shard no longer serves.
void Replica::release_lost_slots() {
  ShardState& shard = state_.shard();
  if (std::exchange(slot_losses_, shard.losses()) == shard.losses()) [[likely]]
    return;
  // The deletions of the cleanup must not reach the new owner through the mover.
  feed_.stop();
  pause_.hold_for_handoff(0);
  observers_.slots_lost();
  const SlotSet lost = shard.take_lost_slots();
  pub_sub_.subscriptions().end_shard_channels(
      [&lost](std::string_view channel) { return lost.contains(key_slot(channel)); });
}

// Runs the leader's periodic work.
void Replica::lead() {
  leadership_.transfer_if_disk_full();
  if (!executor_.is_ready_leader() && dataset_.fitness() == raft::Fitness::kImpaired)
    leadership_.transfer_to_ready_voter();
  if (!leadership_.transferring()) promote_learner();
  executor_.advance();
  sidecar_links_.log_cutoffs();
  gossip_.write();
}

// Promotes a learner that has caught up, if it supports the cluster version. Otherwise it would
// stop at the upgrade's entry, and count for the quorum without ever answering.
void Replica::promote_learner() {
  const raft::NodeId learner = members_.learner_to_promote();
  if (learner == 0 || !may_become_voter(learner)) return;
  // If another change is in progress, a later turn tries again.
  (void)members_.change({.kind = raft::MemberChange::Kind::kPromote, .id = learner});
}

void Replica::propose() {
  if (!dataset_.diverged()) batches_.propose();
  leadership_.advance_transfer(is_drained());
}

void Replica::synchronize_clock() {
  clock_sync_.advance();
  const std::optional<ClockReset>& reset = clock_sync_.due_reset();
  if (!reset || !executor_.may_write_unasked() || executor_.propose_barrier(*reset) == 0) return;
  consensus_.events().log_clock_reset(state_.unix_epoch() - reset->unix_epoch);
}

// Does a slice of the snapshot, of the digest, and of freeing and defragmenting memory, and
// compacts the log. True if there is more to do at once.
bool Replica::work_in_background() {
  // The steps of lazy free per turn: some hundred keys left by FLUSHALL or an installed snapshot.
  constexpr size_t kFreeingSteps = 32;
  bool more = dataset_.advance_snapshot();
  more |= digests_.advance();
  const bool postponed = consensus_.ports().postpones_freeing();
  const bool freeing = postponed || state_.databases().work_slice(kFreeingSteps);
  more |= freeing && !postponed;
  if (!freeing) dataset_.on_garbage_freed();
  memory_.set_freeing(freeing);
  defragmenter_.set_unreachable_data(freeing || dataset_.awaits_snapshot());
  // While expiry lags, a pass would move keys that are about to go, and triple the time for that.
  if (data::is_due(state_.next_expiry(), state_.log_time_ms()) && !defragmenter_.holds_writes()) {
    defragmenter_.observe();
  } else {
    more |= defragmenter_.advance(monotonic_us());
  }
  const bool lacks_space = consensus_.ports().disk_full() && !consensus_.ports().files_lost();
  dataset_.snapshots().compact_retained_log(consensus_, lacks_space);
  return more || consensus_.has_ready(applier_.accepts_entries());
}

// Processes the core's raft::Ready. False if there is none.
bool Replica::process_ready() {
  if (!consensus_.has_ready(applier_.accepts_entries())) return false;
  raft::Ready ready = consensus_.take_ready(applier_.accepts_entries());
  applier_.enqueue_committed(std::move(ready.apply));
  for (const raft::ReadGrant& grant : ready.reads) {
    read_barrier_.on_grant(grant);
    stats().reads_granted += grant.last - grant.first + 1;
  }
  // The standby thread may have collected these grants and then stepped down. Their reads are
  // confirmed first, because the change of role redirects all others.
  read_barrier_.on_applied(state_.applied_index());
  sync_role_with_core();
  dataset_.send_snapshots(ready.snapshots);
  return true;
}

void Replica::resume_waiting() {
  if (!replication_waits_.empty()) {
    for (Waiter* waiter : end_replication_waits()) waiter->resume();
  }
  if (!turn_waits_.empty()) {
    for (Waiter* waiter : turn_waits_.take_ready()) waiter->resume();
  }
  memory_.set_reserved(turn_waits_.awaited_bytes());
}

std::vector<Waiter*> Replica::end_replication_waits() {
  if (!consensus_.is_leader()) return replication_waits_.take_all();
  std::vector<raft::Index> matches;
  for (const raft::PeerStatus& peer : consensus_.status().peers) matches.push_back(peer.match);
  std::ranges::sort(matches, std::greater());
  return replication_waits_.take_finished(consensus_.status().durable, matches, monotonic_us());
}

}  // namespace raftkv::server
