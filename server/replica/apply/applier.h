// Applies committed entries in their order, a slice of time in each turn. Each item of an entry is
// first run (item_runner.h), in the loop or in another thread. Then this class delivers its reply
// and its effects.
#pragma once

#include <cstddef>
#include <memory>
#include <span>
#include <string_view>
#include <vector>

#include "server/replica/apply/item_runner.h"
#include "server/replica/apply/lender.h"
#include "server/replica/consensus.h"
#include "server/replica/dataset/dataset.h"
#include "server/replica/digest/digest_checks.h"
#include "server/replica/effects/effects.h"
#include "server/replica/memory/evictions.h"
#include "server/replica/read/reads.h"
#include "server/replica/write/write_batches.h"

namespace raftkv::server {

class Applier {
 public:
  Applier(Consensus& consensus, StateMachine& state, Lender& lender, Dataset& dataset,
          Effects& effects, WriteBatches& batches, Reads& reads, Evictions& evictions,
          DigestChecks& digests, ItemRunner& runner, TurnShare& share)
      : consensus_(consensus),
        state_(state),
        lender_(lender),
        dataset_(dataset),
        effects_(effects),
        batches_(batches),
        reads_(reads),
        evictions_(evictions),
        digests_(digests),
        runner_(runner),
        progress_(runner.progress()),
        share_(share) {}

  // While this is false, committed entries stay in the core.
  bool takes_entries() const { return unapplied_.empty() && dataset_.may_apply(); }
  void take(std::vector<raft::Entry> committed);
  // Applies entries until the time of this turn is used up.
  void apply_slice();
  // Whether apply_slice() has left entries that the next turn can apply at once.
  bool more() const { return !unapplied_.empty() && dataset_.may_apply(); }

  // Leadership is lost: the rest of the present entry is applied without replies. Returns how many
  // of its items were answered.
  size_t stop_answering();
  // Forgets all entries, because a snapshot replaces them.
  void forget();

 private:
  bool apply(const raft::Entry& entry);
  bool begin_entry(const raft::Entry& entry);
  void end_entry(const raft::Entry& entry);
  void apply_internal(const raft::Entry& entry);
  bool apply_own(const raft::Entry& entry);
  void apply_item(const raft::Entry& entry, Batch& batch, BatchItem& item);
  void deliver(const raft::Entry& entry, const ReplyTo& origin, const TransactionPlan* plan,
               std::string_view payload, std::span<const ScriptOutcome> outcomes);
  void apply_eviction();
  bool apply_foreign();
  bool lend_item(Batch& batch, BatchItem& item);
  void lend_foreign_item();
  // The commands that have run since `rest` was left of the entry's payload.
  std::string_view run_since(std::string_view rest) const {
    return rest.substr(0, rest.size() - progress_.reader().remaining());
  }

  Consensus& consensus_;
  StateMachine& state_;
  Lender& lender_;
  Dataset& dataset_;
  Effects& effects_;
  WriteBatches& batches_;
  Reads& reads_;
  Evictions& evictions_;
  DigestChecks& digests_;
  ItemRunner& runner_;
  EntryProgress& progress_;  // of the entry unapplied_[unapplied_next_]
  TurnShare& share_;
  std::vector<raft::Entry> unapplied_;
  size_t unapplied_next_ = 0;
  std::shared_ptr<RunBeside> item_beside_;  // the next item of that entry, if it was lent
};

}  // namespace raftkv::server
