// One replica: consensus, log, dataset and the turn that drives them. It uses neither libuv nor
// RocksDB. Its host passes in messages, completions and time, and does the I/O that the replica
// asks for. So the simulator runs the same code as the server.
//
// A turn is any number of calls of step(), persisted() and session commands, then one end_turn().
// All writes of a turn, from all clients, become one log entry. Reads wait in groups until a round
// of heartbeats confirms that this node leads. Single-threaded: the loop's thread.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "raft/node.h"
#include "server/command/dataset_facts.h"
#include "server/command/host.h"
#include "server/command/monitors.h"
#include "server/command/pubsub/subscriptions.h"
#include "server/command/running_script.h"
#include "server/command/tracking.h"
#include "server/replica/batch.h"
#include "server/replica/digest_codec.h"
#include "server/replica/digest_poll.h"
#include "server/replica/digest_taker.h"
#include "server/replica/entry_progress.h"
#include "server/replica/evictor.h"
#include "server/replica/handover.h"
#include "server/replica/key_notifier.h"
#include "server/replica/key_waits.h"
#include "server/replica/log_clock.h"
#include "server/replica/member_book.h"
#include "server/replica/memory_budget.h"
#include "server/replica/payload.h"
#include "server/replica/planned_write.h"
#include "server/replica/read_queue.h"
#include "server/replica/replication_waits.h"
#include "server/replica/run_beside.h"
#include "server/replica/skip_command.h"
#include "server/replica/snapshot_keeper.h"
#include "server/replica/state_machine.h"
#include "server/replica/turn_share.h"
#include "server/replica/turn_waits.h"
#include "server/replica/watch_table.h"
#include "server/replica/write_gathering.h"
#include "server/script/interpreter.h"

