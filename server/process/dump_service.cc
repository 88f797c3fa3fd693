#include "server/process/dump_service.h"

#include <fmt/format.h>
#include <glog/logging.h>
#include <sys/stat.h>

#include <algorithm>
#include <filesystem>
#include <memory>
#include <string_view>
#include <utility>

#include "server/command/info/info.h"
#include "server/net/on_pool.h"
#include "server/process/loop/system_clocks.h"
#include "server/replica/group/used_ids.h"

namespace raftkv::server {
namespace {

// Longer than in Redis, because each attempt at a save costs a snapshot.
constexpr uint64_t kSaveRetryUs = 30'000'000;
constexpr uint64_t kUpkeepRetryUs = 5'000'000;

dev_t device_of(const std::string& path) {
  struct stat file{};
  ::stat(path.c_str(), &file);
  return file.st_dev;
}

}  // namespace

DumpService::DumpService(const Config& config, uv_loop_t* loop, TurnLoop& turns, Replica& replica,
                         NodeStorage& storage, RedisFiles files)
    : config_(config),
      loop_(loop),
      turns_(turns),
      replica_(replica),
      storage_(storage),
      log_reserve_bytes_(storage.log().free_bytes_needed() / 4 * 5),
      files_(std::move(files)),
      required_index_(replica.consensus().status().last),
      saved_us_(monotonic_clock_us()) {
  const RedisFileRecord& record = files_.record();
  const bool is_recorded = record.saved.shard_id == replica_.dataset().snapshots().shard_id();
  // The replay counts the writes after the snapshot, but those before it are unknown.
  if (replica_.snapshot_status().index > (is_recorded ? record.saved.index : 0)) writes_ = 1;
  // This start has disregarded the dump, which a backup job must not go on copying.
  if (!is_recorded && !record.dump.seen.empty() && !config_.redis.save_points.empty() &&
      keeps_dump())
    ++requests_;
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
  if (busy_) return;
  if (const Upkeep upkeep = wanted_upkeep(); upkeep != upkeep_ && !stopping_) {
    return run_in_background([this, upkeep] { return apply_upkeep(upkeep); },
                             std::bind_front(&DumpService::finish_upkeep, this, upkeep));
  }
  if (served_ != requests_) advance_save();
}

void DumpService::tick() {
  if (stopping_) return;
  const uint64_t now_us = monotonic_clock_us();
  if (!upkeep_error_.empty() && now_us >= upkeep_retry_us_) upkeep_.reset();
  const auto is_due = [&](const SavePoint& point) {
    return unsaved_writes() >= point.writes && (now_us - saved_us_) / 1'000'000 >= point.seconds;
  };
  if (served_ != requests_ || now_us < save_retry_us_ || !keeps_dump() ||
      std::ranges::none_of(config_.redis.save_points, is_due))
    return;
  if (!storage_.disk_full()) return static_cast<void>(request());
  // The snapshot would take the last of the log's reserve.
  status_.error = "the disk is full";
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
  if (upkeep.append_only || record.aof.is_own(files_.aof_fingerprint()))
    RAFTKV_TRY(files_.invalidate_aof());
  RAFTKV_TRY(files_.store_record());
  return upkeep.withdraws_dump ? files_.withdraw_dump() : Result<>();
}

void DumpService::finish_upkeep(const Upkeep& upkeep, const Result<>& result) {
  upkeep_ = upkeep;
  upkeep_retry_us_ = monotonic_clock_us() + kUpkeepRetryUs;
  if (upkeep.withdraws_dump && served_ == requests_) status_.error.clear();
  const std::string error = result ? "" : result.error().text;
  if (std::exchange(upkeep_error_, error) != error && !result)
    LOG(ERROR) << "could not mark Redis's files as outdated: " << error;
}

// --- saving --------------------------------------------------------------------------------------

uint64_t DumpService::request() {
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
  status.requested = served_ != requests_;
  status.keys_done = replica_.snapshot_status().keys_done;
  status.keys_total = replica_.snapshot_status().keys_total;
  return status;
}

void DumpService::advance_save() {
  if (!save_) {
    save_ = Save{.request = requests_,
                 .dump = !stopping_ || dumps_at_shutdown_,
                 .aof = stopping_ && is_append_only()};
    status_.began_wall_us = wall_clock_us();
  }
  if (cancelled_) return finish_save(wrong("the node is stopping"));
  const DatasetLifecycle& dataset = replica_.dataset();
  if (dataset.diverged() || dataset.waits_to_skip())
    return finish_save(wrong("the data is not usable"));
  if (!save_->snapshot) {
    if (dataset.loading()) return;
    // After a crash, the last acknowledged writes are applied only once this node leads again.
    if (is_alone() &&
        replica_.state().applied_index() < std::max<raft::Index>(required_index_, 1)) {
      if (storage_.disk_full()) finish_save(wrong("the disk is full"));
      return;
    }
    auto snapshot = SaveWait::begin(replica_);
    if (!snapshot) return finish_save(wrong("the disk has too little free space for a snapshot"));
    save_->snapshot.emplace(*std::move(snapshot));
    // Writes in flight are counted already, but the snapshot may lack them.
    save_->writes =
        writes_ - (writes_ > saved_writes_ && !replica_.state().databases().undo().empty() ? 1 : 0);
  }
  const bool was_requested = replica_.snapshot_status().requested;
  if (!save_->snapshot->over(replica_)) {
    if (replica_.snapshot_status().requested != was_requested) turns_.request_turn();
    return;
  }
  if (!save_->snapshot->outcome().empty())
    return finish_save(wrong(replica_.snapshot_status().error));
  write_files();
}

void DumpService::write_files() {
  const SnapshotManager& snapshots = replica_.dataset().snapshots();
  const SavedPosition position{snapshots.shard_id(), snapshots.newest().index};
  const auto snapshot =
      storage_.snapshots().store().open({.term = snapshots.newest().term, .index = position.index});
  if (!snapshot) return finish_save(std::unexpected(snapshot.error()));
  const auto work = [this, position, file = *snapshot, dump = save_->dump, aof = save_->aof,
                     may_yield = stopping_ && writes_ == 0]() -> Result<> {
    const auto aof_content = [&](const storage::WritePiece& write) {
      return convert(*file, files_.aof_path(), write);
    };
    const auto dump_content = [&](const storage::WritePiece& write) {
      return convert(*file, files_.paths().dump, write);
    };
    if (aof) RAFTKV_TRY(files_.write_aof(aof_content, position));
    if (!dump) return {};
    // A Redis that has outlived this node's start may have newer data, which the next start
    // imports.
    if (may_yield && files_.dump_is_unknown()) {
      LOG(WARNING) << "leaving " << files_.paths().dump << " unchanged, because another program "
                   << "has written it, and this node has had no writes";
      return {};
    }
    RAFTKV_TRY(files_.write_dump(dump_content, position));
    LOG(INFO) << "saved " << files_.paths().dump;
    return {};
  };
  run_in_background(work, std::bind_front(&DumpService::finish_save, this));
}

Result<> DumpService::convert(const storage::SnapshotFile& snapshot, const std::string& path,
                              const storage::WritePiece& write) const {
  const std::string directory = ("." / std::filesystem::path(path)).parent_path();
  const uint64_t reserve =
      device_of(directory) == device_of(files_.paths().data_dir) ? log_reserve_bytes_ : 0;
  const auto check_room = [&](uint64_t bytes) -> Result<> {
    std::error_code error;
    const uint64_t free = std::filesystem::space(directory, error).available;
    if (error || free >= reserve + bytes) return {};
    return wrong(fmt::format(
        "{} needs about {} of disk space, but only {} is free, and {} is reserved for the log",
        path, human_bytes(snapshot.size()), human_bytes(free), human_bytes(reserve)));
  };
  RAFTKV_TRY(check_room(snapshot.size()));
  storage::SnapshotFileSource source(snapshot);
  return storage::rewrite_as_dump(source, files_.record().rdb_version,
                                  [&](std::string_view piece) -> Result<> {
                                    if (cancelled_) return wrong("the node is stopping");
                                    RAFTKV_TRY(check_room(piece.size()));
                                    bytes_written_ += piece.size();
                                    return write(piece);
                                  });
}

void DumpService::finish_save(const Result<>& result) {
  const Save save = *std::exchange(save_, std::nullopt);
  served_ = save.request;
  last_outcome_ = result;
  const uint64_t wall_us = wall_clock_us();
  status_.took_us = wall_us - std::min(wall_us, status_.began_wall_us);
  status_.error = result ? "" : result.error().text;
  if (!keeps_dump()) upkeep_.reset();  // the leadership was lost meanwhile
  turns_.request_turn();
  if (!result) {
    ++status_.failures;
    save_retry_us_ = monotonic_clock_us() + kSaveRetryUs;
    LOG(ERROR) << "could not save Redis's files: " << result.error()
               << ". The node's own data is not affected";
    return;
  }
  ++status_.saves;
  status_.saved_wall_us = wall_us;
  saved_us_ = monotonic_clock_us();
  saved_writes_ = save.writes;
  LOG_IF(INFO, save.aof) << "saved the append-only files";
}

// --- the shutdown --------------------------------------------------------------------------------

void DumpService::begin_shutdown(bool may_save) {
  stopping_ = true;
  dumps_at_shutdown_ |= may_save && !config_.redis.save_points.empty();
  // The other members go on without this node, so its files would be outdated at once.
  if (wanted_upkeep().clustered || (!dumps_at_shutdown_ && !is_append_only())) {
    cancelled_ = true;
    return turns_.request_turn();
  }
  required_index_ = replica_.consensus().status().last;
  replica_.dataset().lift_snapshot_limit();
  LOG(INFO) << "saving Redis's files before exiting";
  saves_at_shutdown_ = true;
  request();
}

std::optional<Result<>> DumpService::shutdown_outcome() const {
  if (busy_ || served_ != requests_) return std::nullopt;
  return saves_at_shutdown_ ? last_outcome_ : Result<>();
}

}  // namespace raftkv::server
