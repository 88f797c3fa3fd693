#include "server/process/node_storage.h"

#include <fmt/format.h>
#include <glog/logging.h>
#include <sysexits.h>

#include <filesystem>
#include <functional>
#include <mutex>
#include <vector>

#include "server/command/info/info.h"
#include "server/process/restart_process.h"
#include "server/process/startup/disk_budget.h"
#include "server/replica/dataset/recover_log.h"
#include "server/settings/machine_memory.h"
#include "server/settings/stagger.h"
#include "storage/log/rocksdb/directory_log.h"

namespace raftkv::server {

NodeStorage::NodeStorage(Config& config, uv_loop_t* loop, PeerLoop& peer_loop,
                         const ReplicaSlot& replica, DataDirectory& directory,
                         EventReporter& events)
    : config_(config),
      peer_loop_(peer_loop),
      replica_(replica),
      directory_(directory),
      events_(events),
      snapshots_(loop, *load_meter_) {}

void NodeStorage::add_peer_callbacks(PeerOptions& options) {
  options.snapshots.offered = [this](uint64_t from, const SnapshotOffer& offer) {
    if (!directory_.identity().import_pending) return snapshots_.offered(from, offer);
    return decltype(snapshots_.offered(from, offer))(std::unexpect, "not ready yet");
  };
  options.snapshots.received = std::bind_front(&SnapshotService::received, &snapshots_);
}

Result<raft::RecoveredState> NodeStorage::recover() {
  RAFTKV_TRY(directory_.open());
  raft::RecoveredState recovered;
  RAFTKV_TRY(open_log(recovered));
  RAFTKV_TRY(open_crash_marker(recovered));
  return recovered;
}

Result<> NodeStorage::open_log(raft::RecoveredState& recovered) {
  storage::RocksLogOptions log = log_options_for_machine();
  log.first_flush_bytes = per_node_offset(config_.node_id, log.memtable_bytes);
  log.progress = std::bind_front(&LoadMeter::report, load_meter_, "checking the log");
  RAFTKV_TRY(check_room_for_new_log(config_.data_dir, /*data_bytes=*/0));
  auto store = RAFTKV_TRY(storage::open_log(config_.data_dir, log));
  store_ = std::move(store);
  const raft::Options& node = config_.replica.raft;
  auto recovery = RAFTKV_TRY(recover_log(*store_, node));
  if (!recovery.notice.empty()) events_.report(Severity::kError, "disk", recovery.notice);
  recovered = std::move(recovery.state);
  RAFTKV_TRY(directory_.check_members_are_stored(recovered));
  auto differences = RAFTKV_TRY(discard_diverged_data(config_.data_dir, *store_, node, recovered));
  differences_ = std::move(differences);
  const auto opened = RAFTKV_TRY(snapshots_.open(config_.data_dir, *store_, node, recovered));
  if (!opened.empty()) events_.report(Severity::kError, "disk", opened);
  LOG(INFO) << "data directory " << config_.data_dir << ": term " << recovered.hard_state.term
            << ", last index " << recovered.last_index << ", commit index at least "
            << recovered.hard_state.commit;
  return {};
}

Result<> NodeStorage::open_crash_marker(const raft::RecoveredState& recovered) {
  auto record = RAFTKV_TRY(CrashMarker::open(config_.data_dir));
  crash_marker_.emplace(std::move(record));
  config_.replica.progress = crash_marker_->progress();
  if (const auto& crash = crash_marker_->crash()) {
    events_.report(Severity::kWarning, "process", describe(*crash, *store_, recovered));
  }
  const std::vector<CommandPosition> named = config_.replica.skip_commands;
  std::erase_if(config_.replica.skip_commands, [&](const CommandPosition& wanted) {
    std::string notice;
    const auto skipped = command_to_skip(wanted, named, *crash_marker_, *store_, recovered, notice);
    events_.report(Severity::kWarning, "data", notice);
    return !skipped;
  });
  return {};
}

std::unique_ptr<Replica> NodeStorage::create_replica(const raft::RecoveredState& recovered,
                                                     Stats& stats, ReplicaPorts& ports) {
  start_writer();
  config_.replica.snapshots.job.writer.on_progress = [this] { snapshots_.wake(); };
  return std::make_unique<Replica>(config_.replica, recovered, *store_, snapshots_.store(), stats,
                                   ports);
}

void NodeStorage::start_writer() {
  durable_async_.data = this;
  uv_async_init(peer_loop_.get(), &durable_async_, [](uv_async_t* async) {
    static_cast<NodeStorage*>(async->data)->complete_writes();
  });
  writer_ = std::make_unique<storage::LogWriter>(
      *store_,
      [this] {
        if (!complete_writes_in_writer()) uv_async_send(&durable_async_);
      },
      [](const std::string& error) {
        exit_because("could not write the log: " + error +
                         "; exiting, because earlier writes may also have been lost. Check the "
                         "disk, then restart the node",
                     EX_IOERR);  // packaging/raftkv.service does not restart it then
      },
      storage::LogWriterOptions{
          .compact_ahead = std::bind_front(&storage::RocksLogStore::compact_ahead, store_.get())});
}

// Under the consensus lock. True if the main thread must run a turn for these writes, or, if there
// are none, for the change of disk_full() that the writer has reported.
bool NodeStorage::complete_writes() {
  std::vector<raft::DiskWrite> durable = writer_->take_durable();
  bool needs_turn = durable.empty();
  for (raft::DiskWrite& write : durable)
    needs_turn |= replica_->consensus().shared().persisted(std::move(write));
  return needs_turn;
}

// Usually a follower only has to acknowledge its write, and a leader still waits for a follower.
// Then the writer's thread does the work, and the main thread sleeps on. The writer never waits for
// the lock, which would delay its next sync. False if the peer loop must run.
bool NodeStorage::complete_writes_in_writer() {
  std::unique_lock lock(peer_loop_.lock(), std::try_to_lock);
  if (!lock.owns_lock()) return false;
  const bool needs_turn = complete_writes();
  peers_->flush();
  if (peer_loop_.needs_run()) return false;
  if (!needs_turn) return true;
  // The standby watches only the peer loop, and must see any work that it could take over.
  if (replica_->consensus().shared().has_ready(/*with_apply=*/false)) return false;
  lock.unlock();
  peer_loop_.wake_main();
  return true;
}

void NodeStorage::start_snapshots(PeerTransport& peers) {
  peers_ = &peers;
  snapshots_.start(*replica_, peer_loop_, peers, [](const Error& error) {
    if (error.code == ErrorCode::kCorruption) restart_after_error(error.text);
    exit_because(error.text, 1);
  });
}

void NodeStorage::close() {
  // An unfinished snapshot is useless. Its thread must stop now, because it wakes the loop.
  replica_->dataset().snapshots().end();
  snapshots_.stop();
  // The writer exits after it has synced what is queued. The lock keeps it from completing these
  // writes itself, so it uses only the handle, which is closed after it.
  const std::lock_guard lock(peer_loop_.lock());
  writer_.reset();
  uv_close(reinterpret_cast<uv_handle_t*>(&durable_async_), nullptr);
}

void NodeStorage::record_difference(const DigestDifference& difference) {
  differences_.discard = true;
  ++differences_.count;
  differences_.last =
      !difference.why.empty()
          ? difference.why
          : fmt::format(
                "at index {}, this node's dataset digest was {}, but the majority of nodes had {}",
                difference.index, digest_text(difference.own), digest_text(difference.majority));
  events_.report(
      Severity::kError, "data",
      fmt::format(
          "THIS NODE'S DATA HAS DIVERGED FROM THE OTHER NODES: {}. Reads from this node since then "
          "may have returned wrong results. The node will now stop serving clients{}. It will then "
          "discard its dataset, log and snapshots, restart, and resync from the leader. It cannot "
          "become the leader until the resync is complete. Investigate the cause: faulty memory, a "
          "faulty disk, or a bug in RaftKV",
          differences_.last, replica_->consensus().is_leader() ? " and transfer leadership" : ""));
  if (auto written = write_differences(config_.data_dir, differences_); !written) {
    exit_because(written.error().text +
                     ". Exiting: without that file, this node would serve the same diverged data "
                     "after a restart. Use 'raftkv-cli members replace' to add the node back with "
                     "an empty data directory",
                 1);
  }
}

}  // namespace raftkv::server
