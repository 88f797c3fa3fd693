// Continuous backup: copies the snapshots and the log of a running cluster into an archive
// (storage/archive/archive.h), for point-in-time recovery.
#pragma once

#include <chrono>
#include <cstdint>
#include <expected>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "client/address.h"
#include "client/cli/migrate/export.h"

namespace raftkv::client {

struct BackupPlan {
  std::vector<Address> nodes;
  std::string directory;
  bool follow = false;
  std::chrono::seconds snapshot_every{0};    // only with `follow`
  std::optional<std::chrono::seconds> keep;  // nothing: no file is ever removed
  std::chrono::milliseconds retry_timeout{
      5000};  // without `follow`: how long to retry after errors
  std::chrono::seconds snapshot_time_max{0};
  ExportProgress progress;                         // of a snapshot; called in another thread
  std::function<void(const std::string&)> notify;  // gets progress messages, a sentence at a time
};

struct BackupOutcome {
  uint64_t index = 0;  // the archive can restore up to this entry
  uint64_t snapshot_index = 0;
  uint64_t keys = 0;
  uint64_t removed_files = 0;
};

// Without `follow`, adds the entries since the last backup, if a node still has them, and a new
// snapshot. With `follow`, returns only after a permanent error; the process may be killed at any
// time. The error is a human-readable sentence.
std::expected<BackupOutcome, std::string> run_backup(const BackupPlan& plan);

}  // namespace raftkv::client
