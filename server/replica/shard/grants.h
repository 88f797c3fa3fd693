// Decides whether this shard gives a shard's number to another Raft group
// (docs/internals/shards.md, "Identity"; tests/model/identity.pml is the model). Main thread only.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <string>
#include <string_view>

#include "server/replica/shard/gossip.h"

namespace raftkv::server {

class Grants {
 public:
  Grants(const StateMachine& state, ShardPeers& peers, const Gossip& gossip)
      : state_(state), shard_(state.shard()), peers_(peers), gossip_(gossip) {}

  // At the Raft group that wants the number: sends its entry in `topology` to the other shards,
  // which proves that it knows their secret and reaches them. Returns the client's error, or "".
  std::string offer(uint32_t number, const Topology& topology);
  // Takes the message after its type.
  void on_offer(const ShardPeers::Received& received, std::string_view bytes);

  // Tests the link to another Raft group, whether or not either has joined. `topology` lists both,
  // and its cluster ID is a random token. Sends the token, and returns "" if it has also arrived
  // from the other group; else the client's error.
  std::string probe(uint32_t number, const Topology& topology);
  void on_probe(std::string_view token);

  // Empty if the leader may execute RAFT.SHARD GRANT with `proposed`; else the error.
  std::string obstacle(const Topology& proposed) const;
  // True if a GRANT needs a login that shard 1 has confirmed. It does not if it changes nothing, or
  // if it replaces shard 1 itself and needs an offer for each change.
  bool needs_confirmed_login(const Topology& proposed) const;

 private:
  struct Offer {
    ShardInfo group;
    uint64_t cluster_version = 0;
    uint64_t databases = 0;
  };

  std::string obstacle(uint32_t number, const ShardInfo& group) const;
  std::string incompatibility(uint32_t number, const Offer& offer) const;

  const StateMachine& state_;
  const ShardState& shard_;
  ShardPeers& peers_;
  const Gossip& gossip_;
  std::map<uint32_t, Offer> offers_;  // the last one for each number
  std::deque<std::string> probes_;    // the last tokens that have arrived
};

}  // namespace raftkv::server
