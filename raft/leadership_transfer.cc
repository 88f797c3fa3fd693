#include "raft/leadership_transfer.h"

#include <algorithm>
#include <utility>

#include "base/check.h"

namespace raftkv::raft {

bool LeadershipTransfer::start(NodeId target, std::span<const Progress> peers) {
  if (target_ != 0) return target == 0 || target == target_;
  declined_.clear();
  if (!choose_target(target, peers)) return false;
  any_target_ = target == 0;
  deadline_ = core_.now + core_.options.election_timeout_us;
  last_deadline_ = core_.now + core_.options.timeout_with_syncs_us(3);
  advance(peers);
  return true;
}

void LeadershipTransfer::start_after_removal(std::span<const Progress> peers) {
  leader_removed_ = true;
  // If no voter can take over, this node steps down and the others elect a leader.
  if (!start(0, peers)) deadline_ = core_.now;
}

bool LeadershipTransfer::choose_target(NodeId wanted, std::span<const Progress> peers) {
  const auto rank = [this](const Progress& peer) {
    return std::pair(core_.rating_of(peer.id()), core_.log.last_index() - peer.match());
  };
  const Progress* chosen = nullptr;
  for (const Progress& peer : peers) {
    if (!peer.active(core_.now, core_.options) || (wanted != 0 && peer.id() != wanted)) continue;
    if (!core_.config().stays_voter(peer.id())) continue;
    if (std::ranges::contains(declined_, peer.id())) continue;
    if (chosen == nullptr || rank(peer) < rank(*chosen)) chosen = &peer;
  }
  target_ = chosen == nullptr ? 0 : chosen->id();
  timeout_now_sent_ = false;
  return chosen != nullptr;
}

void LeadershipTransfer::advance(std::span<const Progress> peers) {
  if (target_ == 0 || timeout_now_sent_ || awaited_round_ != 0) return;
  const auto peer = std::ranges::find(peers, target_, &Progress::id);
  RAFTKV_CHECK(peer != peers.end(), std::to_string(target_) + " is not a follower");
  if (peer->match() < core_.log.last_index()) return;
  // The target finishes its current sync, and then syncs its vote.
  last_deadline_ = core_.now + core_.options.timeout_with_syncs_us(3);
  round_before_timeout_now_ = peer->sent_round();
  timeout_now_sent_ = true;
  lease_revoked_ = true;
  core_.send(target_, core_.term(), TimeoutNow{});
}

void LeadershipTransfer::on_round_answered(uint64_t round, std::span<const Progress> peers) {
  if (awaited_round_ == 0 || round < awaited_round_) return;
  awaited_round_ = 0;
  advance(peers);
}

void LeadershipTransfer::on_declined(NodeId from, std::span<const Progress> peers) {
  if (from != target_ || !timeout_now_sent_) return;
  declined_.push_back(from);
  if (any_target_ && choose_target(0, peers)) return advance(peers);
  target_ = 0;
  deadline_ = leader_removed_ ? core_.now : kNever;
}

// If the leader resumed writes while the target syncs its vote, the target would depose the leader
// and then lose the election, because its log would be shorter.
bool LeadershipTransfer::target_needs_more_time(std::span<const Progress> peers) const {
  const auto peer = std::ranges::find(peers, target_, &Progress::id);
  if (peer == peers.end() || !peer->active(core_.now, core_.options)) return false;
  // A target that answers later heartbeats as a follower has not received TimeoutNow.
  if (timeout_now_sent_) return peer->answered_round() <= round_before_timeout_now_ + 1;
  return peer->mode() != Progress::Mode::kSnapshot && core_.rating_of(target_) <= Fitness::kSlow;
}

bool LeadershipTransfer::tick(std::span<const Progress> peers) {
  if (core_.now < deadline_) return true;
  if (core_.now < last_deadline_ && target_needs_more_time(peers)) {
    deadline_ = std::min(core_.now + core_.options.heartbeat_us, last_deadline_);
    return true;
  }
  if (leader_removed_) return false;
  target_ = 0;
  deadline_ = kNever;
  return true;
}

}  // namespace raftkv::raft
