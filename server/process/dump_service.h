// Keeps Redis's files current on a node that has replaced Redis (docs/internals/redis-files.md). To
// save, it takes a snapshot, and converts that on the thread pool. Main thread, without the
// consensus lock.
#pragma once

#include <uv.h>

#include <atomic>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>

#include "base/error.h"
#include "server/command/core/node_control.h"
#include "server/command/core/persistence.h"
#include "server/process/loop/turn_loop.h"
#include "server/process/node_storage.h"
#include "server/process/startup/disk_budget.h"
#include "server/recovery/redis_files.h"
#include "server/session/save_wait.h"
#include "server/settings/config.h"

namespace raftkv::server {

class DumpService final : public RedisDump {
 public:
  // The references must outlive this object. Blocks to invalidate the append-only files, so
  // construct it before any write is accepted.
  DumpService(const Config& config, uv_loop_t* loop, TurnLoop& turns, Replica& replica,
              NodeStorage& storage, RedisFiles files);

  // Call this in each turn.
  void advance();
  // Call this periodically. Checks the save points.
  void tick();
  // False while a backup job's SAVE may reach another node, or this node has only some of the keys.
  bool keeps_dump() const;
  // Why one of the files is not as it should be; empty if all are.
  const std::string& problem() const {
    return status_.error.empty() ? upkeep_error_ : status_.error;
  }

  // True if the append-only files could not be invalidated, so that writes must be refused.
  bool has_valid_aof() const { return has_valid_aof_; }
  // As in Redis, FLUSHALL causes a save if there are save points.
  void on_flushall() { is_due_ |= !config_.redis.save_points.empty(); }

  // Ends any save. True if the final save begins, in which case no write may start any more.
  bool begin_shutdown(ShutdownRequest::Save dump);
  // Nothing until begin_shutdown() was called, and the files are written.
  std::optional<Result<>> shutdown_outcome() const;
  // After the final save has failed: prepares the files for further writes.
  void cancel_shutdown();
  // True from begin_shutdown() until cancel_shutdown() has finished.
  bool is_stopping() const { return stage_ != Stage::kServing; }
  uint64_t bytes_written() const { return bytes_written_; }  // to all files so far

  uint64_t request() override;
  std::optional<Result<>> outcome(uint64_t request) const override;
  bool has_requests() const override { return served_ != requests_; }
  SnapshotStatus status() const override;
  uint64_t unsaved_writes() const override { return writes_ - saved_writes_; }
  bool is_append_only() const override { return config_.redis.appendonly; }
  bool saves_beside_aof() const override { return is_append_only() && can_save_beside_aof_; }

 private:
  enum class Stage : uint8_t { kServing, kFinalSave, kStopped, kResuming };
  // What the state of the node requires of the files, apart from saves.
  struct Upkeep {
    bool clustered = false;
    bool withdraws_dump = false;
    bool append_only = false;
    bool operator==(const Upkeep&) const = default;
  };
  struct Save {
    uint64_t request = 0;  // it serves all up to this one
    uint64_t writes = 0;   // writes_ when it began
    bool dump = true;
    bool aof = false;
    bool has_room = false;         // for the snapshot
    uint64_t estimated_bytes = 0;  // of the snapshot
    std::optional<SaveWait> snapshot{};
  };

  bool is_sharded() const;
  bool is_alone() const {
    return replica_.members().all().size() == 1 && replica_.members().belongs();
  }
  Upkeep wanted_upkeep() const;
  void finish_upkeep(const Upkeep& upkeep, const Result<>& result);
  bool is_urgent() const;
  void advance_save();
  bool begin_snapshot();
  void limit_final_snapshot();
  bool may_keep_foreign_dump() const;
  void write_files();
  void finish_save(const Result<>& result);
  void run_in_background(std::function<Result<>()> work,
                         std::function<void(const Result<>&)> after);

  // On the thread pool.
  Result<> apply_upkeep(const Upkeep& upkeep);
  RedisFiles::Content within_budget(RedisFiles::Content content, std::string path, uint64_t bytes,
                                    LogReserve reserve) const;

  const Config& config_;
  uv_loop_t* const loop_;
  TurnLoop& turns_;
  Replica& replica_;
  NodeStorage& storage_;

  // These three belong to the thread pool while busy_.
  RedisFiles files_;
  bool invalidation_failed_ = false;
  bool lacks_last_dump_ = false;

  const bool can_save_beside_aof_;
  bool busy_ = false;
  std::atomic<bool> cancelled_ = false;  // save_ is superseded, or no longer wanted
  mutable std::atomic<uint64_t> bytes_written_ = 0;

  std::optional<Upkeep> upkeep_;  // the last one that was attempted
  std::string upkeep_error_;
  uint64_t upkeep_retry_us_ = 0;
  bool has_valid_aof_ = false;

  raft::Index required_index_;  // a single node saves nothing older
  uint64_t requests_ = 0;
  uint64_t served_ = 0;
  bool is_due_ = false;  // an automatic save
  std::optional<Save> save_;
  Result<> last_outcome_;
  SnapshotStatus status_;
  uint64_t saved_us_;
  uint64_t save_retry_us_ = 0;
  uint64_t counted_commands_ = 0;  // Stats::commands_applied, which CONFIG RESETSTAT resets
  uint64_t writes_ = 0;
  uint64_t saved_writes_ = 0;

  Stage stage_ = Stage::kServing;
  bool is_dump_demanded_ = false;  // by SHUTDOWN SAVE
  bool dumps_at_shutdown_ = false;
  Result<> shutdown_outcome_;
};

}  // namespace raftkv::server
