// The members of the cluster as its leader sees them (RAFT.MEMBERS LIST).
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "base/error.h"
#include "client/address.h"
#include "client/connection.h"
#include "client/reply.h"

namespace raftkv::client {

struct MemberView {
  uint64_t id = 0;
  std::string name;    // its --node_name; empty: none
  std::string role;    // voter, learner, leaving
  std::string client;  // host:port
  std::string peer;
  bool leader = false;
  bool promote = false;  // a learner that becomes a voter once it has caught up
  // Only the leader knows these:
  std::optional<bool> active;     // whether the leader has heard from the member recently
  std::optional<uint64_t> match;  // up to this index the member's log agrees with the leader's
  std::optional<uint64_t> lag;    // how many of the leader's entries the member lacks

  bool voter() const { return role == "voter"; }
};

struct MembersView {
  std::string shard_id;
  uint64_t answered_by = 0;  // the node that sent this
  Address answered_at{};     // where query_members() has reached that node
  uint64_t leader = 0;       // 0: none known
  uint64_t term = 0;
  uint64_t index = 0;  // of the log entry with this membership
  std::string phase;   // stable, changing, joint
  std::vector<MemberView> members;
  uint64_t supported_version = 0;  // of the node that has answered; 0: older than release 1.2

  const MemberView* find(uint64_t id) const;
  bool stable() const { return phase == "stable"; }
  bool from_leader() const { return leader != 0 && answered_by == leader; }
};

// The error says what is wrong with the reply.
Result<MembersView> parse_members(const Reply& reply);

// Asks `nodes`, and the leaders that they name, until a leader itself answers or the deadline
// passes. The error has a reason for each node. `notify`, unless empty, is called once with that
// text after a second without a leader. If all nodes that reply refuse the password, that reply is
// returned at once as the error.
Result<MembersView> query_members(const std::vector<Address>& nodes, Deadline deadline,
                                  const std::function<void(const std::string&)>& notify = {});

}  // namespace raftkv::client
