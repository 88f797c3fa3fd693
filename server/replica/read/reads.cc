#include "server/replica/read/reads.h"

#include <utility>

#include "base/check.h"
#include "server/replica/session/session.h"

namespace raftkv::server {

void Reads::add(ReplyTo origin, const CommandSpec& spec, Args args, bool is_short) {
  if (origin.session->reads_after() == batches_.open().number) {
    return batches_.attach_read(origin, spec, args);
  }
  encoded_.clear();
  append_command(encoded_, args, origin.database);
  const raft::Index short_at = is_short ? state_.applied_index() : 0;
  enqueue({.origin = origin, .spec = &spec, .plan = nullptr, .short_at = short_at}, encoded_);
}

void Reads::add_transaction(ReplyTo origin, std::unique_ptr<TransactionPlan> plan,
                            std::string_view arguments, uint16_t slot) {
  enqueue({.origin = origin, .plan = std::move(plan), .slot = slot}, arguments);
}

void Reads::enqueue(ReadItem&& item, std::string_view arguments) {
  item.after = item.origin.session->reads_after();
  queue_.add(batches_.open().number, consensus_.log_now_us(), consensus_.monotonic_us(),
             std::move(item), arguments);
}

void Reads::add_replies(const Batch& batch, std::span<ScriptOutcome> outcomes) {
  for (size_t i = 0; i < batch.items.size(); ++i) {
    ReadItem item;
    item.origin = batch.items[i].origin;
    item.spec = batch.items[i].spec;
    item.reply = std::make_unique<std::string>(std::move(outcomes[i].reply));
    item.read_keys = std::move(outcomes[i].read_keys);
    queue_.add(batch.number + 1, batch.time_us, consensus_.monotonic_us(), std::move(item), "");
  }
  ask_core();
}

void Reads::ask_core() {
  if (!consensus_.leading()) return on_follower_.ask_leader();
  queue_.register_groups([this] { return consensus_.node().read(); });
}

// A follower may run all earlier reads as well: the leader's answers to earlier questions may be
// lost.
void Reads::grant(const raft::ReadGrant& grant) {
  queue_.grant(consensus_.leading() ? grant.first : 0, grant.last, grant.index);
  state_.counter().stats().reads_granted += grant.last - grant.first + 1;
}

void Reads::run_granted() {
  more_ = false;
  if (queue_.empty() || dataset_.diverged() || state_.lent()) return;
  if (!consensus_.leading()) on_follower_.retry_postponed();
  const ReadQueue::Outcome outcome =
      queue_.run_granted(state_.applied_index(), batches_.applied(), share_, run_);
  more_ = outcome.more && !state_.lent();
  settle_deadlines(outcome.unsettled_before);
}

// `before`: a read has met a key whose deadline is not settled, and waits for this batch. 0: there
// is none.
void Reads::settle_deadlines(BatchNumber before) {
  settles_deadlines_ = std::max(settles_deadlines_, before);
  // A leader settles the deadline with an entry. A follower waits for an entry.
  if (before == 0 || !consensus_.leading()) return;
  // A batch of scripts that only read counts as applied, although it had no entry.
  if (before == batches_.open().number || before <= batches_.applied()) batches_.force_open();
}

// Before every sixteenth read, prefetches its key and those of the next ones.
void Reads::prefetch_keys(const ReadGroup& group, const ReadItem& item) {
  const auto place = static_cast<size_t>(&item - group.items.data());
  if (place % KeysAhead::kCommands != 0 || place + 1 == group.items.size()) return;
  // To parse commands with many arguments twice would cost more than it saves.
  constexpr size_t kBytesMax = size_t{16} << 10;
  const size_t after = place + KeysAhead::kCommands;
  const size_t end =
      after < group.items.size() ? group.items[after].offset : group.arguments.size();
  if (end - item.offset > kBytesMax) return;
  ahead_.begin(std::string_view(group.arguments).substr(item.offset, end - item.offset));
  ahead_.next();
}

ReadResult Reads::run_read(const ReadGroup& group, ReadItem& item, bool early) {
  Session& session = *item.origin.session;
  if (item.reply != nullptr) {
    session.begin_reply(item.origin).text().append(*item.reply);
    effects_.remember_keys(session, item.read_keys);
    session.end_reply(item.origin);
    return ReadResult::kDone;
  }
  if (item.beside != nullptr) return answer_lent_read(item);
  prefetch_keys(group, item);
  // On a follower, entries that were applied after the read came may have settled a later time than
  // the read's own.
  const auto time = std::max(static_cast<data::TimeMs>(group.time_us / 1000), state_.log_time_ms());
  data::Clock clock = data::Clock::at(time);
  if (early) clock.settled = std::min(time, state_.log_time_ms());
  const std::string_view bytes = std::string_view(group.arguments).substr(item.offset);
  const bool is_short =
      item.short_at != 0 && item.short_at == state_.applied_index() && !state_.in_entry();
  if (!is_short && lender_.may_take_long(item.spec, item.plan.get(), bytes) &&
      lender_.takes_long(bytes)) {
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
  share_.add_step(state_.busy_ns() - before_ns);
  if (!settled) {
    RAFTKV_CHECK(early, "a settled read met an unsettled deadline");
    out.cut_back(before);
    session.take_back_reply();
    return ReadResult::kUnsettled;
  }
  effects_.end_reply(item.origin, item.plan.get());
  return ReadResult::kDone;
}

void Reads::run_attached(const Batch& batch, const BatchItem& item) {
  resp::ReplyWriter reply(item.origin.session->begin_reply(item.origin), item.origin.protocol);
  read_reader_.reset(std::string_view(batch.read_arguments).substr(item.read_offset));
  const bool settled =
      run_read_steps(asker_of(item.origin), read_reader_, item.spec, item.plan.get(),
                     data::Clock::at(state_.log_time_ms()), reply);
  RAFTKV_CHECK(settled, "a read inside an entry met an unsettled deadline");
  effects_.end_reply(item.origin, item.plan.get());
}

void Reads::run_stale_transaction(const Asker& asker, const TransactionPlan& plan,
                                  std::string_view arguments, resp::ReplyWriter& reply) {
  read_reader_.reset(arguments);
  const bool settled = run_read_steps(asker, read_reader_, nullptr, &plan, local_clock(), reply);
  RAFTKV_CHECK(settled, "a read that settles its own time met an unsettled deadline");
}

// May run in another thread.
bool Reads::run_read_steps(const Asker& asker, PayloadReader& reader, const CommandSpec* spec,
                           const TransactionPlan* plan, data::Clock clock,
                           resp::ReplyWriter& reply) {
  const auto run_next = [&](const CommandSpec& next, resp::ReplyWriter& to) {
    const Args args = reader.next_command();
    const bool settled = state_.run_read(next, args, reader.database(), clock, to, asker.client);
    if (asker.keeper != nullptr) effects_.remember_read(*asker.keeper->session, next, args);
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

void Reads::redirect_before(BatchNumber number) {
  queue_.drop_before(number,
                     [this](ReadItem& item) { leadership_.redirect(item.origin, item.slot); });
}

// --- long reads ---------------------------------------------------------------------------------

void Reads::lend(const std::shared_ptr<RunBeside>& run) {
  lender_.lend(run, [this, run] {
    PayloadReader reader(run->arguments);
    resp::ReplyWriter reply(run->reply, run->protocol);
    run->settled = run_read_steps({.client = &run->client}, reader, run->spec, run->plan.get(),
                                  run->clock, reply);
  });
}

void Reads::lend_read(ReadItem& item, std::string_view bytes, data::Clock clock) {
  auto run = std::make_shared<RunBeside>();
  run->spec = item.spec;
  run->plan = std::move(item.plan);
  run->protocol = item.origin.protocol;
  run->arguments = lender_.measured_item(bytes);
  run->clock = clock;
  run->client = copy_for_other_thread(item.origin.session->state());
  item.beside = run;
  lend(run);
}

std::shared_ptr<RunBeside> Reads::lend_stale_read(const CommandSpec& spec, Args args,
                                                  const ClientState& client) {
  if (!lender_.takes_long(spec, args, client.database)) return nullptr;
  auto run = std::make_shared<RunBeside>();
  run->spec = &spec;
  append_command(run->arguments, args, client.database);
  lend_stale(run, client);
  return run;
}

std::shared_ptr<RunBeside> Reads::lend_stale_transaction(std::unique_ptr<TransactionPlan>& plan,
                                                         std::string_view arguments,
                                                         const ClientState& client) {
  if (!lender_.may_take_long(nullptr, plan.get(), arguments) || !lender_.takes_long(arguments)) {
    return nullptr;
  }
  auto run = std::make_shared<RunBeside>();
  run->plan = std::move(plan);
  run->arguments = arguments;
  lend_stale(run, client);
  return run;
}

void Reads::lend_stale(const std::shared_ptr<RunBeside>& run, const ClientState& client) {
  run->protocol = client.protocol;
  run->clock = local_clock();
  run->applied = state_.applied_index();
  run->client = copy_for_other_thread(client);
  lend(run);
}

void Reads::answer_lent() {
  if (state_.lent() || dataset_.diverged()) return;
  settle_deadlines(queue_.finish_lent(share_, run_).unsettled_before);
}

ReadResult Reads::answer_lent_read(ReadItem& item) {
  const std::shared_ptr<RunBeside> run = std::exchange(item.beside, nullptr);
  item.plan = std::move(run->plan);
  lender_.let_others_in(Lender::Borrower::kRead);
  if (!run->settled) return ReadResult::kUnsettled;
  item.origin.session->begin_reply(item.origin).append(run->reply);
  effects_.ran_beside(*run, item.origin, run->arguments);
  effects_.end_reply(item.origin, item.plan.get());
  return ReadResult::kDone;
}

}  // namespace raftkv::server
