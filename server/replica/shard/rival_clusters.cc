#include "server/replica/shard/rival_clusters.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>

#include "base/address.h"
#include "base/wire.h"
#include "server/replica/format/side_message.h"
#include "server/stats/shard_link.h"

namespace raftkv::server {
namespace {

// `in_reply_to`: a cluster ID, or empty.
std::string rival_notice(const Topology& topology, std::string_view in_reply_to) {
  std::string message(1, static_cast<char>(SideMessageType::kRivalNotice));
  put_text(message, topology.encode());
  put_text(message, in_reply_to);
  return message;
}

}  // namespace

Predecessors RivalClusters::predecessors() const {
  Predecessors all = shard_.topology().predecessors;
  for (const Predecessors::Node& node : discovered_.nodes) {
    if (all.contains(node.cluster_id))
      all.merge({all.generation, {{node.cluster_id, node.peer, all.supersedes(node.cluster_id)}}});
  }
  return all;
}

void RivalClusters::notify_predecessors() {
  std::set<Address> skipped;
  for (const uint32_t number : shard_.topology().live_shards()) {
    for (const ShardNode& node : shard_.topology().find(number)->nodes)
      skipped.insert({node.peer_host, node.peer_port});
  }
  std::string message;
  for (const auto& [cluster_id, peer, superseded] : shard_.topology().predecessors.nodes) {
    if (!skipped.insert(peer).second) continue;
    if (message.empty()) message = rival_notice(shard_.topology(), "");
    peers_.send(0, {.peer_host = peer.host, .peer_port = peer.port}, message);
  }
}

bool RivalClusters::on_message(const ShardPeers::Foreign& foreign) {
  const std::string& own_id = shard_.topology().cluster_id;
  const Topology& theirs = foreign.topology;
  const auto [number, id] = foreign.from;
  const ShardNode& node = *theirs.find(number)->find(id);
  WireReader in(foreign.rest);
  const Predecessors& ours = shard_.topology().predecessors;
  const std::string_view in_reply_to = foreign.is_gossip ? "" : in.text("cluster ID");
  // An unrelated cluster may have a predecessor's addresses by now. One that was restored from the
  // same predecessor is a rival.
  const bool is_related = std::ranges::any_of(theirs.predecessors.nodes, [&](const auto& one) {
    return one.cluster_id == own_id || ours.contains(one.cluster_id);
  });
  if (!foreign.is_gossip && in_reply_to != own_id && !is_related) return false;
  if (in_reply_to.empty())
    peers_.send(number, node, rival_notice(shard_.topology(), theirs.cluster_id));
  // The predecessor may have gained shards or nodes after the backup.
  if (ours.contains(theirs.cluster_id)) discovered_.add(theirs, false);
  if (!theirs.slots.slots_of(number).empty()) {
    rivals_[number] = {consensus_.monotonic_us(),
                       fmt::format("shard {} of cluster {:.8} at {}", number, theirs.cluster_id,
                                   Address{node.client_host, node.client_port}.to_string())};
  }
  return theirs.predecessors.supersedes(own_id);
}

// The successor has no other way to find a shard that is newer than its backup. This shard may have
// no leader, or may have stopped serving after an answer that was lost.
void RivalClusters::answer_with_nodes(const ShardPeers::Foreign& foreign) {
  const Topology& theirs = foreign.topology;
  const std::string& own_id = shard_.topology().cluster_id;
  if (own_id.empty() || !theirs.predecessors.contains(own_id)) return;
  // This topology may be outdated, so it must neither claim slots nor supersede a cluster.
  const Topology nodes{.cluster_id = own_id, .shards = shard_.topology().shards};
  const auto [number, id] = foreign.from;
  peers_.send(shard_.number(), nodes, number, *theirs.find(number)->find(id),
              rival_notice(nodes, theirs.cluster_id));
}

std::string RivalClusters::conflict() const {
  std::string names;
  for (const auto& [number, rival] : rivals_) {
    if (consensus_.monotonic_us() - rival.heard_us < kSilentShardUs)
      names += (names.empty() ? "" : ", ") + rival.name;
  }
  return names.empty() ? "" : "Another cluster is serving the same slots: " + names + ".";
}

}  // namespace raftkv::server
