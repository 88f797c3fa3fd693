#include "server/replica/apply/lender.h"

#include <algorithm>
#include <cstddef>

#include "server/command/scripting/eval_command.h"
#include "server/command/work.h"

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

}  // namespace

bool Lender::may_take_long(const CommandSpec& spec, std::string_view bytes) const {
  return work_of(spec) != nullptr || spec.wrapped_at != nullptr || bytes.size() >= kManyBytes ||
         consensus_.options().lent_steps_min < kManySteps;
}

bool Lender::may_take_long(const CommandSpec* spec, const TransactionPlan* plan,
                           std::string_view bytes) const {
  if (plan == nullptr) return may_take_long(*spec, bytes);
  if (!plan->needs_data()) return false;
  return plan->steps.size() >= kManySteps ||
         std::ranges::any_of(plan->steps, [&](const TransactionPlan::Step& step) {
           return step.spec != nullptr && may_take_long(*step.spec, bytes);
         });
}

bool Lender::takes_long(std::string_view bytes) {
  uint64_t steps = 0;
  uint64_t moved = 0;
  measured_.reset(bytes);
  const size_t commands = measured_.next_item().commands;
  for (size_t i = 0; i < commands; ++i) {
    const Args args = measured_.next_command();
    const CommandSpec* spec = CommandTable::instance().resolve(args);
    if (spec == nullptr) continue;
    steps += steps_of_call(*spec, args, measured_.database(), state_.databases());
    if (commands == 1) break;
    if (may_take_long(*spec, {})) steps += moved;
    moved = std::max(moved, steps_moved_by(*spec, args, state_.databases(), measured_.database()));
  }
  return steps >= consensus_.options().lent_steps_min;
}

bool Lender::takes_long(const CommandSpec& spec, Args args, uint32_t database) {
  return may_take_long(spec, {}) && steps_of_call(spec, args, database, state_.databases()) >=
                                        consensus_.options().lent_steps_min;
}

void Lender::lend(std::shared_ptr<RunBeside> run, std::function<void()> work) {
  begin_loan();
  // `run` must exist until take_back() has counted its commands, but its client may be gone before.
  consensus_.ports().run_beside(std::move(work), [this, kept = std::move(run)] { take_back(); });
}

void Lender::take_back() {
  consensus_.begin_turn();
  state_.take_back();
  end_loan();
}

void Lender::begin_loan() {
  facts_before_ = state_facts();
  memory_.keep_facts();
  state_.lend();
  lent_since_us_ = consensus_.ports().now_monotonic_us();
  shares_.entries.end();
  shares_.reads.end();
}

void Lender::end_loan() {
  on_return_(consensus_.ports().now_monotonic_us() - lent_since_us_);
  for (const auto& then : std::exchange(wait_for_dataset_, {})) then();
}

void Lender::let_others_in(Borrower last) {
  shares_.entries.end();
  if (last >= Borrower::kRead) shares_.reads.end();
  if (last >= Borrower::kScript) shares_.scripts.end();
}

void Lender::when_returned(std::function<void()> then) {
  if (!state_.lent()) return then();
  wait_for_dataset_.push_back(std::move(then));
}

StateFacts Lender::state_facts() const {
  if (state_.lent()) return facts_before_;
  return {.dataset = facts_of(state_.databases(), consensus_.log_now_ms()),
          .sessions = {state_.once().count(), state_.once().bytes()},
          .scripts = state_.script_facts()};
}

}  // namespace raftkv::server
