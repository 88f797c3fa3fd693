// The members of the cluster and this node's role, as plain structs.
#pragma once

#include <algorithm>
#include <cstdint>
#include <string>
#include <vector>

#include "raft/types.h"

namespace raftkv::server {

enum class MemberRole : uint8_t {
  kVoter,
  kLearner,
  kLeaving,  // votes until the joint phase ends, and is not a member afterwards
};

struct Member {
  uint64_t id = 0;
  std::string client_host{};
  uint16_t client_port = 0;
  std::string peer_host{};
  uint16_t peer_port = 0;
  MemberRole role = MemberRole::kVoter;
  bool promote = false;  // a learner that becomes a voter by itself once it has caught up
  // Identifies the RAFT.MEMBERS ADD that added the member; unique, and the same on all nodes. Empty
  // for the first members of the group. Nodes with different marks are different nodes, even if one
  // got the id of the other.
  std::string mark{};
  // The parts of the member's context that this release does not know, unchanged
  // (member_context.h).
  std::string other_parts{};

  friend bool operator==(const Member&, const Member&) = default;
};

// How this node belongs to the group.
enum class MembershipState : uint8_t {
  kVoter,
  kLearner,
  kLeaving,
  kWaiting,  // has no group yet and waits to be added to one (--join)
  kRemoved,
};

// The membership in force on this node: the newest in its log, committed or not.
struct MembershipStatus {
  raft::Index index = 0;  // of its log entry, 0: the first membership of the group
  bool joint = false;     // joint consensus is in progress
  bool committed = true;  // as far as this node knows
  MembershipState self = MembershipState::kVoter;
};

// Null if there is none.
inline const Member* member_with_id(const std::vector<Member>& members, uint64_t id) {
  const auto found = std::ranges::find(members, id, &Member::id);
  return found == members.end() ? nullptr : &*found;
}

}  // namespace raftkv::server
