// The members of the group according to this node's log, and which learner may become a voter.
#pragma once

#include <cstdint>
#include <map>
#include <vector>

#include "server/command/table/host.h"
#include "server/replica/core_handle.h"

namespace raftkv::server {

class MemberBook {
 public:
  // Reads the membership in force. `restored` and `bootstrap` are what `node` began with. They say
  // whether this node was a member before it was started.
  MemberBook(raft::NodeId self, const CoreHandle& node, const raft::RecoveredState& restored,
             const raft::Membership& bootstrap);

  // Reads the membership again. True if it has changed since the last call. Cheap if it has not.
  bool follow(const CoreHandle& node);

  const std::vector<Member>& all() const { return members_; }  // sorted by id
  const Member* find(uint64_t id) const;
  MembershipState self() const;
  bool belongs() const {
    return self() != MembershipState::kWaiting && self() != MembershipState::kRemoved;
  }
  const raft::MembershipAt& in_force() const { return in_force_; }

  // Call this on the leader, once a turn. Returns the learner that should be promoted now, or 0. A
  // learner catches up in rounds. A round ends when the learner has all that was committed when the
  // round began. If a round lasts no longer than `round_us_max` (an election timeout), the learner
  // would not delay the others for longer than that as a voter (thesis 4.2.1).
  raft::NodeId promotable(const CoreHandle& node, raft::MonotonicUs now, uint64_t round_us_max);
  // This node does not lead any more. The next leader measures rounds of its own.
  void forget_rounds() { rounds_.clear(); }

 private:
  struct Round {
    raft::Index goal = 0;
    raft::MonotonicUs began = 0;
  };

  void take(const CoreHandle& node);

  const raft::NodeId self_;
  raft::MembershipAt in_force_;
  raft::Term seen_in_ = 0;
  // This node was a member once. Before that, its log passes through memberships from the time
  // before it was added, and their lack of this node does not mean that it was removed.
  bool belonged_ = false;
  std::vector<Member> members_;
  bool promotes_ = false;  // there is a learner that is to be promoted automatically
  std::map<raft::NodeId, Round> rounds_;
};

}  // namespace raftkv::server
