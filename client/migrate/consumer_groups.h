// Copies the state of consumer groups at the cutover. The replication stream does not have all of
// it: depending on its version, Redis tells its replicas nothing of a consumer that has claimed no
// entry, of an entry that is read again, or of a group's count of read entries.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <vector>

#include "base/error.h"
#include "client/migrate/migration.h"

namespace raftkv::client {

using KeysByDatabase = std::map<uint32_t, std::vector<std::string>>;

// The streams of the cluster that have consumer groups. This scans all keys.
Result<KeysByDatabase> find_streams_with_groups(Target& target);

// Makes the groups of these streams equal to those of the source, which must take no writes. The
// entries are copied only if the groups can't be changed by commands. `writer` is called if
// something differs, and returns the LiveMigration that may write.
Result<> copy_consumer_groups(Shards& shards, Target& target, const KeysByDatabase& streams,
                              const std::function<Result<LiveMigration*>()>& writer);

}  // namespace raftkv::client
