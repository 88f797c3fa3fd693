// Snapshot I/O of the server: the files, the threads that write and load them, and transfers
// between nodes. Main thread only, unless a function says otherwise. Slow work happens in other
// threads.
#pragma once

#include <uv.h>

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "base/error.h"
#include "raft/node.h"
#include "server/peer/snapshot_io.h"
#include "server/peer/transport/transport.h"
#include "server/process/loop/peer_loop.h"
#include "server/process/persistence/transfer_failures.h"
#include "server/recovery/load_meter.h"
#include "server/replica/replica.h"
#include "storage/log/log_store.h"
#include "storage/snapshot/snapshot_directory.h"
#include "storage/snapshot/snapshot_loader.h"

namespace raftkv::server {

class SnapshotService {
 public:
  // `meter` must outlive the service.
  SnapshotService(uv_loop_t* loop, LoadMeter& meter);
  ~SnapshotService();
  SnapshotService(const SnapshotService&) = delete;
  SnapshotService& operator=(const SnapshotService&) = delete;

  // Opens `<data_dir>/snapshots`, and chooses what this node starts from (start_point.h): the
  // newest recorded snapshot whose file exists, if the log continues after it. `recovered` is
  // changed to say so. If there is no such snapshot, the log is useless and is discarded, and the
  // others repair this node. Returns a problem that the operator should know of, or an empty text.
  // The error is one line for the operator.
  Result<std::string> open(const std::string& data_dir, storage::LogStore& log,
                           const raft::Options& options, raft::RecoveredState& recovered);
  storage::SnapshotStore& store() { return *directory_; }
  // Wakes the loop, because a thread has made progress. May be called from any thread.
  void wake() { uv_async_send(&wake_handle_); }

  // Before start(): provides the contents of the snapshot that an import has just written, which
  // then need not be loaded.
  void adopt(storage::LoadedSnapshot imported) { imported_.emplace(std::move(imported)); }

  // Called when the snapshot that this node awaits can't be used. kCorruption: its file
  // has been renamed, so that the next start ignores it. Else the file is unchanged: it can't be
  // opened, or this release does not understand it.
  using OnLoadError = std::function<void(const Error& error)>;
  // The references must outlive the service. Begins to load the snapshot that open() has chosen, if
  // any, in another thread.
  void start(Replica& replica, PeerLoop& peer_loop, PeerTransport& peers,
             OnLoadError on_load_error);
  // Begins to load a snapshot that the replica has installed.
  void load(const raft::SnapshotMeta& meta);
  // Updates the meter and returns its status, while the node frees its old data, loads a snapshot
  // or replays the log.
  std::optional<LoadStatus> load_progress();
  // Verifies a file in the background, and sets it aside if it is damaged. Does nothing while an
  // earlier call is in progress.
  void verify(storage::SnapshotId id);

  // --- to and from other nodes -----------------------------------------------------------------

  void send(raft::NodeId to, const raft::SnapshotMeta& meta);
  // Call this periodically. Allows failed transfers to be retried.
  void tick();
  // Names a follower to which transfers keep failing, and the error. Empty if there is none.
  std::string transfer_error() const;
  // Call this periodically. Larger snapshots are refused.
  void set_receivable_bytes(uint64_t bytes) { receivable_bytes_ = bytes; }
  // Any thread. The size of a snapshot that this node needs but has no room for, or 0.
  uint64_t refused_bytes() const {
    const uint64_t bytes = refused_bytes_;
    return bytes > receivable_bytes_ ? bytes : 0;
  }
  // These two are callbacks of the peer loop.
  Result<std::unique_ptr<SnapshotSink>> offered(uint64_t from, const SnapshotOffer& offer);
  void received(uint64_t from, const SnapshotOffer& offer, std::unique_ptr<SnapshotSink> sink,
                std::function<void(SnapshotResult)> respond);

  // No more callbacks after this. The handles close with the loop's next iteration.
  void stop();

 private:
  class Load;
  struct Install;

  void transfer(raft::NodeId to, const raft::SnapshotMeta& meta);
  void sent(raft::NodeId to, const SnapshotResult& result);
  void fail_transfer(raft::NodeId to, const Error& error);
  void begin_load(storage::SnapshotId id);
  void finish_load();
  void finish_import();
  void discard_load();
  void fail_load(const std::string& why);
  void begin_install(std::unique_ptr<Install> install);
  void finish_install();
  void end_install(const SnapshotResult& result);
  std::string path_of(storage::SnapshotId id) const { return directory_->path_of(id); }

  uv_loop_t* loop_;
  LoadMeter& meter_;
  uv_async_t wake_handle_{};
  std::atomic<bool> stopped_ = false;

  std::unique_ptr<storage::SnapshotDirectory> directory_;
  storage::SnapshotId awaited_;  // the last snapshot to be loaded; index 0: an empty dataset
  Replica* replica_ = nullptr;
  PeerLoop* peer_loop_ = nullptr;
  PeerTransport* peers_ = nullptr;
  OnLoadError on_load_error_;

  std::unique_ptr<Load> load_;  // loads awaited_
  uint64_t load_began_us_ = 0;
  std::optional<storage::LoadedSnapshot> imported_;
  bool discarding_ = false;     // the keys of an outdated load are being freed
  bool load_deferred_ = false;  // until that has ended
  uint64_t bytes_to_free_ = 0;  // of the dataset, when the last snapshot was installed
  std::unique_ptr<Install> install_;
  bool installing_ = false;  // under the consensus lock: install_ is set, or about to be
  bool verifying_ = false;
  TransferFailures transfer_failures_;
  std::atomic<uint64_t> receivable_bytes_ = UINT64_MAX;
  std::atomic<uint64_t> refused_bytes_ = 0;  // of the last offer, if it did not fit
  std::atomic<raft::Index> refused_index_ = 0;
};

}  // namespace raftkv::server
