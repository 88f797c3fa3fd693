#include "server/replica/dataset/start_point.h"

#include <algorithm>

#include "server/replica/dataset/recover_log.h"

namespace raftkv::server {
namespace {

bool snapshot_file_exists(const storage::SnapshotStore& snapshots, storage::SnapshotId id) {
  const auto files = snapshots.list();
  return files && std::ranges::contains(*files, id, &storage::SnapshotInfo::id);
}

}  // namespace

Result<StartPoint> find_start_point(storage::LogStore& log, const storage::SnapshotStore& snapshots,
                                    const raft::Options& options, raft::RecoveredState& recovered) {
  StartPoint start;
  if (recovered.snapshot.index == 0) return start;
  for (const raft::SnapshotMeta& meta : log.snapshots()) {
    const storage::SnapshotId id{.term = meta.term, .index = meta.index};
    const bool log_goes_on = recovered.first_index <= meta.index + 1;
    if (!log_goes_on) continue;
    if (auto file = snapshots.open(id); !file) {
      if (!snapshot_file_exists(snapshots, id)) continue;
      // The file exists, but can't be opened. It must not count as lost, or others would have to
      // send its data again.
      return std::unexpected(file.error().text +
                             "; make the file accessible to the user that runs the server, or "
                             "repair the disk, then restart the node");
    }
    if (meta.index != recovered.snapshot.index) {
      start.notice = "the newest snapshot file (index " + std::to_string(recovered.snapshot.index) +
                     ") is missing or damaged; recovering from the snapshot at index " +
                     std::to_string(meta.index) + " and the subsequent log entries";
      recovered.lost_snapshot = recovered.snapshot.index;
    }
    start.snapshot = id;
    recovered.snapshot = meta;
    return start;
  }
  const std::string lost =
      "the log cannot be replayed without a snapshot, but all snapshot files are missing or "
      "damaged";
  RAFTKV_TRY(discard_log_for_repair(log, options, lost, recovered));
  start.notice =
      lost + "; this node cannot become the leader until it has resynced from the other nodes";
  return start;
}

}  // namespace raftkv::server
