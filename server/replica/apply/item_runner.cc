#include "server/replica/apply/item_runner.h"

#include <cstddef>
#include <string>
#include <string_view>
#include <utility>

#include "base/check.h"

namespace raftkv::server {
namespace {

// The process may have ended while it applied an entry that was not in this node's log yet. So the
// replica also records its progress for so many entries after the log's end.
constexpr raft::Index kRecordBeyondLog = 1000;

// The command that a log entry names. If this release does not know it, the process ends: otherwise
// this replica's data would differ from the others'.
const CommandSpec& spec_of(Args args) {
  const CommandSpec* spec = CommandTable::instance().resolve(args);
  if (spec == nullptr || !spec->is_data()) {
    die("the log holds the command '" + std::string(args[0]) +
        "' that this version does not know; upgrade this node");
  }
  return *spec;
}

}  // namespace

ItemRunner::ItemRunner(StateMachine& state, Lender& lender, Effects& effects,
                       const SkipCommand& skip, ApplyProgress* record, raft::Index last_index)
    : state_(state),
      lender_(lender),
      effects_(effects),
      skip_(skip),
      progress_(state.databases()),
      record_(record),
      record_until_(last_index + kRecordBeyondLog) {}

void ItemRunner::begin_entry(const raft::Entry& entry, bool own) {
  if (entry.index > record_until_) record_ = nullptr;
  progress_.begin(entry, own);
}

void ItemRunner::run_item(const Asker& asker, const CommandSpec* spec, const TransactionPlan* plan,
                          std::span<const ScriptOutcome> outcomes, resp::ReplyWriter& reply) {
  if (!outcomes.empty()) return run_scripts(asker, plan, outcomes, reply);
  if (!progress_.reader().next_item().transaction) return run_next(asker, *spec, reply);
  reply.array(plan->steps.size());
  for (const TransactionPlan::Step& step : plan->steps) {
    if (step.spec == nullptr) {
      reply.buffer().text().append(step.ready);
    } else {
      resp::ReplyWriter own(reply.buffer(), step.protocol);
      run_next(asker, *step.spec, own);
    }
  }
}

void ItemRunner::run_next(const Asker& asker, const CommandSpec& spec, resp::ReplyWriter& reply) {
  progress_.announce_command();
  PayloadReader& reader = progress_.reader();
  const Args args = reader.next_command();
  state_.run_write(spec, args, reader.database(), reply, asker.client);
  if (asker.keeper != nullptr) effects_.remember_read(*asker.keeper->session, spec, args);
}

bool ItemRunner::run_foreign_item(bool may_lend) {
  PayloadReader& reader = progress_.reader();
  const std::string_view payload = reader.rest();
  const PayloadReader::Item shape = reader.next_item();
  if (may_lend && shape.transaction && lender_.takes_long(payload)) {
    reader.reset(payload);
    return false;
  }
  for (size_t i = 0; i < shape.commands; ++i) {
    progress_.announce_command();
    const Args args = reader.next_command();
    if (record_ != nullptr) [[unlikely]]
      record_->tell(progress_.command());
    if (skip_.skips(progress_.command())) [[unlikely]]
      continue;
    const CommandSpec& spec = spec_of(args);
    // A read inside a transaction changes nothing. Only the node that answers the client runs it.
    if (!spec.is_write()) continue;
    if (may_lend && !shape.transaction && lender_.may_take_long(spec, payload) &&
        lender_.takes_long(payload)) {
      reader.reset(payload);
      progress_.withdraw_command();
      return false;
    }
    resp::ReplyWriter reply(scratch_);
    state_.run_write(spec, args, reader.database(), reply);
    scratch_.clear();
  }
  if (record_ != nullptr) [[unlikely]]
    record_->tell({});
  return true;
}

// Applies an item with scripts: executes the commands by which they wrote, and adds their replies.
void ItemRunner::run_scripts(const Asker& asker, const TransactionPlan* plan,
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
void ItemRunner::run_written() {
  progress_.announce_command();
  const Args args = progress_.reader().next_command();
  const CommandSpec* spec = CommandTable::instance().resolve(args);
  RAFTKV_CHECK(spec != nullptr, "a script wrote by a command that does not exist");
  resp::ReplyWriter unread(scratch_);
  state_.run_write(*spec, args, progress_.reader().database(), unread);
  scratch_.clear();
}

}  // namespace raftkv::server
