// Applies entries to the state machine, runs reads, and passes the replies to the sessions.
#include <algorithm>
#include <utility>

#include "base/check.h"
#include "server/replica/replica.h"
#include "server/replica/session.h"

namespace raftkv::server {

namespace {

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

Asker asker_of(const ReplyTo& origin) {
  return {.client = &origin.session->state(), .keeper = origin.tracked ? &origin : nullptr};
}

}  // namespace

// True when the whole entry is applied. False: a later turn continues with it.
bool Replica::apply(const raft::Entry& entry) {
  if (!progress_.active() && !begin_entry(entry)) return false;
  if (entry.kind == raft::EntryKind::kCommands) {
    if (!(progress_.own() ? apply_own(entry) : apply_foreign())) return false;
  }
  if (progress_.own()) {
    const Batch& batch = proposed_.front();
    memory_.remove(batch.growth);
    memory_.learn(batch.growth, batch.used_before, memory_.used() + batch.evicted);
    if (!batch.goes_on) applied_batch_ = batch.number;
    proposed_.pop_front();
  }
  progress_.end();
  notifier_.set_author(0);
  state_.end_entry(entry, [this](uint32_t database, std::string_view key) {
    if (leading_term_ != 0 && !watches_.empty()) watches_.touch({database, key});
    if (!key_waits_.empty()) wake_consumers({database, key});
  });
  snapshots_.entry_applied(entry);
  if (entry.kind == raft::EntryKind::kInternal) {
    apply_host_entry(entry);
    if (diverged_) return true;
  } else {
    poll_.entry_applied();
  }
  if (snapshots_.wants_to_begin(state_)) snapshots_.begin(node_, state_, ports_.now_wall_us());
  return true;
}

// False if some reads that must not see the entry are left for the next turn.
bool Replica::begin_entry(const raft::Entry& entry) {
  const bool own = !proposed_.empty() && proposed_.front().index == entry.index;
  if (own) {
    Batch& batch = proposed_.front();
    batch.used_before = memory_.used();
    const bool all = reads_.run_before(batch.number, reads_share_,
                                       [this](const ReadGroup& group, ReadItem& item, bool early) {
                                         return run_read(group, item, early);
                                       });
    if (!all) return false;
    if (batch.alone_since_us != 0) gathering_.committed_in(monotonic_us_ - batch.alone_since_us);
  }
  state_.begin_entry(entry);
  // The key events of entries that were committed before the start have been sent already.
  state_.tell_events_to(entry.index > load_until_ ? &notifier_ : nullptr);
  if (entry.index > told_until_) told_ = nullptr;
  progress_.begin(entry, own);
  return true;
}

bool Replica::apply_own(const raft::Entry& entry) {
  RAFTKV_CHECK(entry.term == leading_term_,
               "an entry of another term answers this term's commands");
  Batch& batch = proposed_.front();
  while (progress_.items_done() < batch.items.size()) {
    if (entries_share_.over() || !may_apply()) return false;
    BatchItem& item = batch.items[progress_.items_done()];
    if (item_beside_ == nullptr && !item.own() && lend_item(batch, item)) return false;
    progress_.take_item();
    const uint64_t before_ns = state_.busy_ns();
    apply_item(entry, batch, item);
    entries_share_.add_step(state_.busy_ns() - before_ns);
  }
  RAFTKV_CHECK(progress_.reader().done(),
               "an entry holds more commands than were proposed with it");
  return true;
}

void Replica::apply_item(const raft::Entry& entry, Batch& batch, BatchItem& item) {
  if (item.own()) return apply_eviction();
  Session& session = *item.origin.session;
  notifier_.set_author(session.state().id);
  const std::string_view payload = progress_.reader().rest();
  if (item_beside_ != nullptr) {
    const std::shared_ptr<RunBeside> run = std::exchange(item_beside_, nullptr);
    if (!run->outcomes.empty() && run->outcomes.front().whole) session.give_up_oldest();
    session.begin_reply(item.origin).append(run->reply);
    tell_of_run(*run, item.origin);
    return finish_item(entry, item.origin, run->plan.get(), run->payload, run->outcomes);
  }
  if (item.read) return run_attached_read(batch, item);
  std::vector<ScriptOutcome> outcomes;
  if (batch.scripts && item.runs_script()) {
    outcomes = take_outcomes(batch, item);
    if (outcomes.front().whole) session.give_up_oldest();
  }
  resp::ReplyWriter reply(session.begin_reply(item.origin), item.origin.protocol);
  // Before the scripts' writes are applied, so that the client hears of changes to these keys.
  for (const ScriptOutcome& outcome : outcomes) remember_keys(session, outcome.read_keys);
  run_item(asker_of(item.origin), item.spec, item.plan.get(), outcomes, reply);
  finish_item(entry, item.origin, item.plan.get(), payload, outcomes);
}

// `payload` begins with the item's commands. If its scripts wrote nothing, the entry has no
// commands of it.
void Replica::finish_item(const raft::Entry& entry, const ReplyTo& origin,
                          const TransactionPlan* plan, std::string_view payload,
                          std::span<const ScriptOutcome> outcomes) {
  if (payload.size() != progress_.reader().remaining()) {
    wake_waiting_since(payload);
    origin.session->set_last_write_index(entry.index);
  }
  if (const CommandSpec* by = state_.take_emptying()) [[unlikely]]
    ports_.keys_deleted(*by, origin.session->state());
  end_reply(origin, plan);
  for (const ScriptOutcome& outcome : outcomes) {
    for (const Publication& one : outcome.publications) publish(one);
  }
}

// Runs the next item of the entry. This may happen in another thread, so this function and those
// that it calls use only the dataset and the reader of the entry.
void Replica::run_item(const Asker& asker, const CommandSpec* spec, const TransactionPlan* plan,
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

void Replica::run_next(const Asker& asker, const CommandSpec& spec, resp::ReplyWriter& reply) {
  progress_.announce_command();
  PayloadReader& reader = progress_.reader();
  const Args args = reader.next_command();
  state_.run_write(spec, args, reader.database(), reply, asker.client);
  if (asker.keeper != nullptr) remember_read(*asker.keeper->session, spec, args);
}

bool Replica::apply_foreign() {
  PayloadReader& reader = progress_.reader();
  // The item ran in another thread. If a client of this node waited for its reply, it got an error
  // when leadership was lost.
  if (const auto run = std::exchange(item_beside_, nullptr)) {
    state_.tell_lent_events();
    wake_waiting_since(run->payload);
  }
  while (!reader.done()) {
    if (entries_share_.over() || !may_apply()) return false;
    const uint64_t before_ns = state_.busy_ns();
    const std::string_view payload = reader.rest();
    if (!run_foreign_item(/*may_lend=*/true)) {
      lend_foreign_item();
      return false;
    }
    // On a follower, clients may wait in XREAD. On a new leader, clients may wait for what the
    // entries of earlier leaders write.
    wake_waiting_since(payload);
    entries_share_.add_step(state_.busy_ns() - before_ns);
  }
  return true;
}

// False if the item takes long. Then nothing has run, and the caller runs it in another thread.
bool Replica::run_foreign_item(bool may_lend) {
  PayloadReader& reader = progress_.reader();
  const std::string_view payload = reader.rest();
  const PayloadReader::Item shape = reader.next_item();
  if (may_lend && shape.transaction && takes_long(payload)) {
    reader.reset(payload);
    return false;
  }
  for (size_t i = 0; i < shape.commands; ++i) {
    progress_.announce_command();
    const Args args = reader.next_command();
    if (told_ != nullptr) [[unlikely]]
      told_->tell(progress_.command());
    if (skip_.skips(progress_.command())) [[unlikely]]
      continue;
    const CommandSpec& spec = spec_of(args);
    // A read inside a transaction changes nothing. Only the node that answers the client runs it.
    if (!spec.is_write()) continue;
    if (may_lend && !shape.transaction && may_take_long(spec, payload) && takes_long(payload)) {
      reader.reset(payload);
      progress_.withdraw_command();
      return false;
    }
    resp::ReplyWriter reply(scratch_);
    state_.run_write(spec, args, reader.database(), reply);
    scratch_.clear();
  }
  if (told_ != nullptr) [[unlikely]]
    told_->tell({});
  return true;
}

void Replica::run_granted_reads() {
  reads_left_ = false;
  if (reads_.empty() || diverged_ || state_.lent()) return;
  if (leading_term_ == 0) retry_postponed_reads();
  const ReadQueue::Outcome outcome =
      reads_.run_granted(state_.applied_index(), applied_batch_, reads_share_,
                         [this](const ReadGroup& group, ReadItem& item, bool early) {
                           return run_read(group, item, early);
                         });
  reads_left_ = outcome.more && !state_.lent();
  settle_deadlines(outcome.unsettled_before);
}

// `before`: a read has met a key whose deadline is not settled, and waits for this batch. 0: there
// is none.
void Replica::settle_deadlines(BatchNumber before) {
  settles_deadlines_ = std::max(settles_deadlines_, before);
  // A leader settles the deadline with an entry. A follower waits for an entry.
  if (leading_term_ != 0 && before == forming_.number) forming_.forced = true;
}

ReadResult Replica::run_read(const ReadGroup& group, ReadItem& item, bool early) {
  Session& session = *item.origin.session;
  if (item.reply != nullptr) {
    session.begin_reply(item.origin).text().append(*item.reply);
    remember_keys(session, item.read_keys);
    session.end_reply(item.origin);
    return ReadResult::kDone;
  }
  if (item.beside != nullptr) return answer_lent_read(item);
  // On a follower, entries that were applied after the read came may have settled a later time than
  // the read's own.
  const auto time = std::max(static_cast<data::TimeMs>(group.time_us / 1000), state_.log_time_ms());
  data::Clock clock = data::Clock::at(time);
  if (early) clock.settled = std::min(time, state_.log_time_ms());
  const std::string_view bytes = std::string_view(group.arguments).substr(item.offset);
  if (may_take_long(item.spec, item.plan.get(), bytes) && takes_long(bytes)) {
    lend_read(item, bytes, clock);
    return ReadResult::kLent;
  }
  resp::ReplyBuffer& out = session.begin_reply(item.origin);
  const resp::ReplyBuffer::Place before = out.end();
  resp::ReplyWriter reply(out, item.origin.protocol);
  const uint64_t before_ns = state_.busy_ns();
  read_reader_.reset(bytes);
  const bool settled =
      run_read_steps(asker_of(item.origin), read_reader_, item.spec, item.plan.get(), clock, reply);
  reads_share_.add_step(state_.busy_ns() - before_ns);
  if (!settled) {
    RAFTKV_CHECK(early, "a settled read met an unsettled deadline");
    out.cut_back(before);
    session.take_back_reply();
    return ReadResult::kUnsettled;
  }
  end_reply(item.origin, item.plan.get());
  return ReadResult::kDone;
}

void Replica::run_attached_read(const Batch& batch, const BatchItem& item) {
  resp::ReplyWriter reply(item.origin.session->begin_reply(item.origin), item.origin.protocol);
  read_reader_.reset(std::string_view(batch.read_arguments).substr(item.read_offset));
  const bool settled =
      run_read_steps(asker_of(item.origin), read_reader_, item.spec, item.plan.get(),
                     data::Clock::at(state_.log_time_ms()), reply);
  RAFTKV_CHECK(settled, "a read inside an entry met an unsettled deadline");
  end_reply(item.origin, item.plan.get());
}

// May run in another thread.
bool Replica::run_read_steps(const Asker& asker, PayloadReader& reader, const CommandSpec* spec,
                             const TransactionPlan* plan, data::Clock clock,
                             resp::ReplyWriter& reply) {
  const auto run_next = [&](const CommandSpec& next, resp::ReplyWriter& to) {
    const Args args = reader.next_command();
    const bool settled = state_.run_read(next, args, reader.database(), clock, to, asker.client);
    if (asker.keeper != nullptr) remember_read(*asker.keeper->session, next, args);
    return settled;
  };
  if (plan == nullptr) {
    reader.next_item();
    return run_next(*spec, reply);
  }
  if (plan->needs_data()) reader.next_item();
  reply.array(plan->steps.size());
  for (const TransactionPlan::Step& step : plan->steps) {
    if (step.spec == nullptr) {
      reply.buffer().text().append(step.ready);
    } else {
      resp::ReplyWriter own(reply.buffer(), step.protocol);
      if (!run_next(*step.spec, own)) return false;
    }
  }
  return true;
}

void Replica::fail(const ReplyTo& origin, std::string_view error) {
  origin.session->give_up_oldest();
  if (origin.session->passes_over(origin, error)) return;
  resp::ReplyBuffer& out = origin.session->begin_reply(origin);
  const size_t before = out.text().size();
  resp::ReplyWriter(out, origin.protocol).error(error);
  state_.counter().count_error(std::string_view(out.text()).substr(before));
  origin.session->end_reply(origin);
}

}  // namespace raftkv::server
