#include "server/replica/write/write_batches.h"

#include <algorithm>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "base/check.h"
#include "server/replica/payload.h"
#include "server/replica/session/session.h"

namespace raftkv::server {
namespace {

constexpr size_t kReservedBytesMax = size_t{64} << 10;

// Called only when a write is redirected, which is rare after it was accepted.
uint16_t slot_of_write(const BatchItem& item, PayloadReader& writes) {
  const PayloadReader::Item shape = writes.next_item();
  if (!shape.transaction) return command_slot(*item.spec, writes.next_command());
  for (size_t i = 0; i < shape.commands; ++i) writes.next_command();
  return item.slot;
}

}  // namespace

WriteBatches::WriteBatches(Consensus& consensus, Leadership& leadership, MemoryBudget& memory,
                           Effects& effects)
    : consensus_(consensus),
      leadership_(leadership),
      memory_(memory),
      effects_(effects),
      gathering_(consensus.options().gathering_us_max) {
  open_next();
}

void WriteBatches::add_write(ReplyTo origin, const CommandSpec& spec, Args args,
                             const Growth& growth) {
  const bool script = unwrap(spec, args).spec->runs_script();
  const bool once = spec.wrapped_at != nullptr;
  const bool trial = needs_trial(growth);
  keep_apart(script, trial, once);
  effects_.write_accepted(spec, args, origin.database);
  count_growth(growth);
  if (is_session_open(spec)) {
    const auto opening = opening_for_log(args, consensus_.options().once, origin.protocol);
    const std::vector<std::string_view> words(opening.begin(), opening.end());
    append_command(open_.payload, words, origin.database);
  } else {
    append_command(open_.payload, args, origin.database);
  }
  BatchItem& item = open_.items.emplace_back();
  item.origin = origin;
  item.spec = &spec;
  note_writer(*origin.session);
  origin.session->set_reads_after(open_.number);
  close_if_ended();
}

void WriteBatches::add_own_writes(std::string_view commands, bool urgent) {
  const auto scripts = urgent ? std::ranges::find_if(queued_, &Batch::rehearsed) : queued_.end();
  // They must not overtake a transaction that has found its watched keys unchanged.
  const bool overtake =
      scripts != queued_.end() && std::ranges::none_of(scripts, queued_.end(), &Batch::watched);
  Batch ahead;
  for_each_command(commands, [&](const CommandSpec& spec, Args args, uint32_t database) {
    effects_.write_accepted(spec, args, database);
    (overtake ? ahead : open_).items.emplace_back().spec = &spec;
  });
  if (!overtake) {
    open_.payload.append(commands);
    return;
  }
  ahead.number = scripts->number;
  ahead.goes_on = true;
  ahead.time_us = scripts->time_us;
  ahead.sealed = std::make_shared<const std::string>(commands);
  queued_bytes_ += ahead.bytes();
  queued_.insert(scripts, std::move(ahead));
}

void WriteBatches::attach_read(ReplyTo origin, const CommandSpec& spec, Args args) {
  BatchItem& item = open_.items.emplace_back();
  item.origin = origin;
  item.spec = &spec;
  item.read = true;
  item.read_offset = open_.read_arguments.size();
  item.slot = command_slot(spec, args);
  append_command(open_.read_arguments, args, origin.database);
}

void WriteBatches::add_transaction(ReplyTo origin, std::unique_ptr<TransactionPlan> plan,
                                   std::string_view arguments, bool read_only, bool watched,
                                   uint16_t slot, const Growth& growth) {
  const auto any = [&plan](auto holds) {
    return std::ranges::any_of(plan->steps, [&](const TransactionPlan::Step& step) {
      return step.spec != nullptr && holds(*step.spec);
    });
  };
  const bool once = any([](const CommandSpec& spec) { return spec.wrapped_at != nullptr; });
  const bool scripts = any([](const CommandSpec& spec) { return spec.runs_script(); });
  keep_apart(scripts, needs_trial(growth), once);
  BatchItem& item = open_.items.emplace_back();
  item.origin = origin;
  item.slot = slot;
  item.read = read_only;
  if (read_only) {
    item.read_offset = open_.read_arguments.size();
    open_.read_arguments.append(arguments);
  } else {
    PayloadReader reader(arguments);
    size_t commands = reader.next_item().commands;
    for (const TransactionPlan::Step& step : plan->steps) {
      if (step.spec == nullptr) continue;
      const Args args = reader.next_command();
      --commands;
      if (step.spec->is_write()) effects_.write_accepted(*step.spec, args, reader.database());
    }
    RAFTKV_CHECK(commands == 0, "a transaction's plan does not fit its arguments");
    open_.payload.append(arguments);
    count_growth(growth);
    note_writer(*origin.session);
  }
  // Also after a read-only transaction: otherwise a later read of this connection could be answered
  // first.
  origin.session->set_reads_after(open_.number);
  item.plan = std::move(plan);
  open_.watched = watched;
  watched ? close_open() : close_if_ended();
}

bool WriteBatches::needs_trial(const Growth& growth) const {
  if (growth.holds == Growth::Holds::kAlways || memory_.limits().smallest() == 0) return false;
  const auto moves = [](const Batch& batch) { return batch.moves || batch.scripts; };
  const bool moved =
      moves(open_) || std::ranges::any_of(queued_, moves) || std::ranges::any_of(in_log_, moves);
  return growth.guessed || (pending() && !growth.holds_after_writes(moved));
}

// Nothing that is rehearsed follows a command of RAFT.ONCE in its batch. Whether such a command is
// executed is known only when its entry is applied, but a rehearsal runs before and would have to
// see what it writes.
void WriteBatches::keep_apart(bool scripts, bool trial, bool once) {
  if (((scripts || trial) && open_.once) || (once && open_.rehearsed())) close_open();
  open_.scripts = open_.scripts || scripts;
  open_.trial = open_.trial || trial;
  open_.once = open_.once || once;
}

void WriteBatches::count_growth(const Growth& growth) {
  memory_.add(growth.bytes);
  open_.growth += growth.bytes;
  open_.moves = open_.moves || growth.moves;
}

// A command of RAFT.ONCE that is rehearsed is the last one of its batch: see keep_apart().
void WriteBatches::close_if_ended() {
  if ((open_.once && open_.rehearsed()) || open_.payload.size() >= consensus_.options().batch_bytes)
    close_open();
}

// Counts the session as a writer of the open batch. Call this before its reads_after() names
// that batch.
void WriteBatches::note_writer(Session& session) {
  if (session.reads_after() == open_.number) return;
  ++open_.writers;
  gathering_.client_writes(session.wrote(), consensus_.monotonic_us());
}

// To wait does not delay earlier reads: a round of heartbeats confirms them.
std::optional<raft::MonotonicUs> WriteBatches::gathers_until() {
  // A client with writes in several batches counts once for each batch, so a client that pipelines
  // waits less.
  size_t waiting = open_.writers;
  for (const Batch& batch : in_log_) waiting += batch.writers;
  if (!gathering_.waits(consensus_.monotonic_us(), waiting)) return std::nullopt;
  return gathering_.until_us();
}

void WriteBatches::close_open() {
  open_.time_us = consensus_.log_now_us();
  open_.sealed = std::make_shared<const std::string>(std::move(open_.payload));
  queued_bytes_ += open_.bytes();
  const size_t items = open_.items.size();
  const size_t bytes = open_.sealed->size();
  queued_.push_back(std::move(open_));
  open_next();
  // The next batch is probably of a similar size. To grow step by step would copy it twice.
  open_.items.reserve(std::min(items, kReservedBytesMax / sizeof(BatchItem)));
  open_.payload.reserve(std::min(bytes, kReservedBytesMax));
}

void WriteBatches::open_next() {
  const BatchNumber next = open_.number + 1;
  open_ = Batch{};
  open_.number = next;
}

void WriteBatches::proposed(raft::Index index) {
  Batch& batch = queued_.front();
  queued_bytes_ -= batch.bytes();
  batch.index = index;
  if (in_log_.empty()) batch.alone_since_us = consensus_.monotonic_us();
  gathering_.proposed(consensus_.monotonic_us());
  batch.sealed.reset();
  in_log_.push_back(std::move(batch));
  queued_.pop_front();
}

void WriteBatches::requeue(Batch rest) {
  queued_bytes_ += rest.bytes();
  queued_.push_front(std::move(rest));
}

void WriteBatches::drop_first_queued() {
  RAFTKV_CHECK(in_log_.empty(), "a batch without an entry overtakes a batch in the log");
  const Batch& batch = queued_.front();
  applied_ = batch.number;
  memory_.remove(batch.growth);
  queued_bytes_ -= batch.bytes();
  queued_.pop_front();
}

void WriteBatches::begin_applying() {
  Batch& batch = in_log_.front();
  batch.used_before = memory_.used();
  if (batch.alone_since_us != 0) {
    gathering_.committed_in(consensus_.monotonic_us() - batch.alone_since_us);
  }
}

void WriteBatches::end_applying() {
  const Batch& batch = in_log_.front();
  RAFTKV_CHECK(batch.number == applied_ + 1, "batches are applied out of order");
  memory_.remove(batch.growth);
  memory_.learn(batch.growth, batch.used_before, memory_.used() + batch.evicted);
  if (!batch.goes_on) applied_ = batch.number;
  in_log_.pop_front();
}

bool WriteBatches::scripts_wait() const {
  return open_.scripts ||
         std::ranges::any_of(queued_, [](const Batch& batch) { return batch.scripts; });
}

bool WriteBatches::rehearsal_waits() const {
  return open_.rehearsed() || std::ranges::any_of(queued_, &Batch::rehearsed);
}

void WriteBatches::refuse_all(size_t answered, const std::function<void(BatchNumber)>& before) {
  for (const Batch& batch : in_log_) {
    before(batch.number);
    refuse(batch, std::exchange(answered, 0), /*in_log=*/true);
  }
  close_open();
  for (const Batch& batch : queued_) {
    before(batch.number);
    refuse(batch, 0, /*in_log=*/false);
  }
  in_log_.clear();
  queued_.clear();
  queued_bytes_ = 0;
  // No read waits for these batches any more. If this node leads again, reads wait for the first
  // entry of that term, which comes after all entries of earlier terms.
  applied_ = open_.number - 1;
}

void WriteBatches::refuse(const Batch& batch, size_t first_item, bool in_log) {
  memory_.remove(batch.growth);
  PayloadReader writes(in_log ? std::string_view() : *batch.sealed);
  for (const BatchItem& item : std::span(batch.items).subspan(first_item)) {
    const uint16_t slot = in_log || item.read ? item.slot : slot_of_write(item, writes);
    if (item.own()) continue;
    if (in_log && !item.read) {
      leadership_.answer_unknown(item.origin);
    } else {
      leadership_.redirect(item.origin, slot);
    }
  }
}

}  // namespace raftkv::server
