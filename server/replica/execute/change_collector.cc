#include "server/replica/execute/change_collector.h"

#include <fmt/format.h>

#include <algorithm>
#include <unordered_set>
#include <utility>

#include "base/printable_key.h"
#include "server/command/stream/ids.h"
#include "server/replica/format/flush.h"

namespace raftkv::server {
namespace {

// Keeps only the last `put` of each key, which therefore follows the key's `expired`.
void remove_superseded_puts(std::vector<KeyChange>& changes) {
  if (changes.size() < 2) return;
  std::unordered_set<std::string_view> written;
  const auto is_superseded = [&written](const KeyChange& change) {
    return change.op == ChangeOp::kPut && !written.insert(change.key).second;
  };
  changes.erase(changes.begin(),
                std::remove_if(changes.rbegin(), changes.rend(), is_superseded).base());
}

bool is_unread_gap(const data::Stream& events, data::StreamId id) {
  const auto event = events.find(id);
  if (!event) return false;
  auto fields = event.fields();
  if (fields.left() < 2 || fields.next().value != "gap") return false;
  const auto group = events.groups().find(fields.next().value);
  return group && group->last_id < id;
}

}  // namespace

void ChangeCollector::on_key_event(uint32_t database, EventClass event_class,
                                   std::string_view event, std::string_view key) {
  if (next_ != nullptr) next_->on_key_event(database, event_class, event, key);
  // The events of hidden keys are written by the shard that owns them.
  if (event_class == EventClass::kMiss || state_.shard().hides(key)) return;
  if (const size_t rule = rules_.index_of({database, key}); rule != rules_.size())
    return on_stream_event(rule, event);
  if (event.starts_with("xgroup-")) return;
  const uint16_t slot = key_slot(key);
  for (size_t rule = 0; rule < rules_.size(); ++rule) {
    if (rules_.at(rule).matches(database, key, slot)) on_match(rule, event_class, key);
  }
}

// The readers of a group need write access to the stream, and must not forge events with it. This
// check lists what is allowed, so it also covers future commands.
void ChangeCollector::on_stream_event(size_t rule, std::string_view event) {
  StreamChanges& changes = changes_of(rule);
  if (event == "xtrim" || event == "xdel") {
    possible_loss_ = {.rule = rule};
  } else if (event.starts_with("xgroup-")) {
    changes.creates_group |= event == "xgroup-create";
    if (event == "xgroup-create" || event == "xgroup-setid") possible_loss_ = {rule, named_group_};
  } else {
    violation_ = fmt::format(
        "ERR {} is a change stream; clients can only read it, trim it and manage its consumer "
        "groups. No changes were made. To make it an ordinary stream, use RAFT.CHANGES DEL",
        printable_key(rules_.at(rule).stream));
  }
}

void ChangeCollector::on_match(size_t rule, EventClass event_class, std::string_view key) {
  StreamChanges& changes = changes_of(rule);
  changes.writes |= event_class == EventClass::kNew;
  if (keys_.empty() || keys_.back() != key) keys_.emplace_back(key);
  KeyChange change{.key = keys_.back()};
  if (event_class == EventClass::kExpired) {
    // Other events may come in the middle of a change, but this one precedes the deletion.
    change.op = ChangeOp::kExpired;
    read_key(rules_.at(rule), change);
    // MSETEX with a past time reports a key that it has deleted instead of storing it.
    if (!change.type) return;
  } else if (event_class == EventClass::kEvicted) {
    change.op = ChangeOp::kEvicted;
  } else if (!changes.keys.empty() && changes.keys.back().op == ChangeOp::kPut &&
             changes.keys.back().key == key) {
    return;
  }
  changes.keys.push_back(std::move(change));
  event_bytes_max_ += std::min(key.size(), kEventKeyBytesMax) + rules_.at(rule).value_bytes_max;
}

void ChangeCollector::before_write(const CommandSpec& spec, Args args, uint32_t database) {
  note_gaps();
  if (find_flush_command(spec, args) != nullptr) return before_flush();
  const WrappedCommand call = unwrap(spec, args);
  if (call.spec->data == nullptr || std::string_view(call.spec->group) != "stream") return;
  for_each_key(spec, args, [&](std::string_view key) {
    const size_t rule = rules_.index_of({database, key});
    if (rule != rules_.size() && !state_.shard().hides(key))
      before_stream_command(rule, call.spec->name, call.args);
  });
}

void ChangeCollector::before_stream_command(size_t rule, std::string_view name, Args words) {
  // An acknowledgement sends no key event, but may allow a trim that KEEP has prevented.
  if (stream_of(rules_.at(rule), state_.databases()).groups().size() != 0) changes_of(rule);
  if (same_word(words[0], "XGROUP")) named_group_ = words[3].substr(0, kEventKeyBytesMax);
  if (name == "xcfgset") return on_stream_event(rule, name);  // it sends no key event
  if (name == "xackdel") return before_deletion(rule, words.subspan(3));
  if (name == "xdel" || name == "xdelex" || name == "xtrim")
    before_deletion(rule, words.subspan(2));
}

// A client may delete events, but not what tells a group of their loss: its pending IDs and its
// `gap` events.
void ChangeCollector::before_deletion(size_t rule, Args words) {
  const data::Stream events = stream_of(rules_.at(rule), state_.databases());
  for (const std::string_view word : words) {
    if (same_word(word, "DELREF")) {
      changes_of(rule);
      violation_ =
          "ERR DELREF cannot be used on a change stream, because consumer groups would lose events "
          "without notice; use ACKED or KEEPREF. No changes were made";
    } else if (const auto id = stream::parse_id(word); id && is_unread_gap(events, *id)) {
      changes_of(rule).unread_gaps.push_back(*id);
    }
  }
}

// Runs between commands, because the next one may read past the deleted events.
void ChangeCollector::note_gaps() {
  if (!possible_loss_) return;
  const auto [rule, positioned] = *std::exchange(possible_loss_, std::nullopt);
  const data::Stream events = stream_of(rules_.at(rule), state_.databases());
  const data::StreamId deleted = events.head().max_deleted_id;
  for (const auto& [name, group] : events.groups().all()) {
    // ID 0 asks for the oldest remaining event, so that group misses only what is deleted later.
    if (positioned && (name != *positioned || group.last_id == data::StreamId())) continue;
    if (group.last_id < deleted || precedes_trimmed_events(events, group))
      changes_[rule].gaps[std::string(name)] = std::max(last_trimmed_number(events), deleted.seq);
  }
}

void ChangeCollector::before_flush() {
  changes_.resize(rules_.size());
  for (size_t rule = 0; rule < rules_.size(); ++rule) {
    if (StreamChanges& changes = changes_[rule]; !changes.flushes)
      changes.last_id_before_flush = stream_of(rules_.at(rule), state_.databases()).head().last_id;
  }
}

void ChangeCollector::all_changed(const AffectedDatabases& databases) {
  if (next_ != nullptr) next_->all_changed(databases);
  for (size_t rule = 0; rule < rules_.size(); ++rule) {
    if (!databases.covers(rules_.at(rule).database)) continue;
    StreamChanges& changes = changes_of(rule);
    changes.flushes = true;
    changes.keys.clear();
    if (databases.first == databases.second) continue;
    violation_ = fmt::format(
        "ERR cannot swap database {} because it contains the change stream {}. No changes were "
        "made; delete the rule with RAFT.CHANGES DEL first",
        rules_.at(rule).database, printable_key(rules_.at(rule).stream));
  }
}

const StreamChanges& ChangeCollector::finish(size_t rule) {
  note_gaps();
  StreamChanges& changes = changes_[rule];
  remove_superseded_puts(changes.keys);
  for (KeyChange& change : changes.keys) {
    if (change.op != ChangeOp::kPut) continue;
    read_key(rules_.at(rule), change);
    if (!change.type) change.op = ChangeOp::kDel;
    changes.writes |= change.op == ChangeOp::kPut;
  }
  std::erase_if(changes.keys,
                [&](const KeyChange& change) { return !rules_.at(rule).reports(change.op); });
  changes.follows_own_events = std::ranges::contains(written_, rule);
  if (!changes.keys.empty() && changes.keys[0].op != ChangeOp::kEvicted) written_.push_back(rule);
  return changes;
}

void ChangeCollector::clear() {
  constexpr size_t kReusedChangesMax = 64;
  for (const size_t rule : affected_) {
    std::vector<KeyChange> keys = std::exchange(changes_[rule], {}).keys;
    keys.clear();
    if (keys.capacity() <= kReusedChangesMax) changes_[rule].keys = std::move(keys);
  }
  affected_.clear();
  keys_.clear();
  event_bytes_max_ = 0;
  possible_loss_.reset();
  violation_.clear();
}

void ChangeCollector::read_key(const ChangeRule& rule, KeyChange& change) const {
  const data::Entry* entry = state_.keyspace(rule.database).find_stored(change.key);
  if (entry == nullptr) return;
  change.type = data::type_of(*entry);
  change.expiry = data::expiry_of(*entry);
  if (rule.value_bytes_max != 0 && rule.reports(change.op)) change.value = data::share(*entry);
}

StreamChanges& ChangeCollector::changes_of(size_t rule) {
  changes_.resize(rules_.size());
  if (!std::ranges::contains(affected_, rule)) affected_.push_back(rule);
  return changes_[rule];
}

}  // namespace raftkv::server
