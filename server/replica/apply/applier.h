// Applies committed entries in log order. An entry that this node has executed as the leader only
// releases its replies (gates.h). Any other is replayed: atomically, without replies and without a
// memory ceiling. Main thread only.
#pragma once

#include <deque>
#include <optional>
#include <vector>

#include "server/replica/apply/entry_replayer.h"
#include "server/replica/core/consensus.h"
#include "server/replica/core/turn_budget.h"
#include "server/replica/dataset/dataset_lifecycle.h"
#include "server/replica/dataset/poison_vote.h"
#include "server/replica/digest/digest_checks.h"
#include "server/replica/execute/executor.h"
#include "server/replica/memory/defragmenter.h"
#include "server/replica/observers/key_observers.h"
#include "server/replica/state/state_machine.h"
#include "server/replica/write/write_batches.h"

namespace raftkv::server {

class Applier final : private ReplayObserver {
 public:
  Applier(Consensus& consensus, StateMachine& state, DatasetLifecycle& dataset,
          WriteBatches& batches, KeyObservers& observers, DigestChecks& digests,
          const PoisonVote& poison_vote, const Executor& executor, Defragmenter& defragmenter,
          const raft::RecoveredState& recovered);

  void begin_turn() { budget_.begin_turn(); }
  // True if enqueue_committed() may be called. While false, committed entries stay in the Raft
  // core.
  bool accepts_entries() const { return unapplied_.empty() && dataset_.may_apply(); }
  // Queues committed entries, and commits this leader's batches among them at once, so their
  // clients get their replies even if this node was deposed in the meantime. A deposed leader also
  // applies its entries without commands, because confirmed reads may wait for them.
  void enqueue_committed(std::vector<raft::Entry> committed);
  // Applies entries until this turn's time budget is used up.
  void apply_slice();
  // True if apply_slice() has left entries that the next turn can apply at once.
  bool more() const {
    return !unapplied_.empty() && dataset_.may_apply() && !executor_.script_holds_replay() &&
           !next_must_wait();
  }
  // The log time from the oldest committed entry that is not applied to the end of the log.
  uint64_t backlog_us() const {
    return unapplied_.empty() ? 0 : consensus_.last_time_us() - unapplied_.front().time_us;
  }
  // Drops all queued entries, because a snapshot replaces them.
  void forget() { unapplied_.clear(); }

 private:
  // True if the next entry must be replayed, but the snapshot in progress, garbage, the
  // defragmenter or the host forbids changes to the data for now. Entries that change no data never
  // wait, because reads wait for them.
  bool next_must_wait() const {
    return unapplied_.front().kind == raft::EntryKind::kCommands && batches_.in_flight() == 0 &&
           (dataset_.waits_for_snapshot() || dataset_.waits_for_garbage() ||
            defragmenter_.holds_writes() || consensus_.ports().postpones_replay());
  }
  void apply_next();
  bool predates_process(const raft::Entry& entry);
  void replay(const raft::Entry& entry);
  void apply_internal(const raft::Entry& entry);

  KeyListener* begin_record() override;
  void end_record() override;
  bool begin_command(CommandPosition position) override;
  void on_flush(const CommandSpec& command, uint64_t keys) override;
  void on_message(const LoggedMessage& message) override;
  void on_cutoff(const SubscriberCutoff& cutoff) override { observers_.defer_cutoff(cutoff); }

  Consensus& consensus_;
  StateMachine& state_;
  DatasetLifecycle& dataset_;
  WriteBatches& batches_;
  KeyObservers& observers_;
  DigestChecks& digests_;
  const PoisonVote& poison_vote_;
  const Executor& executor_;
  Defragmenter& defragmenter_;
  const raft::Index record_progress_until_;  // the last index recorded in ReplicaOptions::progress
  // The end of the log, and the monotonic time, when the process started.
  const raft::Index recovered_index_;
  const uint64_t recovered_time_us_;
  const raft::MonotonicUs started_us_;
  bool reached_new_entries_ = false;

  TurnBudget budget_;
  std::deque<raft::Entry> unapplied_;
  EntryReplayer replayer_;
  // Whether the entry being replayed sends its keyspace events, and its messages, to subscribers.
  bool notifies_ = false;
  bool publishes_ = false;
  ApplyProgress* progress_ = nullptr;  // null unless that entry's commands are recorded
  std::optional<Flush> flush_;         // a FLUSHALL or FLUSHDB in the entry being applied
};

}  // namespace raftkv::server
