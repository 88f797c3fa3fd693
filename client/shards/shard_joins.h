// Makes Raft groups the shards of a cluster. Each function checks all that it can before its first
// change, can be repeated after any failure, and returns when the shards serve.
#pragma once

#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "client/shards/shard_admin.h"

namespace raftkv::client {

struct JoinOptions {
  bool force = false;    // overrides the checks that say so
  bool dry_run = false;  // only checks, and describes what would happen
  // The rest is for create_cluster().
  bool supersede = false;  // stops the predecessors
  // Other predecessors than the cluster from which the shards were restored.
  std::vector<ShardRecord> predecessors{};
  bool forget_predecessors = false;  // drops those that the shards know already
};

// What some slots of a restored shard or a replacement are left with.
struct SlotFate {
  uint32_t shard = 0;
  SlotSet slots{};
  std::string_view data{};  // "none", "partial", or "earlier": a state of the past
  int64_t unix_ms = 0;      // of that state; 0: not known
};

struct JoinReport {
  std::string text{};  // for the user; it describes the fates, too
  std::vector<SlotFate> fates{};
  // By shard: slots that now belong to another shard, so that joining deletes their keys.
  std::map<uint32_t, SlotSet> deleted{};
};

// Joins empty groups with equal shares of the slots, or restored shards with their own slots.
// Shards that have joined already learn each other's present addresses.
Result<JoinReport> create_cluster(std::vector<ShardAdmin> groups, const JoinOptions& options);
// The new shard gets no slot.
Result<JoinReport> add_shard(ClusterAdmin& cluster, ShardAdmin group, const JoinOptions& options);
// Gives the numbers and slots of lost shards to restored or empty groups.
Result<JoinReport> replace_shards(ClusterAdmin& cluster, std::vector<ShardAdmin> groups,
                                  const JoinOptions& options);

}  // namespace raftkv::client
