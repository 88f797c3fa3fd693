#include "server/process/node_persistence.h"

#include <algorithm>
#include <filesystem>

#include "server/process/loop/system_clocks.h"

namespace raftkv::server {

NodePersistence::NodePersistence(const Config& config, uv_loop_t* loop, TurnLoop& turns,
                                 const ReplicaSlot& replica, NodeStorage& storage,
                                 EventReporter& events, ProcessStatus& process)
    : config_(config),
      loop_(loop),
      turns_(turns),
      replica_(replica),
      storage_(storage),
      events_(events),
      process_(process) {}

void NodePersistence::start() {
  snapshot_reads_.emplace(storage_.snapshots().store());
  log_reads_.emplace(*replica_, storage_.log());
  flushes_.emplace(loop_, *replica_, storage_.log(), config_.data_dir,
                   FlushArchiver::Callbacks{.report =
                                                [this](Severity severity, const std::string& text) {
                                                  events_.report(severity, "data", text);
                                                },
                                            .wake = [this] { turns_.request_turn(); }});
  flushes_->set_keep_us(config_.flush_keep_us);
  std::error_code ignored;
  process_.data_dir = std::filesystem::weakly_canonical(config_.data_dir, ignored);
}

void NodePersistence::tick(uint64_t now_us) {
  snapshot_reads_->close_idle(now_us);
  log_reads_->forget_idle();
  const FlushArchiveInfo flush = flushes_->largest().value_or(FlushArchiveInfo());
  process_.flush = {
      .index = flush.index, .keys = flush.keys, .age_s = seconds_since(flush.time_us)};
}

DiskStats NodePersistence::disk() const {
  DiskStats result;
  result.full = storage_.disk_full();
  const storage::LogStoreStats log = storage_.log().recent_stats();
  result.log_bytes = log.bytes_on_disk;
  result.first_index = log.first_index;
  const storage::LogWriterStats writer = storage_.writer().stats();
  result.syncs = writer.syncs;
  result.persists = writer.persists;
  result.synced_bytes = writer.bytes;
  result.last_sync_us = writer.last_sync_us;
  result.sync_histogram = writer.sync_histogram;
  return result;
}

DigestStatus NodePersistence::digest_status() const {
  DigestStatus status = replica_->digests().status();
  status.mismatches = storage_.differences().count;
  status.last_mismatch = storage_.differences().last;
  return status;
}

Result<SnapshotFileInfo> NodePersistence::snapshot_file() {
  const raft::SnapshotMeta& newest = replica_->dataset().snapshots().newest();
  if (newest.index == 0) return SnapshotFileInfo{};
  const auto file =
      RAFTKV_TRY(storage_.snapshots().store().open({.term = newest.term, .index = newest.index}));
  return SnapshotFileInfo{
      .index = newest.index,
      .term = newest.term,
      .time_us = newest.time_us - static_cast<uint64_t>(replica_->state().unix_epoch() * 1000),
      .bytes = file->size()};
}

Result<std::string> NodePersistence::read_snapshot(uint64_t index, uint64_t term, uint64_t offset,
                                                   uint64_t count) {
  return snapshot_reads_->read({.term = term, .index = index}, offset, count, monotonic_clock_us());
}

uint64_t NodePersistence::seconds_since(uint64_t log_time_us) const {
  return (std::max(replica_->consensus().log_now_us(), log_time_us) - log_time_us) / 1'000'000;
}

}  // namespace raftkv::server
