// The replicated state and its place in the log: the dataset, the sessions of RAFT.ONCE, scripts,
// libraries and settings. Only the commands of log entries change it, and they run at the log's
// time. The same code runs on the leader and on followers.
#pragma once

#include <cstdint>
#include <expected>
#include <functional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/check.h"
#include "raft/types.h"
#include "resp/reply_writer.h"
#include "server/command/scripting/script_facts.h"
#include "server/command/table/command.h"
#include "server/command/table/host.h"
#include "server/replica/state/command_counter.h"
#include "server/replica/state/lent_notes.h"
#include "server/replica/state/library_table.h"
#include "server/replica/state/once_table.h"
#include "server/replica/state/script_table.h"
#include "server/replica/state/shared_settings.h"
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
};
// Decodes the parts of a snapshot that are not keys. With many sessions this takes some time, so
// call it in the thread that loads the file. The error says what is wrong with these parts.
std::expected<LoadedState, std::string> state_from(storage::LoadedSnapshot snapshot);

class StateMachine {
 public:
  // `precise_clock_ns` measures how long commands take. If it is null, as in the simulator, the
  // statistics have no times. Reads draw their random numbers from `random_seed`.
  StateMachine(uint64_t random_seed, Stats& stats, uint64_t (*precise_clock_ns)());

  // The payload of the entry that opens a leader's term. It has the number of databases while this
  // leader leads, and a seed for the dataset's hash function. Only the seed of the cluster's first
  // leader counts. So all replicas hash alike, and a SCAN can go on after a change of leaders.
  static std::string encode_opening(uint64_t hash_seed, uint32_t databases);

  // Apply the entries in order, each between begin_entry() and end_entry(). Call run_write() only
  // in between.
  void begin_entry(const raft::Entry& entry);
  // `client`: the client of this node that gets the reply, for the slow log. Null if there is none,
  // and for commands that a script called.
  void run_write(const CommandSpec& spec, Args args, uint32_t database, resp::ReplyWriter& reply,
                 const ClientState* client = nullptr);
  // `on_expired` is called for each key that is deleted because its deadline has passed.
  void end_entry(const raft::Entry& entry, const data::Databases::OnExpired& on_expired);

  // Runs a write as the next entry would do at `time`, after `writes` other commands of that entry.
  // The caller undoes it (data::UndoLog). Nothing is counted. Returns what run_read()
  // does: a write that changes nothing gets no entry, and so it settles no deadline.
  [[nodiscard]] bool try_write(const CommandSpec& spec, Args args, uint32_t database,
                               data::TimeMs time, uint64_t writes, resp::ReplyWriter& reply);

  // False if the read met a key that is due but not settled (data::Clock). Then what was written to
  // `reply` must be discarded.
  [[nodiscard]] bool run_read(const CommandSpec& spec, Args args, uint32_t database,
                              data::Clock clock, resp::ReplyWriter& reply,
                              const ClientState* client = nullptr);

  raft::Index applied_index() const { return applied_index_; }
  // Time of the last applied entry.
  uint64_t log_time_us() const { return log_time_us_; }
  data::TimeMs log_time_ms() const { return static_cast<data::TimeMs>(log_time_us_ / 1000); }
  // No command changes this number.
  uint32_t database_count() const { return databases_.count(); }
  // No command changes this either.
  data::TimeMs unix_epoch() const { return databases_.unix_epoch(); }
  // While the dataset is lent, these are the settings from before.
  const SharedSettings& settings() const { return settings_; }
  // How recently and how often this node has used its keys.
  const data::AccessMeter& access_meter() const { return access_meter_; }
  // From now on `listener` gets the key events that the settings ask for. Null: nobody does.
  void tell_events_to(LateKeyListener* listener) { listener_ = listener; }
  // `tracked`: clients use CLIENT TRACKING, so the listener gets events whatever the settings say.
  void set_tracked(bool tracked) { tracked_ = tracked; }

  // --- only while the dataset is not lent

  data::Databases& databases() { return own().databases_; }
  const data::Databases& databases() const { return own().databases_; }
  data::Keyspace& keyspace(uint32_t database = 0) { return databases().at(database); }
  const data::Keyspace& keyspace(uint32_t database = 0) const { return databases().at(database); }
  OnceTable& once() { return own().once_; }
  const OnceTable& once() const { return own().once_; }
  const ScriptTable& scripts() const { return own().scripts_; }
  const LibrarySet& libraries() const { return own().libraries_.libraries(); }
  ScriptFacts script_facts() const;  // of scripts and of libraries
  // The replicated state beside the keys, for a snapshot.
  std::vector<storage::SnapshotPart*> parts() {
    return {&once_, &scripts_, &libraries_, &settings_};
  }
  // Replaces the state with that of a snapshot. The old dataset is freed later, in slices
  // (data::Databases::work_slice).
  void restore(LoadedState state);
  // The digest of the whole replicated state. It is equal on two replicas at the same applied
  // index.
  data::Keyspace::Digest digest() const;
  // The digest of the replicated state beside the keys.
  data::Keyspace::Digest digest_of_parts() const;

