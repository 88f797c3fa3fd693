// Finds the snapshot from which a node starts.
#pragma once

#include <string>

#include "base/error.h"
#include "raft/node.h"
#include "storage/log/log_store.h"
#include "storage/snapshot/snapshot_store.h"

namespace raftkv::server {

struct StartPoint {
  storage::SnapshotId snapshot;  // index 0: an empty dataset
  std::string notice;            // a problem that the operator should know of; else empty
};

// Finds the newest snapshot in the metadata of `log` whose file exists, and which the log
// continues. `recovered` is the result of recovering `log`. It is changed to begin with this
// snapshot, and to name a newer one that is lost. If there is no such snapshot, the log is useless
// and is discarded, and `recovered` says that the others have to repair this node. The error is one
// line for the operator.
Result<StartPoint> find_start_point(storage::LogStore& log, const storage::SnapshotStore& snapshots,
                                    const raft::Options& options, raft::RecoveredState& recovered);

}  // namespace raftkv::server
