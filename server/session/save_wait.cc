#include "server/session/save_wait.h"

#include "base/text/save_error.h"
#include "server/command/core/node_control.h"
#include "server/command/core/persistence.h"
#include "server/replica/replica.h"

namespace raftkv::server {
namespace {

constexpr char kSnapshotFailedError[] = "ERR the snapshot failed: ";

}  // namespace

Result<SaveWait> SaveWait::begin(Replica& replica) {
  const raft::Index applied = replica.state().applied_index();
  if (applied == 0) return std::unexpected(std::string("ERR this node has nothing to save yet"));
  // A node that already refuses writes still saves, because that may be the last chance.
  const SnapshotStatus& status = replica.snapshot_status();
  if (status.index < applied && !status.in_progress &&
      replica.dataset().snapshots().snapshot_would_stop_writes() &&
      !replica.consensus().ports().disk_full()) {
    return std::unexpected(
        "ERR a snapshot could leave too little disk space for writes; add disk space on this node, "
        "or use BGSAVE or 'redis-cli --rdb' to take a snapshot anyway");
  }
  return SaveWait(replica);
}

SaveWait::SaveWait(Replica& replica)
    : wanted_index_(replica.state().applied_index()),
      failures_(replica.snapshot_status().failures) {
  // If the newest snapshot is up to date, the request takes no new one, but updates LASTSAVE.
  if (replica.snapshot_status().index >= wanted_index_) replica.dataset().request_snapshot();
  replica.dataset().expedite_snapshot(wanted_index_);
}

bool SaveWait::over(Replica& replica) {
  if (over_) return true;
  const SnapshotStatus& status = replica.snapshot_status();
  if (status.recorded_index >= wanted_index_) return over_ = true;
  // The failure of an older snapshot, which was already running, does not count.
  if (status.failures > failures_ && status.failed_index >= wanted_index_) {
    outcome_ = kSnapshotFailedError + status.error;
    return over_ = true;
  }
  if (status.index < wanted_index_ && !status.in_progress && !status.requested) {
    replica.dataset().request_snapshot();
  }
  return false;
}

DumpWait::DumpWait(const Replica& replica, RedisDump& dump)
    : dump_(dump), request_(dump.request()), wanted_index_(replica.state().applied_index()) {}

bool DumpWait::over(Replica& replica) {
  const auto outcome = dump_.outcome(request_);
  if (outcome && !*outcome) {
    const bool has_snapshot = replica.snapshot_status().recorded_index >= wanted_index_;
    outcome_ = (has_snapshot ? kDumpFailedError : kSnapshotFailedError) + outcome->error().text;
  }
  return outcome.has_value();
}

ShutdownWait::ShutdownWait(const NodeControl& node)
    : node_(node), failures_(node.failed_shutdowns()) {}

bool ShutdownWait::over(Replica&) {
  return node_.failed_shutdowns() != failures_;
}

}  // namespace raftkv::server
