// What backup --keep may remove from the archive of one shard.
#pragma once

#include <cstdint>
#include <string>

#include "base/error.h"
#include "client/backup/backup_plan.h"

namespace raftkv::client {

// The old files of an archive may have the only copy of slots that have moved to another shard. So
// this fails unless each other shard is known to have a backup from after it got its slots.
Result<> check_may_remove_old_files(const BackupPlan& plan, const std::string& shard_id);

struct RemovalPreview {
  uint64_t files = 0;
  // Unix times of the oldest snapshot, now and afterwards. 0 if no file would be removed.
  int64_t begins_ms = 0;
  int64_t would_begin_ms = 0;
  std::string obstacle{};  // the error of check_may_remove_old_files(); a backup may end it
};

// What a backup with `plan` would remove now, if the archive's files are intact. Changes nothing.
Result<RemovalPreview> preview_removal(const BackupPlan& plan);

}  // namespace raftkv::client
