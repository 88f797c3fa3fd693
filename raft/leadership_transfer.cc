#include "raft/leadership_transfer.h"

#include <algorithm>

#include "base/check.h"

namespace raftkv::raft {

bool LeadershipTransfer::start(NodeId target, std::span<const Progress> peers) {
  if (target_ != 0) return target == 0 || target == target_;
  declined_.clear();
  if (!choose_target(target, peers)) return false;
  any_target_ = target == 0;
  deadline_ = core_.now + core_.options.election_timeout_us;
  advance(peers);
  return true;
}

void LeadershipTransfer::start_after_removal(std::span<const Progress> peers) {
  leader_removed_ = true;
  // If no voter can take over, this node steps down and the others elect a leader.
  if (!start(0, peers)) deadline_ = core_.now;
}

bool LeadershipTransfer::choose_target(NodeId wanted, std::span<const Progress> peers) {
  const Progress* chosen = nullptr;
  for (const Progress& peer : peers) {
    if (!peer.active(core_.now, core_.options) || (wanted != 0 && peer.id() != wanted)) continue;
    if (!core_.config().stays_voter(peer.id())) continue;
    if (std::ranges::find(declined_, peer.id()) != declined_.end()) continue;
    if (chosen == nullptr || peer.match() > chosen->match()) chosen = &peer;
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

bool LeadershipTransfer::tick() {
  if (core_.now < deadline_) return true;
  if (leader_removed_) return false;
  target_ = 0;
  deadline_ = kNever;
  return true;
}

}  // namespace raftkv::raft
