#include "server/replica/group/leadership_transfer.h"

#include <algorithm>

namespace raftkv::server {

bool LeadershipTransfer::begin(const Consensus& consensus, raft::NodeId target,
                               raft::MonotonicUs now) {
  const raft::Status status = consensus.status();
  if (status.role != raft::Role::kLeader) return false;
  if (active_) return target == 0 || target == target_;
  const bool possible = std::ranges::any_of(status.peers, [target](const raft::PeerStatus& peer) {
    return peer.active && !peer.learner && (target == 0 || peer.id == target);
  });
  if (!possible) return false;
  active_ = true;
  started_in_core_ = false;
  target_ = target;
  timeout_us_ = status.synced_reply_timeout_us;
  deadline_ = now + consensus.options().raft.timeout_with_syncs_us(2);
  return true;
}

void LeadershipTransfer::advance(Consensus& consensus, bool drained, raft::MonotonicUs now) {
  if (!active_) return;
  if (started_in_core_) {
    // The core gives up by itself after some time.
    active_ = consensus.status().transfer_target != 0;
    return;
  }
  if (drained) {
    started_in_core_ = active_ = consensus.transfer(target_);
    successor_ = active_ ? consensus.status().transfer_target : 0;
  } else if (now >= deadline_) {
    active_ = false;
  }
}

void LeadershipTransfer::end(raft::MonotonicUs now) {
  if (active_ && started_in_core_) successor_until_ = now + timeout_us_;
  active_ = false;
}

}  // namespace raftkv::server
