// Obtains shard numbers from the running shards (docs/internals/shards.md, "Identity"). The shards
// decide; these functions ask them all before the first one changes anything.
#pragma once

#include <cstdint>
#include <span>

#include "base/error.h"
#include "client/shards/shard_admin.h"

namespace raftkv::client {

using ShardAdmins = std::span<ShardAdmin* const>;

// Lists `group` under `number`, with a new grant.
void list_with_new_grant(Topology& topology, uint32_t number, const ShardInfo& group);

// Lets `candidates` send their offers, and waits until each of `grantors` would accept the new
// grants in `proposed`. That takes some seconds if a replaced shard has only just stopped. Changes
// nothing.
Result<> verify_grants(const Topology& proposed, ShardAdmins candidates, ShardAdmins grantors);

// Has each of `grantors` commit the new grants, and then refreshes it.
Result<> commit_grants(const Topology& proposed, ShardAdmins candidates, ShardAdmins grantors);

}  // namespace raftkv::client
