#include "server/replica/effects/effects.h"

#include <algorithm>
#include <utility>

#include "base/check.h"
#include "server/command/scripting/eval_command.h"
#include "server/replica/payload.h"
#include "server/replica/session/session.h"
#include "storage/data/type/stream.h"

namespace raftkv::server {

// --- WATCH and blocking commands ----------------------------------------------------------------

void Effects::write_accepted(const CommandSpec& spec, Args args, uint32_t database) {
  if (watches_.empty()) return;
  const WrappedCommand call = unwrap(spec, args);
  RAFTKV_CHECK(call.spec != nullptr, "a write carries a command that does not exist");
  if (call.spec->flags & kStateMachine) return;  // RAFT.SESSION touches no key
  const Reach reach = reach_of(*call.spec, call.args, database);
  if (call.spec->keys.empty()) return watches_.touch_all(reach);
  for_each_key(*call.spec, call.args, [&](std::string_view key) {
    watches_.touch({reach.first, key});
    if (reach.second != reach.first) watches_.touch({reach.second, key});
  });
}

void Effects::key_expired(const PlacedKeyView& key) {
  if (consensus_.leading() && !watches_.empty()) watches_.touch(key);
  if (!key_waits_.empty()) wake_consumers(key);
}

void Effects::wake_waiting(std::string_view commands) {
  for_each_command(commands, [this](const CommandSpec& spec, Args args, uint32_t database) {
    if (spec.is_write()) wake_waiting(spec, args, database);
  });
}

// Wakes clients that wait for elements of the keys that a command has written to. The command ran
// in `database`, but may have written to another one as well.
void Effects::wake_waiting(const CommandSpec& spec, Args args, uint32_t database) {
  if (key_waits_.empty()) [[likely]]
    return;
  const WrappedCommand call = unwrap(spec, args);
  if (call.spec->runs_script()) {
    if (call.spec == &spec) return;  // SCRIPT LOAD
    PayloadReader written(written_of_outcome(call.args));
    while (!written.done()) {
      written.next_item();
      const Args one = written.next_command();
      wake_waiting(*CommandTable::instance().resolve(one), one, written.database());
    }
    return;
  }
  const Reach reach = reach_of(*call.spec, call.args, database);
  if (call.spec->keys.empty()) return key_waits_.wake_all(reach);  // FLUSHALL, SWAPDB
  for_each_key(*call.spec, call.args, [&](std::string_view key) {
    wake_waiting_for(*call.spec, {reach.first, key});
    if (reach.second != reach.first) wake_waiting_for(*call.spec, {reach.second, key});
  });
}

void Effects::wake_waiting_for(const CommandSpec& spec, const PlacedKeyView& key) {
  data::Clock clock = data::Clock::at(state_.log_time_ms());
  const data::Entry* entry = state_.keyspace(key.database).find(key.key, clock);
  const data::Type type = entry == nullptr ? data::Type::kString : data::Keyspace::type_of(*entry);
  if (type == data::Type::kStream) return wake_readers(spec, key, entry);
  wake_consumers(key);
  if (data::facts_of(type).trees == 0) return;
  key_waits_.touch(key, data::Keyspace::trees_of(entry, type).front().size(), type);
}

// Wakes the clients that wait for entries of a stream, after a command has written to its key.
void Effects::wake_readers(const CommandSpec& spec, const PlacedKeyView& key,
                           const data::Entry* entry) {
  const auto stream = data::view_of<data::Stream>(entry);
  // Commands of consumer groups add no entries. They are the writes to streams that may run without
  // free memory.
  const bool may_add = std::string_view(spec.group) != "stream" || (spec.flags & kDenyOom) != 0;
  if (may_add) key_waits_.touch(key, UINT64_MAX);
  // Each waiting consumer takes at least one entry.
  key_waits_.touch_groups(key, [&](std::string_view name) {
    const auto group = stream.groups().find(name);
    return group ? stream.count_after(group->last_id) : UINT64_MAX;
  });
}

void Effects::wake_consumers(const PlacedKeyView& key) {
  key_waits_.touch_groups(key, [](std::string_view) { return UINT64_MAX; });
}

// --- notifications and CLIENT TRACKING ----------------------------------------------------------

// First remembers the keys that the client may cache, then sends the key events. If the run has
// read a key and then changed it, the client hears of the change. In the other order, it would keep
// the old value.
void Effects::ran_beside(const RunBeside& run, const ReplyTo& origin, std::string_view commands) {
  const Session& session = *origin.session;
  if (origin.tracked) {
    for (const ScriptOutcome& outcome : run.outcomes) remember_keys(session, outcome.read_keys);
    for_each_command(commands, [&](const CommandSpec& spec, Args args, uint32_t) {
      remember_read(session, spec, args);
    });
  }
  notifier_.set_author(session.state().id);
  state_.tell_lent_events();
}

void Effects::stale_read_ran_beside(const Session& session, const RunBeside& run, bool tracked) {
  notifier_.set_author(session.state().id);
  state_.tell_lent_events();
  if (!tracked) return;
  for_each_command(run.arguments, [&](const CommandSpec& spec, Args args, uint32_t) {
    remember_earlier_read(session, spec, args, run.applied);
  });
}

// Entries, or a part of one, may have been applied after the read. If they changed its keys, the
// reply has old values, so the client must get an invalidation message after it.
void Effects::remember_earlier_read(const Session& session, const CommandSpec& spec, Args args,
                                    raft::Index applied) {
  if (session.state().tracker == nullptr) return;
  remember_read(session, spec, args);
  if (state_.applied_index() == applied && !state_.in_entry()) return;
  for_each_key(spec, args, [&](std::string_view key) { tracking_.changed(key, 0); });
}

void Effects::remember_read(const Session& session, const CommandSpec& spec, Args args) {
  const Tracker* tracker = session.state().tracker;  // null if the client has ended its tracking
  if (tracker == nullptr || !(spec.flags & kReadonly)) return;
  for_each_key(spec, args, [&](std::string_view key) { tracking_.remember(*tracker, key); });
}

void Effects::remember_keys(const Session& session, const std::vector<std::string>& keys) {
  const Tracker* tracker = session.state().tracker;
  if (tracker == nullptr) return;
  for (const std::string& key : keys) tracking_.remember(*tracker, key);
}

void Effects::snapshot_installed() {
  tracking_.all_changed();
  key_waits_.wake_all({.all = true});
  // Subscribers have missed the notifications of the entries that the snapshot replaces.
  const EventClasses& events = state_.settings().events;
  if (events.has(EventClass::kToKeyspace) || events.has(EventClass::kToEvent)) {
    subscriptions_.disconnect_all();
  }
}

void Effects::end_turn() {
  bus_receiver_.acknowledge();
  bus_sender_.send();
  // A node that was removed gets no messages any more.
  const bool is_member = members_.belongs();
  if (std::exchange(is_member_, is_member) && !is_member) subscriptions_.disconnect_all();
  if (tracking_.active()) tracking_.broadcast();
  // Without a leader this node does not learn what changes. So its clients must forget what they
  // cache. If that lasts longer than an election, blocked readers get an error.
  const raft::MonotonicUs now_us = consensus_.monotonic_us();
  const bool knows_leader = consensus_.node().leader() != 0;
  if (std::exchange(knows_leader_, knows_leader) && !knows_leader) {
    tracking_.all_changed();
    cut_off_at_us_ = now_us + 2 * consensus_.options().raft.election_timeout_us;
  }
  if (knows_leader || now_us < cut_off_at_us_) return;
  cut_off_at_us_ = UINT64_MAX;
  key_waits_.wake_all({.all = true});
}

// --- published messages -------------------------------------------------------------------------

size_t Effects::publish(const Publication& publication) {
  bus_sender_.add(publication);
  return subscriptions_.deliver(publication);
}

bool Effects::on_side_message(raft::NodeId from, std::string_view note) {
  const auto fragment = decode_bus_fragment(note);
  if (fragment) bus_receiver_.on_fragment(from, *fragment);
  const auto ack = decode_bus_ack(note);
  if (ack) bus_sender_.on_ack(from, *ack);
  return fragment || ack;
}

raft::MonotonicUs Effects::next_deadline() const {
  return std::min(
      {key_waits_.next_deadline(), bus_sender_.next_deadline(), bus_receiver_.next_deadline()});
}

void Effects::end_reply(const ReplyTo& origin, const TransactionPlan* plan,
                        std::span<const ScriptOutcome> outcomes) {
  const auto publishes = [](const ScriptOutcome& one) { return !one.publications.empty(); };
  if (std::ranges::any_of(outcomes, publishes)) origin.session->script_has_published();
  origin.session->end_reply(origin);
  if (!outcomes.empty() && outcomes.front().whole) return;  // the transaction was discarded
  auto outcome = outcomes.begin();
  const auto publish_of_script = [&] {
    for (const Publication& one : (outcome++)->publications) publish(one);
  };
  if (plan == nullptr) {
    if (!outcomes.empty()) publish_of_script();
    return;
  }
  size_t sent = 0;
  for (const TransactionPlan::Step& step : plan->steps) {
    if (outcome == outcomes.end()) break;
    if (step.spec == nullptr || !step.spec->runs_script()) continue;
    while (sent < step.published_before) publish(plan->publications[sent++]);
    publish_of_script();
  }
  while (sent < plan->publications.size()) publish(plan->publications[sent++]);
}

}  // namespace raftkv::server
