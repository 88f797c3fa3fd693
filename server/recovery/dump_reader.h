// Reads the file of --import_rdb, or one of Redis. The functions block, and log their progress.
// Their errors name the file.
#pragma once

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

  // Reading fails with `too_large` once the keys take more memory than `bytes_max`.
  uint64_t bytes_max = UINT64_MAX;
  Error too_large{};
  // For a check: the keys are dropped, but still counted, whenever they take more than this.
  uint64_t kept_bytes_max = UINT64_MAX;
  uint64_t dropped_bytes = 0;

  // Applies those limits. Call this after each change of the keys.
  Result<> limit_memory();
};

// Checks the file's structure and checksum, and that RaftKV supports its data. Only read_dump()
// finds duplicate keys, or invalid elements under a correct checksum. Returns Dump::digest.
Result<std::string> check_dump(const ImportRdbOptions& options);
// Like check_dump(), but also decodes each value. Use it before the file replaces existing data.
Result<> check_dump_values(const ImportRdbOptions& options);

Result<std::unique_ptr<Dump>> read_dump(const ImportRdbOptions& options, uint64_t hash_seed);

// Adds the content of Redis's own file to `dump`. Returns the size of the RDB data in bytes.
Result<uint64_t> read_redis_rdb(const ImportRdbOptions& options, bool is_preamble, Dump& dump);

// Fails if the file belongs to another shard than this node.
Result<> check_shard_of(const Dump& dump, const ImportRdbOptions& options);

}  // namespace raftkv::server
