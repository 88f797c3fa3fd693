// The nodes of the other shards, and the envelope of the messages to them. Such a message may be
// lost or late, but is never repeated. Main thread only.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "server/replica/core/consensus.h"
#include "server/replica/state/shard_state.h"
#include "server/stats/member.h"

namespace raftkv::server {

// A node of any shard.
struct ShardPeer {
  uint32_t shard = 0;
  uint64_t node = 0;

  // Both in one number, for the bus.
  uint64_t id() const { return uint64_t{shard} << kNodeBits | node; }
  static ShardPeer of(uint64_t id) {
    return {static_cast<uint32_t>(id >> kNodeBits), id & ((uint64_t{1} << kNodeBits) - 1)};
  }
  static constexpr unsigned kNodeBits = 56;
};

class ShardPeers {
 public:
  ShardPeers(Consensus& consensus, const ShardState& shard)
      : consensus_(consensus), shard_(shard) {}

  // The nodes of the other shards that have not left. Only their ids are set: ShardPeer::id().
  const std::vector<Member>& all() const;

  // `message` begins with its SideMessageType. It is dropped if the topology lacks the node.
  void send(ShardPeer to, std::string_view message);
  void send(uint32_t shard, const ShardNode& node, std::string_view message);
  // Sends `message` to all nodes of the other shards of `topology`, as the group that it lists
  // under `number`. This shard need not have joined.
  void send_as(uint32_t number, const Topology& topology, std::string_view message);
  // Likewise, but to one node, which `topology` need not list.
  void send(uint32_t number, const Topology& topology, uint32_t shard, const ShardNode& node,
            std::string_view message);

  struct Received {
    ShardPeer from;
    ShardGrant grant;
    // False if the topology has another Raft group under the sender's number, or none. One of the
    // two sides is behind then.
    bool listed = false;
    std::string_view message;  // not empty; points into the envelope
  };
  // Nothing if the envelope is damaged, or not for this node of this cluster.
  std::optional<Received> open(std::string_view bytes) const;

  // Gossip or a kRivalNotice from another cluster that has the same secret.
  struct Foreign {
    ShardPeer from;
    uint32_t to_shard = 0;  // that the sender expects at this address
    bool is_gossip = false;
    Topology topology;      // lists `from`
    std::string_view rest;  // of the message; points into the envelope
  };
  std::optional<Foreign> open_foreign(std::string_view bytes) const;
  // The token of a kProbe, which takes the place of the cluster ID. Empty for other messages.
  static std::string_view probe_token(std::string_view bytes);

 private:
  Consensus& consensus_;
  const ShardState& shard_;
  mutable std::vector<Member> all_;
  mutable uint64_t all_revision_ = 0;  // ShardState::revision()
};

}  // namespace raftkv::server
