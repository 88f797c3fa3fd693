// How a leader changes the membership (thesis 4): one change at a time, and through joint consensus
// (4.3) if the voters change.
#include <algorithm>

#include "base/check.h"
#include "base/error.h"
#include "raft/codec.h"
#include "raft/leader.h"

namespace raftkv::raft {

std::expected<Index, ChangeError> Leader::change_members(const std::vector<MemberChange>& changes) {
  if (transfer_.blocks_proposals()) return std::unexpected(ChangeError::kTransferring);
  // Until an entry of this term is committed, a change of an earlier leader could still be
  // committed beside the new one. Two majorities need not overlap then (Ongaro 2015).
  const MembershipAt& now = core_.members.current();
  const bool in_progress = core_.commit() < noop_index_ || core_.commit() < now.index;
  if (in_progress || now.membership.joint()) return std::unexpected(ChangeError::kInProgress);
  const auto next = RAFTKV_TRY(changed(now.membership, changes));
  return append_membership(next);
}

Index Leader::append_membership(const Membership& membership) {
  std::string payload;
  encode_membership(membership, payload);
  append(EntryKind::kMembership, std::make_shared<const std::string>(std::move(payload)),
         core_.log.last_time_us());
  update_peers();
  return core_.log.last_index();
}

void Leader::update_peers() {
  const Configuration& config = core_.config();
  const Index index = core_.members.current().index;
  for (NodeId id : config.members()) {
    // A removed member's id was added again. It may belong to another node now, with an empty disk,
    // so the old node's progress must not be used.
    if (knows(id) && peer(id).standing() == Standing::kRemoved) forget(id);
    if (id != core_.self() && !knows(id)) {
      peers_.emplace_back(id, core_.log.last_index() + 1, core_.options, core_.now);
    }
  }
  for (Progress& peer : peers_) {
    if (config.is_member(peer.id())) {
      peer.set_standing(config.is_voter(peer.id()) ? Standing::kVoter : Standing::kLearner);
    } else if (peer.standing() != Standing::kRemoved) {
      peer.set_standing(Standing::kRemoved);
      departures_.push_back({.id = peer.id(), .index = index});
    }
  }
  quorum_deadline_ = compute_quorum_deadline();
  next_heartbeat_ =
      peers_.empty() ? kNever : std::min(next_heartbeat_, core_.now + core_.options.heartbeat_us);
}

void Leader::advance_membership() {
  if (transfer_.is_after_removal() || core_.commit() < noop_index_) return;
  const MembershipAt& now = core_.members.current();
  if (core_.commit() < now.index) return;
  if (now.membership.joint()) {
    append_membership(without_outgoing(now.membership));
  } else if (!core_.config().is_voter(core_.self())) {
    transfer_.start_after_removal(peers_);
  }
}

void Leader::forget(NodeId id) {
  std::erase_if(peers_, [id](const Progress& peer) { return peer.id() == id; });
  std::erase_if(departures_, [id](const Departure& d) { return d.id == id; });
}

void Leader::drop_removed_peers() {
  if (departures_.empty()) return;
  const auto is_over = [&](Departure& d) {
    if (core_.commit() < d.index) return false;
    if (d.deadline == kNever) {
      d.deadline = core_.now + kDepartureTimeouts * core_.options.election_timeout_us;
    }
    const Progress& leaver = peer(d.id);
    if (d.round == 0 && leaver.match() >= d.index) d.round = reads_.last_started_round() + 1;
    return core_.now >= d.deadline || (d.round != 0 && leaver.answered_round() >= d.round);
  };
  std::vector<NodeId> gone;
  for (Departure& d : departures_) {
    if (is_over(d)) gone.push_back(d.id);
  }
  for (NodeId id : gone) forget(id);
}

std::string Leader::check_membership_invariants() const {
  for (NodeId id : core_.config().members()) {
    if (id != core_.self() && !knows(id)) return "a member does not get the log";
  }
  for (const Progress& peer : peers_) {
    if (core_.config().is_member(peer.id()) == (peer.standing() == Standing::kRemoved) ||
        core_.config().is_voter(peer.id()) != (peer.standing() == Standing::kVoter)) {
      return "the standing of follower " + std::to_string(peer.id()) + " is stale";
    }
  }
  if (transfer_.target() != 0 && !core_.config().stays_voter(transfer_.target())) {
    return "the target of a transfer is not a voter";
  }
  const auto in_log = core_.members.in_log();
  const auto changes = std::count_if(in_log.begin(), in_log.end(), [&](const MembershipAt& at) {
    return at.index > noop_index_ && at.index > core_.commit();
  });
  if (changes > 1) return "two memberships are not committed";
  const bool settled = core_.commit() >= std::max(noop_index_, core_.members.current().index);
  if (settled && core_.config().joint()) return "a joint phase is not ended";
  if (settled && !core_.config().is_voter(core_.self()) && !transfer_.is_after_removal()) {
    return "a leader that is not a voter stays";
  }
  return "";
}

}  // namespace raftkv::raft
