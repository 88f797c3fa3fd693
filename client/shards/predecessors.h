// Finds the clusters that raftkv-cli shards create may supersede, and which of their nodes run.
#pragma once

#include <string>
#include <vector>

#include "base/error.h"
#include "client/shards/core/join_plan.h"
#include "client/shards/shard_admin.h"

namespace raftkv::client {

// Returns the clusters in `names`, the one from which `groups` were restored, and those that an
// earlier run has superseded. A name is an address, an .rdb file, or an ID that `groups` know.
Result<std::vector<PredecessorFacts>> find_predecessors(const std::vector<ShardAdmin>& groups,
                                                        const std::vector<std::string>& names);

// Contacts all nodes of the cluster, including those that only its running shards know. Skips the
// addresses that `groups` have taken over.
void probe_predecessor(PredecessorFacts& cluster, const std::vector<ShardAdmin>& groups);

}  // namespace raftkv::client
