#include "server/session/save_wait.h"

#include "base/text/save_error.h"
#include "server/command/core/persistence.h"
#include "server/replica/replica.h"

namespace raftkv::server {

Result<SaveWait> SaveWait::begin(Replica& replica, RedisDump* dump) {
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
  // If the newest snapshot is up to date, the request takes no new one, but updates LASTSAVE.
  if (status.index >= applied) replica.dataset().request_snapshot();
  replica.dataset().expedite_snapshot(applied);
  SaveWait wait(applied, status.failures);
  wait.dump_ = dump;
  if (dump != nullptr) wait.dump_request_ = dump->request();
  return wait;
}

bool SaveWait::dump_is_over() {
  if (dump_ == nullptr) return true;
  const auto outcome = dump_->outcome(dump_request_);
  if (outcome && !*outcome) outcome_ = kDumpFailedError + outcome->error().text;
  return outcome.has_value();
}

bool SaveWait::over(Replica& replica) {
  if (over_) return true;
  const SnapshotStatus& status = replica.snapshot_status();
  if (status.recorded_index >= wanted_index_) return over_ = dump_is_over();
  // The failure of an older snapshot, which was already running, does not count.
  if (status.failures > failures_ && status.failed_index >= wanted_index_) {
    outcome_ = "ERR the snapshot failed: " + status.error;
    return over_ = true;
  }
  if (status.index < wanted_index_ && !status.in_progress && !status.requested) {
    replica.dataset().request_snapshot();
  }
  return false;
}

}  // namespace raftkv::server
