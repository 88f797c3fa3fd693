// The durable state of a node: the log with its writer thread, the snapshots, and the records of
// earlier crashes and digest mismatches. Main thread, without the consensus lock, except where a
// function says otherwise.
#pragma once

#include <uv.h>

#include <atomic>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "base/error.h"
#include "server/peer/transport/transport.h"
#include "server/process/data_directory.h"
#include "server/process/loop/event_reporter.h"
#include "server/process/loop/peer_loop.h"
#include "server/process/persistence/snapshot_service.h"
#include "server/recovery/crash_marker.h"
#include "server/recovery/difference_record.h"
#include "server/replica/replica_views.h"
#include "server/settings/config.h"
#include "storage/log/log_writer.h"
#include "storage/log/rocksdb/rocks_log_store.h"

namespace raftkv::server {

class NodeStorage {
 public:
  // The references must outlive this object.
  NodeStorage(Config& config, uv_loop_t* loop, PeerLoop& peer_loop, const ReplicaSlot& replica,
              DataDirectory& directory, EventReporter& events);
  NodeStorage(const NodeStorage&) = delete;
  NodeStorage& operator=(const NodeStorage&) = delete;

  // Sets the callbacks that receive snapshots from other nodes.
  void add_peer_callbacks(PeerOptions& options);

  // --- the start, in this order --------------------------------------------------------------

  // Opens the data directory, recovers the log, and chooses the snapshot to start from. The error
  // is one line for the operator.
  Result<raft::RecoveredState> recover();
  // Starts the log writer thread, and creates the replica, which the caller puts into the
  // ReplicaSlot.
  std::unique_ptr<Replica> create_replica(const raft::RecoveredState& recovered, Stats& stats,
                                          ReplicaPorts& ports);
  // Begins to load the chosen snapshot. The process exits or restarts if that fails.
  void start_snapshots(PeerTransport& peers);

  // Joins the threads, after the queued writes are synced. The handles close with the next
  // iteration of their loops.
  void close();

  // --- while the node runs -------------------------------------------------------------------

  // Main thread or standby, under the consensus lock.
  void persist(raft::DiskWrite write) { writer_->submit(std::move(write)); }
  // Any thread that runs the core. False before the start and after close(), when nothing is
  // written.
  bool disk_full() const {
    return writer_ != nullptr &&
           (writer_->disk_full() || snapshot_lost_ || snapshots_.refused_bytes() != 0);
  }
  // True if a restart would not find the data. Then disk_full() is true, too.
  bool files_lost() const { return store_->files_lost() || snapshot_lost_; }
  // Sets whether every snapshot that a restart could use was deleted. Unlike after a loss of its
  // own files, the log goes on storing, because it must record the next snapshot.
  void set_snapshot_lost(bool lost) { snapshot_lost_ = lost; }
  // Records durably that the next start discards the data. The process exits if that fails.
  void record_difference(const DigestDifference& difference);

  const DifferenceRecord& differences() const { return differences_; }
  const storage::RocksLogStore& log() const { return *store_; }
  storage::LogWriter& writer() { return *writer_; }
  SnapshotService& snapshots() { return snapshots_; }
  const std::shared_ptr<LoadMeter>& load_meter() const { return load_meter_; }

 private:
  Result<> open_log(raft::RecoveredState& recovered);
  Result<> open_crash_marker(const raft::RecoveredState& recovered);
  void start_writer();
  bool complete_writes();
  bool complete_writes_in_writer();

  Config& config_;
  PeerLoop& peer_loop_;
  const ReplicaSlot& replica_;
  DataDirectory& directory_;
  EventReporter& events_;
  PeerTransport* peers_ = nullptr;  // set before the first write

  DifferenceRecord differences_;
  std::optional<CrashMarker> crash_marker_;
  const std::shared_ptr<LoadMeter> load_meter_ = std::make_shared<LoadMeter>();
  SnapshotService snapshots_;
  std::unique_ptr<storage::RocksLogStore> store_;
  uv_async_t durable_async_{};  // lets the writer thread wake the peer loop
  std::unique_ptr<storage::LogWriter> writer_;
  std::atomic<bool> snapshot_lost_ = false;
};

}  // namespace raftkv::server
