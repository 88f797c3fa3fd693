// The cluster as Redis's cluster clients see it: in each shard the leader is the master, and all
// other members are its replicas. Other shards are shown as they have last reported themselves.
//
// There is a master even while no leader is known. Some client libraries never recover from a table
// without slots, while all of them handle CLUSTERDOWN and then MOVED.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/shard/slots.h"
#include "server/command/cluster/member_context.h"
#include "server/command/core/host.h"

namespace raftkv::server {

struct ClusterViewNode {
  uint64_t id = 0;
  std::string name;  // 40 hexadecimal characters
  std::string host;  // where clients reach it; never empty if it is known
  uint16_t port = 0;
  uint16_t peer_port = 0;
  bool leader = false;
  bool master = false;  // it is shown as the owner of the slots
  bool self = false;
  NodeHealth health = NodeHealth::kOnline;
  uint64_t offset = 0;  // last log index it is known to have
  uint64_t last_reply_wall_ms =
      0;  // wall clock of its last answer to the leader, 0 if that is not known

  bool is_reachable() const { return health <= NodeHealth::kLoading; }
};

// One shard.
struct ClusterView {
  SlotSet slots;
  uint64_t term = 0;
  // Grows with each slot move in the cluster. Only view_shards() sets it.
  uint64_t slot_map_version = 0;
  uint64_t commit = 0;
  bool has_leader = false;
  std::vector<ClusterViewNode> nodes;  // never empty: the master first, then by id

  // The config epoch. Clients such as valkey-glide scan a node again if it has changed meanwhile.
  uint64_t epoch() const { return term + slot_map_version; }
  const ClusterViewNode* leader() const { return has_leader ? &nodes.front() : nullptr; }
};

// This node's shard, without its slots. `client`: the client that asks. If this node listens on all
// addresses, it is shown under the one that this client has connected to.
ClusterView view_cluster(const Host& host, const ClientState& client);

// All shards that have not left, by number, and this node's in any case.
std::vector<ClusterView> view_shards(const Host& host, const ClientState& client);

// The master of which ROLE and INFO call this node a replica, with an empty host if no
// leader is known. Nothing if they call it a master.
std::optional<Address> shown_master(const Host& host, const ClientState& client);

// "127.0.0.1:7001"
std::string client_address(const ClusterViewNode& node);

// Bodies of CLUSTER SLOTS, SHARDS, NODES and INFO.
void reply_slots(std::span<const ClusterView> shards, resp::ReplyWriter& reply);
void reply_shards(std::span<const ClusterView> shards, resp::ReplyWriter& reply);
std::string nodes_text(std::span<const ClusterView> shards);
std::string node_text(const ClusterView& view, const ClusterViewNode& node);  // one line of NODES
std::string cluster_info_text(const ClusterView& own, std::span<const ClusterView> shards,
                              bool serves);

}  // namespace raftkv::server