namespace raftkv::server {

class Session;
struct Rehearsed;
struct RunBeside;

// Facts about the replicated state, for INFO and the like.
struct StateFacts {
  DatasetFacts dataset;
  SessionFacts sessions;
  ScriptFacts scripts;
};

enum class ReadMode : uint8_t {
  kReadIndex,  // a round of heartbeats confirms each batch of reads
  kLease,      // no round while the leader's lease lasts; trusts clocks to drift by less than 10 %
  kStale,      // any node answers from what it has
};

// What a node that does not lead does with the reads of a connection that said READONLY.
enum class FollowerReads : uint8_t {
  kOff,           // the client is redirected to the leader
  kLinearizable,  // the leader says up to which index this node must have applied, then it answers
  kStale,         // it answers from what it has
};

struct ReplicaOptions {
  raft::Options raft;
  ReadMode read_mode = ReadMode::kReadIndex;
  FollowerReads follower_reads = FollowerReads::kLinearizable;
  // A batch of this size is closed, and the next one begins.
  size_t batch_bytes = size_t{1} << 20;
  // The largest command, or transaction, that is accepted.
  size_t command_bytes_max = size_t{64} << 20;
  // Limit for commands that wait to be proposed, and another of the same size for waiting reads.
  // Above it the replica accepts no more commands, and connections are not read from.
  size_t queue_bytes_max = size_t{8} << 20;
  CommandTimingOptions timing;
  // Bytes that dataset and sessions may use before writes are refused; 0: no limit.
  uint64_t maxmemory = 0;
  // The limits that the log records with each RAFT.ONCE session that this node opens as leader.
  OnceLimits once;
  // How many entries of this leader may be uncommitted. While there are so many, the next batch
  // gathers writes: under load that makes batches large and syncs few.
  size_t entries_inflight_max = 4;
  // How long a batch waits at most for more writes (write_gathering.h). 0: it does not wait.
  uint64_t gathering_us_max = 1'000;
  // The seed of the dataset's hash function. It counts only if this node is the first leader of its
  // cluster.
  uint64_t hash_seed = 0;
  // How many databases there are while this node leads.
  uint32_t databases = data::Databases::kUsual;
  SnapshotKeeperOptions snapshots;
  // Time between two checks that the replicas have equal data. The leader's value counts. 0: no
  // checks.
  uint64_t digest_interval_us = 0;
  // Time that a turn may spend on the digest.
  uint64_t digest_slice_us = 500;
  // An entry that only expires keys is proposed at most this often.
  uint64_t expire_interval_us = 20'000;
  // A leader whose disk is full hands over after it has led for this time, and tries again after
  // the same time. If all disks are full, leadership changes no more often than this.
  uint64_t full_disk_handover_us = 3'000'000;
  // Time that a turn may spend on applying entries, and again on reads. The next turn does the
  // rest.
  uint64_t apply_slice_us = 10'000;
  // A command that takes at least so many steps (server/command/work.h) runs in another thread.
  uint64_t lent_steps_min = 20'000;
  // Time that a turn may spend on running scripts before their batch enters the log. The scripts
  // that did not run in this time get an entry of their own, which costs another round trip.
  uint64_t rehearsal_slice_us = 10'000;
  // After a script has run for this time, other clients get the error BUSY instead of waiting for
  // its end. 0: they always wait.
  uint64_t busy_reply_ms = 5'000;
  uint64_t (*precise_clock_ns)() = nullptr;
  // A command in the log of this node that must not be applied (skip_command.h).
  std::optional<CommandPlace> skip_command;
  // Memory that outlives the process. The replica writes there which command it is applying, while
  // it applies entries that may have ended the process before. May be null.
  ApplyProgress* progress = nullptr;
};

// What a replica needs from its host.
class ReplicaPorts {
 public:
  virtual ~ReplicaPorts() = default;
  virtual void send(raft::Message message) = 0;
  // Hands this to the log writer. When it is durable, the host calls Replica::persisted().
  virtual void persist(raft::DiskWrite persist) = 0;
  // Runs `work` in another thread, then calls `then` in the replica's thread, as an input of a
  // turn. Neither is called after the replica has ended.
  virtual void run_beside(std::function<void()> work, std::function<void()> then) = 0;
  // True: the disk is full or nearly so, and no new write should be accepted. Asked at each write.
  virtual bool disk_full() const { return false; }
  // The reason that another member gives for refusing connections with this node; empty if none
  // refuses them.
  virtual std::string refusal_by_members() const { return ""; }
  virtual raft::MonotonicUs now_monotonic_us() = 0;
  virtual uint64_t now_wall_us() = 0;
  // For the event log: this node became leader, or lost leadership.
  virtual void leadership_changed(const raft::Status& status) = 0;
  // Called in the first turn, when the membership changes (before anything is sent to the new
  // members), and when it is committed.
  virtual void membership_changed(const MembershipFacts& facts,
                                  const std::vector<Member>& members) = 0;
  // Sends the snapshot's file to `to`. The host reports the result to Replica::snapshot_sent().
  virtual void send_snapshot(raft::NodeId to, const raft::SnapshotMeta& meta) = 0;
  // This replica's dataset differs from that of a majority, so it answers and applies nothing from
  // now on. Before this returns, the host must note durably that the next start discards the log
  // (LogStore::discard_log()) before it reads anything from it. The host ends the replica as soon
  // as Replica::may_be_discarded().
  virtual void dataset_differs(const DigestDifference& difference) = 0;
  // For the event log: progress of --skip_command.
  virtual void tell_skipping(const std::string& what) { (void)what; }
  // For the event log: a script has called redis.log(). Levels go from 0 (debug) to 3 (warning).
  virtual void tell_script(int level, std::string_view text) { (void)level, (void)text; }
  // For the event log: a client has deleted all keys of one database, or of all databases.
  virtual void keys_deleted(const CommandSpec& by, const ClientState& client) {
    (void)by, (void)client;
  }
  // For the event log: no majority of the voters has equal datasets. Nobody knows which one is
  // right, so all replicas go on.
  virtual void digests_undecided(raft::Index index) = 0;
};

class LongScript;
struct Rehearsed;

// Nothing if the note is of another kind.
std::optional<Publication> decode_publication(std::string_view note);

class Replica {
 public:
  // The references must outlive the replica. If `restored` names a snapshot, the host must load it
  // and call loaded(). Until then the replica votes and stores entries, but applies none.
  Replica(ReplicaOptions options, raft::RecoveredState restored, const raft::LogReader& reader,
          storage::SnapshotStore& snapshots, Stats& stats, ReplicaPorts& ports);
  ~Replica();

