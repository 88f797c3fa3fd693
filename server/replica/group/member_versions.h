// Which cluster versions the members support (docs/operating/upgrades.md). Each node broadcasts its
// own once a second, and at once when the members or the leader change. Main thread only.
//
//   message := 10, varint newest supported version, varint cluster version (0: not known yet)
//
// A later release may append to the message.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "base/error.h"
#include "server/replica/core/consensus.h"
#include "server/replica/group/members.h"
#include "server/replica/state/state_machine.h"

namespace raftkv::server {

struct VersionMessage {
  uint32_t supported = 0;
  uint32_t cluster = 0;

  std::string encode() const;
  // Returns nothing for a message of another type.
  static std::optional<VersionMessage> decode(std::string_view message);
};

class MemberVersions {
 public:
  MemberVersions(Consensus& consensus, const StateMachine& state, Members& members)
      : consensus_(consensus), state_(state), members_(members) {}

  void on_message(raft::NodeId from, const VersionMessage& message);
  // Call this in each turn. Broadcasts this node's versions when due. Notifies the host if the
  // cluster's version is too new for this node.
  void advance();

  VersionStatus status() const;
  // True if the member has recently reported that it supports the cluster's version.
  bool is_up_to_date(raft::NodeId id) const { return supported_by(id) >= state_.cluster_version(); }
  // The newest version that all members support. The error, for a client, names a member that is
  // silent, or that keeps the others from a newer version than the cluster's. Also fails if this
  // node is not a member.
  Result<uint32_t> common() const;

 private:
  struct Report {
    uint32_t supported = 0;
    raft::MonotonicUs at_us = 0;
  };

  uint32_t own() const { return consensus_.options().cluster_version_max; }
  uint32_t applied_cluster_version() const {
    return state_.applied_index() == 0 ? 0 : state_.cluster_version();
  }
  uint32_t supported_by(raft::NodeId id) const;

  Consensus& consensus_;
  const StateMachine& state_;
  Members& members_;
  std::map<raft::NodeId, Report> reports_;  // of members
  uint32_t newest_reported_ = 0;            // the highest cluster version reported
  // The leader and membership index at the last broadcast, and when the next broadcast is due.
  raft::NodeId leader_ = 0;
  raft::Index membership_index_ = 0;
  raft::MonotonicUs resend_at_us_ = 0;
};

}  // namespace raftkv::server
