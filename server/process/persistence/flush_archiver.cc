#include "server/process/persistence/flush_archiver.h"

#include <fmt/format.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <utility>

#include "server/net/on_pool.h"
#include "server/process/persistence/log_reads.h"
#include "storage/archive/archive_writer.h"
#include "storage/disk/file_error.h"
#include "storage/disk/replace_file.h"
#include "storage/disk/sync_directory.h"

namespace raftkv::server {
namespace {

namespace fs = std::filesystem;

// The file in an archive that stores its FlushArchiveInfo. It is written last, so an archive
// without it is unfinished.
constexpr char kFlushFile[] = "/FLUSH";

std::string archive_path(const std::string& data_dir, const FlushArchiveInfo& flushes) {
  return fmt::format("{}/{}/{}", data_dir, kFlushesDirectory, flushes.index);
}

std::optional<FlushArchiveInfo> read_flush_archive_info(const std::string& directory) {
  FlushArchiveInfo kept;
  std::ifstream file(directory + kFlushFile);
  file >> kept.index >> kept.keys >> kept.time_us >> kept.last_index >> kept.last_time_us;
  return file ? std::optional(kept) : std::nullopt;
}

std::vector<std::string> list_directory_paths(const std::string& directory) {
  std::vector<std::string> paths;
  std::error_code error;
  for (fs::directory_iterator it(directory, error), end; !error && it != end; it.increment(error)) {
    paths.push_back(it->path());
  }
  return paths;
}

// True if the archive in `path` is known to lack a file that a restore up to `last` needs.
bool lacks_files(const std::string& path, raft::Index last) {
  const auto files = storage::ArchiveFiles::open(storage::Location::directory(path));
  const auto listing = (*files)->list();
  if (!listing) return false;
  const storage::Archive archive = storage::archive_of(*files, "", *listing);
  raft::Index reached = archive.snapshots.empty() ? 0 : archive.snapshots.front().id.index;
  for (const storage::Segment& segment : archive.segments) {
    if (segment.first == reached + 1) reached = segment.last;
  }
  return reached < last || !storage::is_archive((*files)->location(), *listing);
}

}  // namespace

struct FlushArchiver::ArchiveJob {
  Result<> open(const std::string& data_dir, std::string shard_id) {
    const std::string snapshot = data_dir + "/snapshots/" + storage::snapshot_name(base);
    if (base.index != 0) {
      // The archive takes the snapshot's shard ID, because all its files must have the same one.
      // After --force_new_cluster that is the old id.
      const auto header = RAFTKV_TRY(storage::read_snapshot_header(snapshot));
      shard_id = header.shard_id;
    }
    std::error_code error;
    fs::create_directories(fs::path(path).parent_path(), error);
    RAFTKV_TRY(storage::sync_directory(data_dir));
    auto opened = RAFTKV_TRY(storage::ArchiveWriter::open(path, shard_id));
    writer.emplace(std::move(opened));
    if (base.index == 0) return {};
    fs::create_hard_link(snapshot, writer->incoming_path(), error);
    if (error) return storage::file_operation_error("link", snapshot, error.value());
    const auto added = writer->add_snapshot();
    return added ? Result<>() : std::unexpected(added.error());
  }

  // Appends `entries` to the archive and syncs them at once, so that dirty pages do not pile up and
  // delay an fsync of the Raft log.
  Result<> append(const std::vector<raft::Entry>& entries) {
    std::string records;
    for (const raft::Entry& entry : entries) storage::append_archive_record(entry, records);
    RAFTKV_TRY(writer->append(records, next, entries.back().index));
    next = entries.back().index + 1;
    if (!is_complete()) return writer->sync();
    RAFTKV_TRY(writer->close_segment());
    return storage::replace_file(
        path + kFlushFile, fmt::format("{} {} {} {} {}\n", flushes.index, flushes.keys,
                                       flushes.time_us, flushes.last_index, flushes.last_time_us));
  }

  bool is_complete() const { return next > flushes.last_index; }

