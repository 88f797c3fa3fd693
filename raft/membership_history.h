// The membership at the newest snapshot, and those that the log has after it. A membership is in
// force as soon as its entry is appended (thesis 4.1). If that entry is truncated, the membership
// before it is in force again.
#pragma once

#include <span>
#include <vector>

#include "raft/membership.h"
#include "raft/node.h"
#include "raft/types.h"

namespace raftkv::raft {

class MembershipHistory {
 public:
  // `base`: of the snapshot or the bootstrap, without voters if the group is not known yet.
  // `in_log`: the later ones, ascending.
  MembershipHistory(MembershipAt base, std::vector<MembershipAt> in_log);
  // Rebuilds the history at a restart: the snapshot's membership, and those that the log has after
  // it.
  static MembershipHistory recovered(const RecoveredState& recovered, const Membership& bootstrap);

  const MembershipAt& current() const { return in_log_.empty() ? base_ : in_log_.back(); }
  const Configuration& config() const { return config_; }
  // The membership in force at `index`, which is not before the newest snapshot.
  const MembershipAt& at(Index index) const;
  std::span<const MembershipAt> in_log() const { return in_log_; }
  // True if this node is a voter in the membership at `index` or in a later one.
  bool votes_since(Index index, NodeId id) const;
  // The members of the membership at `index` and of all later ones. An id may occur twice.
  std::vector<NodeId> members_since(Index index) const;

  void append(Index index, Membership membership);
  void truncate_from(Index index);
  // A snapshot was taken or installed at `index`, where `membership` is in force. Later memberships
  // in the log stay.
  void rebase(Index index, const Membership& membership);
  // A snapshot has replaced the log.
  void reset(Index index, const Membership& membership);

 private:
  void reconfigure();

  MembershipAt base_;
  std::vector<MembershipAt> in_log_;
  Configuration config_;  // of current()
};

}  // namespace raftkv::raft
