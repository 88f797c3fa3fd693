#include "server/replica/dataset/snapshot_manager.h"

#include <algorithm>
#include <utility>

#include "server/replica/core/consensus.h"

namespace raftkv::server {

namespace {

// How many keys the snapshot scans between two reads of the clock.
constexpr size_t kKeysPerClockRead = 16;
// The log is kept for a follower that is behind, but only up to the larger of
// kRetainedLogPerThreshold times the snapshot threshold and kRetainedLogPerSnapshotSize times the
// snapshot's size. Beyond that, the snapshot is the quicker way. With a lower limit, a follower
// might never catch up with a large dataset: while a snapshot is sent and loaded, the log grows,
// and the entries that the follower needs next would be compacted already.
constexpr uint64_t kRetainedLogPerThreshold = 4;
constexpr uint64_t kRetainedLogPerSnapshotSize = 2;
// Writing a snapshot should take about this time, but not be slower than the rate below or faster
// than the rate that is allowed. Nobody waits for most snapshots, so they should hardly delay
// clients. But a large one must be finished before the log has grown too much.
constexpr uint64_t kTargetWriteSeconds = 60;
constexpr uint64_t kWriteRateMin = uint64_t{16} << 20;
// A snapshot is taken to free space only if it replaces this much log, which is freed in files of
// that size, and at least this fraction of its own size. That bounds the cost for each write.
constexpr uint64_t kFreedLogBytesMin = uint64_t{32} << 20;
constexpr uint64_t kSnapshotPerFreedLogMax = 8;
// What must remain free beside a new file, for the log to record it.
constexpr uint64_t kSpareBytes = uint64_t{8} << 20;
// Each attempt at a snapshot that does not fit fills the disk, so the next one waits this much
// longer. It is still made, because the size of a snapshot is only an estimate.
constexpr uint64_t kRetryWithoutRoomUs = 300'000'000;

storage::SnapshotId to_snapshot_id(const raft::SnapshotMeta& meta) {
  return {.term = meta.term, .index = meta.index};
}

}  // namespace

SnapshotManager::SnapshotManager(SnapshotManagerOptions options, storage::SnapshotStore& store,
                                 const raft::SnapshotMeta& newest, raft::Index lost, Clock clock)
    : options_(std::move(options)),
      store_(store),
      clock_(std::move(clock)),
      trigger_(options_.limits, newest.index, options_.cpu_clock_us),
      slice_budget_(options_.slice_us),
      newest_(newest),
      lost_snapshot_index_(lost),
      newest_bytes_(snapshot_file_bytes(newest)) {
  status_.index = status_.recorded_index = newest.index;
  status_.bytes = newest_bytes_;
}

bool SnapshotManager::is_automatic_snapshot_due() const {
  // Without a log, the data directory may be the mount point of a volume that is gone.
  if (log_lost_) return false;
  const bool lacks_room = !status_.error.empty() && !next_snapshot_fits_;
  return (trigger_.due(newest_bytes_) || is_due_for_space() || newest_file_is_missing()) &&
         clock_() >= retry_at_us_ + (lacks_room ? kRetryWithoutRoomUs : 0);
}

bool SnapshotManager::is_due_for_space() const {
  const bool only_on_request = options_.limits.log_bytes == 0 && options_.limits.log_entries == 0;
  return space_ != Space::kAmple && next_snapshot_fits_ && !only_on_request &&
         trigger_.bytes_since() >=
             std::max(kFreedLogBytesMin, newest_bytes_ / kSnapshotPerFreedLogMax);
}

uint64_t SnapshotManager::next_snapshot_bytes(const StateMachine& state) const {
  return std::min<uint64_t>(state.databases().memory_used(),
                            newest_bytes_ + trigger_.bytes_since());
}

void SnapshotManager::set_disk_space(const StateMachine& state, uint64_t free_bytes,
                                     uint64_t needed_bytes) {
  const uint64_t next_bytes = next_snapshot_bytes(state);
  free_bytes_ = free_bytes;
  next_snapshot_fits_ = free_bytes >= next_bytes + kSpareBytes;
  // Data that COPY or a script has made are small in the log, so only the memory is a safe bound.
  snapshot_would_stop_writes_ = free_bytes < needed_bytes + state.databases().memory_used();
  // The margins are for the writes that arrive until the space is freed.
  Space space = Space::kAmple;
  if (free_bytes < 2 * needed_bytes + next_bytes) space = Space::kShort;
  if (free_bytes < needed_bytes + needed_bytes / 8) space = Space::kNearlyFull;
  if (std::exchange(space_, space) != Space::kAmple || space == Space::kAmple) return;
  retains_log_ = true;  // its tail
  if (newest_in_log_metadata_) remove_old_files();
}

bool SnapshotManager::has_room_to_copy_log(raft::Index last) const {
  const uint64_t log_bytes = trigger_.bytes_since();
  const uint64_t copy_bytes = log_bytes - std::min(log_bytes, trigger_.bytes_applied_after(last));
  return free_bytes_ >= copy_bytes + newest_bytes_ + kSpareBytes;
}

bool SnapshotManager::is_wanted(const StateMachine& state) const {
  if (job_ != nullptr || !newest_in_log_metadata_ ||
      !(status_.requested || is_automatic_snapshot_due()))
    return false;
  return state.applied_index() > status_.index && state.applied_index() >= lost_snapshot_index_ &&
         state.databases().can_begin_scan(data::ScanKind::kSnapshot);
}

bool SnapshotManager::begin(const Consensus& consensus, StateMachine& state, uint64_t wall_us) {
  raft::SnapshotMeta meta = consensus.snapshot_meta(state.applied_index());
  // A new node may apply entries from before it was added, when it does not know any members yet.
  // No node could install a snapshot of that state.
  if (meta.membership.voters.empty()) return false;
  meta_ = std::move(meta);
  const storage::SnapshotHeader header{.meta = meta_,
                                       .shard_id = options_.shard_id,
                                       .hash_seed = state.databases().hash_seed(),
                                       .databases = state.databases().count(),
                                       .unix_epoch = state.unix_epoch(),
                                       .cluster_version = state.cluster_version()};
  storage::SnapshotJobOptions job = options_.job;
  job.writer.bytes_per_second_max =
      write_rate(state.databases().memory_used(), options_.job.writer.bytes_per_second_max);
  job_ =
      std::make_unique<storage::SnapshotJob>(state.databases(), store_, header, job, state.parts());
  status_.requested = false;
  trigger_.begun();
  began_us_ = clock_();
  status_.in_progress = true;
  status_.keys_done = 0;
  status_.keys_total = job_->keys_total();
  status_.began_wall_us = wall_us;
  return true;
}

uint64_t SnapshotManager::write_rate(uint64_t dataset_bytes, uint64_t most) {
  if (most == 0) return 0;
  return std::min(most, std::max(dataset_bytes / kTargetWriteSeconds, kWriteRateMin));
}

bool SnapshotManager::advance(Consensus& consensus, StateMachine& state, uint64_t wall_us) {
  if (job_ == nullptr) {
    if (!wants_to_begin(state) || !begin(consensus, state, wall_us)) return false;
  }
  if (abandoned_) {
    delete_abandoned_job();
    return false;
  }
  uint64_t now = clock_();
  const uint64_t end = now + slice_budget_.slice_us(now);
  bool more = true;
  while ((more = job_->advance(kKeysPerClockRead)) && (now = clock_()) < end) {
  }
  slice_budget_.ended(now);
  status_.keys_done = job_->keys_done();
  if (job_->state() == storage::SnapshotJob::State::kDone) {
    on_job_finished(consensus, wall_us);
    return false;
  }
  if (job_->state() == storage::SnapshotJob::State::kFailed) {
    failed(job_->error().text);
    return false;
  }
  return more;
}

// Deletes the job that was abandoned, once its writer has exited. Before that, the deletion would
// block.
void SnapshotManager::delete_abandoned_job() {
  if (!job_->writer_stopped()) return;
  job_.reset();
  abandoned_ = false;
}

bool SnapshotManager::stalled() const {
  return job_ != nullptr && !abandoned_ && job_->must_stall();
}

bool SnapshotManager::request(const StateMachine& state, uint64_t wall_us) {
  if (state.applied_index() == 0) return false;
  if (status_.in_progress || state.applied_index() > status_.index) {
    status_.requested = true;
  } else {
    status_.saved_wall_us = wall_us;  // backup scripts wait until LASTSAVE changes
  }
  return true;
}

void SnapshotManager::on_job_finished(Consensus& consensus, uint64_t wall_us) {
  const bool is_recorded = meta_.index == newest_.index;  // it replaces a deleted file
  replace_newest(meta_, wall_us);
  status_.bytes = job_->bytes_written();
  status_.took_us = clock_() - began_us_;
  ++status_.saves;
  job_.reset();
  compact_log(consensus);
  if (is_recorded) recorded(consensus, newest_.index);
}

void SnapshotManager::replace_newest(const raft::SnapshotMeta& meta, uint64_t wall_us) {
  previous_snapshot_ = to_snapshot_id(std::exchange(newest_, meta));
  status_.bytes = newest_bytes_ = snapshot_file_bytes(meta);
  newest_in_log_metadata_ = false;
  status_.in_progress = false;
  status_.index = meta.index;
  status_.saved_wall_us = wall_us;
  status_.error.clear();
}

void SnapshotManager::recorded(Consensus& consensus, raft::Index index) {
  if (newest_in_log_metadata_ || index < newest_.index) return;
  newest_in_log_metadata_ = true;
  status_.recorded_index = status_.index;
  compact_log(consensus);
  remove_old_files();
}

void SnapshotManager::failed(const std::string& why) {
  status_.in_progress = false;
  status_.took_us = clock_() - began_us_;
  abandoned_ = true;
  record_failure(meta_.index, why);
  delete_abandoned_job();
  trigger_.failed();
}

void SnapshotManager::refuse(const StateMachine& state, const std::string& why) {
  status_.requested = false;
  record_failure(state.applied_index(), why);
}

void SnapshotManager::record_failure(raft::Index index, const std::string& why) {
  status_.error = why;
  status_.failed_index = index;
  ++status_.failures;
  retry_at_us_ = clock_() + options_.limits.retry_us;
}

uint64_t SnapshotManager::snapshot_file_bytes(const raft::SnapshotMeta& meta) const {
  if (meta.index == 0) return 0;
  const auto file = store_.open(to_snapshot_id(meta));
  return file ? (*file)->size() : 0;
}

void SnapshotManager::compact_log(Consensus& consensus, bool for_followers) {
  if (log_lost_) return;
  const raft::Index first = first_index_of_tail();
  raft::Index needed = first_index_to_retain(consensus);
  // Even on a full disk, followers and backups that are only a little behind may catch up.
  if (!for_followers) needed = std::max(needed, trigger_.first_kept(newest_.index));
  retains_log_ = needed < first;
  const raft::Index never_kept = std::min(newest_.index, compact_through_);
  consensus.compact(newest_.index, std::max(std::min(needed, first), never_kept + 1));
  trigger_.log_begins_at(consensus.first_index());
}

void SnapshotManager::compact_retained_log(Consensus& consensus, bool disk_full) {
  if (!retains_log_ || newest_.index == 0) return;
  // A compaction records its snapshot, and the log must not record an older one than the lost one.
  if (newest_.index < lost_snapshot_index_) return;
  if (disk_full || space_ == Space::kNearlyFull) {
    compact_log(consensus, /*for_followers=*/false);
  } else if (first_index_to_retain(consensus) >= first_index_of_tail()) {
    compact_log(consensus);
  }
}

// The first entry that is kept although no follower is known to need it.
raft::Index SnapshotManager::first_index_of_tail() const {
  return space_ == Space::kAmple ? trigger_.first_kept(newest_.index) : newest_.index + 1;
}

// The first entry that is kept for followers: for those that answer, and are behind the newest
// snapshot.
raft::Index SnapshotManager::first_index_to_retain(const Consensus& consensus) const {
  const SnapshotLimits& limits = options_.limits;
  const uint64_t most = std::max({kRetainedLogPerThreshold * limits.log_bytes,
                                  kRetainedLogPerSnapshotSize * newest_bytes_, limits.tail_bytes});
  const auto worth_keeping = [&](raft::Index has) {
    return has + 1 >= consensus.first_index() && trigger_.bytes_applied_after(has) <= most;
  };
  raft::Index first = newest_.index + 1;
  for (const raft::Index needed : reader_next_indexes_) {
    if (worth_keeping(needed - 1)) first = std::min(first, needed);
  }
  for (const raft::PeerStatus& peer : consensus.status().peers) {
    if (peer.silent_us >= limits.patience_us) continue;
    const auto found = transfers_.find(peer.id);
    const Transfer transfer = found == transfers_.end() ? Transfer() : found->second;
    // A follower that has acknowledged nothing yet is assumed to have all entries before `next`.
    raft::Index has = std::max(peer.match != 0 ? peer.match : peer.next - 1, transfer.installed);
    // Only if the log is not kept for the follower's own position, keeps it after the snapshot that
    // is being sent to that follower.
    if (!worth_keeping(has) && peer.snapshotting) has = std::max(has, transfer.in_flight);
    if (worth_keeping(has)) first = std::min(first, has + 1);
  }
  return first;
}

void SnapshotManager::transfer_ended(raft::NodeId to, raft::Index index) {
  // `in_flight` stays: this may be the end of an earlier term's transfer, while a newer one runs.
  if (index != 0) transfers_[to].installed = index;
}

// Removes the snapshot files older than newest_, except previous_snapshot_ if space is ample. A
// failure is retried after the next snapshot. Newer files have come from other nodes, and are about
// to be installed.
void SnapshotManager::remove_old_files() {
  if (log_lost_ || newest_file_is_missing()) return;
  const auto files = store_.list();
  if (!files) return;
  for (const storage::SnapshotInfo& file : *files) {
    if (file.id >= to_snapshot_id(newest_)) continue;
    if (file.id == previous_snapshot_ && space_ == Space::kAmple) continue;
    if (auto removed = store_.remove(file.id); !removed) status_.error = removed.error().text;
  }
}

void SnapshotManager::abandon() {
  if (job_ == nullptr || abandoned_) return;
  job_->abandon();
  trigger_.failed();
  abandoned_ = true;
  status_.in_progress = false;
}

void SnapshotManager::restored(Consensus& consensus, const raft::SnapshotMeta& meta,
                               uint64_t wall_us) {
  status_.requested = false;
  trigger_.restored(meta.index);
  transfers_.clear();
  replace_newest(meta, wall_us);
  ++status_.installs;
  compact_log(consensus);
}

}  // namespace raftkv::server
