// Makes clusters the shards of a deployment. Each function checks all that it can before its first
// change, can be repeated after any failure, and returns when the shards serve.
#pragma once

#include <string>
#include <vector>

#include "base/error.h"
#include "client/shards/shard_admin.h"

namespace raftkv::client {

// The value is a sentence for the user. `force` overrides the checks that say so.

// Joins empty clusters with equal shares of the slots, or restored shards with their own slots.
Result<std::string> create_deployment(std::vector<ShardAdmin> clusters, bool force);
// The new shard gets no slot.
Result<std::string> add_shard(DeploymentAdmin& deployment, ShardAdmin cluster, bool force);
// Gives the numbers and slots of lost shards to restored or empty clusters.
Result<std::string> replace_shards(DeploymentAdmin& deployment, std::vector<ShardAdmin> clusters);

}  // namespace raftkv::client
