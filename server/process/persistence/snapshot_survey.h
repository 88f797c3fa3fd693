// Checks the snapshot files of a running node. These functions block, so they belong on the thread
// pool.
#pragma once

#include <cstdint>
#include <map>
#include <string>

#include "base/error.h"
#include "storage/snapshot/snapshot_store.h"

namespace raftkv::server {

inline constexpr char kDamagedSuffix[] = ".damaged";

// Verifies the checksum of the snapshot at `path`. If it is wrong, renames the file to *.damaged,
// so that it counts as deleted from then on, and fails with kCorruption.
Result<> verify_or_set_aside(const std::string& path);

using SnapshotSizes = std::map<storage::SnapshotId, uint64_t>;  // in bytes

struct SnapshotSurvey {
  SnapshotSizes sizes;
  std::string damaged;  // the name of a file that was set aside; empty if there is none
  uint64_t receivable_bytes = UINT64_MAX;  // the largest snapshot that the disk has room for
};

// Lists `directory`, which may be missing. Sets aside files that were truncated, which it
// recognizes by the sizes in `before`.
Result<SnapshotSurvey> survey_snapshots(const std::string& directory, const SnapshotSizes& before);

}  // namespace raftkv::server
