// Brings batches with scripts into the log. The scripts run first (rehearsal.h), and the entry gets
// the commands by which they wrote. A script that takes long runs one slice in each turn
// (long_script.h).
#pragma once

#include <memory>

#include "server/command/scripting/running_script.h"
#include "server/replica/apply/lender.h"
#include "server/replica/dataset/dataset.h"
#include "server/replica/group/leadership.h"
#include "server/replica/read/reads.h"
#include "server/replica/scripts/rehearsal.h"
#include "server/replica/write/write_batches.h"

namespace raftkv::server {

class LongScript;

class ScriptBatches {
 public:
  ScriptBatches(const ScriptContext& context, Lender& lender, const Dataset& dataset,
                const Leadership& leadership, WriteBatches& batches, Reads& reads,
                TurnShare& share);
  ~ScriptBatches();

  // Whether scripts may run now: the whole log must be applied.
  bool may_run() const;
  // Runs the scripts of the first queued batch, and proposes the batch. False if the batch must
  // wait: for a long script, for the next turn, or for room in the log. In the last case the
  // scripts run again later, because other entries may come first.
  bool run_and_propose();
  // Whether the next turn should begin at once.
  bool more() const { return long_script_ != nullptr || (share_.over() && may_run()); }

  // The script that runs across several turns; null if there is none.
  const RunningScript* running_script() const;
  // Runs the next slice of that script.
  void advance_long_script();
  // The script ends in the next turn, with an error and without an effect.
  void kill_script();
  // The script ends now, without a reply.
  void end_long_script();

 private:
  bool propose_rehearsed(Rehearsed done);
  bool needs_entry(const Batch& batch, const Rehearsed& done) const;

  const ScriptContext context_;
  Consensus& consensus_;
  StateMachine& state_;
  Lender& lender_;
  const Dataset& dataset_;
  const Leadership& leadership_;
  WriteBatches& batches_;
  Reads& reads_;
  TurnShare& share_;
  lua::Interpreter interpreter_;
  std::unique_ptr<LongScript> long_script_;  // null if none runs; it uses the dataset
};

}  // namespace raftkv::server
