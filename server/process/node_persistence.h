// Serves the node's storage to commands and to backups, watches its disk, and keeps the state from
// before a flush so that the flush can be undone. Main thread, without the consensus lock.
#pragma once

#include <uv.h>

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/error.h"
#include "server/command/core/persistence.h"
#include "server/health/process_status.h"
#include "server/process/dump_service.h"
#include "server/process/loop/turn_loop.h"
#include "server/process/node_storage.h"
#include "server/process/persistence/flush_archiver.h"
#include "server/process/persistence/log_reads.h"
#include "server/process/persistence/snapshot_reads.h"
#include "server/process/persistence/snapshot_survey.h"

namespace raftkv::server {

class NodePersistence final : public Persistence {
 public:
  // The references must outlive this object.
  NodePersistence(const Config& config, uv_loop_t* loop, TurnLoop& turns,
                  const ReplicaSlot& replica, NodeStorage& storage, EventReporter& events,
                  ProcessStatus& process);

  // Call this once the replica exists, before any other function.
  void start();
  // Call this twice a second. Forgets idle readers, updates the age of the flush, and checks the
  // disk.
  void tick(uint64_t now_us);
  FlushArchiver& flushes() { return *flushes_; }
  // Call this before any client is served, on a node that keeps Redis's files current.
  void start_dumps(RedisFiles files);
  std::optional<DumpService>& dumps() { return dumps_; }

  DiskStats disk() const override;
  DigestStatus digest_status() const override;
  uint64_t snapshot_index() const override { return replica_->snapshot_status().index; }
  SnapshotStatus snapshot_status() const override { return replica_->snapshot_status(); }
  std::optional<LoadStatus> load_progress() const override {
    return storage_.snapshots().load_progress();
  }
  bool request_snapshot() override { return replica_->dataset().request_snapshot(); }
  RedisDump* dump() override { return dumps_ && dumps_->keeps_dump() ? &*dumps_ : nullptr; }
  Result<SnapshotFileInfo> snapshot_file() override;
  Result<std::string> read_snapshot(uint64_t index, uint64_t term, uint64_t offset,
                                    uint64_t count) override;
  LogPart read_log(const ClientState& client, uint64_t index, uint64_t bytes) override {
    return log_reads_->read(client, index, bytes);
  }
  void request_digest() override { replica_->digests().request(); }
  BackupsStatus backups() const override {
    return replica_->state().backups().status(replica_->consensus().log_now_us(),
                                              replica_->dataset().snapshots().shard_id());
  }

 private:
  struct DiskSample;

  void report_lost_files();
  void report_disk_space(bool full);
  std::vector<std::string> preserved_prefixes() const;
  void sample_disk();
  void on_disk_sample(const DiskSample& sample);
  void on_snapshot_survey(const DiskSample& sample, const SnapshotSurvey& survey);
  uint64_t seconds_since(uint64_t log_time_us) const;

  const Config& config_;
  uv_loop_t* const loop_;
  TurnLoop& turns_;
  const ReplicaSlot& replica_;
  NodeStorage& storage_;
  EventReporter& events_;
  ProcessStatus& process_;

  std::optional<SnapshotReads> snapshot_reads_;
  std::optional<LogReads> log_reads_;
  std::optional<FlushArchiver> flushes_;
  std::optional<DumpService> dumps_;
  SnapshotSizes snapshot_sizes_;  // at the last sample
  uint64_t full_syncs_ = 0;       // at the last tick
  uint64_t disk_samples_ = 0;
  bool disk_full_reported_ = false;
  bool log_loss_reported_ = false;
  bool sampling_disk_ = false;  // on the thread pool
};

}  // namespace raftkv::server