  // --- inputs -------------------------------------------------------------------------------

  // Begins a turn and reads the clocks, unless a turn has begun already. The other inputs call
  // this.
  void touch();
  void step(raft::Message message);
  // A part of a message from `peer` has arrived (raft::Node::receiving_from).
  void receiving_from(raft::NodeId peer);
  void persisted(raft::DiskWrite persist);
  // Proposes, sends, persists, applies and answers. True: call it again at once, there is more to
  // do.
  bool end_turn();
  // When end_turn() must be called even if no input comes, on the monotonic clock.
  raft::MonotonicUs next_deadline() const;
  // Begins to hand leadership to `target`, or to the voter with the most recent log if that is 0.
  // False if that is not possible now.
  bool transfer(raft::NodeId target);
  bool transferring() const { return handover_.active(); }
  // Proposes one change. Returns the index of its first entry.
  std::expected<raft::Index, raft::ChangeError> change_members(const raft::MemberChange& change);

  // --- snapshots (snapshots.cc) -------------------------------------------------------------

  // The host has loaded the snapshot that `restored` named. Does nothing if install() has replaced
  // the state already.
  void loaded(LoadedState state);
  bool awaits_dataset() const { return awaits_dataset_; }
  // Whether to accept a snapshot that another member offers. A leader never does: it has all
  // committed entries, and clients wait for their replies to them.
  bool wants_snapshot(const raft::SnapshotMeta& meta) const {
    return !diverged_ && !node_.is_leader() && node_.wants_snapshot(meta);
  }
  // Replaces the state with that of this snapshot, whose file must be complete and durable in the
  // store. False if the replica has reached that index by itself in the meantime. Then the caller
  // must not remove the file: it may be one of the replica's own, and old files are removed later.
  // The dataset must not be lent: see when_home().
  bool install(LoadedState state);
  // The result of ReplicaPorts::send_snapshot(): the index that was installed, or 0 if it failed.
  void snapshot_sent(raft::NodeId to, raft::Index index);
  // Takes a snapshot in one of the next turns. False if nothing was applied since the last one.
  bool request_snapshot();
  // Call this when the process ends: it gives up an unfinished snapshot. May wait for the disk.
  void end_snapshots() { snapshots_.end(); }
  const SnapshotStatus& snapshot_status() const { return snapshots_.status(); }
  // Its file is complete and durable in the store. Index 0: there is no snapshot.
  const raft::SnapshotMeta& newest_snapshot() const { return snapshots_.newest(); }

  // --- digests (digests.cc) -----------------------------------------------------------------

  const DigestStatus& digest_status() const { return digests_.status(); }
  // True after ReplicaPorts::dataset_differs().
  bool diverged() const { return diverged_; }
  // True if this replica was taken out, and either does not lead any more or could not hand over.
  bool may_be_discarded() const;

  // --- for sessions -------------------------------------------------------------------------

  // Whether this node leads, as far as it knows, and takes commands.
  bool leads();
  // Whether there is room for more commands. If not, the session waits until can_resume().
  bool accepts_commands() const;
  // Bytes of the writes that wait to be proposed, and of the reads that wait to be granted.
  size_t queued_bytes() const;
  // True: this node's disk has no room, so no write may enter the log.
  bool disk_full() const { return ports_.disk_full(); }
  size_t command_bytes_max() const { return options_.command_bytes_max; }
  ReadMode read_mode() const { return options_.read_mode; }
  // The error that says where a client should send its command: "MOVED 16287 127.0.0.1:7002", or
  // "CLUSTERDOWN ..." if no leader is known.
  std::string redirect(uint16_t slot);

