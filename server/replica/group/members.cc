#include "server/replica/group/members.h"

#include <algorithm>

#include "server/command/cluster/member_context.h"
#include "server/replica/group/used_ids.h"

namespace raftkv::server {

Members::Members(Consensus& consensus, MemoryLimits& limits, const raft::RecoveredState& recovered)
    : consensus_(consensus), limits_(limits) {
  const auto names_self = [self = consensus.id()](const raft::Membership& membership) {
    return membership.contexts.contains(self);
  };
  was_member_ =
      names_self(consensus.options().raft.bootstrap) || names_self(recovered.snapshot.membership) ||
      std::ranges::any_of(recovered.memberships,
                          [&](const raft::MembershipAt& at) { return names_self(at.membership); });
  read_membership();
}

bool Members::refresh() {
  // The index nearly always says whether the membership has changed. But in a new term, another
  // entry may have replaced the one at the same index.
  if (consensus_.membership().index == in_force_.index &&
      consensus_.term() == membership_read_in_term_)
    return false;
  membership_read_in_term_ = consensus_.term();
  if (consensus_.membership() == in_force_) return false;
  read_membership();
  return true;
}

void Members::read_membership() {
  in_force_ = consensus_.membership();
  membership_read_in_term_ = consensus_.term();
  members_ = members_of(in_force_.membership);
  has_auto_promote_learner_ = std::ranges::any_of(members_, [](const Member& member) {
    return member.role == MemberRole::kLearner && member.promote;
  });
  was_member_ = was_member_ || belongs();
  std::erase_if(rounds_, [this](const auto& round) { return find(round.first) == nullptr; });
}

const Member* Members::find(uint64_t id) const {
  const auto found = std::ranges::lower_bound(members_, id, {}, &Member::id);
  return found == members_.end() || found->id != id ? nullptr : &*found;
}

MembershipState Members::self() const {
  if (const Member* own = find(consensus_.id())) {
    switch (own->role) {
      case MemberRole::kVoter:
        return MembershipState::kVoter;
      case MemberRole::kLearner:
        return MembershipState::kLearner;
      case MemberRole::kLeaving:
        return MembershipState::kLeaving;
    }
  }
  return was_member_ ? MembershipState::kRemoved : MembershipState::kWaiting;
}

MembershipStatus Members::status() const {
  return {.index = in_force_.index,
          .joint = in_force_.membership.joint(),
          .committed = in_force_.index <= consensus_.commit_index(),
          .self = self()};
}

void Members::sync_with_core() {
  const bool changed = refresh();
  const bool committed = in_force_.index <= consensus_.commit_index();
  if (!changed && host_notified_ && committed == notified_committed_) return;
  if (changed || !host_notified_) limits_.follow(in_force(), consensus_.id());
  host_notified_ = true;
  notified_committed_ = committed;
  consensus_.ports().membership_changed(status(), members_);
}

void Members::broadcast(const std::string& message) {
  for (const Member& member : all()) {
    if (member.id != consensus_.id()) consensus_.send_side_message(member.id, message);
  }
}

void Members::report_memory_limit() {
  const auto message = limits_.take_due_message(consensus_.monotonic_us(), consensus_.leader());
  if (message) {
    broadcast(*message);
    if (const auto size = limits_.size_message()) broadcast(*size);
  }
  if (const auto reduction = limits_.take_changed_reduction())
    consensus_.events().memory_limit_changed(reduction->member, reduction->bytes);
}

std::expected<raft::Index, raft::ChangeError> Members::change(const raft::MemberChange& change) {
  if (change.kind != raft::MemberChange::Kind::kRemove) return change_all({change});
  return change_all(changes_to_remove(change.id, consensus_.membership().membership));
}

std::expected<raft::Index, raft::ChangeError> Members::change_all(
    const std::vector<raft::MemberChange>& changes) {
  const auto index = consensus_.change_members(changes);
  // Commands that follow in this turn see the new members.
  sync_with_core();
  return index;
}

raft::NodeId Members::learner_to_promote() {
  if (!has_auto_promote_learner_ || !consensus_.membership_settled()) return 0;
  const raft::MonotonicUs now = consensus_.monotonic_us();
  for (const raft::PeerStatus& peer : consensus_.status().peers) {
    const Member* member = find(peer.id);
    if (member == nullptr || member->role != MemberRole::kLearner || !member->promote) continue;
    if (!peer.active || peer.snapshotting || (loaded_ && !loaded_->contains(peer.id))) {
      rounds_.erase(peer.id);
      continue;
    }
    CatchUpRound& round =
        rounds_.try_emplace(peer.id, CatchUpRound{consensus_.commit_index(), now}).first->second;
    if (peer.match < round.target_index) continue;
    if (now - round.began_us <= consensus_.status().synced_reply_timeout_us) return peer.id;
    round = {consensus_.commit_index(), now};
  }
  return 0;
}

}  // namespace raftkv::server