  // Whether begin_entry() was called, and end_entry() not yet.
  bool in_entry() const { return in_entry_; }
  // The time that all commands of this process have taken; 0 without a clock.
  uint64_t busy_ns() const { return busy_ns_; }
  // The part of it for commands of the log, which a replay would take again.
  uint64_t apply_ns() const { return apply_ns_; }

  // The last command of this entry that has deleted all keys. Null if there is none, or if it was
  // taken already.
  const CommandSpec* take_emptying() { return std::exchange(own().emptying_, nullptr); }

  // Statistics of the loop's thread.
  CommandCounter& counter() { return counter_; }
  CommandTiming& timing() { return timing_; }
  // Counts a script that has run for `took_ns` and gave this reply.
  void count_script(const CommandSpec& spec, Args args, std::string_view reply, uint64_t took_ns,
                    const ClientState& client);

  // --- lending (docs/design.md, "Long commands")
  // From lend() to take_back() another thread uses the dataset, and calls only run_write() and
  // run_read(). The loop may still ask for what commands do not change: the place in the log, its
  // time, and the number of databases.
  void lend();
  // Adds the statistics of the commands that ran meanwhile. Their arguments must still exist.
  void take_back();
  // Passes on the key events of the commands that ran meanwhile.
  void tell_lent_events();
  bool lent() const { return lent_; }

 private:
  StateMachine& own() {
    RAFTKV_CHECK(!lent_, "the loop looks at a dataset that it has lent");
    return *this;
  }
  const StateMachine& own() const {
    RAFTKV_CHECK(!lent_, "the loop looks at a dataset that it has lent");
    return *this;
  }
  void connect_undo_log();
  void open_term(const raft::Entry& entry);
  KeyListener* listener();
  void expire_due(const data::Databases::OnExpired& on_expired);
  void run(const CommandSpec& spec, DataContext& context, const ClientState* client);
  uint64_t random_state_of_read();  // differs between replicas
  // once_apply.cc: runs a command of the state machine itself. True if an error in its reply has
  // been counted already.
  bool run_own(const CommandSpec& spec, DataContext& context, const ClientState* client);
  bool run_once(DataContext& context, const ClientState* client);
  void apply_outcome(Args outcome, resp::ReplyWriter& reply);
  void run_on_scripts(const CommandSpec& spec, DataContext& context);  // script_apply.cc

  // An entry deletes at most this many expired keys, plus one for each TTL that it has added. This
  // bounds the pause when a million keys expire at once, and yet expiry keeps up with any load.
  // Readers do not see the other keys any more, and the next entries delete them.
  static constexpr size_t kExpirePerEntry = 2000;
  static constexpr size_t kSessionsExpirePerEntry = 100;

  data::Databases databases_;
  OnceTable once_;
  ScriptTable scripts_;
  LibraryTable libraries_;
  SharedSettings settings_;
  data::AccessMeter access_meter_;
  LateKeyListener* listener_ = nullptr;
  bool tracked_ = false;
  resp::ReplyBuffer once_reply_;  // for the command that RAFT.ONCE carries, while it runs
  CommandCounter counter_;
  Stats stats_beside_;
  CommandCounter counter_beside_{stats_beside_};
  CommandCounter* running_ = &counter_;  // the one for the thread that has the dataset
  bool lent_ = false;
  SharedValues lent_settings_;  // the other thread's copy, which RAFT.SETTING may change
  LentNotes lent_notes_{lent_settings_.events};
  CommandTiming timing_;
  uint64_t (*precise_clock_ns_)();
  raft::Index applied_index_ = 0;
  uint64_t log_time_us_ = 0;
  uint64_t writes_in_entry_ = 0;  // commands that this entry has run so far
  size_t ttls_before_entry_ = 0;
  const uint64_t read_seed_;
  uint64_t reads_ = 0;
  bool in_entry_ = false;
  const CommandSpec* emptying_ = nullptr;
  uint64_t busy_ns_ = 0;
  uint64_t apply_ns_ = 0;
};

}  // namespace raftkv::server