  // `growth`: the result of memory().growth_of() for this command.
  void add_write(ReplyTo origin, const CommandSpec& spec, Args args, const Growth& growth);
  void add_read(ReplyTo origin, const CommandSpec& spec, Args args);
  // `arguments` is one payload item. `read_only` transactions don't enter the log. `watched`: the
  // session has just checked that its watched keys are unchanged. That holds for this moment only,
  // so the batch is closed at once, which fixes its time.
  void add_transaction(ReplyTo origin, std::unique_ptr<TransactionPlan> plan,
                       std::string_view arguments, bool read_only, bool watched, uint16_t slot,
                       const Growth& growth);

  // --- eviction (evicting.cc)
  // Like MemoryBudget::room_for(), but deletes keys if there is no room and the policy allows that.
  // kUnclear: the answer is known after these deletions, or after earlier writes. The dataset must
  // not be lent. `write`: null for a transaction. If it turns out to change nothing, it gets no
  // growth.
  MemoryBudget::Room make_room(Growth& growth, const PlannedWrite* write);
  // Whether a command that finds no room may wait until keys are evicted.
  bool may_evict() const { return evictor_.has_candidates(); }

  // --- for the scripts of a batch (rehearsal.h)
  void tell_script(int level, std::string_view text) { ports_.tell_script(level, text); }
  // Marks the keys of this write as changed for all clients that WATCH them.
  void touch_watches(const CommandSpec& spec, Args args, uint32_t database);
  // Whether some scripts have not run yet, so that their writes are unknown.
  bool scripts_wait() const;

  // The newest batch that holds a command, proposed or not.
  BatchNumber newest_batch() const;
  BatchNumber applied_batch() const { return applied_batch_; }
  raft::Term leading_term() const { return leading_term_; }
  WatchTable& watches() { return watches_; }
  MemoryBudget& memory() { return memory_; }
  const MemoryBudget& memory() const { return memory_; }
  StateMachine& state() { return state_; }
  const StateMachine& state() const { return state_; }
  CommandCounter& counter() { return state_.counter(); }

  // --- scripts that take long (scripts.cc)
  // The script that runs across several turns; null if there is none.
  const RunningScript* running_script() const;
  void kill_script();
  void set_busy_reply_ms(uint64_t ms) { options_.busy_reply_ms = ms; }

  // --- lending (lending.cc)
  // True while a long command uses the dataset in another thread. Nothing else may access it then.
  bool dataset_lent() const { return state_.lent(); }
  // If this read of the local dataset takes long, begins to run it in another thread. Else returns
  // null.
  std::shared_ptr<RunBeside> lend_stale_read(const CommandSpec& spec, Args args,
                                             const ClientState& client);
  // Sends the key events of that read, and remembers its keys for CLIENT TRACKING. Call this while
  // its reply is being written.
  void tell_of_stale_read(const Session& session, const RunBeside& run, Args args);
  // Calls `then` as soon as the dataset is not lent: now, or in a later turn.
  void when_home(std::function<void()> then);
  // While the dataset is lent, these are the facts from before.
  StateFacts state_facts() const;

  Stats& stats() { return stats_; }
  // The time that this node's entries get when it leads.
  uint64_t now_us() const { return clock_.now_us(); }
  const LogClock& clock() const { return clock_; }
  data::TimeMs now_ms() const { return static_cast<data::TimeMs>(now_us() / 1000); }
  // The clock for reads that do not involve the leader. The log's time stops when nobody writes, or
  // when the leader can't be reached. With that time alone, keys would not expire.
  data::Clock local_clock() const {
    return data::Clock::at(std::max(now_ms(), state_.log_time_ms()));
  }
  uint64_t monotonic_us() const { return monotonic_us_; }
  // How many followers have the log up to `index` durably.
  size_t replicas_with(raft::Index index) const;
  TurnWaits& turn_waits() { return turn_waits_; }
  ReplicationWaits& replication_waits() { return replication_waits_; }
  // How many sessions have a command that waits for other clients, or for the end of a pause.
  size_t blocked_count() const;
  // Whether commands or other inputs have come since the last end_turn().
  bool in_turn() const { return in_turn_; }

