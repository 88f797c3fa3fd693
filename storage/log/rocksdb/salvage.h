// For a damaged log that no other node can repair: makes a new log of all that can still be read.
#pragma once

#include <limits>
#include <string>
#include <vector>

#include "base/error.h"
#include "raft/types.h"
#include "storage/log/rocksdb/log_survey.h"

namespace raftkv::storage {

// Entries of a database that no process has open.
struct LogPart {
  std::string path;
  raft::Index first = 1;
  raft::Index last = std::numeric_limits<raft::Index>::max() - 1;  // or the last one that exists
};

struct SalvageResult {
  // The ranges of lost entries. The new log has no-ops in their place, except at its end.
  std::vector<LostEntries> lost;
  // Not 0: the last entry that was found. It is not known whether there were more.
  raft::Index uncertain_last_index = 0;
};

// Makes a log in `into`, which must not exist yet. It has all intact entries of `parts` after the
// snapshot `base` (index 0: none). The parts are in ascending order, and are not changed. Fails
// with kCorruption if a part was compacted beyond `base` and the parts before it. The error is one
// line.
Result<SalvageResult> salvage_log(const std::vector<LogPart>& parts, const raft::SnapshotMeta& base,
                                  const std::string& into);

// Where to make a log that will replace the one at `path`.
std::string salvaged_path(const std::string& path);
// Moves the log at salvaged_path() to `path`. The old log, which no process may have open, is
// renamed to `old_path`.
Result<> adopt_salvaged(const std::string& path, const std::string& old_path);

}  // namespace raftkv::storage
