#include "server/replica/scripts/script_batches.h"

#include <algorithm>
#include <cstdint>
#include <iterator>
#include <optional>
#include <string>
#include <utility>

#include "server/replica/scripts/long_script.h"
#include "server/replica/session/session.h"

namespace raftkv::server {
namespace {

// The leader sends nothing while it loads a library, so that may take at most 1/kLoadShare of the
// election timeout.
constexpr uint64_t kLoadShare = 16;

// Moves the items that have not run into a new batch.
Batch split_off(Batch& batch, const Rehearsed& done) {
  Batch rest;
  rest.number = batch.number;
  rest.time_us = batch.time_us;
  rest.sealed = std::make_shared<const std::string>(batch.sealed->substr(done.bytes));
  const auto end = batch.items.begin() + static_cast<ptrdiff_t>(done.items);
  std::move(end, batch.items.end(), std::back_inserter(rest.items));
  batch.items.erase(end, batch.items.end());
  rest.read_arguments = batch.read_arguments;
  rest.writers = batch.writers;
  rest.watched = batch.watched;
  rest.growth = std::exchange(batch.growth, 0);
  rest.scripts = batch.scripts;
  rest.trial = batch.trial;
  rest.moves = batch.moves;
  batch.goes_on = true;
  return rest;
}

}  // namespace

ScriptBatches::ScriptBatches(const ScriptContext& context, Lender& lender, const Dataset& dataset,
                             const Leadership& leadership, WriteBatches& batches, Reads& reads,
                             TurnShare& share)
    : context_(context),
      consensus_(context.consensus),
      state_(context.state),
      lender_(lender),
      dataset_(dataset),
      leadership_(leadership),
      batches_(batches),
      reads_(reads),
      share_(share),
      interpreter_({.run_us = consensus_.options().rehearsal_slice_us,
                    .load_us = consensus_.options().raft.election_timeout_us / kLoadShare,
                    .memory_bytes = consensus_.options().script_memory_bytes,
                    .clock_ns = consensus_.options().precise_clock_ns}) {}

ScriptBatches::~ScriptBatches() = default;

bool ScriptBatches::may_run() const {
  return dataset_.may_apply() && state_.applied_index() == consensus_.node().last_index();
}

bool ScriptBatches::run_and_propose() {
  // Batches that only read take no place in the log, so nothing else limits how many of them run in
  // one turn.
  if (share_.over()) return false;
  const Batch& batch = *batches_.first_queued();
  const raft::MonotonicUs began_us = consensus_.ports().now_monotonic_us();
  Rehearsed done = rehearse(context_, interpreter_, batch);
  share_.add_step((consensus_.ports().now_monotonic_us() - began_us) * 1000);
  if (done.items != 0) return propose_rehearsed(std::move(done));
  long_script_ = std::make_unique<LongScript>(context_, interpreter_, batch);
  lender_.begin_loan();
  return false;
}

bool ScriptBatches::propose_rehearsed(Rehearsed done) {
  Batch& batch = *batches_.first_queued();
  if (!needs_entry(batch, done)) {
    reads_.add_replies(batch, done.outcomes);
    consensus_.tick_core();  // a lease must hold now, not only when the scripts began
    batches_.drop_first_queued();
    return true;
  }
  const auto index = consensus_.node().propose(
      std::make_shared<const std::string>(std::move(done.payload)), batch.time_us);
  if (!index) return false;
  std::optional<Batch> rest;
  if (done.items < batch.items.size()) rest = split_off(batch, done);
  batch.items.back().refusal = done.refusal;
  batch.outcomes = std::move(done.outcomes);
  context_.memory.add(done.growth.bytes);
  batch.growth += done.growth.bytes;
  batches_.proposed(*index);
  if (rest) batches_.requeue(*std::move(rest));
  return true;
}

// Scripts that have written nothing need no entry. Their replies wait like reads, until it is
// confirmed that this node still leads.
bool ScriptBatches::needs_entry(const Batch& batch, const Rehearsed& done) const {
  // A reply without an entry may leave after a later write. A client that caches values would get
  // the old value after its invalidation.
  const auto is_script = [](const BatchItem& item) {
    return !item.read && item.spec != nullptr && item.spec->runs_script() &&
           item.origin.session->state().tracker == nullptr;
  };
  const auto publishes = [](const ScriptOutcome& one) { return !one.publications.empty(); };
  return !done.payload.empty() || done.unsettled || batch.forced ||
         done.items < batch.items.size() || reads_.need_entry(batch.number) ||
         !std::ranges::all_of(batch.items, is_script) ||
         std::ranges::any_of(done.outcomes, publishes);
}

// The script's result counts if nothing else has entered the log since it
// began, which is the usual case.
void ScriptBatches::advance_long_script() {
  if (long_script_ == nullptr) return;
  // A simulation has no precise clock, and must not depend on how long a real thread takes.
  if (consensus_.options().precise_clock_ns != nullptr && !long_script_->command_ended()) return;
  long_script_->wait_for_command();
  state_.take_back();
  state_.tell_lent_events();
  if (!long_script_->resume()) {
    state_.lend();
    return long_script_->start_command();
  }
  Rehearsed done = long_script_->take();
  const bool holds = long_script_->last_index() == consensus_.node().last_index();
  long_script_.reset();
  if (holds && !leadership_.transferring()) propose_rehearsed(std::move(done));
  lender_.let_others_in(Lender::Borrower::kScript);
  lender_.end_loan();
}

void ScriptBatches::end_long_script() {
  if (long_script_ == nullptr) return;
  long_script_->wait_for_command();
  state_.take_back();
  long_script_.reset();
  lender_.end_loan();
}

// Null also if a transaction without scripts takes so long.
const RunningScript* ScriptBatches::running_script() const {
  const bool none = long_script_ == nullptr || long_script_->facts().command.empty();
  return none ? nullptr : &long_script_->facts();
}

void ScriptBatches::kill_script() {
  consensus_.begin_turn();
  if (long_script_ != nullptr) long_script_->kill();
}

}  // namespace raftkv::server
