// Makes clusters the shards of a deployment. Each function checks all that it can before its first
// change, can be repeated after any failure, and returns when the shards serve.
#pragma once

#include <string>
#include <vector>

#include "base/error.h"
#include "client/shards/shard_admin.h"

namespace raftkv::client {

struct JoinOptions {
  bool force = false;    // overrides the checks that say so
  bool dry_run = false;  // only checks, and describes what would happen
};

// The value of each is a text for the user.

// Joins empty clusters with equal shares of the slots, or restored shards with their own slots.
// Shards that have joined already learn each other's present addresses.
Result<std::string> create_deployment(std::vector<ShardAdmin> clusters, JoinOptions options);
// The new shard gets no slot.
Result<std::string> add_shard(DeploymentAdmin& deployment, ShardAdmin cluster, JoinOptions options);
// Gives the numbers and slots of lost shards to restored or empty clusters.
Result<std::string> replace_shards(DeploymentAdmin& deployment, std::vector<ShardAdmin> clusters,
                                   JoinOptions options);

}  // namespace raftkv::client
