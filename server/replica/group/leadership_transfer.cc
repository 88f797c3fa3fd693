#include "server/replica/group/leadership_transfer.h"

#include <algorithm>

namespace raftkv::server {

bool LeadershipTransfer::begin(const Consensus& consensus, raft::NodeId target,
                               raft::MonotonicUs now) {
  const raft::Status status = consensus.status();
  if (status.role != raft::Role::kLeader) return false;
  if (active()) return target == 0 || target == target_;
  const bool possible = std::ranges::any_of(status.peers, [target](const raft::PeerStatus& peer) {
    return peer.active && !peer.learner && (target == 0 || peer.id == target);
  });
  if (!possible) return false;
  phase_ = Phase::kAwaitingClients;
  target_ = target;
  timeout_us_ = status.synced_reply_timeout_us;
  if (consensus.ports().clients_at_safe_point()) begin_draining(consensus, now);
  return true;
}

void LeadershipTransfer::begin_draining(const Consensus& consensus, raft::MonotonicUs now) {
  if (!awaits_clients()) return;
  phase_ = Phase::kDraining;
  deadline_ = now + consensus.options().raft.timeout_with_syncs_us(2);
}

void LeadershipTransfer::advance(Consensus& consensus, bool drained, raft::MonotonicUs now) {
  if (awaits_clients() && consensus.ports().clients_at_safe_point()) begin_draining(consensus, now);
  if (!holds_writes()) return;
  if (phase_ == Phase::kInCore) {
    // The core gives up by itself after some time.
    if (consensus.status().transfer_target == 0) phase_ = Phase::kNone;
  } else if (drained) {
    phase_ = consensus.transfer(target_) ? Phase::kInCore : Phase::kNone;
    successor_ = active() ? consensus.status().transfer_target : 0;
  } else if (now >= deadline_) {
    phase_ = Phase::kNone;
  }
}

void LeadershipTransfer::end(raft::MonotonicUs now) {
  if (phase_ == Phase::kInCore) successor_until_ = now + timeout_us_;
  phase_ = Phase::kNone;
}

}  // namespace raftkv::server
