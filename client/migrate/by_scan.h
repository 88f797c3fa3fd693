// The tasks of a migration whose source forbids PSYNC: SCAN, and then each key that a keyspace
// notification names. That can miss changes, so the cutover compares all keys again.
#pragma once

#include <deque>

#include "base/error.h"
#include "client/migrate/migration.h"
#include "client/migrate/source/changed_keys.h"

namespace raftkv::client {

// Each public function is the task of a MigrationState. An error is not worth another attempt.
class ScanTasks {
 public:
  ScanTasks(LiveMigration& migration, Shards& shards)
      : migration_(migration), shards_(shards), changes_(shards.size()) {}

  Result<MigrationEvent> copy();
  Result<MigrationEvent> follow();

 private:
  Result<> copy_changes();

  LiveMigration& migration_;
  Shards& shards_;
  std::deque<ChangedKeys> changes_;  // of each shard
  Result<> repaired_;                // tells an error of the cluster from one of the source
};

}  // namespace raftkv::client
