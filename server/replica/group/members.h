// The members of the group as this node knows them. Follows the membership in the log, tells the
// host of changes, and finds learners that have caught up.
#pragma once

#include <cstdint>
#include <expected>
#include <string>
#include <vector>

#include "server/replica/consensus.h"
#include "server/replica/group/member_book.h"
#include "server/replica/memory/memory_limits.h"

namespace raftkv::server {

class Members {
 public:
  Members(Consensus& consensus, MemoryLimits& limits, const raft::RecoveredState& recovered)
      : consensus_(consensus),
        limits_(limits),
        book_(consensus.id(), consensus.node(), recovered, consensus.options().raft.bootstrap) {}

  const std::vector<Member>& all() const { return book_.all(); }  // sorted by id
  const Member* find(uint64_t id) const { return book_.find(id); }
  const raft::Membership& in_force() const { return book_.in_force().membership; }
  MembershipState self() const { return book_.self(); }
  // Whether this node is one of the members.
  bool belongs() const { return book_.belongs(); }
  MembershipFacts facts() const;

  // Reads the membership from the core. Call this before anything is sent, because a message may be
  // for a new member.
  void follow_log();
  // Sends a note to all other members.
  void tell_all(const std::string& note);
  // Tells the other members this node's `maxmemory`, if that is due.
  void tell_memory_limit();

  // These are for the leader. change() returns the index of the change's first entry.
  std::expected<raft::Index, raft::ChangeError> change(const raft::MemberChange& change);
  // A removal among `changes` must come from removal_of().
  std::expected<raft::Index, raft::ChangeError> change_all(
      const std::vector<raft::MemberChange>& changes);
  // The learner that has caught up and is to become a voter; 0 if there is none.
  raft::NodeId promotable();
  void stop_leading() { book_.forget_rounds(); }

 private:
  Consensus& consensus_;
  MemoryLimits& limits_;
  MemberBook book_;
  // Whether the host knows the membership, and whether it was committed then.
  bool membership_told_ = false;
  bool told_committed_ = false;
};

}  // namespace raftkv::server
