#include "server/command/cluster/cluster_view.h"

#include <fmt/format.h>

#include <algorithm>
#include <ranges>

#include "server/command/core/local_text.h"
#include "server/stats/shard_status.h"

namespace raftkv::server {
namespace {

const raft::PeerStatus* find_peer(const raft::Status& status, uint64_t id) {
  const auto found = std::ranges::find(status.peers, id, &raft::PeerStatus::id);
  return found == status.peers.end() ? nullptr : &*found;
}

NodeHealth reported_health(const ShardLink* link, uint64_t id) {
  if (link == nullptr) return NodeHealth::kOnline;
  if (link->is_silent()) return NodeHealth::kUnknown;
  if (!link->summary) return NodeHealth::kOnline;
  const auto found = link->summary->unavailable.find(id);
  return found == link->summary->unavailable.end() ? NodeHealth::kOnline : found->second;
}

ClusterViewNode view_member(const Member& member, const Host& host, const raft::Status& status,
                            const ClientState& client, const ShardLink* own = nullptr) {
  ClusterViewNode node;
  node.id = member.id;
  node.name = cluster_node_name(host.cluster.shard_id(), member.id);
  node.host = member.client_host;
  node.port = member.client_port;
  node.peer_port = member.peer_port;
  node.leader = member.id == status.leader;
  node.self = member.id == host.cluster.self_id();
  if (node.self && is_wildcard_host(node.host)) {
    node.host = split_address(client.local_address).host;
  }
  // A report of an earlier leader may call the present one failed.
  if (status.leader != 0 && !node.leader) node.health = reported_health(own, member.id);
  if (node.self) {
    node.offset = host.dataset.applied_index();
  } else if (const raft::PeerStatus* peer = find_peer(status, member.id)) {
    if (!peer->active) node.health = NodeHealth::kFailed;
    node.offset = peer->match;
    const uint64_t wall_us = host.node.wall_us();
    node.last_reply_wall_ms = (wall_us - std::min(wall_us, peer->silent_us)) / 1000;
  } else if (node.leader) {
    node.offset = status.commit;
  }
  return node;
}

// Makes up a Member for this node while it waits to be added, and so has an empty membership.
Member self_as_member(const ClusterState& cluster, const ClientState& client) {
  const std::optional<int64_t> port = parse_integer(split_address(client.local_address).port);
  return {.id = cluster.self_id(), .client_port = static_cast<uint16_t>(port.value_or(0))};
}

// Moves the node to show as master to the front: the leader or, without one, this node, which is at
// least up and will redirect its clients later. If this node was removed, the first member stays.
void put_master_first(std::vector<ClusterViewNode>& nodes) {
  auto master = std::ranges::find_if(nodes, &ClusterViewNode::leader);
  if (master == nodes.end()) master = std::ranges::find_if(nodes, &ClusterViewNode::self);
  if (master != nodes.end()) std::rotate(nodes.begin(), master, master + 1);
  nodes.front().master = true;
}

ClusterView view_other_shard(const ShardInfo& shard, const SlotSet& slots, const ShardLink* link) {
  ClusterView view;
  view.slots = slots;
  view.term = shard.term;
  view.has_leader = link == nullptr || !link->is_silent();
  for (const ShardNode& listed : shard.nodes) {
    ClusterViewNode& node = view.nodes.emplace_back();
    node.id = listed.id;
    node.name = cluster_node_name(shard.shard_id, listed.id);
    node.host = listed.client_host;
    node.port = listed.client_port;
    node.peer_port = listed.peer_port;
    node.leader = listed.id == shard.leader;
    if (!node.leader || !view.has_leader) node.health = reported_health(link, listed.id);
  }
  put_master_first(view.nodes);
  return view;
}

// Clients read from each replica in CLUSTER SLOTS. One of a silent shard may be its new leader.
bool is_listed_in_slots(const ClusterViewNode& node) {
  return node.master || node.health == NodeHealth::kOnline || node.health == NodeHealth::kUnknown;
}

void reply_slot_owner(const ClusterViewNode& node, resp::ReplyWriter& reply) {
  reply.array(4);
  reply.bulk(node.host);
  reply.integer(node.port);
  reply.bulk(node.name);
  reply.map(0);  // CLUSTER SLOTS's map of further endpoints is empty
}

void reply_shard_node(const ClusterViewNode& node, resp::ReplyWriter& reply) {
  reply.map(7);
  reply.bulk("id");
  reply.bulk(node.name);
  reply.bulk("port");
  reply.integer(node.port);
  reply.bulk("ip");
  reply.bulk(node.host);
  reply.bulk("endpoint");
  reply.bulk(node.host);
  reply.bulk("role");
  reply.bulk(node.master ? "master" : "replica");
  reply.bulk("replication-offset");
  reply.integer(static_cast<int64_t>(node.offset));
  reply.bulk("health");
  reply.bulk(!node.is_reachable()                  ? "fail"
             : node.health == NodeHealth::kLoading ? "loading"
                                                   : "online");
}

std::string node_flags(const ClusterViewNode& node) {
  std::string flags = node.self ? "myself," : "";
  flags += node.master ? "master" : "slave";
  if (node.health == NodeHealth::kFailed) flags += ",fail";
  if (node.health == NodeHealth::kUnknown) flags += ",fail?";
  return flags;
}

}  // namespace

std::optional<Address> shown_master(const Host& host, const ClientState& client) {
  if (!client.shown_master_host.empty())
    return Address{client.shown_master_host, client.shown_master_port};
  if (host.cluster.raft_status().role == raft::Role::kLeader) return std::nullopt;
  const ClusterView view = view_cluster(host, client);
  return view.has_leader ? Address{view.leader()->host, view.leader()->port} : Address{};
}

ClusterView view_cluster(const Host& host, const ClientState& client) {
  const raft::Status status = host.cluster.raft_status();
  const MembershipState self = host.cluster.membership().self;
  ClusterView view;
  view.term = status.term;
  view.commit = status.commit;
  // The first link is that of this shard.
  const std::span<const ShardLink> links = host.cluster.shard_links();
  const ShardLink* own = links.empty() || links.front().is_silent() ? nullptr : &links.front();
  for (const Member& member : host.cluster.members()) {
    view.nodes.push_back(view_member(member, host, status, client, own));
  }
  if (view.nodes.empty()) {
    view.nodes.push_back(view_member(self_as_member(host.cluster, client), host, status, client));
  }
  put_master_first(view.nodes);
  // A node outside of the membership reports no leader, because the leader would not answer it.
  view.has_leader = view.nodes.front().leader && self != MembershipState::kWaiting &&
                    self != MembershipState::kRemoved;
  return view;
}

std::vector<ClusterView> view_shards(const Host& host, const ClientState& client) {
  const ShardStatus status = host.dataset.shard();
  ClusterView own = view_cluster(host, client);
  if (status.phase == ShardPhase::kWaiting || status.phase == ShardPhase::kDetached) return {own};
  own.slots = status.record.owned();
  if (status.phase == ShardPhase::kSingle) return {own};
  std::vector<ClusterView> shards;
  const Topology& topology = status.record.topology;
  for (const auto& [number, shard] : topology.shards) {
    if (number == status.number) {
      shards.push_back(own);
    } else if (!shard.left) {
      shards.push_back(view_other_shard(shard, topology.slots.slots_of(number),
                                        link_to(number, host.cluster.shard_links())));
    }
  }
  // The highest epoch would not do: it stays the same when slots with a lower one move.
  uint64_t version = 0;
  for (const auto& [slots, owner] : topology.slots.ranges())
    version += owner.epoch * (slots.last - slots.first + 1U);
  for (ClusterView& view : shards) view.slot_map_version = version;
  return shards;
}

std::string client_address(const ClusterViewNode& node) {
  return fmt::format("{}:{}", node.host, node.port);
}

void reply_slots(std::span<const ClusterView> shards, resp::ReplyWriter& reply) {
  std::vector<std::pair<SlotRange, const ClusterView*>> ranges;
  for (const ClusterView& view : shards) {
    for (const SlotRange& range : view.slots.ranges()) ranges.emplace_back(range, &view);
  }
  std::ranges::sort(ranges, {}, [](const auto& one) { return one.first.first; });
  reply.array(ranges.size());
  for (const auto& [range, view] : ranges) {
    auto listed = view->nodes | std::views::filter(is_listed_in_slots);
    reply.array(2 + static_cast<size_t>(std::ranges::distance(listed)));
    reply.integer(range.first);
    reply.integer(range.last);
    for (const ClusterViewNode& node : listed) reply_slot_owner(node, reply);
  }
}

void reply_shards(std::span<const ClusterView> shards, resp::ReplyWriter& reply) {
  reply.array(shards.size());
  for (const ClusterView& view : shards) {
    const std::vector<SlotRange> ranges = view.slots.ranges();
    reply.map(2);
    reply.bulk("slots");
    reply.array(2 * ranges.size());
    for (const SlotRange& range : ranges) {
      reply.integer(range.first);
      reply.integer(range.last);
    }
    reply.bulk("nodes");
    reply.array(view.nodes.size());
    for (const ClusterViewNode& node : view.nodes) reply_shard_node(node, reply);
  }
}

std::string node_text(const ClusterView& view, const ClusterViewNode& node) {
  const std::string_view master = view.nodes.front().name;
  std::string text = fmt::format("{} {}@{} {} {} 0 {} {} {}", node.name, client_address(node),
                                 node.peer_port, node_flags(node), node.master ? "-" : master,
                                 node.self ? 0 : node.last_reply_wall_ms, view.epoch(),
                                 node.is_reachable() ? "connected" : "disconnected");
  if (node.master && !view.slots.empty()) text += ' ' + view.slots.text(' ');
  return text;
}

std::string nodes_text(std::span<const ClusterView> shards) {
  std::string text;
  for (const ClusterView& view : shards) {
    for (const ClusterViewNode& node : view.nodes) text += node_text(view, node) + '\n';
  }
  return text;
}

std::string cluster_info_text(const ClusterView& own, std::span<const ClusterView> shards,
                              bool serves) {
  size_t slots = 0;
  size_t failed = 0;
  size_t nodes = 0;
  size_t size = 0;
  for (const ClusterView& view : shards) {
    slots += view.slots.size();
    if (!view.has_leader) failed += view.slots.size();
    nodes += view.nodes.size();
    if (!view.slots.empty()) ++size;
  }
  return fmt::format(
      "cluster_state:{}\r\n"
      "cluster_slots_assigned:{}\r\n"
      "cluster_slots_ok:{}\r\n"
      "cluster_slots_pfail:0\r\n"
      "cluster_slots_fail:{}\r\n"
      "cluster_known_nodes:{}\r\n"
      "cluster_size:{}\r\n"
      "cluster_current_epoch:{}\r\n"
      "cluster_my_epoch:{}\r\n",
      own.has_leader && serves ? "ok" : "fail", slots, slots - failed, failed, nodes, size,
      std::ranges::max(shards, {}, &ClusterView::epoch).epoch(),
      own.term + shards.front().slot_map_version);
}

}  // namespace raftkv::server