  // --- questions ----------------------------------------------------------------------------

  // True while the node applies entries that were committed before this process started. Also true
  // if the process is about to restart without its data.
  bool loading() const {
    return awaits_dataset_ || diverged_ || state_.applied_index() < load_until_ || waits_to_skip();
  }
  raft::Index load_until() const { return load_until_; }
  raft::Status raft_status() const { return node_.status(); }
  const raft::Node& node() const { return node_; }
  // Sends the message to the subscribers of all members; returns how many of this node get it.
  size_t publish(const Publication& publication);
  Subscriptions& subscriptions() { return subscriptions_; }
  Tracking& tracking() { return tracking_; }
  const Tracking& tracking() const { return tracking_; }
  // For CLIENT TRACKING: the client may cache the keys that this command read. Call this before the
  // reply is complete.
  void remember_read(const Session& session, const CommandSpec& spec, Args args);
  void remember_keys(const Session& session, const std::vector<std::string>& keys);
  KeyWaits& key_waits() { return key_waits_; }
  ClientPause& pause() { return pause_; }
  Monitors& monitors() { return monitors_; }
  // If off, no entry is proposed only to delete expired keys. Other entries still delete them. In
  // both cases readers never see such a key.
  void set_active_expiry(bool on) { active_expiry_ = on; }

  const std::vector<Member>& members() const { return book_.all(); }
  const Member* member(uint64_t id) const { return book_.find(id); }
  MembershipFacts membership() const;
  // Whether this node is one of the members.
  bool belongs() const { return book_.belongs(); }
  const ReplicaOptions& options() const { return options_; }

 private:
  void tick();
  void tick_core();
  void send(raft::Message message);
  void hear_time(raft::NodeId from, raft::Term term, uint64_t time_us);

  // turn.cc: the turn
  void notice_leadership();
  void lead();
  void stop_leading();
  void close_forming();
  void propose_batches();
  void note_proposed(raft::Index index);
  bool gathers_more();
  void note_writer(Session& session);
  void expire_keys();
  raft::MonotonicUs expiry_deadline() const;
  bool writes_pending() const {
    return !proposed_.empty() || !closed_.empty() || forming_.wanted();
  }
  void carry_out(raft::Ready ready);
  void apply_slice();
  bool tend_dataset();
  void resume_waiting();
  std::vector<Session*> end_replication_waits();

  // evicting.cc
  void tend_memory();
  void evict(size_t bytes, std::span<const PlacedKeyView> spared = {});
  void add_eviction(const Evictor::Choice& choice);
  void apply_eviction();

  // members.cc: who belongs to the group, and who leads it next
  void notice_membership();
  void tell_members(const std::string& note);
  void lead_members();
  void flee_full_disk();

  // follower_reads.cc
  void ask_leader_for_reads();
  void retry_postponed_reads();
  raft::MonotonicUs follower_reads_deadline() const;

  // snapshots.cc
  void send_snapshots(const std::vector<raft::SnapshotRequest>& requests);
  bool may_apply() const {
    return !state_.lent() && !awaits_dataset_ && !diverged_ && !snapshots_.stalled() &&
           !waits_to_skip();
  }

