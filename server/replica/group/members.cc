#include "server/replica/group/members.h"

#include "server/replica/group/used_ids.h"

namespace raftkv::server {

MembershipFacts Members::facts() const {
  const raft::MembershipAt& at = book_.in_force();
  return {.index = at.index,
          .joint = at.membership.joint(),
          .committed = at.index <= consensus_.node().commit_index(),
          .self = self()};
}

void Members::follow_log() {
  const bool changed = book_.follow(consensus_.node());
  const bool committed = book_.in_force().index <= consensus_.node().commit_index();
  if (!changed && membership_told_ && committed == told_committed_) return;
  if (changed || !membership_told_) limits_.follow(in_force());
  membership_told_ = true;
  told_committed_ = committed;
  consensus_.ports().membership_changed(facts(), book_.all());
}

void Members::tell_all(const std::string& note) {
  for (const Member& member : all()) {
    if (member.id != consensus_.id()) consensus_.send_note(member.id, note);
  }
}

void Members::tell_memory_limit() {
  const auto note = limits_.take_note(consensus_.monotonic_us(), consensus_.node().leader());
  if (note) tell_all(*note);
}

std::expected<raft::Index, raft::ChangeError> Members::change(const raft::MemberChange& change) {
  if (change.kind != raft::MemberChange::Kind::kRemove) return change_all({change});
  return change_all(removal_of(change.id, consensus_.node().membership().membership));
}

std::expected<raft::Index, raft::ChangeError> Members::change_all(
    const std::vector<raft::MemberChange>& changes) {
  const auto index = consensus_.node().change_members(changes);
  // Commands that follow in this turn see the new members.
  follow_log();
  return index;
}

raft::NodeId Members::promotable() {
  return book_.promotable(consensus_.node(), consensus_.monotonic_us(),
                          consensus_.options().raft.election_timeout_us);
}

}  // namespace raftkv::server
