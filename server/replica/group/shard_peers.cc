#include "server/replica/group/shard_peers.h"

#include <algorithm>
#include <utility>

#include "base/wire.h"
#include "server/replica/format/side_message.h"
#include "server/replica/group/shard_envelope.h"

namespace raftkv::server {

const std::vector<Member>& ShardPeers::all() const {
  if (std::exchange(all_revision_, shard_.revision()) == shard_.revision()) return all_;
  all_.clear();
  if (!shard_.shares_state()) return all_;
  for (const auto& [number, shard] : shard_.topology().shards) {
    if (number == shard_.number() || shard.left) continue;
    for (const ShardNode& node : shard.nodes)
      all_.push_back({.id = ShardPeer{number, node.id}.id()});
  }
  std::ranges::sort(all_, {}, &Member::id);
  return all_;
}

void ShardPeers::send(ShardPeer to, std::string_view message) {
  const ShardInfo* shard = shard_.topology().find(to.shard);
  const ShardNode* node = shard != nullptr ? shard->find(to.node) : nullptr;
  if (node != nullptr) send(to.shard, *node, message);
}

void ShardPeers::send(uint32_t shard, const ShardNode& node, std::string_view message) {
  if (shard_.is_connected()) send(shard_.number(), shard_.topology(), shard, node, message);
}

void ShardPeers::send_as(uint32_t number, const Topology& topology, std::string_view message) {
  for (const uint32_t shard : topology.live_shards()) {
    if (shard == number) continue;
    for (const ShardNode& node : topology.find(shard)->nodes)
      send(number, topology, shard, node, message);
  }
}

// The envelope names its receiver, because another node may have the address by now.
void ShardPeers::send(uint32_t number, const Topology& topology, uint32_t shard,
                      const ShardNode& node, std::string_view message) {
  const ShardInfo& self = *topology.find(number);
  std::string envelope;
  put_text(envelope, topology.cluster_id);
  put_varint(envelope, ShardPeer{shard, node.id}.id());
  put_varint(envelope, ShardPeer{number, consensus_.id()}.id());
  put_varint(envelope, self.grant.generation);
  put_varint(envelope, self.grant.token);
  put_text(envelope, self.shard_id);
  envelope += message;
  consensus_.ports().send_to_shard(node, std::move(envelope));
}

std::optional<ShardPeers::Received> ShardPeers::open(std::string_view bytes) const {
  const ShardEnvelope envelope(bytes);
  if (!envelope.is_for({shard_.number(), consensus_.id()}) || !shard_.is_connected() ||
      envelope.cluster_id != shard_.topology().cluster_id) {
    return std::nullopt;
  }
  const ShardInfo* sender = shard_.topology().find(envelope.from.shard);
  const bool listed =
      sender != nullptr && sender->grant == envelope.grant && sender->shard_id == envelope.shard_id;
  return Received{envelope.from, envelope.grant, listed, envelope.message};
}

std::optional<ShardPeers::Foreign> ShardPeers::open_foreign(std::string_view bytes) const {
  const ShardEnvelope envelope(bytes);
  const bool is_gossip = envelope.has(SideMessageType::kTopology);
  if (!is_gossip && !envelope.has(SideMessageType::kRivalNotice)) return std::nullopt;
  WireReader in(envelope.message.substr(1));
  auto topology = Topology::decode(in.text("topology"));
  if (!topology || topology->cluster_id == shard_.topology().cluster_id) return std::nullopt;
  const ShardInfo* sender = topology->find(envelope.from.shard);
  if (sender == nullptr || sender->find(envelope.from.node) == nullptr) return std::nullopt;
  return Foreign{envelope.from, ShardPeer::of(envelope.to).shard, is_gossip, *std::move(topology),
                 in.rest()};
}

std::string_view ShardPeers::probe_token(std::string_view bytes) {
  const ShardEnvelope envelope(bytes);
  return envelope.has(SideMessageType::kProbe) ? envelope.cluster_id : std::string_view();
}

}  // namespace raftkv::server
