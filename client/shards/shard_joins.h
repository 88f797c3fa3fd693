// Makes Raft groups the shards of a cluster: gathers the facts for plan_join(), tests the links,
// and carries out the plan.
#pragma once

#include <string>
#include <vector>

#include "base/address.h"
#include "base/error.h"
#include "client/shards/core/join_plan.h"
#include "client/shards/shard_admin.h"

namespace raftkv::client {

struct JoinRequest {
  JoinOptions options{};
  bool dry_run = false;                     // only checks, and describes what would happen
  std::vector<Address> nodes{};             // of the running cluster; not used by kCreate
  std::vector<std::string> predecessors{};  // the values of --predecessor
};

// Checks all that it can before its first change, and can be repeated after any failure. Returns
// when the groups serve, and the superseded shards that it has reached have stopped serving.
Result<JoinReport> join_shards(std::vector<ShardAdmin> groups, const JoinRequest& request);

}  // namespace raftkv::client
