#include "storage/log/rocksdb/rocks_log_store.h"

#include <fmt/format.h>
#include <glog/logging.h>
#include <rocksdb/convenience.h>
#include <rocksdb/db.h>
#include <rocksdb/env.h>
#include <rocksdb/rate_limiter.h>
#include <rocksdb/write_batch.h>
#include <sys/stat.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <chrono>
#include <filesystem>
#include <mutex>
#include <optional>
#include <random>
#include <shared_mutex>
#include <system_error>
#include <utility>

#include "base/check.h"
#include "storage/log/identity.h"
#include "storage/log/log_state.h"
#include "storage/log/record.h"
#include "storage/log/rocksdb/appended_files.h"
#include "storage/log/rocksdb/damaged_database.h"
#include "storage/log/rocksdb/deferred_wal_error.h"
#include "storage/log/rocksdb/disk_space_guard.h"
#include "storage/log/rocksdb/flush_rate.h"
#include "storage/log/rocksdb/format_check.h"
#include "storage/log/rocksdb/last_write.h"
#include "storage/log/rocksdb/log_survey.h"
#include "storage/log/rocksdb/log_sweeper.h"
#include "storage/log/rocksdb/rocks_database.h"
#include "storage/log/rocksdb/rocks_options.h"
#include "storage/log/rocksdb/rocks_replace.h"
#include "storage/log/rocksdb/rocks_walk.h"
#include "storage/log/rocksdb/slow_unlink.h"
#include "storage/log/rocksdb/wal_audit.h"
#include "storage/log/rocksdb/wal_preallocator.h"

namespace raftkv::storage {
namespace {

constexpr char kReplaceNodeAdvice[] =
    "; this node's vote and log cannot be trusted. If it is a single node, or no other voter is "
    "left, add --force_new_cluster to its command line to see what can be salvaged. Otherwise, use "
    "'raftkv-cli members replace' to remove the node from the cluster and re-add it with an empty "
    "data directory";

constexpr char kRestartNodeAdvice[] =
    "; restart this node to recover its log from the other voters, if there are any";

// After a loss of files, entries that were already accepted are still written for this long. If all
// nodes lose their files at once, the leader then has no write in flight, and goes on serving
// reads.
constexpr std::chrono::seconds kDrainAfterLoss{2};

constexpr size_t kLargeWriteBytesMin = size_t{8} << 20;

rocksdb::Slice slice(const EntryKey& key) {
  return {key.data(), key.size()};
}
std::string_view view(const rocksdb::Slice& slice) {
  return {slice.data(), slice.size()};
}

// A batch refuses an update only after a programming error.
void check_put(const rocksdb::Status& status, const char* what) {
  if (!status.ok()) die(fmt::format("{} can't be put into a batch: {}", what, status.ToString()));
}

uint64_t random_origin() {
  std::random_device random;
  return (uint64_t{random()} << 32 | random()) | 1;
}

// Makes the error for a store that has become unusable. Its code is kIo, never kDiskFull, which
// would make the caller retry.
std::unexpected<Error> fatal(std::string text) {
  return make_error(ErrorCode::kIo, std::move(text));
}

DiskRoomLimits room_limits(const RocksLogOptions& options) {
  return {.reserve_bytes = options.disk_reserve_bytes != 0 ? options.disk_reserve_bytes
                                                           : 7 * options.memtable_bytes,
          .slack_bytes = options.disk_slack_bytes};
}

size_t wal_file_bytes(const RocksLogOptions& options) {
  return options.memtable_bytes + options.memtable_bytes / 4;
}

bool lacks_identity(const std::string& data_dir) {
  const auto identity = peek_identity(data_dir);
  return identity ? !identity->has_value() : identity.error().code == ErrorCode::kCorruption;
}

}  // namespace

LogSpace log_space(const RocksLogOptions& options) {
  constexpr uint64_t kSmallFilesBytes = uint64_t{8} << 20;
  const DiskRoomLimits limits = room_limits(options);
  const uint64_t files = (options.spare_wal_files + 1) * wal_file_bytes(options) + kSmallFilesBytes;
  // Opening a store flushes its write-ahead log to a table file, and prepares a spare file.
  const uint64_t opening = options.memtable_bytes + wal_file_bytes(options);
  return {.files = files,
          .for_creation = files + limits.low_bytes(),
          .for_writes = limits.enough_bytes(),
          .for_restart = opening + limits.small_write_bytes()};
}

class RocksLogStore::Impl {
 public:
  Impl(std::string path, RocksLogOptions options);
  ~Impl() { close(); }
  Impl(const Impl&) = delete;
  Impl& operator=(const Impl&) = delete;

