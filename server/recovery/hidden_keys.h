// A file that outlives its cluster must have only the keys that its shard has served. The others
// are stale, or half copied, and would come back to life.
#pragma once

#include "base/shard/topology.h"
#include "server/replica/state/change_rules.h"
#include "storage/data/databases.h"

namespace raftkv::server {

// Deletes the keys and rules of slots that `record` does not own. Returns the record without its
// import and its trim. Blocks; the undo log must not be recording.
[[nodiscard]] ShardRecord drop_hidden_keys(ShardRecord record, data::Databases& databases,
                                           ChangeRules& rules);

}  // namespace raftkv::server
