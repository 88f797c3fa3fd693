// Continuous backup: copies the snapshots and the log of a running cluster into an archive
// (storage/archive/archive.h), for point-in-time recovery.
#pragma once

#include <cstdint>
#include <string>

#include "base/error.h"
#include "client/backup/backup_plan.h"
#include "client/backup/backup_ports.h"

namespace raftkv::client {

struct BackupOutcome {
  std::string archive;  // its folder in the location
  uint64_t index = 0;   // the archive can restore up to this entry
  uint64_t snapshot_index = 0;
  uint64_t keys = 0;
  uint64_t removed_files = 0;
};

// Without `follow`, adds the entries since the last backup, if a node still has them, and a new
// snapshot. With `follow`, returns only after a permanent error or `stop`; the process may be
// killed at any time. The error is a human-readable sentence.
Result<BackupOutcome> run_backup(const BackupPlan& plan, BackupPorts& ports);

}  // namespace raftkv::client
