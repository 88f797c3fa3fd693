// Whether the programs that use a cluster would work with a second shard.
#pragma once

#include <optional>
#include <string>

#include "base/error.h"
#include "client/shards/shard_admin.h"

namespace raftkv::client {

struct Readiness {
  std::string warnings{};  // a line for each thing that changes its meaning once slots have moved
  std::optional<JoinRisk> risk{};  // if something would fail; its advice repeats the warnings
};

// Asks each node of `single` what its clients have done since its start or CONFIG RESETSTAT.
Result<Readiness> assess_readiness(ShardAdmin& single);

}  // namespace raftkv::client
