#include "server/replica/apply/applier.h"

#include <algorithm>
#include <cstdint>
#include <iterator>
#include <utility>
#include <variant>

#include "base/check.h"
#include "server/replica/session/session.h"

namespace raftkv::server {
namespace {

// Whether the entry holds any commands of `item`, which is the next item with scripts.
bool have_written(const Batch& batch, const BatchItem& item) {
  size_t next = batch.outcomes_taken;
  if (item.plan == nullptr || batch.outcomes[next].whole) return batch.outcomes[next].commands > 0;
  return std::ranges::any_of(item.plan->steps, [&](const TransactionPlan::Step& step) {
    if (step.spec == nullptr) return false;
    return !step.spec->runs_script() || batch.outcomes[next++].commands > 0;
  });
}

// The outcomes of one item, which is about to be applied.
std::vector<ScriptOutcome> take_outcomes(Batch& batch, const BatchItem& item) {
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

// Prefetches the session of item `next`, unless the item before it has the same.
void prefetch_next_session(const Batch& batch, size_t next) {
  if (next == batch.items.size()) return;
  const Session* session = batch.items[next].origin.session;
  if (session != nullptr && session != batch.items[next - 1].origin.session) session->prefetch();
}

}  // namespace

void Applier::take(std::vector<raft::Entry> committed) {
  RAFTKV_CHECK(unapplied_.empty(), "the core handed out entries before the last ones were applied");
  unapplied_ = std::move(committed);
}

void Applier::apply_slice() {
  state_.set_tracked(effects_.tracking().active());
  while (unapplied_next_ < unapplied_.size() && dataset_.may_apply() && !share_.over()) {
    if (!apply(unapplied_[unapplied_next_])) break;
    ++unapplied_next_;
    // An entry takes time besides that of its commands.
    const uint64_t lasted_us = consensus_.ports().now_monotonic_us() - consensus_.monotonic_us();
    if (lasted_us >= consensus_.options().apply_slice_us) share_.end();
  }
  if (unapplied_next_ == unapplied_.size()) forget();
}

size_t Applier::stop_answering() {
  const size_t answered = progress_.own() ? progress_.items_done() : 0;
  progress_.disown();
  return answered;
}

void Applier::forget() {
  unapplied_.clear();
  unapplied_next_ = 0;
  progress_.end();
  item_beside_.reset();
}

// --- entries ------------------------------------------------------------------------------------

// True when the whole entry is applied. False: a later turn continues with it.
bool Applier::apply(const raft::Entry& entry) {
  if (!progress_.active() && !begin_entry(entry)) return false;
  if (entry.kind == raft::EntryKind::kCommands) {
    if (!(progress_.own() ? apply_own(entry) : apply_foreign())) return false;
  }
  end_entry(entry);
  return true;
}

// False if some reads that must not see the entry are left for the next turn.
bool Applier::begin_entry(const raft::Entry& entry) {
  const bool own = batches_.in_log() != 0 && batches_.first_in_log().index == entry.index;
  if (own) {
    if (!reads_.run_before(batches_.first_in_log().number)) return false;
    batches_.begin_applying();
  }
  state_.begin_entry(entry);
  // The key events of entries that were committed before the start have been sent already.
  state_.tell_events_to(entry.index > dataset_.load_until() ? &effects_.notifier() : nullptr);
  runner_.begin_entry(entry, own);
  return true;
}

void Applier::end_entry(const raft::Entry& entry) {
  if (progress_.own()) batches_.end_applying();
  progress_.end();
  effects_.notifier().set_author(0);
  state_.end_entry(entry, [this](uint32_t database, std::string_view key) {
    effects_.key_expired({database, key});
  });
  SnapshotKeeper& snapshots = dataset_.snapshots();
  snapshots.entry_applied(entry, state_.apply_ns() / 1000);
  if (entry.kind == raft::EntryKind::kInternal) {
    apply_internal(entry);
  } else {
    digests_.other_entry_applied();
  }
  if (!dataset_.diverged() && snapshots.wants_to_begin(state_)) {
    snapshots.begin(consensus_.node(), state_, consensus_.ports().now_wall_us());
  }
}

void Applier::apply_internal(const raft::Entry& entry) {
  const InternalEntry what =
      decode_internal_entry(entry.payload ? std::string_view(*entry.payload) : "");
  if (const auto* check = std::get_if<DigestCheck>(&what)) {
    digests_.apply(entry.index, *check);
  } else if (const auto* verdict = std::get_if<DigestVerdict>(&what)) {
    digests_.apply(*verdict);
  } else if (const auto* reset = std::get_if<ClockReset>(&what)) {
    state_.databases().set_unix_epoch(reset->unix_epoch);
  } else {
    // A command was skipped. From now on a follower that lacks it gets a snapshot instead. The next
    // digest check finds a member that has applied the command.
    dataset_.snapshots().cut_log_through(std::get<SkipDecision>(what).command.index);
    dataset_.request_snapshot();
    digests_.hurry();
  }
}

// --- items for which clients of this node wait --------------------------------------------------

bool Applier::apply_own(const raft::Entry& entry) {
  RAFTKV_CHECK(entry.term == consensus_.leading_term(),
               "an entry of another term answers this term's commands");
  Batch& batch = batches_.first_in_log();
  while (progress_.items_done() < batch.items.size()) {
    if (share_.over() || !dataset_.may_apply()) return false;
    BatchItem& item = batch.items[progress_.items_done()];
    const bool runs = !item.own() && item.refusal == nullptr;
    if (item_beside_ == nullptr && runs && lend_item(batch, item)) return false;
    progress_.take_item();
    prefetch_next_session(batch, progress_.items_done());
    const uint64_t before_ns = state_.busy_ns();
    apply_item(entry, batch, item);
    share_.add_step(state_.busy_ns() - before_ns);
  }
  RAFTKV_CHECK(progress_.reader().done(),
               "an entry holds more commands than were proposed with it");
  return true;
}

void Applier::apply_item(const raft::Entry& entry, Batch& batch, BatchItem& item) {
  if (item.own()) return apply_eviction();
  Session& session = *item.origin.session;
  if (item.refusal != nullptr) return session.fail(item.origin, item.refusal);
  effects_.notifier().set_author(session.state().id);
  const std::string_view payload = progress_.reader().rest();
  if (item_beside_ != nullptr) {
    const std::shared_ptr<RunBeside> run = std::exchange(item_beside_, nullptr);
    lender_.let_others_in(Lender::Borrower::kEntry);
    if (!run->outcomes.empty() && run->outcomes.front().whole) session.give_up_oldest();
    session.begin_reply(item.origin).append(run->reply);
    effects_.ran_beside(*run, item.origin, item.read ? run->arguments : run_since(run->payload));
    return deliver(entry, item.origin, run->plan.get(), run->payload, run->outcomes);
  }
  if (item.read) return reads_.run_attached(batch, item);
  std::vector<ScriptOutcome> outcomes;
  if (batch.scripts && item.runs_script()) {
    outcomes = take_outcomes(batch, item);
    if (outcomes.front().whole) session.give_up_oldest();
  }
  resp::ReplyWriter reply(session.begin_reply(item.origin), item.origin.protocol);
  // Before the scripts' writes are applied, so that the client hears of changes to these keys.
  for (const ScriptOutcome& outcome : outcomes) effects_.remember_keys(session, outcome.read_keys);
  runner_.run_item(asker_of(item.origin), item.spec, item.plan.get(), outcomes, reply);
  deliver(entry, item.origin, item.plan.get(), payload, outcomes);
}

// `payload` begins with the item's commands. If its scripts wrote nothing, the entry has no
// commands of it.
void Applier::deliver(const raft::Entry& entry, const ReplyTo& origin, const TransactionPlan* plan,
                      std::string_view payload, std::span<const ScriptOutcome> outcomes) {
  if (payload.size() != progress_.reader().remaining()) {
    effects_.writes_applied(run_since(payload));
    origin.session->set_last_write_index(entry.index);
  }
  if (const CommandSpec* by = state_.take_emptying()) [[unlikely]]
    consensus_.ports().keys_deleted(*by, origin.session->state());
  effects_.end_reply(origin, plan, outcomes);
}

void Applier::apply_eviction() {
  const std::string_view payload = progress_.reader().rest();
  effects_.notifier().set_author(0);
  runner_.run_foreign_item(/*may_lend=*/false);
  effects_.writes_applied(run_since(payload));
  evictions_.applied(run_since(payload));
}

// False if the item is short and must run in the loop.
bool Applier::lend_item(Batch& batch, BatchItem& item) {
  const bool scripts = !item.read && batch.scripts && item.runs_script();
  const std::string_view payload = progress_.reader().rest();
  const std::string_view bytes =
      item.read ? std::string_view(batch.read_arguments).substr(item.read_offset) : payload;
  const bool may_be_long = scripts ? have_written(batch, item)
                                   : lender_.may_take_long(item.spec, item.plan.get(), bytes);
  if (!may_be_long || !lender_.takes_long(bytes)) return false;
  auto run = std::make_shared<RunBeside>();
  run->spec = item.spec;
  run->protocol = item.origin.protocol;
  run->clock = data::Clock::at(state_.log_time_ms());
  run->client = copy_for_other_thread(item.origin.session->state());
  run->payload = payload;
  if (scripts) run->outcomes = take_outcomes(batch, item);
  run->plan = std::move(item.plan);
  item_beside_ = run;
  if (item.read) {
    run->arguments = lender_.measured_item(bytes);
    reads_.lend(run);
  } else {
    lender_.lend(run, [this, run] {
      resp::ReplyWriter reply(run->reply, run->protocol);
      runner_.run_item({.client = &run->client}, run->spec, run->plan.get(), run->outcomes, reply);
    });
  }
  return true;
}

// --- items of other leaders ---------------------------------------------------------------------

bool Applier::apply_foreign() {
  effects_.notifier().set_author(0);
  PayloadReader& reader = progress_.reader();
  // The item ran in another thread. If a client of this node waited for its reply, it got an error
  // when leadership was lost.
  if (const auto run = std::exchange(item_beside_, nullptr)) {
    lender_.let_others_in(Lender::Borrower::kEntry);
    state_.tell_lent_events();
    effects_.writes_applied(run_since(run->payload));
  }
  while (!reader.done()) {
    if (share_.over() || !dataset_.may_apply()) return false;
    const uint64_t before_ns = state_.busy_ns();
    const std::string_view payload = reader.rest();
    if (!runner_.run_foreign_item(/*may_lend=*/true)) {
      lend_foreign_item();
      return false;
    }
    // On a follower, clients may wait in XREAD. On a new leader, clients may wait for what the
    // entries of earlier leaders write.
    effects_.writes_applied(run_since(payload));
    share_.add_step(state_.busy_ns() - before_ns);
  }
  return true;
}

void Applier::lend_foreign_item() {
  item_beside_ = std::make_shared<RunBeside>();
  item_beside_->payload = progress_.reader().rest();
  lender_.lend(item_beside_, [this] { runner_.run_foreign_item(/*may_lend=*/false); });
}

}  // namespace raftkv::server
