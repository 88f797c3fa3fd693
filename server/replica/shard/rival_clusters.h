// Finds another cluster that serves the same slots: the one that this cluster was restored from, or
// one that was restored from it (docs/internals/shard-recovery.md). Main thread only.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "server/replica/group/shard_peers.h"

namespace raftkv::server {

class RivalClusters {
 public:
  RivalClusters(const Consensus& consensus, const ShardState& shard, ShardPeers& peers)
      : consensus_(consensus), shard_(shard), peers_(peers) {}

  // These two are only for a ready leader whose topology is committed.
  void notify_predecessors();
  // Answers gossip or a notice. Returns true if the sender's cluster supersedes this one.
  bool on_message(const ShardPeers::Foreign& foreign);

  // For any other node. If the sender is a successor, answers with the nodes of this cluster.
  void answer_with_nodes(const ShardPeers::Foreign& foreign);

  // The logged predecessors, plus those of their nodes that their messages have since revealed.
  Predecessors predecessors() const;

  // Names the rival shards that were heard within kSilentShardUs. Empty if there are none.
  std::string conflict() const;

 private:
  struct Rival {
    raft::MonotonicUs heard_us = 0;
    std::string name;
  };

  const Consensus& consensus_;
  const ShardState& shard_;
  ShardPeers& peers_;
  Predecessors discovered_;
  std::map<uint32_t, Rival> rivals_;  // by shard number
};

}  // namespace raftkv::server