  // digests.cc
  void apply_host_entry(const raft::Entry& entry);
  bool tend_digests();
  void lead_digests();
  bool propose_host_entry(const InternalEntry& entry);
  void report_digest();
  void hear(raft::NodeId from, const raft::SideMessage& note);
  void wake_waiting_since(std::string_view payload);
  void wake_waiting(const CommandSpec& spec, Args args, uint32_t database);
  void wake_waiting_for(const CommandSpec& spec, const PlacedKeyView& key);
  void wake_readers(const CommandSpec& spec, const PlacedKeyView& key, const data::Entry* entry);
  // Wakes the clients that wait for consumer groups of a stream that was deleted.
  void wake_consumers(const PlacedKeyView& key);
  // Completes the reply, then sends the messages that the transaction has published.
  void end_reply(const ReplyTo& origin, const TransactionPlan* plan);
  void tend_tracking();
  void leave_if_different();
  void take_out();

  // skipping.cc
  bool waits_to_skip() const { return !awaits_dataset_ && skip_.holds(state_.applied_index() + 1); }
  void tend_skipping();
  void hear_skipping(raft::NodeId from, const SkipCommand::Note& note);
  void offer_own_data(raft::NodeId to, const CommandPlace& command);
  void apply_skip_decision(const SkipDecision& decision);

  // apply.cc: entries and reads
  bool apply(const raft::Entry& entry);
  bool begin_entry(const raft::Entry& entry);
  bool apply_own(const raft::Entry& entry);
  void apply_item(const raft::Entry& entry, Batch& batch, BatchItem& item);
  void finish_item(const raft::Entry& entry, const ReplyTo& origin, const TransactionPlan* plan,
                   std::string_view payload, std::span<const ScriptOutcome> outcomes);
  void run_item(const Asker& asker, const CommandSpec* spec, const TransactionPlan* plan,
                std::span<const ScriptOutcome> outcomes, resp::ReplyWriter& reply);
  void run_next(const Asker& asker, const CommandSpec& spec, resp::ReplyWriter& reply);
  bool apply_foreign();
  bool run_foreign_item(bool may_lend);
  void run_granted_reads();
  ReadResult run_read(const ReadGroup& group, ReadItem& item, bool early);
  void settle_deadlines(BatchNumber before);
  void run_attached_read(const Batch& batch, const BatchItem& item);
  bool run_read_steps(const Asker& asker, PayloadReader& reader, const CommandSpec* spec,
                      const TransactionPlan* plan, data::Clock clock, resp::ReplyWriter& reply);
  void fail(const ReplyTo& origin, std::string_view error);

  // scripts.cc
  void keep_apart(bool scripts, bool once);
  bool may_rehearse() const;
  bool propose_rehearsed();
  bool propose_rehearsed(Rehearsed done);
  void tend_long_script();
  void end_long_script();
  bool answer_as_reads(Batch& batch, Rehearsed& done);
  static Batch split_off(Batch& batch, const Rehearsed& done);
  static std::vector<ScriptOutcome> take_outcomes(Batch& batch, const BatchItem& item);
  void run_scripts(const Asker& asker, const TransactionPlan* plan,
                   std::span<const ScriptOutcome> outcomes, resp::ReplyWriter& reply);
  void run_written();

  // lending.cc: long commands
  bool may_take_long(const CommandSpec& spec, std::string_view bytes) const;
  bool may_take_long(const CommandSpec* spec, const TransactionPlan* plan,
                     std::string_view bytes) const;
  bool takes_long(std::string_view bytes);
  void lend(std::shared_ptr<RunBeside> run, std::function<void()> work);
  void take_back();
  void give_away();
  void come_home();
  void lend_read(ReadItem& item, std::string_view bytes, data::Clock clock);
  void run_read_beside(RunBeside& run);
  ReadResult answer_lent_read(ReadItem& item);
  void answer_lent_reads();
  void tell_of_run(const RunBeside& run, const ReplyTo& origin);
  bool lend_item(Batch& batch, BatchItem& item);
  void lend_foreign_item();

