#include "server/replica/effects/write_recorder.h"

#include <algorithm>

#include "server/command/core/local_text.h"

namespace raftkv::server {

template <typename Send>
void WriteRecorder::for_writers_of(std::string_view key, Send send) {
  send(out_);
  if (moving_slots_ && moving_slots_->contains(key_slot(key))) send(moving_out_);
}

// With several shards, all keys of a command are in one slot.
void WriteRecorder::send_command(uint32_t database, Args words) {
  out_.add(database, words);
  if (!moving_slots_) return;
  const auto slot = first_key_slot(*CommandTable::instance().resolve(words), words);
  if (slot && moving_slots_->contains(*slot)) moving_out_.add(database, words);
}

// --- while the write runs ------------------------------------------------------------------------

KeyListener* WriteRecorder::begin(Propagation form, KeyListener* next) {
  propagation_ = form;
  next_ = next;
  if (form == Propagation::kElements || form == Propagation::kExpiration) {
    EditWatcher::current = this;
  }
  return this;
}

void WriteRecorder::on_key_event(uint32_t database, EventClass event_class, std::string_view event,
                                 std::string_view key) {
  if (next_ != nullptr) next_->on_key_event(database, event_class, event, key);
  const std::string_view deletion[] = {"DEL", key};
  // Sends DEL for an expired key: a Redis replica never expires keys itself, and the commands from
  // its master would still see the key.
  if (event_class == EventClass::kExpired) return send_command(database, deletion);
  if (event_class == EventClass::kMiss) return;
  if (propagation_ == Propagation::kExpiration) {
    return event == "del" ? send_command(database, deletion) : send_expired_fields(database, key);
  }
  if (events_.empty() || events_.back().database != database || events_.back().key != key) {
    events_.push_back({database, std::string(key)});
  }
  events_.back().created |= event_class == EventClass::kNew;
  events_.back().deleted |= event == "del";
  events_.back().trimmed |= event == "xtrim";
}

void WriteRecorder::all_changed(const AffectedDatabases& databases) {
  if (propagation_ != Propagation::kVerbatim) {
    out_.add_obstacle(ReplicationObstacle::for_all(
        "a write has replaced whole databases, and has no form for replicas"));
  }
  if (moving_slots_)
    moving_out_.add_obstacle(ReplicationObstacle::for_all("a database was flushed"));
  if (next_ != nullptr) next_->all_changed(databases);
}

void WriteRecorder::on_edit_begin(std::string_view key) {
  if (!edits_.empty() && edits_.back().key == key) return;
  const bool created = !events_.empty() && events_.back().key == key && events_.back().created;
  edits_.push_back({std::string(key), created});
}

void WriteRecorder::on_element_change(std::string_view name) {
  std::vector<std::string>& elements = edits_.back().elements;
  if (elements.empty() || elements.back() != name) elements.emplace_back(name);
}

// Sends HDEL for the expired fields of a hash. If all have expired there is no edit: DEL follows.
void WriteRecorder::send_expired_fields(uint32_t database, std::string_view key) {
  if (edits_.empty()) return;
  std::vector<std::string_view> words = {"HDEL", key};
  words.insert(words.end(), edits_.back().elements.begin(), edits_.back().elements.end());
  send_command(database, words);
  edits_.clear();
}

// --- afterwards ----------------------------------------------------------------------------------

void WriteRecorder::end(const DataContext* context, bool failed, MemoryCeiling* ceiling) {
  EditWatcher::current = nullptr;
  // A write that fails may still have deleted keys or fields that had expired. The replica must not
  // get the command itself.
  if (context != nullptr && (!failed || propagation_ == Propagation::kElements)) {
    // Pauses the write's memory limit: the recording has its own, and must not make the write fail.
    if (ceiling != nullptr) ceiling->pause();
    report_module_types(*context);
    send(*context);
    if (ceiling != nullptr) ceiling->resume();
  }
  // Frees the vectors instead of clearing them: the MemoryCeiling has counted their allocations,
  // and must see them freed.
  events_ = std::vector<Event>();
  edits_ = std::vector<EditedKey>();
}

void WriteRecorder::report_module_types(const DataContext& context) {
  for (const Event& event : events_) {
    data::Clock clock = context.clock;
    const data::Entry* entry = context.databases.at(event.database).find(event.key, clock);
    if (entry == nullptr) continue;
    if (auto obstacle = ReplicationObstacle::of_type(data::type_of(*entry), event.key))
      out_.add_obstacle(*std::move(obstacle));
  }
}

void WriteRecorder::send(const DataContext& context) {
  const Args args = context.args;
  switch (propagation_) {
    case Propagation::kValues:
      return send_values(context);
    case Propagation::kVerbatim:
      return send_command(context.database, args);
    case Propagation::kUnblocked:
      return send_unblocked(context);
    case Propagation::kTtl:
      return for_writers_of(args[1], [&](RecordingWriter& out) {
        KeyPropagator(context, context.database, args[1], out).send_ttl();
      });
    case Propagation::kElements:
      return send_elements(context);
    case Propagation::kLibrary:  // the log has the names of its functions after the code
      if (auto obstacle = ReplicationObstacle::of_library(args[3]))
        out_.add_obstacle(*std::move(obstacle));
      return out_.add(context.database, args.first(4));
    case Propagation::kNothing:
    case Propagation::kExpiration:
      return;
  }
}

void WriteRecorder::send_values(const DataContext& context) {
  for (const Event& event : events_) {
    for_writers_of(event.key, [&](RecordingWriter& out) {
      KeyPropagator(context, event.database, event.key, out).send_value();
    });
  }
}

void WriteRecorder::send_unblocked(const DataContext& context) {
  if (events_.empty()) return;
  const Args args = context.args;
  const std::string name = upper_word(args[0].substr(1));
  std::vector<std::string_view> words = {name};
  if (name.ends_with("MPOP")) {  // the timeout is first
    words.insert(words.end(), args.begin() + 2, args.end());
  } else if (name == "LMOVE" || name == "RPOPLPUSH") {
    words.insert(words.end(), args.begin() + 1, args.end() - 1);
  } else {
    words.push_back(events_.front().key);
  }
  send_command(context.database, words);
}

void WriteRecorder::send_elements(const DataContext& context) {
  // The first event suffices, because only single-key commands delete or trim their key here.
  const Event event = events_.empty() ? Event() : events_.front();
  for (const EditedKey& edited : edits_) {
    for_writers_of(edited.key, [&](RecordingWriter& out) {
      KeyPropagator propagator(context, context.database, edited.key, out);
      // The last fields of a hash may expire in the write that adds new ones. Then its TTL is gone.
      if (event.deleted) {
        propagator.send_value();
      } else {
        propagator.send_elements(edited, event.trimmed);
      }
    });
  }
}

}  // namespace raftkv::server
