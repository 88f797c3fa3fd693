// Batches that hold scripts: how they enter the log, and how they are applied.
#include <algorithm>
#include <iterator>
#include <optional>
#include <utility>

#include "base/check.h"
#include "server/replica/long_script.h"
#include "server/replica/rehearsal.h"
#include "server/replica/replica.h"
#include "server/replica/session.h"

namespace raftkv::server {

// Scripts and commands of RAFT.ONCE go into different batches. Whether such a command is executed
// is known only when its entry is applied, but scripts of the same batch run before and would have
// to see what it writes.
void Replica::keep_apart(bool scripts, bool once) {
  if ((scripts && forming_.once) || (once && forming_.scripts)) close_forming();
  forming_.scripts = forming_.scripts || scripts;
  forming_.once = forming_.once || once;
}

bool Replica::scripts_wait() const {
  return forming_.scripts ||
         std::ranges::any_of(closed_, [](const Batch& batch) { return batch.scripts; });
}

bool Replica::may_rehearse() const {
  return !progress_.active() && may_apply() && state_.applied_index() == node_.last_index();
}

// Runs the scripts of the first closed batch, and proposes the batch. False if the log does not
// take it now: then the scripts run again later, because other entries may come first. Also false
// if the turn has lasted long enough. Batches that only read take no place in the log, so nothing
// else limits how many of them run in one turn.
bool Replica::propose_rehearsed() {
  const uint64_t lasted_us = ports_.now_monotonic_us() - turn_started_us_;
  reads_left_ = lasted_us > options_.rehearsal_slice_us;
  if (reads_left_) return false;
  Rehearsed done = rehearse(*this, interpreter_, closed_.front());
  if (done.items == 0) {
    long_script_ = std::make_unique<LongScript>(*this, interpreter_, closed_.front());
    give_away();
    return false;
  }
  return propose_rehearsed(std::move(done));
}

bool Replica::propose_rehearsed(Rehearsed done) {
  Batch& batch = closed_.front();
  if (answer_as_reads(batch, done)) return true;
  const auto index =
      node_.propose(std::make_shared<const std::string>(std::move(done.payload)), batch.time_us);
  if (!index) return false;
  std::optional<Batch> rest;
  if (done.items < batch.items.size()) rest = split_off(batch, done);
  batch.outcomes = std::move(done.outcomes);
  memory_.add(done.growth);
  batch.growth += done.growth.bytes;
  note_proposed(*index);
  if (rest) {
    closed_bytes_ += rest->bytes();
    closed_.push_front(std::move(*rest));
  }
  return true;
}

// Runs a slice of the long script. Its result counts if nothing else has entered the log since it
// began, which is the usual case.
void Replica::tend_long_script() {
  if (long_script_ == nullptr) return;
  state_.take_back();
  if (!long_script_->resume()) return state_.lend();
  Rehearsed done = long_script_->take();
  const bool holds = long_script_->last_index() == node_.last_index();
  long_script_.reset();
  if (holds && !handover_.active()) propose_rehearsed(std::move(done));
  come_home();
}

void Replica::end_long_script() {
  if (long_script_ == nullptr) return;
  state_.take_back();
  long_script_.reset();
  come_home();
}

// Null also if a transaction without scripts takes so long.
const RunningScript* Replica::running_script() const {
  const bool none = long_script_ == nullptr || long_script_->facts().command.empty();
  return none ? nullptr : &long_script_->facts();
}

void Replica::kill_script() {
  touch();
  if (long_script_ != nullptr) long_script_->kill();
}

// Moves the items that have not run into a new batch.
Batch Replica::split_off(Batch& batch, const Rehearsed& done) {
  Batch rest;
  rest.number = batch.number;
  rest.time_us = batch.time_us;
  rest.sealed = std::make_shared<const std::string>(batch.sealed->substr(done.bytes));
  const auto end = batch.items.begin() + static_cast<ptrdiff_t>(done.items);
  std::move(end, batch.items.end(), std::back_inserter(rest.items));
  batch.items.erase(end, batch.items.end());
  rest.read_arguments = batch.read_arguments;
  rest.writers = batch.writers;
  rest.growth = std::exchange(batch.growth, 0);
  rest.scripts = batch.goes_on = true;
  return rest;
}

// Scripts that have written nothing need no entry. Their replies wait like reads, until it is
// confirmed that this node still leads. False if the batch needs an entry. That is also the case if
// later reads are waiting, because these must not be answered first.
bool Replica::answer_as_reads(Batch& batch, Rehearsed& done) {
  const auto only_read = [](const BatchItem& item) {
    return !item.read && item.spec != nullptr && item.spec->runs_script();
  };
  const auto publishes = [](const ScriptOutcome& one) { return !one.publications.empty(); };
  if (!done.payload.empty() || done.unsettled || batch.forced ||
      settles_deadlines_ >= batch.number || done.items < batch.items.size() ||
      reads_.last_before() > batch.number || !std::ranges::all_of(batch.items, only_read) ||
      std::ranges::any_of(done.outcomes, publishes)) {
    return false;
  }
  for (size_t i = 0; i < batch.items.size(); ++i) {
    ReadItem item;
    item.origin = batch.items[i].origin;
    item.spec = batch.items[i].spec;
    item.reply = std::make_unique<std::string>(std::move(done.outcomes[i].reply));
    item.read_keys = std::move(done.outcomes[i].read_keys);
    reads_.add(batch.number + 1, batch.time_us, monotonic_us_, std::move(item), "");
  }
  reads_.register_groups([this] { return node_.read(); });
  tick_core();  // a lease must hold now, not only when the scripts began
  applied_batch_ = batch.number;
  memory_.remove(batch.growth);
  closed_bytes_ -= batch.bytes();
  closed_.pop_front();
  return true;
}

// The outcomes of one item, which is about to be applied.
std::vector<ScriptOutcome> Replica::take_outcomes(Batch& batch, const BatchItem& item) {
  size_t count = 1;
  if (item.plan != nullptr && !batch.outcomes[batch.outcomes_taken].whole) {
    count = static_cast<size_t>(std::ranges::count_if(item.plan->steps, [](const auto& step) {
      return step.spec != nullptr && step.spec->runs_script();
    }));
  }
  const auto begin = batch.outcomes.begin() + static_cast<ptrdiff_t>(batch.outcomes_taken);
  batch.outcomes_taken += count;
  return {std::make_move_iterator(begin),
          std::make_move_iterator(begin + static_cast<ptrdiff_t>(count))};
}

// Applies an item with scripts: executes the commands by which they wrote, and adds their replies.
// Like run_item(), this may run in another thread.
void Replica::run_scripts(const Asker& asker, const TransactionPlan* plan,
                          std::span<const ScriptOutcome> outcomes, resp::ReplyWriter& reply) {
  // If nothing in the item has written, the entry does not even have the item's beginning.
  bool begun = false;
  const auto begin = [&] {
    if (!std::exchange(begun, true)) progress_.reader().next_item();
  };
  const auto run_outcome = [&](const ScriptOutcome& outcome) {
    if (outcome.commands > 0) begin();
    for (size_t i = 0; i < outcome.commands; ++i) run_written();
    reply.buffer().text().append(outcome.reply);
  };
  if (plan == nullptr || outcomes.front().whole) return run_outcome(outcomes.front());
  reply.array(plan->steps.size());
  auto next = outcomes.begin();
  for (const TransactionPlan::Step& step : plan->steps) {
    if (step.spec == nullptr) {
      reply.buffer().text().append(step.ready);
    } else if (step.spec->runs_script()) {
      run_outcome(*next++);
    } else {
      begin();
      resp::ReplyWriter own(reply.buffer(), step.protocol);
      run_next(asker, *step.spec, own);
    }
  }
}

// Executes the next command of the entry, by which a script wrote.
void Replica::run_written() {
  progress_.announce_command();
  const Args args = progress_.reader().next_command();
  const CommandSpec* spec = CommandTable::instance().resolve(args);
  RAFTKV_CHECK(spec != nullptr, "a script wrote by a command that does not exist");
  resp::ReplyWriter unread(scratch_);
  state_.run_write(*spec, args, progress_.reader().database(), unread);
  scratch_.clear();
}

}  // namespace raftkv::server
