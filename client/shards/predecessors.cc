#include "client/shards/predecessors.h"

#include <algorithm>
#include <chrono>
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

// A node reports no cluster ID while it is the only shard, or has yet to apply its log.
bool belongs_to(const NodeStatus& node, const Topology& cluster) {
  return node.info.text("raft_cluster_id") == cluster.cluster_id ||
         std::ranges::any_of(cluster.shards, [&node](const auto& entry) {
           return entry.second.shard_id == node.shard_id;
         });
}

// For a node that is not up. A stalled process and one with other TLS settings still accept the
// connection, and may be serving other clients.
bool may_be_running(const NodeStatus& node) {
  return node.refused || (node.known_error != nullptr && node.known_error != &kNotRaftkv);
}

// Queries, in parallel, the nodes of `cluster` that are not yet in `asked`, and adds them to it.
std::vector<NodeStatus> query_new_nodes(const Topology& cluster, std::set<Address>& asked,
                                        std::chrono::milliseconds timeout) {
  std::vector<std::future<NodeStatus>> queries;
  for (const uint32_t number : cluster.live_shards()) {
    for (const Address& address : client_addresses(*cluster.find(number))) {
      if (asked.insert(address).second)
        queries.push_back(std::async(std::launch::async, query_one, address, timeout));
    }
  }
  std::vector<NodeStatus> nodes;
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
  for (const ShardAdmin& group : groups) {
    if (group.report().is_detached() && !group.record().topology.cluster_id.empty())
      add(group.record());
  }
  for (const std::string& name : names) {
    if (by_id.contains(name)) {
      by_id.at(name).is_named = true;
    } else if (std::ranges::any_of(groups, [&name](const ShardAdmin& group) {
                 return group.is_connected() &&
                        group.record().topology.predecessors.supersedes(name);
               })) {
      // Shards that have joined keep only the peer addresses of their predecessors.
      return std::unexpected(
          "cluster " + name +
          " is already superseded, but its ID no longer suffices to confirm that it has stopped "
          "serving. Pass --predecessor with one of its addresses or an .rdb file from its backup, "
          "or stop its nodes and omit --predecessor");
    } else {
      const auto record = read_predecessor(name, groups.front().timeout());
      if (!record) return std::unexpected("--predecessor " + name + ": " + record.error().text);
      add(*record).is_named = true;
    }
  }
  std::vector<PredecessorFacts> all;
  for (const auto& [id, cluster] : by_id) all.push_back(cluster);
  return all;
}

void probe_predecessor(PredecessorFacts& cluster, const std::vector<ShardAdmin>& groups) {
  const std::chrono::milliseconds timeout = groups.front().timeout();
  Topology known = cluster.record.topology;
  std::set<Address> asked;
  for (const ShardAdmin& group : groups) {
    for (const Address& address : group.nodes()) asked.insert(address);
  }
  std::map<std::string, bool> has_leader;  // by shard ID
  for (std::vector<NodeStatus> nodes; !(nodes = query_new_nodes(known, asked, timeout)).empty();) {
    for (const NodeStatus& node : nodes) {
      if (!node.up()) {
        (may_be_running(node) ? cluster.unconfirmed : cluster.unreachable).push_back(node.address);
      } else if (belongs_to(node, known)) {
        bool& answered = has_leader[node.shard_id];
        answered = answered || probe_group(node, timeout, known, cluster);
        if (!answered && node.shard.phase != ShardPhase::kDetached)
          cluster.unconfirmed.push_back(node.address);
      }
    }
  }
}

}  // namespace raftkv::client
