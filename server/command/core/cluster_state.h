// What this node knows of its cluster: the Raft group, its members and the links to them.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "raft/node.h"
#include "server/stats/member.h"
#include "server/stats/shard_link.h"

namespace raftkv::server {

// The cluster version in force, and the versions that members support (docs/operating/upgrades.md).
struct VersionStatus {
  uint32_t cluster = 0;  // 0: this node has applied nothing yet
  uint32_t own = 0;      // the newest version that this node supports
  // The newest version that each member supports, by id; 0 if it has not reported one recently.
  std::map<uint64_t, uint32_t> supported{};
};

// Messages between this node and the other members since it started.
struct PeerTraffic {
  uint64_t messages_sent = 0;
  uint64_t messages_received = 0;
};

// A connection between this node and another member. There is one for each direction.
struct LinkInfo {
  uint64_t member = 0;
  bool outbound = false;  // this node opened it, and sends on it
  uint64_t age_ms = 0;
  uint64_t unsent_bytes = 0;
};

// Main thread, without the consensus lock, except where a function says otherwise.
class ClusterState {
 public:
  virtual ~ClusterState() = default;

  virtual uint64_t self_id() const = 0;
  // 40 hexadecimal characters; empty while the node waits for the other initial members.
  virtual const std::string& shard_id() const = 0;
  virtual raft::Status raft_status() const = 0;
  // Sorted by id. The standby thread may call this, too, under the consensus lock.
  virtual const std::vector<Member>& members() const = 0;
  virtual MembershipStatus membership() const = 0;
  virtual VersionStatus versions() const { return {}; }
  // How far the cluster's Unix time is ahead of this node's wall clock; 0 while it is unknown.
  virtual int64_t clock_skew_us() const { return 0; }
  // The health of all shards, this one first, as this node has last heard it from a leader.
  // Valid until the end of the turn.
  virtual std::span<const ShardLink> shard_links() const { return {}; }

  // Nothing if the node does not count messages.
  virtual std::optional<PeerTraffic> peer_traffic() const { return std::nullopt; }
  virtual std::vector<LinkInfo> links() const { return {}; }

  // Begins a leadership transfer. `target` 0: to the most caught-up follower. False if none begins.
  virtual bool transfer_leadership(uint64_t target) = 0;
  virtual bool transferring_leadership() const { return false; }
};

// The 40-character node name that the cluster view shows for a member. It depends only on the shard
// ID and the member ID, so it is the same on every node and never changes.
std::string cluster_node_name(const std::string& shard_id, uint64_t member_id);

}  // namespace raftkv::server
