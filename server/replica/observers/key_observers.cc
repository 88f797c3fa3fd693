#include "server/replica/observers/key_observers.h"

#include <fmt/format.h>

#include <string>
#include <utility>

namespace raftkv::server {

namespace {

// A replay delivers its effects in parts of this size, and a buffer of this size is kept.
constexpr size_t kUsualEffectsMax = 256;

// As in Redis, a change of a stream's consumer groups or of its last ID does not break a WATCH.
bool changes_value(std::string_view event) {
  return !event.starts_with("xgroup-") && event != "xsetid";
}

}  // namespace

void KeyObservers::on_key_event(uint32_t database, EventClass event_class, std::string_view event,
                                std::string_view name) {
  if (state_.shard().hides(name)) return;
  const DatabaseKeyView key{database, name};
  const bool change = event_class != EventClass::kMiss &&
                      (tracking_.active() || watches_.contains(key) || key_waits_.contains(key));
  // Captures notify-keyspace-events now: a later command of the same transaction may change it.
  const EventClasses wanted = state_.settings().events;
  const bool notifies = wanted.has(event_class) && delivery_.wants_messages();
  const bool record = history_.active();
  const bool modifies = record && event_class != EventClass::kMiss &&
                        event_class != EventClass::kExpired && changes_value(event);
  if (change || notifies) {
    defer([=, this, kept = DatabaseKey(key), what = std::string(event)] {
      if (change) notify_change(kept, event_class, what);
      if (notifies) notify_subscribers(wanted, kept, event_class, what, record);
    });
  }
  if (modifies) changed_keys_.push_back(DatabaseKeyHash()(key));
  if (replaying_ && deferred_.size() + changed_keys_.size() >= kUsualEffectsMax) deliver({}, 0);
}

void KeyObservers::notify_change(const DatabaseKeyView& key, EventClass event_class,
                                 std::string_view event) {
  // A "new" event only breaks WATCH; the command's own event follows and does the rest. That alone
  // would miss XGROUP CREATE ... MKSTREAM, whose event breaks no WATCH.
  if (event_class == EventClass::kNew) return watches_.changed(key);
  key_waits_.mark_ready(key);
  if (tracking_.active()) {
    // A write may delete other keys to make room. Its client must learn of that despite NOLOOP.
    const bool by_server = event_class == EventClass::kExpired ||
                           event_class == EventClass::kEvicted || event == "hexpired";
    tracking_.changed(key.key, by_server ? 0 : author_);
  }
  if (event_class == EventClass::kExpired) {
    watches_.expired(key);
  } else if (changes_value(event)) {
    watches_.changed(key);
  }
}

void KeyObservers::defer_message(Publication publication) {
  defer([this, kept = std::move(publication), record = history_.active()]() mutable {
    delivery_.deliver_logged(std::move(kept), record);
  });
}

void KeyObservers::defer_cutoff(const SubscriberCutoff& cutoff) {
  defer([this, cutoff] { history_.add_message(cutoff); });
}

void KeyObservers::notify_subscribers(EventClasses wanted, const DatabaseKeyView& key,
                                      EventClass event_class, std::string_view event, bool record) {
  // While a proxy has a session, this runs for every write, and fmt::format() would dominate it.
  const auto send = [&](std::string_view prefix, std::string_view about, std::string_view message) {
    const fmt::format_int database(key.database);
    constexpr std::string_view kSeparator = "__:";
    Publication publication{.to_shard = false, .channel = {}, .message = std::string(message)};
    publication.channel.reserve(prefix.size() + database.size() + kSeparator.size() + about.size());
    publication.channel.append(prefix)
        .append(database.data(), database.size())
        .append(kSeparator)
        .append(about);
    if (event_class == EventClass::kMiss) return delivery_.deliver_unlogged(publication);
    delivery_.deliver_logged(std::move(publication), record);
  };
  if (wanted.has(EventClass::kToKeyspace)) send("__keyspace@", key.key, event);
  if (wanted.has(EventClass::kToEvent)) send("__keyevent@", event, key.key);
}

void KeyObservers::all_changed(const AffectedDatabases& databases) {
  if (databases.first != databases.second && history_.active())
    defer([this] { history_.add_swap_of_databases(); });
  defer([this, databases] {
    tracking_.all_changed();
    // Each flush or swap looks at all keys that clients watch or wait for, and a script may have a
    // million of them. A needless failure of EXEC, or wake-up, does no harm.
    constexpr size_t kScannedKeysMax = 1'000'000;
    if (scanned_keys_ > kScannedKeysMax) {
      key_waits_.mark_ready(AffectedDatabases{.all = true});
      return watches_.break_all();
    }
    scanned_keys_ += key_waits_.key_count() + watches_.key_count();
    key_waits_.mark_ready(databases);
    watches_.replaced(databases, [this](const DatabaseKeyView& key) {
      data::Clock clock = data::Clock::at(state_.replay_inputs().time_ms());
      return state_.keyspace(key.database).find(key.key, clock) != nullptr;
    });
  });
}

void KeyObservers::deliver_deferred(Gate gate, uint64_t author) {
  author_ = author;
  gates_.push_behind(gate, [this] {
    for (const auto& effect : std::exchange(deferred_, {})) effect();
    // This comes last, or a checkpoint could pass a change that has yet to break its watch.
    if (!changed_keys_.empty()) history_.add_changes(changed_keys_);
  });
  changed_keys_.clear();
  if (changed_keys_.capacity() > kUsualEffectsMax) changed_keys_.shrink_to_fit();
}

void KeyObservers::before_snapshot_install() {
  if (!proxy_writes_before_install_) proxy_writes_before_install_ = state_.once().proxy_writes();
}

void KeyObservers::snapshot_installed() {
  key_waits_.mark_ready(AffectedDatabases{.all = true});
  key_waits_.serve_ready();
  // Subscribers have missed the notifications of the entries that the snapshot replaces. They
  // have also missed the messages of any proxy that wrote during those entries.
  const bool may_have_messages =
      std::exchange(proxy_writes_before_install_, std::nullopt) != state_.once().proxy_writes();
  const EventClasses& events = state_.settings().events;
  if (events.has(EventClass::kToKeyspace) || events.has(EventClass::kToEvent) ||
      may_have_messages) {
    delivery_.subscriptions().disconnect_all();
  }
}

void KeyObservers::slots_lost() {
  // Another shard may change these keys now, and the slots may come back later.
  watches_.break_all();
  tracking_.all_changed();
  key_waits_.redirect_if(
      [this](std::string_view key) { return !state_.shard().serves(key_slot(key)); });
}

void KeyObservers::end_turn(Gate newest) {
  scanned_keys_ = 0;
  gates_.push_behind(newest,
                     [this] { tracking_.end_turn(consensus_.options().delivery_ns_max()); });
  // Without a leader this node does not learn what changes. So its clients must forget what they
  // cache. If that lasts longer than an election, blocked readers get an error.
  const raft::MonotonicUs now_us = consensus_.monotonic_us();
  const bool knows_leader = consensus_.leader() != 0;
  if (std::exchange(knows_leader_, knows_leader) && !knows_leader) {
    tracking_.all_changed();
    leaderless_deadline_us_ = now_us + 2 * consensus_.options().raft.election_timeout_us;
  }
  if (knows_leader || now_us < leaderless_deadline_us_) return;
  leaderless_deadline_us_ = UINT64_MAX;
  key_waits_.redirect_all();
}

}  // namespace raftkv::server
