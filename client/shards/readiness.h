// Whether the programs that use a cluster would work with a second shard.
#pragma once

#include <string>
#include "base/error.h"
#include "client/shards/shard_admin.h"

namespace raftkv::client {

// Asks each node of `single` what its clients have done since its start or CONFIG RESETSTAT. Unless
// `force`, fails if something would fail once there is a second shard. The value has a line for
// each thing that changes its meaning once slots have moved (docs/operating/shards.md).
Result<std::string> check_programs_ready(ShardAdmin& single, bool force);

}  // namespace raftkv::client
