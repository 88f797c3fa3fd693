// Executes commands when they arrive (docs/internals/write-path.md, "The write path").
//
// A leader runs each item once, on a state that has all its earlier writes, committed or not. What
// an item has changed joins the open batch, and its output waits behind a gate for the commit. If
// the leader is deposed, the undo log rolls the state back to the last committed entry. Main thread
// only.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>

#include "server/command/connection/client_pause.h"
#include "server/replica/dataset/dataset_lifecycle.h"
#include "server/replica/execute/evictions.h"
#include "server/replica/execute/item.h"
#include "server/replica/execute/script_runner.h"
#include "server/replica/execute/slot_cleaner.h"
#include "server/replica/feed/replication_feed.h"
#include "server/replica/format/digest_codec.h"
#include "server/replica/group/leadership.h"
#include "server/replica/write/read_barrier.h"
#include "server/replica/write/write_batches.h"

namespace raftkv::server {

inline constexpr std::string_view kStoppingError =
    "CLUSTERDOWN the script was aborted because this node is shutting down; no changes were made";

// Says when the reply of an item (a command, transaction or script) may be sent.
struct Outcome {
  Gate gate{};
  bool logged = false;  // the item has written, and is in the batch `gate.batch`
};

class Executor {
 public:
  Executor(Consensus& consensus, StateMachine& state, MemoryBudget& memory,
           const DatasetLifecycle& dataset, Leadership& leadership, Gates& gates,
           ReadBarrier& barrier, WriteBatches& batches, KeyObservers& observers, PubSub& pub_sub,
           Monitors& monitors, ReplicationFeed& feed, const ClientPause& pause);

  // --- whether an item may run now; if not, its command waits unexecuted

  // True if no script is paused, and no rollback is pending. No command on data may run otherwise.
  bool idle() const { return !scripts_.paused() && !deposed(); }
  // True if this node leads and has applied all earlier terms, so commands may run on the state
  // with its uncommitted writes (View::kExecuted).
  bool is_ready_leader() const {
    return consensus_.leading() && state_.applied_index() >= replay_until_ &&
           consensus_.clock().known() && !dataset_.diverged();
  }
  // True if is_ready_leader(), and it has applied the entries of propose_barrier().
  bool has_applied_barriers() const {
    return is_ready_leader() && state_.applied_index() >= barrier_index_;
  }
  // True if a linearizable read may run: now if is_ready_leader(), or else after a round of the
  // ReadBarrier.
  bool may_read() const;
  bool may_write() const;
  // True if the node may evict keys, cache a script or reset the clock by itself.
  bool may_write_unasked() const;

  // --- items

  // Executes one command or transaction: calls run(item), and then answer(item, outcome), which
  // takes the reply or error. Then notifies other clients, and serves those that it has unblocked.
  template <typename Run, typename Answer>
  void execute(Requester& requester, const View& view, Run run, Answer answer) {
    begin(&requester, view);
    run(item_);
    const Outcome outcome = end();
    answer(item_, outcome);
    deliver(outcome.gate, requester.client.id);
  }
  // Executes an item of the node itself, such as an eviction. Requires may_write(), apart from
  // back-pressure. True if it has changed something.
  template <typename Run>
  bool execute_without_client(Run run) {
    begin(nullptr, {.kind = View::Kind::kExecuted});
    run(item_);
    const Outcome outcome = end();
    deliver(outcome.gate, 0);
    return outcome.logged;
  }
  // Executes an item that may call scripts().run(). False if a script has paused: then a later
  // turn calls `answer`, and the caller must call after_scripts().
  using Answer = std::function<void(Item&, const Outcome&)>;
  bool execute_scripts(Requester& requester, const View& view, std::function<void(Item&)> run,
                       Answer answer);
  // Ends the paused script, if there is one. Its client gets `error`.
  void stop_script(std::string_view error);
  // True if a paused script reads committed data, so no entry may be applied.
  bool script_holds_replay() const {
    return scripts_.paused() && item_.view() == View::Kind::kCommitted;
  }
  // Calls `then` when the paused script, or its transaction, has ended. The Requester must live
  // until then.
  void after_scripts(std::function<void()> then) { after_scripts_ = std::move(then); }
  // Returns the condition under which a reply that ran no command, such as the timeout of BLPOP,
  // may be sent: all writes so far are committed, and leadership is confirmed.
  Gate linearizable_read_gate();

