// The replicated state and its position in the log: the dataset, the sessions of RAFT.ONCE,
// scripts, libraries, settings, users, import mode, the shard and change stream rules. The same
// code runs a write on the leader, before its entry is in the log, and on followers, after it is
// committed. Main thread only.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/error.h"
#include "base/memory_ceiling.h"
#include "raft/types.h"
#include "resp/reply_writer.h"
#include "server/command/core/command.h"
#include "server/command/core/host.h"
#include "server/command/inspection/command_timing.h"
#include "server/command/transaction/once_command.h"
#include "server/replica/format/payload.h"
#include "server/replica/state/backup_records.h"
#include "server/replica/state/change_rules.h"
#include "server/replica/state/command_counter.h"
#include "server/replica/state/import_state.h"
#include "server/replica/state/library_table.h"
#include "server/replica/state/once_table.h"
#include "server/replica/state/script_table.h"
#include "server/replica/state/shard_state.h"
#include "server/replica/state/shared_settings.h"
#include "server/replica/state/user_table.h"
#include "storage/data/databases.h"
#include "storage/snapshot/snapshot_loader.h"

namespace raftkv::server {

// The content of a snapshot, ready for StateMachine::restore().
struct LoadedState {
  data::Databases databases;
  raft::SnapshotMeta meta;
  OnceTable once;
  ScriptTable scripts;
  LibraryTable libraries;
  SharedSettings settings;
  acl::UserSet users{};
  BackupRecords backups{};
  ImportState import{};
  ShardRecord shard{};
  ChangeRules change_rules{};
};
// Decodes the parts of a snapshot that are not keys. With many sessions this takes some time, so
// call it in the thread that loads the file. The error says what is wrong with these parts.
Result<LoadedState> decode_loaded_state(storage::LoadedSnapshot snapshot);

class WriteRecorder;

// The client of a command, and the hooks that observe or limit it. Each pointer may be null.
struct Caller {
  const ClientState* client = nullptr;  // for the slow log
  KeyListener* listener = nullptr;
  MemoryCeiling* ceiling = nullptr;
  WriteRecorder* recorder = nullptr;  // for external replicas
};

enum class RunResult : uint8_t {
  kDone,
  // The command saw a key as expired that has not yet expired at the log's committed time.
  kUnsettled,
  // The command has exceeded its memory limit. The reply is incomplete; its changes must be undone.
  kStopped,
  // Like kStopped, but because it needs a newer cluster version.
  kNeedsUpgrade,
};

// The payload of the no-op entry that begins a leader's term. Each release must be able to read it.
struct LeaderNoopPayload {
  // Only the seed of the cluster's first leader counts. So all replicas hash alike, and a SCAN
  // can continue after a change of leaders.
  uint64_t hash_seed = 0;
  uint32_t databases = 0;        // while this leader leads
  uint32_t cluster_version = 0;  // only that of the first leader counts

  std::string encode() const;
  // Aborts the process if the bytes are malformed.
  static LeaderNoopPayload decode(std::string_view bytes);
};

class StateMachine {
 public:
  // `precise_clock_ns` measures how long commands take. If it is null, as in the simulator, the
  // statistics have no times. Reads draw their random numbers from `random_seed`.
  StateMachine(uint64_t random_seed, Stats& stats, uint64_t (*precise_clock_ns)());

  // Call this for each committed entry, in order. For an entry that this node has not executed
  // before, set the replay inputs and run its records afterwards.
  void advance_to(const raft::Entry& entry);

  // The time and random seed with which writes run. Each write increments ReplayInputs::writes,
  // unless the undo log shows that it has changed nothing.
  const ReplayInputs& replay_inputs() const { return replay_inputs_; }
  void set_replay_inputs(const ReplayInputs& replay_inputs) { replay_inputs_ = replay_inputs; }
  // Call this instead of run_write() for a poison command. Later commands keep the random numbers
  // with which their clients were answered.
  void skip_write() { ++replay_inputs_.writes; }

  RunResult run_write(const CommandSpec& spec, Args args, uint32_t database,
                      PatternResults& pattern_results, resp::ReplyWriter& reply,
                      const Caller& caller = {});
  RunResult run_read(const CommandSpec& spec, Args args, uint32_t database, data::Clock clock,
                     resp::ReplyWriter& reply, const Caller& caller = {});
  // Deletes up to `limit` keys and fields that have expired at the stamp, and some expired
  // sessions. Returns the limit with which a replay deletes the same.
  size_t expire(size_t limit, KeyListener* listener = nullptr);
  // True if RAFT.ONCE would execute the command that it carries. The undo log must be recording.
  bool would_execute_once(const OnceCall& call);

  // True if the command of a RAFT.ONCE has a key of a slot that this shard does not own.
  bool has_foreign_key(const WrappedCommand& command) const;
  // The reply to such a command, in RESP, with the slot's present owner.
  std::string wrong_shard_reply(const WrappedCommand& command) const;
  // For a script, which the log has without its keys, the leader logs that reply as its outcome,
  // after this byte. No reply of a script begins with it.
  static constexpr char kRefusalMark = '?';

