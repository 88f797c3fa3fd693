// Reads the file of --import_rdb. Both functions block, and log their progress. Their errors name
// the file.
#pragma once

#include <chrono>
#include <cstdint>
#include <memory>
#include <string>

#include "base/error.h"
#include "server/recovery/import_libraries.h"
#include "server/recovery/import_rdb.h"
#include "server/replica/state/change_rules.h"
#include "server/replica/state/shard_state.h"
#include "server/replica/state/shared_settings.h"
#include "server/replica/state/user_table.h"
#include "storage/data/databases.h"

namespace raftkv::server {

// Says when a long step should log its progress again.
class ProgressTimer {
 public:
  bool is_due() {
    if (Clock::now() - logged_ < std::chrono::seconds(2)) return false;
    logged_ = Clock::now();
    return true;
  }

 private:
  using Clock = std::chrono::steady_clock;
  Clock::time_point logged_ = Clock::now();
};

struct Dump {
  data::Databases databases;
  ImportedLibraries libraries{};
  // Only an RDB file that RaftKV has written contains users, replicated settings and rules.
  UserTable users{};
  SharedSettings settings{};
  ChangeRules change_rules{};
  // Of the file of a shard. It is detached: other shards may have taken its slots since, even if
  // the cluster has its old id.
  ShardState shard{};
  // The file's SHA-256 and the cluster version, on which all founders must agree
  // (Identity::import_digest).
  std::string digest{};
};

// Validates the file without storing its keys, so it misses duplicate keys. Returns Dump::digest.
Result<std::string> check_dump(const ImportRdbOptions& options);

Result<std::unique_ptr<Dump>> read_dump(const ImportRdbOptions& options, uint64_t hash_seed);

}  // namespace raftkv::server