  Result<> open();
  Result<raft::RecoveredState> recover();
  Result<> discard_log(Discard what);
  Result<> write(std::span<const raft::DiskWrite* const> batch);
  Result<> compact_ahead(const raft::LogCompaction& compaction);
  raft::Index snapshot_recorded_ahead() const { return snapshot_recorded_ahead_; }
  void read(raft::Index first, raft::Index last, size_t bytes_limit,
            std::vector<raft::Entry>& out) const;
  LogStoreStats recent_stats() const;
  uint64_t measure_files() const;
  bool disk_full() const { return space_guard_.is_low_on_space() || files_lost(); }
  const DiskSpaceGuard& space_guard() const { return space_guard_; }
  void check_files();
  bool files_lost() const { return writable_until_.load() != kForever; }
  const std::optional<LogDamage>& damage() const { return damage_; }
  std::vector<raft::SnapshotMeta> snapshots() const {
    return recovered_metadata_ ? recovered_metadata_->snapshots : state_.snapshots();
  }

 private:
  using Time = std::chrono::steady_clock::time_point;
  static constexpr Time kForever = Time::max();

  // The WriteBatch of one group commit, and the store's state after it. That state is adopted only
  // once the batch is durable.
  struct PendingWriteBatch {
    rocksdb::WriteBatch updates;
    LogState state;
    raft::HardState hard_state;
    bool needs_sync = false;
    bool only_compacts = false;  // it records a snapshot, and changes no entry, term or vote
    bool overtakes = false;      // it is written ahead of a batch that waits for space
  };

  // Opening and closing.
  Result<> make_env();
  void drop_env();
  rocksdb::Status open_database(RocksDatabase::Mode mode);
  bool only_the_log_is_damaged() const;
  void close();
  Result<> reopen();
  void delete_unused_tables(const std::vector<std::string>& older_files);

  // Recovery.
  Result<LogMetadata> recover_metadata() const;

  // Writing.
  PendingWriteBatch begin_write_batch(size_t payload_bytes = 0) const;
  void stage(const raft::DiskWrite& persist, PendingWriteBatch& draft) const;
  void stage_entries(const std::vector<raft::Entry>& entries, PendingWriteBatch& draft) const;
  void stage_deletions(raft::Index first, raft::Index last, PendingWriteBatch& draft) const;
  Position stage_metadata(uint64_t write_number, PendingWriteBatch& draft) const;
  Result<> commit(PendingWriteBatch& draft);
  void adopt_batch_state(PendingWriteBatch& draft);

  void start_first_flush_if_due(size_t bytes);
  void flush_memtables(bool wait);
  void sweep();
  std::string find_missing_file() const;

  const std::string path_;
  const RocksLogOptions options_;
  rocksdb::Env* const base_env_;
  DiskSpaceGuard space_guard_;
  LastWriteFile last_write_;
  LogSweeper sweeper_;
  const std::shared_ptr<LogListener> listener_;
  std::shared_ptr<WalPreallocator> wal_preallocator_;
  std::shared_ptr<AppendedFiles> appended_files_;  // uses wal_preallocator_
  std::unique_ptr<rocksdb::Env> env_;              // uses appended_files_

  // Held while the database is closed and opened again. Threads other than the writing one share it
  // while they use the database.
  mutable std::shared_mutex database_mutex_;
  std::unique_ptr<RocksDatabase> database_;
  bool read_only_ = false;  // because the disk has no room

  WalAudit audit_;
  std::string unreadable_;  // why there is no database, although its metadata can be read
  std::optional<LogDamage> damage_;
  std::optional<LogMetadata>
      recovered_metadata_;  // the result of recover(), until something is written
  bool recovered_ = false;
  FileId directory_id_;  // of path_, at recover()
  std::atomic<Time> writable_until_ = kForever;

  // For the writing thread only.
  LogState state_;
  raft::HardState hard_state_;
  FlushRate flush_rate_;
  uint64_t write_number_ = 0;
  uint64_t origin_ = 0;             // see Position
  bool commit_hint_dirty_ = false;  // hard_state_.commit is ahead of the disk
  bool hit_disk_full_ = false;      // RocksDB met a full disk, and refuses to go on
  size_t bytes_until_first_flush_;  // bytes to write before the first flush; 0: it was begun
  std::string failure_;             // of the first write that failed; nothing is written after it
  // A write that failed for lack of space has reached the disk, so state_ is outdated until that
  // write is repeated.
  bool must_repeat_write_ = false;
  // A compaction that has overtaken other writes. state_ follows the writes in their order, and the
  // metadata on the disk is state_ with this compaction applied.
  std::optional<raft::LogCompaction> ahead_;

