// Finds another cluster that serves the same slots: the one that this cluster was restored from, or
// one that was restored from it (docs/internals/shard-recovery.md). Main thread only.
#pragma once

#include <cstdint>
#include <map>
#include <string>

#include "server/replica/group/shard_peers.h"

namespace raftkv::server {

class RivalClusters {
 public:
  RivalClusters(const Consensus& consensus, const ShardState& shard, ShardPeers& peers)
      : consensus_(consensus), shard_(shard), peers_(peers) {}

  // Call this in each turn of each node. A JOIN overwrites the addresses of the predecessor.
  void remember_predecessor();

  // These two are only for a ready leader whose topology is committed.
  void notify_predecessor();
  // Answers gossip or a notice. Returns true if the sender's cluster supersedes this one.
  bool on_message(const ShardPeers::Foreign& foreign);

  // Names the rival shards that were heard within kSilentShardUs. Empty if there are none.
  std::string conflict() const;

 private:
  struct Rival {
    raft::MonotonicUs heard_us = 0;
    std::string name;
  };

  std::string notice(const std::string& receiver_cluster_id, bool is_reply) const;

  const Consensus& consensus_;
  const ShardState& shard_;
  ShardPeers& peers_;
  Topology predecessor_;
  raft::MonotonicUs predecessor_seen_us_ = 0;
  std::map<uint32_t, Rival> rivals_;  // by shard number
};

}  // namespace raftkv::server
