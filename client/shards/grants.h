// Obtains shard numbers from the running shards (docs/internals/shards.md, "Identity"). The shards
// decide; these functions ask them all before the first one changes anything.
#pragma once

#include <chrono>
#include <span>

#include "base/error.h"
#include "client/shards/shard_admin.h"

namespace raftkv::client {

using ShardAdmins = std::span<ShardAdmin* const>;

// The shards wait for 5 s of silence, and hear of each other's observations a moment later.
inline constexpr std::chrono::seconds kSilenceWait{7};

// Fails unless each of `these` and each of `those` can exchange messages over their peer ports now.
// Changes nothing. A leader of a release before 1.2 cannot be tested, and passes.
Result<> check_links(ShardAdmins these, ShardAdmins those);

// Lets `candidates` send their offers, and waits until each of `grantors` would accept the new
// grants in `proposed`. That takes some seconds if a replaced shard has only just stopped. Changes
// nothing.
Result<> verify_grants(const Topology& proposed, ShardAdmins candidates, ShardAdmins grantors);

// Has each of `grantors` commit the new grants, and then refreshes it.
Result<> commit_grants(const Topology& proposed, ShardAdmins candidates, ShardAdmins grantors);

}  // namespace raftkv::client