  ReplicaOptions options_;
  Stats& stats_;
  ReplicaPorts& ports_;
  raft::Node node_;
  MemberBook book_;
  Subscriptions subscriptions_;
  Tracking tracking_;
  bool knows_leader_ = false;
  KeyWaits key_waits_;
  ClientPause pause_;
  Monitors monitors_;
  bool membership_told_ = false;
  bool told_committed_ = false;
  Handover handover_;
  StateMachine state_;
  KeyNotifier notifier_;
  MemoryBudget memory_;
  Evictor evictor_;
  SnapshotKeeper snapshots_;
  DigestTaker digests_;
  DigestPoll poll_;
  const raft::LogReader& log_reader_;
  SkipCommand skip_;
  raft::Term skip_proposed_in_ = 0;
  ApplyProgress* told_;  // may be null
  const raft::Index told_until_;
  bool diverged_ = false;
  // The last digest check or verdict that this node proposed.
  raft::Term digest_entry_term_ = 0;
  raft::Index digest_entry_index_ = 0;
  // The last digest report that was sent, and when to repeat it.
  struct SentReport {
    raft::NodeId leader = 0;
    raft::Term term = 0;
    raft::Index index = 0;
    uint64_t wait_us = 0;
    raft::MonotonicUs again_us = 0;
  };
  SentReport report_;
  bool awaits_dataset_ = false;
  raft::Index awaited_index_ = 0;  // the index of the snapshot that is being loaded
  LogClock clock_;
  raft::Term heard_time_in_ = 0;  // the term of the last leader that told the time
  WatchTable watches_;

  bool in_turn_ = false;
  raft::MonotonicUs monotonic_us_ = 0;
  raft::Index load_until_ = 0;

  // Leadership as the sessions see it; 0 while this node does not lead.
  raft::Term leading_term_ = 0;

  script::Interpreter interpreter_;
  std::unique_ptr<LongScript> long_script_;          // null if none runs; it uses the dataset
  Batch forming_;                                    // collects the writes of this turn
  WriteGathering gathering_;                         // decides whether forming_ waits for more
  raft::MonotonicUs gathers_until_us_ = UINT64_MAX;  // for forming_; UINT64_MAX: it does not wait
  std::deque<Batch> closed_;                         // batches that wait for a place in the log
  std::deque<Batch> proposed_;                       // batches in the log, not yet applied
  size_t closed_bytes_ = 0;
  BatchNumber applied_batch_ = 0;
  ReadQueue reads_;  // on a follower too: its leader grants them
  raft::MonotonicUs asked_leader_us_ = 0;
  raft::Term asked_leader_in_ = 0;
  uint64_t retried_at_log_us_ = 0;  // when postponed reads were last tried, on the log's clock
  raft::MonotonicUs last_expiry_us_ = 0;
  bool active_expiry_ = true;
  raft::MonotonicUs may_flee_us_ = 0;  // when this leader may next leave because its disk is full
  raft::MonotonicUs turn_started_us_ = 0;
  std::vector<raft::Entry> unapplied_;  // committed entries from the core, not all applied yet
  size_t unapplied_next_ = 0;
  EntryProgress progress_;                  // of the entry unapplied_[unapplied_next_]
  std::shared_ptr<RunBeside> item_beside_;  // the next item of that entry, if it was lent
  TurnShare entries_share_;
  TurnShare reads_share_;
  bool reads_left_ = false;  // granted reads are left for the next turn
  // The newest batch that must be proposed because a read waits for its time (see
  // settle_deadlines()).
  BatchNumber settles_deadlines_ = 0;

  // Valid while the dataset is lent.
  raft::MonotonicUs lent_since_us_ = 0;
  StateFacts facts_before_;
  std::vector<std::function<void()>> wait_for_dataset_;

  TurnWaits turn_waits_;
  ReplicationWaits replication_waits_;
  resp::ReplyBuffer scratch_;      // for replies that nobody reads
  std::string encoded_;            // the arguments of a read before they are queued
  PayloadReader read_reader_{""};  // keeps its argument vector between reads
  PayloadReader measured_{""};     // its position is after the item that takes_long() measured last
};

}  // namespace raftkv::server
