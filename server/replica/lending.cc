// Long commands run in another thread (docs/design.md, "Long commands"). The whole dataset is lent
// to that thread for one item of an entry, or for one read.
#include <algorithm>
#include <memory>
#include <utility>

#include "base/check.h"
#include "server/command/scripting/eval_command.h"
#include "server/command/work.h"
#include "server/replica/replica.h"
#include "server/replica/session.h"

namespace raftkv::server {
namespace {

// Many arguments alone can make a command long, such as an MSET of a million keys.
constexpr size_t kManyBytes = size_t{1} << 20;
constexpr size_t kManySteps = 1000;

uint64_t steps_of_call(const CommandSpec& spec, Args args, uint32_t database,
                       data::Databases& databases) {
  const WrappedCommand call = unwrap(spec, args);
  if (call.spec == nullptr || !call.spec->runs_script() || call.spec == &spec) {
    return steps_of(spec, args, databases, database);
  }
  // RAFT.ONCE with a script: the log has the commands by which the script wrote.
  uint64_t steps = args.size();
  PayloadReader written(written_of_outcome(call.args));
  while (!written.done()) {
    written.next_item();
    const Args one = written.next_command();
    steps += steps_of(*CommandTable::instance().resolve(one), one, databases, written.database());
  }
  return steps;
}

// Whether the entry holds any commands of `item`, which is the next item with scripts.
bool have_written(const Batch& batch, const BatchItem& item) {
  size_t next = batch.outcomes_taken;
  if (item.plan == nullptr || batch.outcomes[next].whole) return batch.outcomes[next].commands > 0;
  return std::ranges::any_of(item.plan->steps, [&](const TransactionPlan::Step& step) {
    if (step.spec == nullptr) return false;
    return !step.spec->runs_script() || batch.outcomes[next++].commands > 0;
  });
}

// The part of a client's state that a command in another thread may use, as a copy.
ClientState named(const ClientState& client) {
  ClientState named;
  named.address = client.address;
  named.name = client.name;
  named.no_touch = client.no_touch;
  return named;
}

}  // namespace

// --- which commands -----------------------------------------------------------------------------

// A cheap check: if it is false, takes_long() need not be asked. `bytes` begin with the command's
// arguments.
bool Replica::may_take_long(const CommandSpec& spec, std::string_view bytes) const {
  return work_of(spec) != nullptr || spec.wrapped_at != nullptr || bytes.size() >= kManyBytes ||
         options_.lent_steps_min < kManySteps;
}

bool Replica::may_take_long(const CommandSpec* spec, const TransactionPlan* plan,
                            std::string_view bytes) const {
  if (plan == nullptr) return may_take_long(*spec, bytes);
  if (!plan->needs_data()) return false;
  return plan->steps.size() >= kManySteps ||
         std::ranges::any_of(plan->steps, [&](const TransactionPlan::Step& step) {
           return step.spec != nullptr && may_take_long(*step.spec, bytes);
         });
}

// `bytes` begin with the item.
bool Replica::takes_long(std::string_view bytes) {
  uint64_t steps = 0;
  measured_.reset(bytes);
  const size_t commands = measured_.next_item().commands;
  for (size_t i = 0; i < commands; ++i) {
    const Args args = measured_.next_command();
    const CommandSpec* spec = CommandTable::instance().resolve(args);
    if (spec != nullptr) {
      steps += steps_of_call(*spec, args, measured_.database(), state_.databases());
    }
  }
  return steps >= options_.lent_steps_min;
}

// --- lending and taking back --------------------------------------------------------------------

// Lends the dataset. All turns until come_home() do without it.
void Replica::give_away() {
  facts_before_ = state_facts();
  memory_.keep_facts();
  state_.lend();
  lent_since_us_ = ports_.now_monotonic_us();
  entries_share_.end();
  reads_share_.end();
}

void Replica::lend(std::shared_ptr<RunBeside> run, std::function<void()> work) {
  give_away();
  // `run` must exist until take_back() has counted its commands, but its client may be gone before.
  ports_.run_beside(std::move(work), [this, kept = std::move(run)] { take_back(); });
}

void Replica::take_back() {
  touch();
  state_.take_back();
  come_home();
}

// Call this after state_.take_back().
void Replica::come_home() {
  reads_.stood_still(ports_.now_monotonic_us() - lent_since_us_);
  for (const auto& then : std::exchange(wait_for_dataset_, {})) then();
}

void Replica::when_home(std::function<void()> then) {
  if (!state_.lent()) return then();
  wait_for_dataset_.push_back(std::move(then));
}

StateFacts Replica::state_facts() const {
  if (state_.lent()) return facts_before_;
  return {.dataset = facts_of(state_.databases(), now_ms()),
          .sessions = {state_.once().count(), state_.once().bytes()},
          .scripts = state_.script_facts()};
}

// --- reads --------------------------------------------------------------------------------------

void Replica::lend_read(ReadItem& item, std::string_view bytes, data::Clock clock) {
  auto run = std::make_shared<RunBeside>();
  run->spec = item.spec;
  run->plan = std::move(item.plan);
  run->protocol = item.origin.protocol;
  run->arguments = bytes.substr(0, bytes.size() - measured_.remaining());
  run->clock = clock;
  run->client = named(item.origin.session->state());
  item.beside = run;
  lend(run, [this, run] { run_read_beside(*run); });
}

// Runs in another thread.
void Replica::run_read_beside(RunBeside& run) {
  PayloadReader reader(run.arguments);
  resp::ReplyWriter reply(run.reply, run.protocol);
  run.settled =
      run_read_steps({.client = &run.client}, reader, run.spec, run.plan.get(), run.clock, reply);
}

std::shared_ptr<RunBeside> Replica::lend_stale_read(const CommandSpec& spec, Args args,
                                                    const ClientState& client) {
  if (!may_take_long(spec, {})) return nullptr;
  const uint64_t steps = steps_of_call(spec, args, client.database, state_.databases());
  if (steps < options_.lent_steps_min) return nullptr;
  auto run = std::make_shared<RunBeside>();
  run->spec = &spec;
  run->protocol = client.protocol;
  append_command(run->arguments, args, client.database);
  run->clock = local_clock();
  run->applied = state_.applied_index();
  run->client = named(client);
  lend(run, [this, run] { run_read_beside(*run); });
  return run;
}

// Entries may have been applied after the read. If they changed its keys, the reply has old values,
// so the client must get an invalidation message after it.
void Replica::tell_of_stale_read(const Session& session, const RunBeside& run, Args args) {
  notifier_.set_author(session.state().id);
  state_.tell_lent_events();
  if (session.state().tracker == nullptr) return;
  remember_read(session, *run.spec, args);
  if (state_.applied_index() == run.applied) return;
  for_each_key(*run.spec, args, [&](std::string_view key) { tracking_.changed(key, 0); });
}

// Ends the reads of this turn, so that other clients come before the next long read.
ReadResult Replica::answer_lent_read(ReadItem& item) {
  const std::shared_ptr<RunBeside> run = std::exchange(item.beside, nullptr);
  item.plan = std::move(run->plan);
  reads_share_.end();
  if (!run->settled) return ReadResult::kUnsettled;
  item.origin.session->begin_reply(item.origin).append(run->reply);
  tell_of_run(*run, item.origin);
  end_reply(item.origin, item.plan.get());
  return ReadResult::kDone;
}

void Replica::answer_lent_reads() {
  if (state_.lent() || diverged_) return;
  const ReadQueue::Outcome outcome =
      reads_.finish_lent(reads_share_, [this](const ReadGroup& group, ReadItem& item, bool early) {
        return run_read(group, item, early);
      });
  settle_deadlines(outcome.unsettled_before);
}

// --- items of entries ---------------------------------------------------------------------------

// Call this while the reply is being written. First it remembers the keys that the client may
// cache, then it sends the key events. If the run has read a key and then changed it, the client
// hears of the change. In the other order, it would keep the old value.
void Replica::tell_of_run(const RunBeside& run, const ReplyTo& origin) {
  const Session& session = *origin.session;
  if (origin.tracked) {
    for (const ScriptOutcome& outcome : run.outcomes) remember_keys(session, outcome.read_keys);
    std::string_view commands = run.arguments;
    if (commands.empty()) {
      commands = run.payload.substr(0, run.payload.size() - progress_.reader().remaining());
    }
    for_each_command(commands, [&](const CommandSpec& spec, Args args, uint32_t) {
      remember_read(session, spec, args);
    });
  }
  notifier_.set_author(session.state().id);
  state_.tell_lent_events();
}

// False if the item is short and must run in the loop.
bool Replica::lend_item(Batch& batch, BatchItem& item) {
  const bool scripts = !item.read && batch.scripts && item.runs_script();
  const std::string_view payload = progress_.reader().rest();
  const std::string_view bytes =
      item.read ? std::string_view(batch.read_arguments).substr(item.read_offset) : payload;
  const bool may_be_long =
      scripts ? have_written(batch, item) : may_take_long(item.spec, item.plan.get(), bytes);
  if (!may_be_long || !takes_long(bytes)) return false;
  auto run = std::make_shared<RunBeside>();
  run->spec = item.spec;
  run->protocol = item.origin.protocol;
  run->clock = data::Clock::at(state_.log_time_ms());
  run->client = named(item.origin.session->state());
  run->payload = payload;
  if (scripts) run->outcomes = take_outcomes(batch, item);
  run->plan = std::move(item.plan);
  item_beside_ = run;
  if (item.read) {
    run->arguments = bytes.substr(0, bytes.size() - measured_.remaining());
    lend(run, [this, run] { run_read_beside(*run); });
  } else {
    lend(run, [this, run] {
      resp::ReplyWriter reply(run->reply, run->protocol);
      run_item({.client = &run->client}, run->spec, run->plan.get(), run->outcomes, reply);
    });
  }
  return true;
}

void Replica::lend_foreign_item() {
  item_beside_ = std::make_shared<RunBeside>();
  item_beside_->payload = progress_.reader().rest();
  lend(item_beside_, [this] { run_foreign_item(/*may_lend=*/false); });
}

}  // namespace raftkv::server
