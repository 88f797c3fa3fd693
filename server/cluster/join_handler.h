// How a node answers a join request, and which change of the members a leader makes for it. No I/O,
// so that the simulator runs it.
//
// An empty node becomes a learner with a new id, and a voter once it has caught up. If a member has
// its name, the same entry removes that member. So nothing happens without a quorum of the present
// members, and a node that has forgotten its votes never gets its old id. A node learns its id, or
// its removal, only when that is committed, so an answer is true even if it is late.
#pragma once

#include <cstdint>
#include <vector>

#include "raft/node.h"
#include "server/cluster/join_request.h"

namespace raftkv::server {

// The node that answers.
struct JoinHandler {
  // A member counts as lost when the leader has not heard from it for this many election timeouts.
  static constexpr uint64_t kLostAfterTimeouts = 5;
  // A new learner delays the next replacement, unless it has been silent for this many election
  // timeouts.
  static constexpr uint64_t kLearnerTimeouts = 75;

  struct Response {
    JoinReply answer;
    std::vector<raft::MemberChange> changes{};  // for one entry. If it fails, the node asks again
  };
  Response handle(const NodeDescription& asker) const;

  NodeDescription description;
  std::vector<storage::Founder> founders;
  raft::Status status;
  raft::Membership membership;  // in force
  bool settled = false;         // raft::Node::membership_settled()
  uint64_t election_timeout_us = 0;
};

}  // namespace raftkv::server
