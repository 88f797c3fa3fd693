// The members of the group as this node knows them. Follows the membership in the log, notifies the
// host of changes, and finds learners that have caught up.
#pragma once

#include <cstdint>
#include <expected>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "server/command/core/host.h"
#include "server/replica/core/consensus.h"
#include "server/replica/memory/memory_limits.h"

namespace raftkv::server {

class Members {
 public:
  // `recovered` is what the core began with. It says whether this node was a member before.
  Members(Consensus& consensus, MemoryLimits& limits, const raft::RecoveredState& recovered);

  const std::vector<Member>& all() const { return members_; }  // sorted by id
  const Member* find(uint64_t id) const;
  const raft::Membership& in_force() const { return in_force_.membership; }
  MembershipState self() const;
  // True if this node is one of the members.
  bool belongs() const { return find(consensus_.id()) != nullptr; }
  MembershipStatus status() const;

  // Reads the membership from the core. Call this before anything is sent, because a message may be
  // for a new member.
  void sync_with_core();
  // Sends a side message to all other members.
  void broadcast(const std::string& message);
  // Broadcasts this node's `maxmemory` if that is due, and logs a change of the limit in force.
  void report_memory_limit();

  // These are for the leader. change() returns the index of the change's first entry.
  std::expected<raft::Index, raft::ChangeError> change(const raft::MemberChange& change);
  // A removal among `changes` must come from changes_to_remove().
  std::expected<raft::Index, raft::ChangeError> change_all(
      const std::vector<raft::MemberChange>& changes);
  // Call this once a turn. Returns the learner that should be promoted now, or 0. A learner catches
  // up in rounds. A round ends when the learner has all that was committed when the round began. If
  // a round lasts no longer than an election timeout, the learner would not delay the others for
  // longer than that as a voter (thesis 4.2.1).
  raft::NodeId learner_to_promote();
  // Restricts automatic promotion to these members. A node acknowledges entries while it loads, but
  // it could not lead, and the quorum must not depend on a node that may yet run out of memory.
  void set_loaded(std::set<raft::NodeId> ids) { loaded_ = std::move(ids); }
  // Forgets the learners' catch-up rounds; the next leader measures its own.
  void stop_leading() { rounds_.clear(); }

 private:
  struct CatchUpRound {
    raft::Index target_index = 0;
    raft::MonotonicUs began_us = 0;
  };

  // True if the core has another membership now. Cheap if it has not.
  bool refresh();
  void read_membership();

  Consensus& consensus_;
  MemoryLimits& limits_;
  raft::MembershipAt in_force_;
  raft::Term membership_read_in_term_ = 0;
  // This node was a member once. Before that, its log passes through memberships from the time
  // before it was added, and their lack of this node does not mean that it was removed.
  bool was_member_ = false;
  std::vector<Member> members_;
  bool has_auto_promote_learner_ =
      false;  // there is a learner that is to be promoted automatically
  std::map<raft::NodeId, CatchUpRound> rounds_;
  std::optional<std::set<raft::NodeId>> loaded_;  // nullopt if the host does not track it
  // Whether the host knows the membership, and whether it was committed then.
  bool host_notified_ = false;
  bool notified_committed_ = false;
};

}  // namespace raftkv::server