  raft::Index applied_index() const { return applied_index_; }
  // False in a new cluster, including one that has only its imported RDB file.
  bool has_committed_writes() const { return has_committed_writes_; }
  // Time of the last applied entry.
  uint64_t log_time_us() const { return log_time_us_; }
  data::TimeMs log_time_ms() const { return static_cast<data::TimeMs>(log_time_us_ / 1000); }
  uint32_t database_count() const { return databases_.count(); }
  uint32_t cluster_version() const { return databases_.cluster_version(); }
  data::TimeMs unix_epoch() const { return databases_.unix_epoch(); }
  const SharedSettings& settings() const { return settings_; }
  const BackupRecords& backups() const { return backups_; }
  const ImportState& import() const { return import_; }
  // True if only an import may write keys, and none expires. An import of slots leaves the other
  // keys alone.
  bool in_import_mode() const { return import_.active() && !shard_.imports_slots(); }
  ShardState& shard() { return shard_; }
  const ShardState& shard() const { return shard_; }
  ChangeRules& change_rules() { return change_rules_; }
  const ChangeRules& change_rules() const { return change_rules_; }
  // The change streams of the slots that this shard owns. `now`: the log's time.
  std::vector<ChangeStreamStatus> change_streams(data::TimeMs now) const {
    return change_rules_.status(shard_.record().owned(), databases_, now);
  }
  // The earliest expire time that expire() acts on; data::kNoExpiry if there is none.
  data::TimeMs next_expiry() const {
    return in_import_mode() ? data::kNoExpiry : databases_.earliest_expiry();
  }
  acl::Users& users() { return users_; }
  const acl::Users& users() const { return users_; }
  // How recently and how often this node has used its keys.
  const data::AccessMeter& access_meter() const { return access_meter_; }
  data::Databases& databases() { return databases_; }
  const data::Databases& databases() const { return databases_; }
  data::Keyspace& keyspace(uint32_t database = 0) { return databases_.at(database); }
  const data::Keyspace& keyspace(uint32_t database = 0) const { return databases_.at(database); }
  OnceTable& once() { return once_; }
  const OnceTable& once() const { return once_; }
  const ScriptTable& scripts() const { return scripts_; }
  const LibrarySet& libraries() const { return libraries_.libraries(); }
  // The position in the undo log after the last change of scripts or libraries.
  data::UndoLog::Position scripts_changed_at() const { return scripts_changed_at_; }
  ScriptStats script_stats() const;  // of scripts and of libraries
  // The replicated state other than keys, for a snapshot.
  std::vector<storage::SnapshotPart*> parts();
  // Replaces the state with that of a snapshot. The old dataset is freed later, in slices
  // (data::Databases::work_slice).
  void restore(LoadedState state);
  // Frees all that may be large, before restore(). The keys are freed lazily.
  void drop_data();
  // The digest of the whole replicated state. It is equal on two replicas at the same applied
  // index.
  data::Keyspace::Digest digest() const;
  // The digest of the replicated state other than keys.
  data::Keyspace::Digest digest_of_parts() const;

  // The time that writes have taken in this process, and that a replay would take again. 0 without
  // a clock.
  uint64_t apply_ns() const { return apply_ns_; }

  CommandCounter& counter() { return counter_; }
  CommandTiming& timing() { return timing_; }

 private:
  void connect_undo_log();
  // Runs a command and updates its statistics. False if it has exceeded its memory limit, or needs
  // a newer cluster version.
  bool run(const CommandSpec& spec, DataContext& context, const Caller& caller);
  bool run_recorded(const CommandSpec& spec, DataContext& context, const Caller& caller);
  // once_apply.cc: commands of the state machine itself
  void run_internal_command(const CommandSpec& spec, DataContext& context);
  void run_operation(const CommandSpec& spec, DataContext& context);
  void run_import_operation(StateOperation operation, DataContext& context);
  void run_shard_operation(StateOperation operation, DataContext& context);
  bool run_once(DataContext& context, const Caller& caller);
  bool run_wrapped_command(const WrappedCommand& command, DataContext& context,
                           resp::ReplyWriter& reply, const Caller& caller);
  void run_script_table_command(const CommandSpec& spec, DataContext& context);  // script_apply.cc

  data::Databases databases_;
  OnceTable once_;
  ScriptTable scripts_;
  LibraryTable libraries_;
  SharedSettings settings_;
  UserTable users_;
  BackupRecords backups_;
  ImportState import_;
  ShardState shard_;
  ChangeRules change_rules_;
  data::AccessMeter access_meter_;
  resp::ReplyBuffer once_reply_;  // for the command that RAFT.ONCE carries, while it runs
  CommandCounter counter_;
  CommandTiming timing_;
  uint64_t (*precise_clock_ns_)();
  raft::Index applied_index_ = 0;
  bool has_committed_writes_ = false;
  uint64_t log_time_us_ = 0;
  ReplayInputs replay_inputs_;
  data::UndoLog::Position scripts_changed_at_ = 0;
  const uint64_t read_seed_;
  uint64_t reads_ = 0;
  uint64_t apply_ns_ = 0;
};

}  // namespace raftkv::server