  const FlushArchiveInfo flushes;
  const std::string path;
  const storage::SnapshotId base;
  raft::Index next = base.index + 1;
  std::optional<storage::ArchiveWriter> writer{};
  std::optional<Error> failure{};
};

FlushArchiver::FlushArchiver(uv_loop_t* loop, Replica& replica, const raft::LogReader& log,
                             std::string data_dir, Callbacks callbacks)
    : loop_(loop),
      replica_(replica),
      log_(log),
      data_dir_(std::move(data_dir)),
      callbacks_(std::move(callbacks)) {
  for (const std::string& path : list_directory_paths(fs::path(data_dir_) / kFlushesDirectory)) {
    if (const auto kept = read_flush_archive_info(path)) {
      archives_.push_back(*kept);
    } else {
      remove(path);
    }
  }
}

std::string FlushArchiver::path_of(const FlushArchiveInfo& flushes) const {
  return archive_path(data_dir_, flushes);
}

void FlushArchiver::on_flush(const Flush& flush) {
  const auto has_it = [&](const FlushArchiveInfo& kept) { return kept.last_index >= flush.index; };
  if (keep_us_ == 0 || flush.keys == 0 || std::ranges::any_of(archives_, has_it)) return;
  if (would_starve_snapshot(flush)) return;
  add_pending({.index = flush.index,
               .keys = flush.keys,
               .time_us = flush.time_us,
               .last_index = flush.index,
               .last_time_us = flush.time_us});
  replica_.dataset().snapshots().set_suspended(true);
}

// `flushes` must be later than those in pending_.
void FlushArchiver::add_pending(const FlushArchiveInfo& flushes) {
  if (!pending_ || flushes.keys > pending_->keys || has_expired(*pending_)) pending_ = flushes;
  pending_->last_index = flushes.last_index;
  pending_->last_time_us = flushes.last_time_us;
}

void FlushArchiver::refuse_snapshot() {
  replica_.dataset().snapshots().refuse(
      replica_.state(),
      "not enough disk space to keep the data needed to undo a flush; free some space, or discard "
      "that data with 'CONFIG SET flush_keep_s 0'");
  callbacks_.wake();  // SAVE may be waiting
}

// True if `flush` is not to be archived, because flushes at least as large have delayed the due
// snapshot too often. A leader begins a snapshot only after the writes in flight are applied. If
// these always include a flush, the log would never be compacted.
bool FlushArchiver::would_starve_snapshot(const Flush& flush) const {
  const SnapshotManager& snapshots = replica_.dataset().snapshots();
  return delays_.base == snapshots.newest().index && delays_.count >= kArchivesMax &&
         flush.keys <= delays_.keys_max && snapshots.is_wanted(replica_.state());
}

void FlushArchiver::count_snapshot_delay() {
  const raft::Index base = replica_.dataset().snapshots().newest().index;
  if (delays_.base != base) delays_ = {.base = base};
  ++delays_.count;
  delays_.keys_max = std::max(delays_.keys_max, pending_->keys);
}

bool FlushArchiver::has_expired(const FlushArchiveInfo& flushes) const {
  return keep_us_ == 0 || flushes.last_time_us + keep_us_ <= replica_.consensus().log_now_us();
}

bool FlushArchiver::is_worth_keeping(const FlushArchiveInfo& flushes) const {
  return archives_.size() < kArchivesMax ||
         flushes.keys > std::ranges::min(archives_, {}, &FlushArchiveInfo::keys).keys;
}

void FlushArchiver::check_archives() {
  if (archives_.empty() || std::exchange(checking_, true)) return;
  const auto suspects = std::make_shared<std::vector<FlushArchiveInfo>>(archives_);
  on_pool(
      loop_,
      [suspects, data_dir = data_dir_] {
        std::erase_if(*suspects, [&](const FlushArchiveInfo& kept) {
          return !lacks_files(archive_path(data_dir, kept), kept.last_index);
        });
      },
      [this, suspects] {
        checking_ = false;
        for (const FlushArchiveInfo& lost : *suspects) on_archive_incomplete(lost.index);
      });
}

// The remaining files stay until they expire, because they may still help an operator.
void FlushArchiver::on_archive_incomplete(raft::Index index) {
  const auto kept = std::ranges::find(archives_, index, &FlushArchiveInfo::index);
  if (stopped_ || kept == archives_.end() || std::exchange(kept->keys, 0) == 0) return;
  callbacks_.report(
      Severity::kWarning,
      fmt::format("Files in {} were deleted. This node can no longer undo the flush at index {}.",
                  path_of(*kept), index));
}

std::optional<FlushArchiveInfo> FlushArchiver::largest() const {
  std::vector<FlushArchiveInfo> all = archives_;
  std::erase_if(all, [](const FlushArchiveInfo& kept) { return kept.keys == 0; });
  // Until its archive is complete, a flush is undone from the node's own snapshot and log.
  if (!replica_.consensus().ports().files_lost()) {
    if (copy_ != nullptr) all.push_back(copy_->flushes);
    if (pending_) all.push_back(*pending_);
  }
  if (all.empty()) return std::nullopt;
  return std::ranges::max(all, {}, [](const auto& one) { return std::pair(one.keys, one.index); });
}

bool FlushArchiver::advance(const std::string& shard_id) {
  std::erase_if(archives_, [this](const FlushArchiveInfo& kept) {
    if (has_expired(kept)) remove(path_of(kept));
    return has_expired(kept);
  });
  SnapshotManager& snapshots = replica_.dataset().snapshots();
  if (!snapshots.is_suspended() || step_in_flight_ || stopped_) return false;
  if (copy_ != nullptr) continue_copy();
  if (copy_ != nullptr) return false;
  // Drops a pending flush that is past its retention time, or whose log entries were replaced by a
  // snapshot from the leader.
  if (pending_ && (has_expired(*pending_) || snapshots.newest().index >= pending_->index)) {
    pending_.reset();
  }
  if (pending_) {
    if (!snapshots.is_wanted(replica_.state())) return false;
    if (is_worth_keeping(*pending_) && !snapshots.has_room_to_copy_log(pending_->last_index)) {
      refuse_snapshot();
      return false;
    }
    count_snapshot_delay();
    if (is_worth_keeping(*pending_)) begin_copy(shard_id);
    pending_.reset();
  }
  snapshots.set_suspended(copy_ != nullptr);
  return copy_ == nullptr;
}

void FlushArchiver::begin_copy(const std::string& shard_id) {
  const raft::SnapshotMeta& base = replica_.dataset().snapshots().newest();
  copy_ =
      std::make_shared<ArchiveJob>(ArchiveJob{.flushes = *pending_,
                                              .path = path_of(*pending_),
                                              .base = {.term = base.term, .index = base.index}});
  run_step(
      [data_dir = data_dir_, shard_id](ArchiveJob& copy) { return copy.open(data_dir, shard_id); });
}

void FlushArchiver::continue_copy() {
  ArchiveJob& copy = *copy_;
  if (copy.failure || copy.is_complete()) return end_copy();
  if (replica_.consensus().first_index() > copy.next) {
    copy.failure =
        Error{ErrorCode::kCancelled, "the required log entries were replaced by a snapshot"};
    return end_copy();
  }
  const raft::Index last = std::min(copy.flushes.last_index, last_readable_index(replica_));
  if (last < copy.next) return;
  std::vector<raft::Entry> entries;
  log_.read(copy.next, last, LogReads::kReadBytesMax, entries);
  run_step([entries = std::move(entries)](ArchiveJob& same) { return same.append(entries); });
}

void FlushArchiver::run_step(std::function<Result<>(ArchiveJob&)> step) {
  step_in_flight_ = true;
  on_pool(
      loop_,
      [copy = copy_, step = std::move(step)] {
        if (const Result<> done = step(*copy); !done) copy->failure = done.error();
      },
      [this] {
        step_in_flight_ = false;
        if (!stopped_) callbacks_.wake();
      });
}

void FlushArchiver::end_copy() {
  const std::shared_ptr<ArchiveJob> copy = std::exchange(copy_, nullptr);
  if (copy->failure) {
    remove(copy->path);
    if (copy->failure->code == ErrorCode::kDiskFull) {
      if (const auto later = std::exchange(pending_, copy->flushes)) add_pending(*later);
      return refuse_snapshot();
    }
    return callbacks_.report(
        Severity::kWarning,
        fmt::format("Could not save the data needed to undo the flush at index {}: {}.",
                    copy->flushes.index, copy->failure->text));
  }
  archives_.push_back(copy->flushes);
  if (archives_.size() <= kArchivesMax) return;
  const auto smallest = std::ranges::min_element(archives_, {}, &FlushArchiveInfo::keys);
  remove(path_of(*smallest));
  archives_.erase(smallest);
}

// Deletes an archive, its FLUSH file first. So the next start takes any remains for an unfinished
// archive, and removes them.
void FlushArchiver::remove(const std::string& path) {
  (void)remover_.remove(path + kFlushFile);
  for (const std::string& file : list_directory_paths(path)) (void)remover_.remove(file);
  std::error_code ignored;
  fs::remove(path, ignored);
}

}  // namespace raftkv::server
