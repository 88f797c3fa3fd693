// Runs the items of the entry that is being applied: commands and transactions. A run changes the
// dataset and writes a reply into a buffer. To deliver the reply and the effects is the work of the
// Applier. So a run may happen in another thread, if its Asker has no `keeper`.
#pragma once

#include <span>

#include "server/replica/apply/entry_progress.h"
#include "server/replica/apply/lender.h"
#include "server/replica/apply/skip_command.h"
#include "server/replica/batch.h"
#include "server/replica/effects/effects.h"
#include "server/replica/state/state_machine.h"

namespace raftkv::server {

class ItemRunner {
 public:
  // `record`: see ReplicaOptions::progress. `last_index`: the end of the log at the start.
  ItemRunner(StateMachine& state, Lender& lender, Effects& effects, const SkipCommand& skip,
             ApplyProgress* record, raft::Index last_index);

  // `own`: clients of this node wait for the replies.
  void begin_entry(const raft::Entry& entry, bool own);
  EntryProgress& progress() { return progress_; }

  // Runs the next item for a client of this node. `spec` is null for a transaction, `plan` for a
  // single command. `outcomes`: of the item's scripts.
  void run_item(const Asker& asker, const CommandSpec* spec, const TransactionPlan* plan,
                std::span<const ScriptOutcome> outcomes, resp::ReplyWriter& reply);
  // Runs the next item, for which no client of this node waits. If `may_lend` and the item takes
  // long, runs nothing and returns false.
  bool run_foreign_item(bool may_lend);

 private:
  void run_next(const Asker& asker, const CommandSpec& spec, resp::ReplyWriter& reply);
  void run_scripts(const Asker& asker, const TransactionPlan* plan,
                   std::span<const ScriptOutcome> outcomes, resp::ReplyWriter& reply);
  void run_written();

  StateMachine& state_;
  Lender& lender_;
  Effects& effects_;
  const SkipCommand& skip_;
  EntryProgress progress_;
  ApplyProgress* record_;  // may be null
  const raft::Index record_until_;
  resp::ReplyBuffer scratch_ = resp::ReplyBuffer::unread();
};

}  // namespace raftkv::server
