// Runs an archiver for each shard. All write to one location, where each shard has a directory.
#pragma once

#include <cstdint>
#include <map>
#include <string>

#include "base/error.h"
#include "client/admin/cluster_probe.h"
#include "client/backup/archiver.h"

namespace raftkv::client {

// By the number of the shard.
using ShardBackups = std::map<uint32_t, Result<BackupOutcome>>;

// `only`: the one shard to archive; 0: all. A shard is archived again if it has gained slots
// meanwhile, so that the archives together have each slot.
Result<ShardBackups> back_up_shards(const BackupPlan& plan, int64_t only);

// For a plan with `follow`. Notices shards that are added, replaced or removed. A shard whose
// archiver fails is tried again while the others go on. Returns the error when all have failed.
std::string follow_shards(const BackupPlan& plan, int64_t only);

// Fails if a restore of all shards would not use the archive of the group at the shard's
// addresses.
Result<> check_stands_for_shard(const ProbedShard& shard);

}  // namespace raftkv::client
