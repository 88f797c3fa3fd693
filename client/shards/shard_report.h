// What a shard says about itself (RAFT.SHARD STATE; docs/internals/shards.md).
#pragma once

#include <cstdint>
#include <vector>

#include "base/error.h"
#include "base/shard/topology.h"
#include "client/cluster_client.h"

namespace raftkv::client {

struct ShardReport {
  uint32_t number = 0;
  ShardPhase phase = ShardPhase::kSingle;
  ShardRecord record{};  // committed; its number is 0 if the cluster has never joined
  ShardInfo self{};      // its present cluster id and members; grant and revision are 0
  int64_t import_idle_ms = 0;
  int64_t keys = 0;  // with hidden ones
  int64_t used_memory = 0;
  int64_t maxmemory = 0;         // 0: no limit
  bool refuses_imports = false;  // a member has little disk space
  int64_t time_ms = 0;           // the cluster's Unix time
  int64_t cluster_version = 0;
  // Of the node that has answered.
  int64_t cross_slot_calls = 0;
  int64_t plain_clients = 0;  // at its standalone or Sentinel port
  bool requires_password = false;
  bool has_own_password = false;  // from its settings, so other shards do not get it
};

// A linearizable read, which any member answers. Needs the permission for RAFT.SHARD.
Result<ShardReport> read_shard_report(ClusterClient& shard);

// The client addresses of a shard's nodes, the last known leader first.
std::vector<Address> client_addresses(const ShardInfo& shard);

}  // namespace raftkv::client
