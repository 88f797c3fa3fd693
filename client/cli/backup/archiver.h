// Fills an archive (storage/archive/archive.h) from a running cluster.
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
  std::chrono::milliseconds patience{5000};  // without `follow`: for how long nodes may fail
  std::chrono::seconds snapshot_time_max{0};
  ExportProgress progress;                       // of a snapshot; called in another thread
  std::function<void(const std::string&)> tell;  // gets what happens, a sentence at a time
};

struct BackupOutcome {
  uint64_t index = 0;  // the archive can restore up to this entry
  uint64_t snapshot_index = 0;
  uint64_t keys = 0;
  uint64_t removed_files = 0;
};

// Without `follow` it adds the entries since the last backup, if a node still has them, and a new
// snapshot. With `follow` it returns only after an error that no retry can cure; the process may be
// killed at any time. The error is a sentence for people.
std::expected<BackupOutcome, std::string> run_backup(const BackupPlan& plan);

}  // namespace raftkv::client
