#include "server/process/dump_service.h"

#include <glog/logging.h>

#include <algorithm>
#include <memory>
#include <string_view>
#include <utility>

#include "server/net/on_pool.h"
#include "server/process/loop/system_clocks.h"
#include "server/replica/group/used_ids.h"
#include "storage/snapshot/rdb/rdb_file.h"

namespace raftkv::server {
namespace {

// Longer than in Redis, because each attempt at a save costs a snapshot.
constexpr uint64_t kSaveRetryUs = 30'000'000;
constexpr uint64_t kUpkeepRetryUs = 5'000'000;

// A save gives way to the log while syncs take longer than this.
constexpr uint64_t kUrgentSyncUsMax = 100'000;

RedisFiles::Content content_of_file(const std::string& path) {
  return [path](const storage::WritePiece& write) -> Result<> {
    auto file = RAFTKV_TRY(storage::RdbFile::open(path));
    std::string piece(size_t{4} << 20, '\0');
    while (true) {
      const size_t bytes = RAFTKV_TRY(file.read(piece.data(), piece.size()));
      if (bytes == 0) return {};
      RAFTKV_TRY(write({piece.data(), bytes}));
    }
  };
}

// Sets `has_commands` if the result is an append-only file that cannot serve as a dump.
RedisFiles::Content convert(const storage::SnapshotFile& snapshot, storage::RdbTarget server,
                            bool as_aof, bool& has_commands) {
  return [&snapshot, server, as_aof, &has_commands](const storage::WritePiece& write) -> Result<> {
    using storage::Feature;
    storage::SnapshotFileSource source(snapshot);
    // Redis and Valkey each have their own RDB form of field TTLs, but the same commands.
    const bool omits_field_ttls = as_aof && !server.supports(Feature::kFieldTtls);
    const auto caveats =
        RAFTKV_TRY(storage::rewrite_as_dump(source, server, write, omits_field_ttls));
    has_commands = omits_field_ttls && caveats.contains(Feature::kFieldTtls);
    for (const auto& [feature, key] : caveats) {
      LOG(WARNING) << "in Redis's files, the key " << key << " "
                   << (has_commands && feature == Feature::kFieldTtls
                           ? "has field TTLs, which require Redis 7.4 or Valkey 9"
                           : storage::caveat_of(feature));
    }
    storage::SnapshotFileSource again(snapshot);
    return has_commands ? storage::write_field_ttls_as_commands(again, write) : Result<>();
  };
}

}  // namespace

DumpService::DumpService(const Config& config, uv_loop_t* loop, TurnLoop& turns, Replica& replica,
                         NodeStorage& storage, RedisFiles files)
    : config_(config),
      loop_(loop),
      turns_(turns),
      replica_(replica),
      storage_(storage),
      files_(std::move(files)),
      can_save_beside_aof_(!files_.paths().dump.empty() &&
                           files_.aof_path() == files_.paths().manifest()),
      required_index_(replica.consensus().status().last),
      saved_us_(monotonic_clock_us()) {
  const RedisFileRecord& record = files_.record();
  const bool is_recorded = record.saved.shard_id == replica_.dataset().snapshots().shard_id();
  // The replay counts the writes after the snapshot, but those before it are unknown.
  if (replica_.snapshot_status().index > (is_recorded ? record.saved.index : 0)) writes_ = 1;
  // This start has disregarded the dump, which a backup job must not go on copying.
  is_due_ = !is_recorded && !record.dump.seen.empty() && !config_.redis.save_points.empty();
  files_.record().clustered |= !UsedIds(replica_.consensus().membership().membership).empty();
  files_.remove_drafts();
  const Upkeep upkeep = wanted_upkeep();
  finish_upkeep(upkeep, apply_upkeep(upkeep));
}

bool DumpService::is_sharded() const {
  return config_.replica.shard != 1 || replica_.state().shard().checks_slots();
}

bool DumpService::keeps_dump() const {
  return !is_sharded() && (is_alone() || replica_.consensus().leading());
}

void DumpService::run_in_background(std::function<Result<>()> work,
                                    std::function<void(const Result<>&)> after) {
  busy_ = true;
  const auto result = std::make_shared<Result<>>();
  on_pool(
      loop_,
      [this, result, work = std::move(work)] {
        *result = work();
        if (!*result) files_.remove_drafts();
      },
      [this, result, after = std::move(after)] {
        busy_ = false;
        after(*result);
        turns_.request_turn();
      });
}

void DumpService::advance() {
  const uint64_t commands = replica_.stats().commands_applied;
  writes_ += commands >= counted_commands_ ? commands - counted_commands_ : commands;
  counted_commands_ = commands;
  replica_.dataset().lift_snapshot_limit(is_urgent());
  if (busy_) return;
  if (const Upkeep upkeep = wanted_upkeep(); upkeep != upkeep_ && !is_stopping()) {
    return run_in_background([this, upkeep] { return apply_upkeep(upkeep); },
                             std::bind_front(&DumpService::finish_upkeep, this, upkeep));
  }
  is_due_ &= keeps_dump();
  const bool is_wanted = is_stopping() ? stage_ == Stage::kFinalSave : is_due_ || has_requests();
  if (save_ || is_wanted) advance_save();
}

// A backup job may sleep for a fixed time instead of waiting for the save. But an operator who has
// chosen a rate limit may be protecting other users of the disk.
bool DumpService::is_urgent() const {
  return has_requests() && !config_.replica.snapshots.throttles_when_idle &&
         storage_.writer().stats().last_sync_us < kUrgentSyncUsMax;
}

void DumpService::tick() {
  if (is_stopping()) return;
  const uint64_t now_us = monotonic_clock_us();
  if (!upkeep_error_.empty() && now_us >= upkeep_retry_us_) upkeep_.reset();
  const auto is_reached = [&](const SavePoint& point) {
    return unsaved_writes() >= point.writes && (now_us - saved_us_) / 1'000'000 >= point.seconds;
  };
  // A job that copies the append-only files expects recent data, even with save "".
  const bool is_due = config_.redis.save_points.empty() && saves_beside_aof()
                          ? std::ranges::any_of(kDefaultSavePoints, is_reached)
                          : std::ranges::any_of(config_.redis.save_points, is_reached);
  if (!is_due || save_ || now_us < save_retry_us_ || !keeps_dump()) return;
  is_due_ = true;
  turns_.request_turn();
}

// --- upkeep --------------------------------------------------------------------------------------

DumpService::Upkeep DumpService::wanted_upkeep() const {
  return {.clustered = !is_alone() || is_sharded(),
          .withdraws_dump = !keeps_dump(),
          .append_only = is_append_only()};
}

Result<> DumpService::apply_upkeep(const Upkeep& upkeep) {
  RedisFileRecord& record = files_.record();
  record.clustered |= upkeep.clustered;
  // Files from an earlier stop become outdated even if appendonly is off now.
  const bool invalidates = upkeep.append_only || record.aof.is_own(files_.aof_fingerprint());
  const Result<> invalidated = invalidates ? files_.invalidate_aof() : Result<>();
  invalidation_failed_ =
      !invalidated && may_exist(files_.aof_path()) && !files_.aof_is_placeholder();
  RAFTKV_TRY(invalidated);
  if (!upkeep.append_only || upkeep.withdraws_dump) files_.remove_last_dump();
  // Until the first save after an import, that file has the data that the import has replaced.
  lacks_last_dump_ = !may_exist(files_.paths().last_dump()) || record.saved.index == kImportIndex;
  RAFTKV_TRY(files_.store_record());
  return upkeep.withdraws_dump ? files_.withdraw_dump() : Result<>();
}

void DumpService::finish_upkeep(const Upkeep& upkeep, const Result<>& result) {
  upkeep_ = upkeep;
  upkeep_retry_us_ = monotonic_clock_us() + kUpkeepRetryUs;
  if (upkeep.withdraws_dump && !has_requests()) status_.error.clear();
  is_due_ |= result && lacks_last_dump_ && saves_beside_aof();
  // A cluster must not stop because of one node's files, and can go back only by an export.
  has_valid_aof_ = invalidation_failed_ && !upkeep.clustered;
  const std::string error = result ? "" : result.error().text;
  if (std::exchange(upkeep_error_, error) != error && !result)
    LOG(ERROR) << "could not mark Redis's files as outdated: " << error;
}

// --- saving --------------------------------------------------------------------------------------

// An automatic save is slow, and its end would tell a job that polls LASTSAVE to copy too early.
uint64_t DumpService::request() {
  if (save_ && !has_requests() && !is_stopping()) cancelled_ = true;
  turns_.request_turn();
  return ++requests_;
}

std::optional<Result<>> DumpService::outcome(uint64_t request) const {
  if (served_ < request) return std::nullopt;
  return last_outcome_;
}

SnapshotStatus DumpService::status() const {
  SnapshotStatus status = status_;
  status.in_progress = save_.has_value();
  // After CONFIG SET appendonly yes, a save becomes due only once the upkeep has finished.
  const bool prepares_aof = is_append_only() && !save_ && (busy_ || wanted_upkeep() != upkeep_);
  status.requested = is_due_ || has_requests() || prepares_aof;
  status.keys_done = replica_.snapshot_status().keys_done;
  status.keys_total = replica_.snapshot_status().keys_total;
  return status;
}

void DumpService::advance_save() {
  if (!save_) {
    save_ = Save{.request = requests_,
                 .dump = !is_stopping() || dumps_at_shutdown_,
                 .aof = is_stopping() && is_append_only()};
    is_due_ = false;
    status_.began_wall_us = wall_clock_us();
  }
  if (cancelled_) return finish_save({});
  const DatasetLifecycle& dataset = replica_.dataset();
  if (dataset.diverged() || dataset.waits_to_skip())
    return finish_save(wrong("the data is not usable"));
  if (!save_->snapshot && !begin_snapshot()) return;
  if (is_stopping()) limit_final_snapshot();
  const bool was_requested = replica_.snapshot_status().requested;
  if (!save_->snapshot->over(replica_)) {
    if (replica_.snapshot_status().requested != was_requested) turns_.request_turn();
    return;
  }
  if (!save_->snapshot->outcome().empty())
    return finish_save(wrong(replica_.snapshot_status().error));
  write_files();
}

// False if the save must wait, or has failed.
bool DumpService::begin_snapshot() {
  if (replica_.dataset().loading()) return false;
  const raft::Index applied = replica_.state().applied_index();
  // After a crash, the last acknowledged writes are applied only once this node leads again. At a
  // stop, the writes in flight will still be acknowledged.
  const bool lacks_writes = applied == 0 || (is_alone() && applied < required_index_) ||
                            (is_stopping() && !replica_.is_drained());
  // Somebody who asks for a save on a full disk may not get another chance.
  if (storage_.disk_full() && (lacks_writes || !(has_requests() || is_stopping()))) {
    finish_save(wrong("the disk is full"));
    return false;
  }
  if (lacks_writes) return false;
  const SnapshotStatus& status = replica_.snapshot_status();
  const bool adds_snapshot = status.index < applied && !status.in_progress && !status.requested;
  const uint64_t bytes = replica_.dataset().snapshots().next_snapshot_bytes(replica_.state());
  if (adds_snapshot && !is_stopping() && !storage_.disk_full() &&
      !std::exchange(save_->has_room, true)) {
    run_in_background(
        [bytes, directory = config_.data_dir] {
          return await_room(directory + "/snapshots", bytes, directory, LogReserve::kForWrites);
        },
        [this](const Result<>& room) {
          if (!room) finish_save(room);
        });
    return false;
  }
  save_->estimated_bytes = bytes;
  save_->snapshot.emplace(replica_);
  // Writes in flight are counted already, but the snapshot may lack them.
  save_->writes = writes_ - (writes_ > saved_writes_ && !replica_.is_drained() ? 1 : 0);
  return true;
}

// Fails the snapshot as soon as it leaves too little space for Redis's files and for a restart. Up
// to its estimated size, it frees as much in older files as it takes. But it may be much larger,
// because COPY and scripts create data that is small in the log.
void DumpService::limit_final_snapshot() {
  SnapshotManager& snapshots = replica_.dataset().snapshots();
  if (!snapshots.status().in_progress) return;
  const uint64_t written = snapshots.bytes_written();
  const uint64_t excess = written - std::min(written, save_->estimated_bytes);
  const uint64_t files = save_->dump && save_->aof ? 2 : 1;
  const std::string& data_dir = config_.data_dir;
  if (check_room(data_dir, files * excess, data_dir, LogReserve::kForRestart)) return;
  snapshots.abandon();
  snapshots.refuse(replica_.state(), "the disk has too little space for the data and a restart");
}

// `writes_` does not count the writes that an earlier process has saved.
bool DumpService::may_keep_foreign_dump() const {
  return is_stopping() && !is_dump_demanded_ && writes_ == 0 &&
         files_.record().saved.index <= kImportIndex;
}

void DumpService::write_files() {
  const SnapshotManager& snapshots = replica_.dataset().snapshots();
  const SavedPosition position{snapshots.shard_id(), snapshots.newest().index};
  const auto snapshot =
      storage_.snapshots().store().open({.term = snapshots.newest().term, .index = position.index});
  if (!snapshot) return finish_save(std::unexpected(snapshot.error()));
  const LogReserve reserve = is_stopping() ? LogReserve::kForRestart : LogReserve::kForWrites;
  const auto work = [this, position, reserve, file = *snapshot, dump = save_->dump,
                     aof = save_->aof, may_yield = may_keep_foreign_dump(),
                     last_dump = saves_beside_aof() && !is_stopping()]() -> Result<> {
    const RedisPaths& paths = files_.paths();
    // The snapshot is converted only once. Further files are copies of the first, unless that has
    // commands.
    bool has_commands = false;
    RedisFiles::Content content = convert(*file, files_.record().server, aof, has_commands);
    const auto content_for = [&](const std::string& path) {
      return within_budget(content, path, file->size(), reserve);
    };
    if (aof) {
      RAFTKV_TRY(files_.write_aof(content_for(files_.aof_path()), position));
      LOG(INFO) << "saved the append-only files";
      content = has_commands ? convert(*file, files_.record().server, false, has_commands)
                             : content_of_file(RAFTKV_TRY(files_.aof_parts()).front());
    }
    if (!dump) return {};
    // A Redis that has outlived this node's start may have newer data, which the next start
    // imports. That start would refuse an empty dump instead.
    if (may_yield && files_.dump_is_unknown() && !read_rdb_origin(paths.dump).is_empty) {
      LOG(WARNING) << "leaving " << paths.dump << " unchanged, because another program has written "
                   << "it, and this node has never had a write";
      return {};
    }
    RAFTKV_TRY(files_.write_dump(content_for(paths.dump), position));
    LOG(INFO) << "saved " << paths.dump;
    if (!last_dump) return {};
    content = content_of_file(paths.dump);
    return files_.write_last_dump(content_for(paths.last_dump()));
  };
  run_in_background(work, std::bind_front(&DumpService::finish_save, this));
}

RedisFiles::Content DumpService::within_budget(RedisFiles::Content content, std::string path,
                                               uint64_t bytes, LogReserve reserve) const {
  return [=, this](const storage::WritePiece& write) -> Result<> {
    const std::string& data_dir = files_.paths().data_dir;
    RAFTKV_TRY(await_room(path, bytes, data_dir, reserve));
    return content([&](std::string_view piece) -> Result<> {
      if (cancelled_) return wrong("the save was cancelled");
      RAFTKV_TRY(await_room(path, piece.size(), data_dir, reserve));
      bytes_written_ += piece.size();
      return write(piece);
    });
  };
}

void DumpService::finish_save(const Result<>& result) {
  const Save save = *std::exchange(save_, std::nullopt);
  if (!keeps_dump()) upkeep_.reset();  // the leadership was lost meanwhile
  turns_.request_turn();
  if (cancelled_.exchange(false)) return;
  if (stage_ == Stage::kFinalSave) {
    stage_ = Stage::kStopped;
    shutdown_outcome_ = result;
    LOG_IF(WARNING,
           result && !check_room(config_.data_dir, 0, config_.data_dir, LogReserve::kForWrites))
        << "the disk is nearly full, so this node may refuse writes after a restart; free up disk "
           "space";
  }
  LOG_IF(ERROR, !result) << "could not save Redis's files: " << result.error()
                         << ". The node's own data is not affected";
  if (!save.dump) return;
  served_ = save.request;
  last_outcome_ = result;
  const uint64_t wall_us = wall_clock_us();
  status_.took_us = wall_us - std::min(wall_us, status_.began_wall_us);
  status_.error = result ? "" : result.error().text;
  if (!result) {
    ++status_.failures;
    save_retry_us_ = monotonic_clock_us() + kSaveRetryUs;
    return;
  }
  ++status_.saves;
  status_.saved_wall_us = wall_us;
  saved_us_ = monotonic_clock_us();
  saved_writes_ = save.writes;
}

// --- the shutdown --------------------------------------------------------------------------------

bool DumpService::begin_shutdown(ShutdownRequest::Save dump) {
  using enum ShutdownRequest::Save;
  cancelled_ = save_.has_value();
  turns_.request_turn();
  is_dump_demanded_ = dump == kAlways;
  dumps_at_shutdown_ =
      dump == kAlways || (dump == kAsConfigured && !config_.redis.save_points.empty());
  // The other members go on without this node, so its files would be outdated at once.
  const bool saves = !wanted_upkeep().clustered && (dumps_at_shutdown_ || is_append_only());
  stage_ = saves ? Stage::kFinalSave : Stage::kStopped;
  shutdown_outcome_ = {};
  required_index_ = replica_.consensus().status().last;
  LOG_IF(INFO, saves) << "saving Redis's files before exiting";
  LOG_IF(WARNING, !saves && !wanted_upkeep().clustered && unsaved_writes() != 0)
      << "exiting without saving " << files_.paths().dump << ", so Redis would not have the latest "
      << "writes. Before you go back to Redis, start this node and stop it with SHUTDOWN SAVE";
  return saves;
}

std::optional<Result<>> DumpService::shutdown_outcome() const {
  if (stage_ != Stage::kStopped || busy_) return std::nullopt;
  return shutdown_outcome_;
}

void DumpService::cancel_shutdown() {
  stage_ = Stage::kResuming;
  const Upkeep upkeep = wanted_upkeep();
  run_in_background(
      [this, upkeep] {
        const Result<> applied = apply_upkeep(upkeep);
        // That file may be the base that the final save has written into the log's reserve.
        const std::string& data_dir = files_.paths().data_dir;
        if (upkeep.append_only &&
            !await_room(files_.paths().last_dump(), 0, data_dir, LogReserve::kForWrites))
          files_.remove_last_dump();
        return applied;
      },
      [this, upkeep](const Result<>& result) {
        stage_ = Stage::kServing;
        finish_upkeep(upkeep, result);
      });
}

}  // namespace raftkv::server
