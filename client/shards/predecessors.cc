#include "client/shards/predecessors.h"

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <future>
#include <map>
#include <set>
#include <utility>

#include "client/address.h"
#include "client/admin/known_error.h"
#include "client/admin/node_status.h"
#include "storage/archive/shard_files.h"

namespace raftkv::client {
namespace {

Result<ShardRecord> read_predecessor(const std::string& name, std::chrono::milliseconds timeout) {
  ShardRecord record;
  if (name.ends_with(".rdb")) {
    record = RAFTKV_TRY(storage::read_shard_record(name));
  } else {
    const auto addresses = RAFTKV_TRY(parse_addresses(name));
    const ShardAdmin shard = RAFTKV_TRY(ShardAdmin::open(addresses, timeout));
    record = shard.record();
    // The only shard of a cluster does not record changes of its members.
    ShardInfo& self = record.topology.shards[shard.number()];
    self.nodes = shard.report().self.nodes;
    self.shard_id = shard.report().self.shard_id;
  }
  if (!record.topology.cluster_id.empty()) return record;
  return std::unexpected("it does not belong to a sharded cluster; stop its nodes yourself");
}

// Shards that have joined keep only the peer addresses of their predecessors, so this assumes the
// default client ports. A running node with another port is found by its peer port, as unconfirmed.
ShardRecord recall_predecessor(const std::string& id, const Predecessors& all) {
  constexpr uint16_t kDefaultPeerOffset = 10'000;
  ShardRecord record;
  record.topology.cluster_id = id;
  for (const auto& [cluster_id, peer, superseded] : all.nodes) {
    if (cluster_id != id) continue;
    const auto port = static_cast<uint16_t>(
        peer.port > kDefaultPeerOffset ? peer.port - kDefaultPeerOffset : peer.port);
    record.topology.shards[1].nodes.push_back({0, peer.host, port, peer.host, peer.port});
  }
  return record;
}

// A node reports no cluster ID while it is the only shard, or has yet to apply its log.
bool may_belong_to(const NodeStatus& node, const Topology& cluster) {
  const std::string id(node.info.text("raft_cluster_id"));
  return id == cluster.cluster_id || std::ranges::any_of(cluster.shards, [&](const auto& entry) {
           const std::string& shard_id = entry.second.shard_id;
           return shard_id.empty() ? id.empty() : shard_id == node.shard_id;
         });
}

struct PredecessorNode {
  NodeStatus status;
  bool may_be_running = false;
};

// A node may be serving other clients although it is stalled, has other TLS settings, or is behind
// a firewall that leaves only its peer port open. The port of `peer` is 0 if it is unknown.
PredecessorNode query_old_node(const Address& address, const Address& peer,
                               std::chrono::milliseconds timeout) {
  NodeStatus node = query_one(address, timeout);
  const bool may_be_running = node.up() || node.refused ||
                              (node.known_error != nullptr && node.known_error != &kNotRaftkv) ||
                              (peer.port != 0 && accepts_connections(peer));
  return {std::move(node), may_be_running};
}

// Queries, in parallel, the nodes of `cluster` that are not yet in `asked`, and adds them to it.
std::vector<PredecessorNode> query_new_nodes(const Topology& cluster, std::set<Address>& asked,
                                             std::chrono::milliseconds timeout) {
  std::vector<std::future<PredecessorNode>> queries;
  for (const uint32_t number : cluster.live_shards()) {
    for (const ShardNode& node : cluster.find(number)->nodes) {
      const Address address{node.client_host, node.client_port};
      const Address peer{node.peer_host, node.peer_port};
      if (!asked.contains(peer) && asked.insert(address).second)
        queries.push_back(std::async(std::launch::async, query_old_node, address, peer, timeout));
    }
  }
  std::vector<PredecessorNode> nodes;
  for (auto& query : queries) nodes.push_back(query.get());
  return nodes;
}

// Classifies the Raft group of a running node, and adds the shards that it lists to `known`.
// Returns false if the group has no leader that answers.
bool probe_group(const NodeStatus& node, std::chrono::milliseconds timeout, Topology& known,
                 PredecessorFacts& cluster) {
  const auto shard = ShardAdmin::open({node.address}, timeout);
  if (!shard) {
    for (const auto& [number, listed] : node.shard.all) {
      for (const Address& address : listed.nodes)
        known.shards[number].nodes.push_back(
            {.client_host = address.host, .client_port = address.port});
    }
    return false;
  }
  if (shard->record().topology.cluster_id != known.cluster_id) return true;
  known.merge(shard->record().topology);
  if (shard->is_connected() && shard->report().phase != ShardPhase::kLeft)
    cluster.serving.push_back(shard->report());
  return true;
}

}  // namespace

Result<std::vector<PredecessorFacts>> find_predecessors(const std::vector<ShardAdmin>& groups,
                                                        const std::vector<std::string>& names) {
  std::map<std::string, PredecessorFacts> by_id;
  const auto add = [&by_id](const ShardRecord& record) -> PredecessorFacts& {
    PredecessorFacts& cluster =
        by_id.try_emplace(record.topology.cluster_id, PredecessorFacts{record}).first->second;
    // On a tie, a named shard knows its present addresses better than the backup does.
    const Topology earlier = std::exchange(cluster.record.topology, record.topology);
    cluster.record.topology.merge(earlier);
    return cluster;
  };
  Predecessors recorded;
  for (const ShardAdmin& group : groups) {
    if (group.is_connected()) recorded.merge(group.record().topology.predecessors);
    if (group.report().is_detached() && !group.record().topology.cluster_id.empty())
      add(group.record());
  }
  for (const std::string& name : names) {
    if (by_id.contains(name) || recorded.contains(name)) continue;
    const auto record = read_predecessor(name, groups.front().timeout());
    if (!record) return std::unexpected("--predecessor " + name + ": " + record.error().text);
    add(*record).is_named = true;
  }
  for (const auto& [id, peer, superseded] : recorded.nodes) {
    if (!by_id.contains(id) && (superseded || std::ranges::count(names, id) != 0))
      add(recall_predecessor(id, recorded));
  }
  std::vector<PredecessorFacts> all;
  for (auto& [id, cluster] : by_id) {
    cluster.is_named |= std::ranges::count(names, id) != 0;
    all.push_back(cluster);
  }
  return all;
}

void probe_predecessor(PredecessorFacts& cluster, const std::vector<ShardAdmin>& groups) {
  const std::chrono::milliseconds timeout = groups.front().timeout();
  Topology known = cluster.record.topology;
  std::set<Address> asked;
  for (const ShardAdmin& group : groups) {
    for (const ShardNode& node : group.report().self.nodes) {
      asked.insert(Address{node.client_host, node.client_port});
      asked.insert(Address{node.peer_host, node.peer_port});
    }
  }
  std::map<std::string, bool> has_leader;  // by shard ID
  for (std::vector<PredecessorNode> nodes;
       !(nodes = query_new_nodes(known, asked, timeout)).empty();) {
    for (const auto& [node, may_be_running] : nodes) {
      if (!node.up()) {
        (may_be_running ? cluster.unconfirmed : cluster.unreachable).push_back(node.address);
      } else if (may_belong_to(node, known)) {
        bool& answered = has_leader[node.shard_id];
        answered = answered || probe_group(node, timeout, known, cluster);
        if (!answered && node.shard.phase != ShardPhase::kDetached)
          cluster.unconfirmed.push_back(node.address);
      }
    }
  }
}

}  // namespace raftkv::client