  std::atomic<raft::Index> snapshot_recorded_ahead_ = 0;
  std::atomic<raft::Index> first_index_ = 1;  // for other threads: only what is durable
  std::atomic<raft::Index> last_index_ = 0;
  std::atomic<uint64_t> bytes_on_disk_ = 0;           // as the sweeper has measured them last
  std::atomic<bool> may_delete_damaged_log_ = false;  // repair is over: delete the kept damaged log
};

// --- opening ----------------------------------------------------------------------------------

RocksLogStore::Impl::Impl(std::string path, RocksLogOptions options)
    : path_(std::move(path)),
      options_(std::move(options)),
      base_env_(options_.env != nullptr ? options_.env : rocksdb::Env::Default()),
      space_guard_(base_env_, path_, room_limits(options_)),
      last_write_(path_),
      sweeper_([this] { sweep(); },
               [this] {
                 space_guard_.refresh();
                 bytes_on_disk_ = measure_files();
                 check_files();
               }),
      listener_(std::make_shared<LogListener>(sweeper_)),
      bytes_until_first_flush_(options_.first_flush_bytes) {}

Result<> RocksLogStore::Impl::open() {
  const auto fail = [this](const Error& error, std::string_view advice = "") {
    return make_error(error.code, fmt::format("could not open the log store in {}: {}{}", path_,
                                              error.text, advice));
  };
  if (auto finished = finish_replacement(path_, base_env_); !finished) {
    return fail(finished.error());
  }
  // RocksDB creates CURRENT before any file that has a write.
  const bool exists = base_env_->FileExists(path_ + "/CURRENT").ok();
  if (!exists) {
    if (auto none = check_holds_no_write(path_, base_env_); !none) {
      return fail(none.error(), kReplaceNodeAdvice);
    }
  }
  if (exists) {
    auto audit = audit_wal(path_, base_env_);
    if (!audit) return fail(audit.error(), kReplaceNodeAdvice);
    audit_ = *audit;
  }
  if (auto made = make_env(); !made) return fail(made.error());
  const rocksdb::Status status = open_database(RocksDatabase::Mode::kReadWrite);
  if (status.ok()) return {};
  const Error error = status_error(status).error();
  if (!exists || error.code != ErrorCode::kCorruption) return fail(error);
  if (!only_the_log_is_damaged()) return fail(error, kReplaceNodeAdvice);
  unreadable_ =
      fmt::format("could not open the log's table files in {}: {}", path_, status.ToString());
  // Stops the WAL preallocator, so that no file is created or deleted while recover() assesses the
  // damage.
  drop_env();
  return {};
}

Result<> RocksLogStore::Impl::make_env() {
  wal_preallocator_ =
      std::make_shared<WalPreallocator>(std::make_shared<SlowUnlink>(base_env_->GetFileSystem()),
                                        path_, options_.spare_wal_files, wal_file_bytes(options_));
  const rocksdb::Status made = base_env_->CreateDirIfMissing(path_);
  if (!made.ok()) return status_error(made);
  wal_preallocator_->start();
  appended_files_ = std::make_shared<AppendedFiles>(wal_preallocator_);
  env_ = rocksdb::NewCompositeEnv(std::make_shared<DeferredWalError>(appended_files_));
  return {};
}

void RocksLogStore::Impl::drop_env() {
  env_.reset();
  appended_files_.reset();
  wal_preallocator_.reset();
}

rocksdb::Status RocksLogStore::Impl::open_database(RocksDatabase::Mode mode) {
  auto opened = RocksDatabase::open(
      path_, mode,
      {.memtable_bytes = options_.memtable_bytes, .env = env_.get(), .listener = listener_});
  if (!opened) return opened.error();
  database_ = *std::move(opened);
  read_only_ = mode != RocksDatabase::Mode::kReadWrite;
  return rocksdb::Status::OK();
}

// True if the database can be opened without its entries, but not with them.
bool RocksLogStore::Impl::only_the_log_is_damaged() const {
  const RocksDatabase::Options options = {.memtable_bytes = options_.memtable_bytes,
                                          .env = base_env_};
  return RocksDatabase::open(path_, RocksDatabase::Mode::kReadOnlyMetadata, options).has_value() &&
         !RocksDatabase::open(path_, RocksDatabase::Mode::kReadOnly, options).has_value();
}

void RocksLogStore::Impl::close() {
  sweeper_.stop();
  if (!database_) return;
  // Writes the latest commit index, which is only a hint, so a failure loses nothing. The write is
  // synced, because the next start puts it into a table file, which must not be ahead of the
  // write-ahead log (wal_audit.h).
  if (commit_hint_dirty_ && failure_.empty() && !read_only_ && !hit_disk_full_ &&
      !must_repeat_write_) {
    PendingWriteBatch draft = begin_write_batch();
    const auto kept = commit(draft);
    if (!kept) failure_ = kept.error().text;
  }
  database_.reset();
}

// Reopens RocksDB, which refuses all writes once the disk has filled up. Whether the failed write
// reached the disk does not matter: it will be repeated in full, with the same result.
Result<> RocksLogStore::Impl::reopen() {
  const auto fail = [this](const std::string& why) {
    failure_ =
        fmt::format("could not reopen the log in {} after the disk filled up: {}", path_, why);
    return fatal(failure_);
  };
  const std::unique_lock lock(database_mutex_);
  database_.reset();
  const auto audit = audit_wal(path_, base_env_);
  if (!audit) return fail(audit.error().text);
  const std::optional<Position>& last = audit->last;
  const uint64_t found = last ? last->write_number : 0;
  if (found != write_number_ && found != write_number_ + 1) {
    return fail(fmt::format(
        "the last write in the log is number {}, but the last synced write was number {}", found,
        write_number_));
  }
  std::vector<std::string> older_files;
  if (const auto listed = base_env_->GetChildren(path_, &older_files); !listed.ok()) {
    return fail(listed.ToString());
  }
  listener_->forget_background_full();
  const rocksdb::Status status = open_database(RocksDatabase::Mode::kReadWrite);
  if (status.ok()) {
    must_repeat_write_ = must_repeat_write_ || found != write_number_;
    write_number_ = found;
    hit_disk_full_ = false;
    return {};
  }
  if (!is_disk_full(status) || wal_preallocator_->sync_failed()) return fail(status.ToString());
  // The disk is still full: opens read-only, so that durable entries can be read meanwhile.
  const rocksdb::Status readable = open_database(RocksDatabase::Mode::kReadOnly);
  if (!readable.ok()) return fail(readable.ToString());
  delete_unused_tables(older_files);
  return make_error(ErrorCode::kDiskFull, status.ToString());
}

// A failed open leaves table files behind, so each retry would use up more of the space that it
// needs. Whatever is not deleted here, RocksDB deletes once it can be opened.
void RocksLogStore::Impl::delete_unused_tables(const std::vector<std::string>& older_files) {
  const auto is_new = [&](const std::string& name) {
    return name.ends_with(".sst") && !std::ranges::contains(older_files, name);
  };
  std::vector<rocksdb::LiveFileMetaData> live;
  database_->db().GetLiveFilesMetaData(&live);
  // If the open has changed the manifest, any new file may be needed after a power failure.
  if (std::ranges::any_of(live, is_new, &rocksdb::LiveFileMetaData::relative_filename)) return;
  std::vector<std::string> names;
  base_env_->GetChildren(path_, &names).PermitUncheckedError();
  for (const std::string& name : names) {
    if (is_new(name)) base_env_->DeleteFile(path_ + "/" + name).PermitUncheckedError();
  }
}

// Deletes the table files that have only dropped entries. Files on level 0 and files in a
// compaction stay. RocksDB's next flush or compaction leads to another try.
void RocksLogStore::Impl::sweep() {
  // If this fails, the next start tries again.
  if (may_delete_damaged_log_.exchange(false))
    remove_kept(path_, env_.get()).PermitUncheckedError();
  const std::shared_lock lock(database_mutex_);
  const raft::Index first_index = first_index_;
  if (!database_ || read_only_ || first_index <= 1) return;
  const EntryKey first_kept = entry_key(first_index);
  const rocksdb::Slice end = slice(first_kept);
  const rocksdb::RangePtr dropped(nullptr, &end);
  // If this fails, the next sweep tries again.
  rocksdb::DeleteFilesInRanges(&database_->db(), database_->log(), &dropped, 1,
                               /*include_end=*/false)
      .PermitUncheckedError();
}

// Returns a file that a restart would need and not find in full; empty if there is none.
std::string RocksLogStore::Impl::find_missing_file() const {
  // Another file system may have been mounted here, with files of the same names.
  if (is_deleted_or_replaced(path_, directory_id_)) return path_;
  const std::string& data_dir = options_.data_dir;
  if (!data_dir.empty() && lacks_identity(data_dir)) return data_dir + "/IDENTITY";
  const std::shared_lock lock(database_mutex_);
  if (!database_ || read_only_) return "";
  std::vector<std::string> names;
  uint64_t manifest_bytes = 0;
  database_->db()
      .GetLiveFiles(names, &manifest_bytes, /*flush_memtable=*/false)
      .PermitUncheckedError();
  for (const std::string& name : names) {
    if (!name.starts_with("/OPTIONS") && !file_id(path_ + name)) return path_ + name;
  }
  constexpr std::string_view kShortestCurrent = "MANIFEST-000001\n";
  if (is_shorter_than(path_ + "/CURRENT", kShortestCurrent.size())) return path_ + "/CURRENT";
  std::vector<rocksdb::LiveFileMetaData> tables;
  database_->db().GetLiveFilesMetaData(&tables);
  for (const rocksdb::LiveFileMetaData& table : tables) {
    if (is_shorter_than(path_ + table.name, table.size)) return path_ + table.name;
  }
  return appended_files_->find_lost();
}

void RocksLogStore::Impl::check_files() {
  if (files_lost()) return;
  // RocksDB may delete a file right after it has listed it, but then it does not list it again.
  const std::string missing = find_missing_file();
  if (missing.empty()) return last_write_.repair();
  if (missing != find_missing_file()) return;
  Time forever = kForever;
  if (writable_until_.compare_exchange_strong(forever, Time::clock::now() + kDrainAfterLoss)) {
    LOG(ERROR) << missing << " was deleted, replaced or truncated";
  }
}

// --- recovery ---------------------------------------------------------------------------------

Result<raft::RecoveredState> RocksLogStore::Impl::recover() {
  if (recovered_) die("recover() was called twice");
  damage_.reset();
  auto metadata = recover_metadata();
  if (!metadata) {
    return make_error(metadata.error().code, fmt::format("{} (in {}){}", metadata.error().text,
                                                         path_, kReplaceNodeAdvice));
  }
  const std::optional<Position>& position = metadata->position;
  const LogExtent extent = position ? position->extent : LogExtent{};
  LogRecovery log(extent);
  if (!database_) {
    auto assessed = assess_damaged_database(path_, extent, unreadable_);
    if (!assessed)
      return make_error(assessed.error().code, assessed.error().text + kReplaceNodeAdvice);
    damage_ = *std::move(assessed);
  } else if (auto walked = walk_log(*database_, extent, options_.progress, log); !walked) {
    const std::string what = fmt::format("{} (in {})", walked.error().text, path_);
    if (walked.error().code != ErrorCode::kCorruption) return make_error(walked.error().code, what);
    damage_ = assess_damage(*database_, extent, what);
  }
  if (damage_ && !position) {
    const std::string what =
        std::exchange(damage_, {})->text + "; the log position record is also missing";
    return make_error(ErrorCode::kCorruption, what + kReplaceNodeAdvice);
  }
  recovered_metadata_ = *metadata;
  if (damage_) return make_error(ErrorCode::kCorruption, damage_->text);
  write_number_ = position ? position->write_number : 0;
  origin_ = position ? position->origin : random_origin();
  hard_state_ = metadata->hard_state;
  state_ = LogState(extent, log.terms(), std::move(metadata->snapshots));
  first_index_ = extent.first_index;
  last_index_ = extent.last_index;
  may_delete_damaged_log_ = extent.repair_until == 0;
  recovered_ = true;
  // Opening has flushed the write-ahead log, so even a write that was never synced is durable now.
  last_write_.open(position.value_or(Position()));
  directory_id_ = file_id(path_).value_or(FileId());
  bytes_on_disk_ = measure_files();
  sweeper_.start();
  sweeper_.request();
  return std::move(log).finish(hard_state_, state_);
}

Result<LogMetadata> RocksLogStore::Impl::recover_metadata() const {
  std::unique_ptr<RocksDatabase> metadata_only;
  if (!database_) {
    auto opened = RocksDatabase::open(
        path_, RocksDatabase::Mode::kReadOnlyMetadata,
        {.memtable_bytes = options_.memtable_bytes, .env = base_env_, .listener = nullptr});
    if (!opened) return status_error(opened.error());
    metadata_only = *std::move(opened);
  }
  auto metadata = (database_ ? database_ : metadata_only)->read_metadata();
  const auto write_of = [](const std::optional<Position>& position) {
    return position ? position->write_number : 0;
  };
  if (metadata && metadata->position != audit_.last) {
    return make_error(ErrorCode::kCorruption,
                      fmt::format("the last write in the database is number {}, but the last write "
                                  "found in its files is number {}",
                                  write_of(metadata->position), write_of(audit_.last)));
  }
  return metadata;
}

Result<> RocksLogStore::Impl::discard_log(Discard what) {
  if (!recovered_metadata_) die("discard_log() belongs between recover() and the first write");
  LogMetadata metadata = *std::exchange(recovered_metadata_, std::nullopt);
  if (what == Discard::kAll) metadata.snapshots.clear();
  const LogExtent lost = metadata.position ? metadata.position->extent : LogExtent{};
  const raft::SnapshotMeta base =
      metadata.snapshots.empty() ? raft::SnapshotMeta{} : metadata.snapshots.front();
  const LogExtent extent = extent_after_discard(lost, base);
  metadata.position = Position{.write_number = 1, .extent = extent, .snapshot_index = base.index};
  metadata.hard_state.commit = std::min(metadata.hard_state.commit, extent.last_index);

  recovered_ = false;
  sweeper_.stop();
  database_.reset();
  unreadable_.clear();
  drop_env();
  // An earlier repair was complete, so the old log that it kept aside is not needed any more.
  if (lost.repair_until == 0) remove_kept(path_, base_env_).PermitUncheckedError();
  RAFTKV_TRY(replace_database(path_, metadata, options_.memtable_bytes, base_env_));
  RAFTKV_TRY(make_env());
  audit_ = {.flushed = std::nullopt, .last = metadata.position};
  const rocksdb::Status status = open_database(RocksDatabase::Mode::kReadWrite);
  if (status.ok()) return {};
  return make_error(
      code_of_status(status),
      fmt::format("could not open the log in {} after clearing it: {}", path_, status.ToString()));
}

// --- writing ----------------------------------------------------------------------------------

Result<> RocksLogStore::Impl::write(std::span<const raft::DiskWrite* const> batch) {
  if (!recovered_) die("write() was called before recover()");
  if (!failure_.empty()) {
    return fatal("log writes are disabled after an earlier failure: " + failure_);
  }
  recovered_metadata_.reset();
  size_t payload_bytes = 0;
  for (const raft::DiskWrite* persist : batch) {
    for (const raft::Entry& entry : persist->entries) payload_bytes += entry.bytes();
  }
  // RocksDB limits the number of memtables, not their size. So a write that is much larger than a
  // memtable waits until the earlier ones are flushed, and is then flushed at once.
  const bool is_large = payload_bytes > std::max(2 * options_.memtable_bytes, kLargeWriteBytesMin);
  if (is_large) flush_memtables(/*wait=*/true);
  PendingWriteBatch draft = begin_write_batch(payload_bytes);
  for (const raft::DiskWrite* persist : batch) stage(*persist, draft);
  // So far only entries are staged. Any other write that needs a sync is a vote or a compaction.
  draft.only_compacts = draft.updates.Count() == 0 && draft.hard_state.term == hard_state_.term &&
                        draft.hard_state.vote == hard_state_.vote;
  if (draft.needs_sync) {
    Result<> committed = commit(draft);
    if (committed && is_large) {
      draft.updates = rocksdb::WriteBatch();  // the flush needs its memory
      flush_memtables(/*wait=*/false);
    }
    // A probe must not wait for space: the disk would count as stalled, which also stops reads.
    const auto compacts = [](const raft::DiskWrite* one) { return one->compaction.has_value(); };
    const bool only_probes = draft.only_compacts && std::ranges::none_of(batch, compacts);
    if (committed || !only_probes || committed.error().code != ErrorCode::kDiskFull)
      return committed;
  }
  commit_hint_dirty_ = commit_hint_dirty_ || draft.hard_state != hard_state_;
  hard_state_ = draft.hard_state;
  return {};
}

Result<> RocksLogStore::Impl::compact_ahead(const raft::LogCompaction& compaction) {
  if (!failure_.empty()) return fatal(failure_);
  if (state_.includes(compaction)) return {};
  ahead_ = compaction;  // even if the write fails, because it may still reach the disk
  PendingWriteBatch draft = begin_write_batch();
  draft.only_compacts = draft.overtakes = true;
  RAFTKV_TRY(commit(draft));
  snapshot_recorded_ahead_ = compaction.snapshot.index;
  return {};
}

RocksLogStore::Impl::PendingWriteBatch RocksLogStore::Impl::begin_write_batch(
    size_t payload_bytes) const {
  // A batch that outgrows its buffer is copied.
  constexpr size_t kMetadataBytes = 512;
  return {.updates = rocksdb::WriteBatch(payload_bytes + payload_bytes / 64 + kMetadataBytes),
          .state = state_,
          .hard_state = hard_state_};
}

void RocksLogStore::Impl::stage(const raft::DiskWrite& persist, PendingWriteBatch& draft) const {
  const raft::Index last_before = draft.state.extent().last_index;
  draft.state.apply(persist);
  if (needs_sync(persist, draft.hard_state)) draft.needs_sync = true;
  if (persist.hard_state) draft.hard_state = *persist.hard_state;
  // Entries before the log's first index are not deleted here: no read looks there, see LogSweeper.
  const LogExtent& extent = draft.state.extent();
  stage_entries(persist.entries, draft);
  if (!persist.entries.empty() || (persist.compaction && persist.compaction->replaces_log)) {
    const raft::Index begin =
        persist.entries.empty() ? extent.first_index : persist.entries.back().index + 1;
    stage_deletions(begin, last_before, draft);
  }
}

void RocksLogStore::Impl::stage_entries(const std::vector<raft::Entry>& entries,
                                        PendingWriteBatch& draft) const {
  for (const raft::Entry& entry : entries) {
    const EntryKey key = entry_key(entry.index);
    const EntryHeader header = entry_header(entry);
    const rocksdb::Slice key_part = slice(key);
    const std::array<rocksdb::Slice, 2> value_parts = {
        rocksdb::Slice(header.data(), header.size()),
        entry.payload ? rocksdb::Slice(*entry.payload) : rocksdb::Slice()};
    check_put(draft.updates.Put(database_->log(), rocksdb::SliceParts(&key_part, 1),
                                rocksdb::SliceParts(value_parts.data(), value_parts.size())),
              "an entry");
  }
}

// Deletes the entries `first` to `last` key by key: a truncated tail is short, and a range
// tombstone would slow down every later read.
void RocksLogStore::Impl::stage_deletions(raft::Index first, raft::Index last,
                                          PendingWriteBatch& draft) const {
  for (raft::Index index = first; index <= last; ++index) {
    const EntryKey key = entry_key(index);
    check_put(draft.updates.Delete(database_->log(), slice(key)), "a deletion");
  }
}

Position RocksLogStore::Impl::stage_metadata(uint64_t write_number,
                                             PendingWriteBatch& draft) const {
  LogState state = draft.state;
  raft::HardState hard_state = draft.hard_state;
  if (ahead_) {
    state.compact_ahead(*ahead_);
    stage_deletions(state.extent().last_index + 1, draft.state.extent().last_index, draft);
    // If the snapshot's term is not durable yet, no vote in that term has been sent.
    const raft::SnapshotMeta& snapshot = ahead_->snapshot;
    if (hard_state.term < snapshot.term) hard_state = {.term = snapshot.term};
    hard_state.commit = std::max(hard_state.commit, snapshot.index);
  }
  rocksdb::ColumnFamilyHandle* meta = database_->meta();
  if (ahead_ || commit_hint_dirty_ || hard_state != hard_state_) {
    check_put(draft.updates.Put(meta, kHardStateKey, encode_hard_state(hard_state)),
              "the hard state");
  }
  if (!state.shares_snapshot_list_with(state_)) {
    check_put(draft.updates.Put(meta, kSnapshotsKey, encode_snapshots(state.snapshots())),
              "the record of snapshots");
  }
  const Position position = {.write_number = write_number,
                             .extent = state.extent(),
                             .snapshot_index = state.snapshot_index(),
                             .origin = origin_};
  check_put(draft.updates.Put(meta, kPositionKey, encode_position(position)), "the position");
  return position;
}

Result<> RocksLogStore::Impl::commit(PendingWriteBatch& draft) {
  // Reopening flushes the memtables, so it needs the reserve.
  const bool must_reopen = hit_disk_full_ || listener_->background_full();
  const bool has_room = draft.only_compacts && !must_reopen
                            ? space_guard_.allows_compaction()
                            : space_guard_.allows(draft.updates.GetDataSize());
  if (!has_room) {
    return make_error(ErrorCode::kDiskFull, fmt::format("the disk containing {} is full", path_));
  }
  if (must_reopen) check_files();  // somebody may have made room by deleting them
  if (files_lost() && (must_reopen || Time::clock::now() >= writable_until_.load())) {
    return make_error(ErrorCode::kDiskFull, fmt::format("files are missing from {}", path_));
  }
  if (must_reopen) {
    hit_disk_full_ = true;
    RAFTKV_TRY(reopen());
  }
  if (draft.overtakes && must_repeat_write_) {
    return make_error(ErrorCode::kDiskFull, "an interrupted write must be repeated first");
  }
  const Position position = stage_metadata(write_number_ + 1, draft);
  rocksdb::WriteOptions write_options;
  write_options.sync = true;
  const rocksdb::Status status = database_->db().Write(write_options, &draft.updates);
  if (!status.ok()) {
    std::string text =
        fmt::format("could not write to the log in {}: {}", path_, status.ToString());
    // After a failed sync, what is on the disk is unknown, so not even a full disk is retried. If
    // files are missing, nothing is retried, but an exit would lose the data in memory.
    check_files();
    if (files_lost() || (is_disk_full(status) && !wal_preallocator_->sync_failed())) {
      hit_disk_full_ = true;
      return make_error(ErrorCode::kDiskFull, std::move(text));
    }
    failure_ = std::move(text);
    return fatal(failure_);
  }
  write_number_ = position.write_number;
  must_repeat_write_ = false;
  last_write_.record(position);
  if (bytes_until_first_flush_ != 0) start_first_flush_if_due(draft.updates.GetDataSize());
  if (flush_rate_.count(draft.updates.GetDataSize(), base_env_->NowNanos() / 1000)) {
    database_->db().GetDBOptions().rate_limiter->SetBytesPerSecond(flush_rate_.bytes_per_second());
  }
  adopt_batch_state(draft);
  return {};
}

// Counts `bytes` towards RocksLogOptions::first_flush_bytes, and starts a background memtable flush
// when that is reached.
void RocksLogStore::Impl::start_first_flush_if_due(size_t bytes) {
  bytes_until_first_flush_ -= std::min(bytes, bytes_until_first_flush_);
  if (bytes_until_first_flush_ == 0) flush_memtables(/*wait=*/false);
}

void RocksLogStore::Impl::flush_memtables(bool wait) {
  if (!database_ || read_only_ || hit_disk_full_ || disk_full()) return;
  rocksdb::FlushOptions flush;
  flush.wait = wait;
  // If this fails, RocksDB's next write reports it.
  database_->db().Flush(flush, database_->families()).PermitUncheckedError();
}

void RocksLogStore::Impl::adopt_batch_state(PendingWriteBatch& draft) {
  if (ahead_ && draft.state.includes(*ahead_)) ahead_.reset();
  const raft::Index first_index =
      std::max(draft.state.extent().first_index, ahead_ ? ahead_->first_index : 0);
  const bool compacted = first_index != first_index_;
  const bool repaired = draft.state.extent().repair_until == 0 && state_.extent().repair_until != 0;
  state_ = std::move(draft.state);
  hard_state_ = draft.hard_state;
  commit_hint_dirty_ = false;
  first_index_ = first_index;
  last_index_ = state_.extent().last_index;
  if (repaired) may_delete_damaged_log_ = true;
  if (compacted || repaired) sweeper_.request();
}

// --- reading ----------------------------------------------------------------------------------

void RocksLogStore::Impl::read(raft::Index first, raft::Index last, size_t bytes_limit,
                               std::vector<raft::Entry>& out) const {
  if (first == 0 || first > last) die(fmt::format("entries {} to {} were asked for", first, last));
  if (first < first_index_) {
    die(fmt::format("entries {} to {} were asked for, but the log in {} begins at {}", first, last,
                    path_, first_index_.load()));
  }
  const EntryKey lower = entry_key(first);
  const EntryKey upper = entry_key(last + 1);
  const rocksdb::Slice upper_bound = slice(upper);
  rocksdb::ReadOptions read_options;
  read_options.verify_checksums = true;
  read_options.fill_cache = false;
  read_options.iterate_upper_bound = &upper_bound;
  const std::shared_lock lock(database_mutex_);
  if (!database_) die(fmt::format("could not read the log in {}: the log is closed", path_));
  const std::unique_ptr<rocksdb::Iterator> it(
      database_->db().NewIterator(read_options, database_->log()));

  size_t bytes = 0;
  raft::Index index = first;
  for (it->Seek(slice(lower)); it->Valid() && index <= last; it->Next(), ++index) {
    if (view(it->key()) != view(slice(entry_key(index)))) break;
    auto entry = decode_entry_record(index, view(it->value()));
    if (!entry) {
      die(fmt::format("log entry {} in {} is damaged: {}{}", index, path_, entry.error().text,
                      kRestartNodeAdvice));
    }
    if (index > first && bytes + entry->bytes() > bytes_limit) return;
    bytes += entry->bytes();
    out.push_back(*std::move(entry));
  }
  if (!it->status().ok()) {
    die(fmt::format("could not read log entry {} in {}: {}{}", index, path_,
                    it->status().ToString(), kRestartNodeAdvice));
  }
  if (index <= last) {
    die(fmt::format("log entry {} is missing from {} (while reading entries {} to {}){}", index,
                    path_, first, last, kRestartNodeAdvice));
  }
}

LogStoreStats RocksLogStore::Impl::recent_stats() const {
  LogStoreStats stats;
  stats.last_index = last_index_;
  const raft::Index first_index = first_index_;
  stats.first_index = first_index > stats.last_index ? 0 : first_index;
  stats.bytes_on_disk = bytes_on_disk_;
  return stats;
}

uint64_t RocksLogStore::Impl::measure_files() const {
  uint64_t bytes = 0;
  std::error_code error;  // a file may be deleted in the meantime
  for (std::filesystem::directory_iterator file(path_, error), end; file != end;
       file.increment(error)) {
    struct stat metadata = {};
    if (::stat(file->path().c_str(), &metadata) == 0) {
      bytes += static_cast<uint64_t>(metadata.st_blocks) * 512;
    }
  }
  return bytes;
}

// --- the public interface ----------------------------------------------------------------------

RocksLogStore::RocksLogStore(std::unique_ptr<Impl> impl) : impl_(std::move(impl)) {}
RocksLogStore::~RocksLogStore() = default;

Result<std::unique_ptr<RocksLogStore>> RocksLogStore::open(const std::string& path,
                                                           const RocksLogOptions& options) {
  RAFTKV_TRY(check_file_formats());
  auto impl = std::make_unique<Impl>(path, options);
  RAFTKV_TRY(impl->open());
  return std::unique_ptr<RocksLogStore>(new RocksLogStore(std::move(impl)));
}

Result<raft::RecoveredState> RocksLogStore::recover() {
  return impl_->recover();
}
const std::optional<LogDamage>& RocksLogStore::damage() const {
  return impl_->damage();
}
std::vector<raft::SnapshotMeta> RocksLogStore::snapshots() const {
  return impl_->snapshots();
}
Result<> RocksLogStore::discard_log(Discard what) {
  return impl_->discard_log(what);
}
Result<> RocksLogStore::write(std::span<const raft::DiskWrite* const> batch) {
  return impl_->write(batch);
}
Result<> RocksLogStore::compact_ahead(const raft::LogCompaction& compaction) {
  return impl_->compact_ahead(compaction);
}
raft::Index RocksLogStore::snapshot_recorded_ahead() const {
  return impl_->snapshot_recorded_ahead();
}
bool RocksLogStore::disk_full() const {
  return impl_->disk_full();
}
bool RocksLogStore::takes_small_writes() const {
  return impl_->space_guard().has_room_for_small_write() && !files_lost();
}
uint64_t RocksLogStore::free_bytes_needed() const {
  return impl_->space_guard().free_bytes_needed();
}
void RocksLogStore::check_files() const {
  impl_->check_files();
}
bool RocksLogStore::files_lost() const {
  return impl_->files_lost();
}
void RocksLogStore::read(raft::Index first, raft::Index last, size_t bytes_limit,
                         std::vector<raft::Entry>& out) const {
  impl_->read(first, last, bytes_limit, out);
}
LogStoreStats RocksLogStore::stats() const {
  LogStoreStats stats = recent_stats();
  stats.bytes_on_disk = impl_->measure_files();
  return stats;
}
LogStoreStats RocksLogStore::recent_stats() const {
  return impl_->recent_stats();
}

}  // namespace raftkv::storage