  // Tells the operator that a command was too large. Clients often ignore the error, and a cache
  // then keeps serving the values that the command should have deleted.
  void report_refusal_for_size(const ClientState& client, std::string_view error);

  ScriptRunner& scripts() { return scripts_; }
  const ScriptRunner& scripts() const { return scripts_; }
  Evictions& evictions() { return evictions_; }
  const Evictions& evictions() const { return evictions_; }

  // Proposes an entry that must be applied to exactly the writes before it. Later writes wait until
  // it is applied. Returns its index, or 0 if that is not possible now.
  raft::Index propose_barrier(const InternalEntry& entry);
  // If off, no entry is proposed only to delete expired keys. Other entries still delete them. In
  // both cases readers never see such a key.
  void set_active_expiry(bool on) { active_expiry_ = on; }

  // --- for the turn

  void begin_leading();
  // Runs a slice of the paused script, if there is one.
  void resume_script();
  // Writes wait while this is set, for a reason that the executor does not know.
  void hold_writes(bool hold) { writes_held_ = hold; }
  // For a leader: evicts keys, and deletes expired keys and those of other shards.
  void advance();
  // Call this when the turn has learned all commits, and has begun a snapshot if it could.
  void end_turn();
  // Rolls back all uncommitted writes, and answers the clients that wait for them.
  void roll_back();
  // True if advance() has more to do at once.
  bool more() const {
    return scripts_.paused() || evicting_ || cleaning_ || evictions_.holds_writes();
  }
  raft::MonotonicUs next_deadline() const { return expiry_deadline(); }

 private:
  bool may_write_ignoring_back_pressure() const;  // may_write() without back-pressure
  // True if the core has lost the term in which the replica still acts as its leader.
  bool deposed() const { return consensus_.leading() && !consensus_.is_leader(); }
  void begin(Requester* requester, const View& view);
  Outcome end();
  Gate linearizable_read_gate(Gate gate);
  void deliver(Gate gate, uint64_t author);
  void finish_scripts();
  void cache_scripts_of_read();
  void append_change_events();
  void expire_keys();
  void expire_in_slices(size_t limit);
  raft::MonotonicUs expiry_deadline() const;

  Consensus& consensus_;
  StateMachine& state_;
  MemoryBudget& memory_;
  const DatasetLifecycle& dataset_;
  Leadership& leadership_;
  Gates& gates_;
  ReadBarrier& barrier_;
  WriteBatches& batches_;
  KeyObservers& observers_;
  ReplicationFeed& feed_;
  const ClientPause& pause_;
  Item item_;
  Evictions evictions_;
  ScriptRunner scripts_;
  SlotCleaner cleaner_{state_};

  Requester* requester_ = nullptr;  // the client whose command is running
  size_t memory_used_before_ = 0;   // MemoryBudget::used() before that command
  size_t table_bytes_before_ = 0;
  std::function<void(Item&)> run_scripts_;
  Answer answer_scripts_;
  std::function<void()> after_scripts_;

  raft::Index replay_until_ = 0;   // the entries up to here are applied like those of other leaders
  raft::Index barrier_index_ = 0;  // the last entry from propose_barrier()
  bool stalled_ = false;           // the leader has undone entries that may still commit
  bool snapshot_due_ = false;      // a snapshot waits until no write is in flight
  BatchNumber newest_large_batch_ = 0;  // the newest with a MemoryBudget::charge_for_entry()
  BatchNumber newest_batch_read_ = 0;   // the newest batch that a read has seen

  bool writes_held_ = false;
  bool evicting_ = false;
  bool cleaning_ = false;
  bool active_expiry_ = true;
  bool expiry_lags_ = false;              // the last pass of expiry has left due keys
  raft::MonotonicUs next_expiry_us_ = 0;  // no batch that only expires keys begins before this
  size_t ttl_count_after_expiry_ = 0;
  size_t bytes_since_expiry_ = 0;  // bytes logged since expire_keys() last ran
};

}  // namespace raftkv::server
