#include "server/replica/group/shard_peers.h"

#include <algorithm>
#include <utility>

#include "base/wire.h"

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

// The envelope names its receiver, because another node may have the address by now.
void ShardPeers::send(uint32_t shard, const ShardNode& node, std::string_view message) {
  if (!shard_.is_connected()) return;
  const ShardInfo& self = *shard_.topology().find(shard_.number());
  std::string envelope;
  put_text(envelope, shard_.topology().deployment);
  put_varint(envelope, ShardPeer{shard, node.id}.id());
  put_varint(envelope, ShardPeer{shard_.number(), consensus_.id()}.id());
  put_varint(envelope, self.generation);
  put_text(envelope, self.cluster_id);
  envelope += message;
  consensus_.ports().send_to_shard(node, std::move(envelope));
}

std::optional<ShardPeers::Received> ShardPeers::open(std::string_view envelope) const {
  WireReader in(envelope);
  const std::string_view deployment = in.text("deployment");
  const uint64_t to = in.varint("receiver");
  const ShardPeer from = ShardPeer::of(in.varint("sender"));
  const uint64_t generation = in.varint("generation");
  const std::string_view cluster_id = in.text("cluster id");
  if (in.rest().empty() || !shard_.is_connected() || deployment != shard_.topology().deployment ||
      to != ShardPeer{shard_.number(), consensus_.id()}.id() || from.shard == shard_.number()) {
    return std::nullopt;
  }
  const ShardInfo* sender = shard_.topology().find(from.shard);
  const bool listed =
      sender != nullptr && sender->generation == generation && sender->cluster_id == cluster_id;
  return Received{.from = from, .listed = listed, .message = in.rest()};
}

}  // namespace raftkv::server
