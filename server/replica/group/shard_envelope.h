// A received message from another shard, as ShardPeers::send() has encoded it.
#pragma once

#include <cstdint>
#include <string_view>

#include "base/wire.h"
#include "server/replica/format/side_message.h"
#include "server/replica/group/shard_peers.h"

namespace raftkv::server {

// Its views point into the bytes.
struct ShardEnvelope {
  explicit ShardEnvelope(std::string_view bytes) {
    WireReader in(bytes);
    cluster_id = in.text("cluster ID");
    to = in.varint("receiver");
    from = ShardPeer::of(in.varint("sender"));
    grant = {in.varint("generation"), in.varint("token")};
    shard_id = in.text("shard ID");
    message = in.rest();
  }
  bool has(SideMessageType type) const { return message.starts_with(static_cast<char>(type)); }
  // False if the envelope is damaged.
  bool is_for(ShardPeer node) const {
    return !message.empty() && to == node.id() && from.shard != node.shard && from.shard != 0 &&
           from.shard <= kShardsMax;
  }
  // A notice for a predecessor names no receiver.
  bool is_misdirected(ShardPeer receiver) const { return to != 0 && to != receiver.id(); }

  std::string_view cluster_id;
  uint64_t to = 0;
  ShardPeer from;
  ShardGrant grant;
  std::string_view shard_id;
  std::string_view message;
};

}  // namespace raftkv::server
