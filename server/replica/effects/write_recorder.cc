#include "server/replica/effects/write_recorder.h"

#include <algorithm>

#include "base/shard/mover_frames.h"
#include "server/command/core/local_text.h"
#include "server/command/core/pattern_results.h"
#include "server/command/sorted_set/bounds.h"
#include "server/command/stream/ids.h"
#include "server/replica/effects/json_commands.h"

namespace raftkv::server {
namespace {

// While it exists, memory is not charged to the write: the recording has a limit of its own, and
// must not make the write fail. No check point throws meanwhile, so the ceiling may pause even
// inside of its guard(). All that the recorder allocates or frees is in such a scope. They do not
// nest.
class Uncharged {
 public:
  explicit Uncharged(MemoryCeiling* ceiling) : ceiling_(ceiling) {
    if (ceiling_ != nullptr) ceiling_->pause();
  }
  ~Uncharged() {
    if (ceiling_ != nullptr) ceiling_->resume();
  }
  Uncharged(const Uncharged&) = delete;
  Uncharged& operator=(const Uncharged&) = delete;

 private:
  const MemoryCeiling::UninterruptibleScope uninterruptible_;
  MemoryCeiling* const ceiling_;
};

}  // namespace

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

KeyListener* WriteRecorder::begin(Propagation form, KeyListener* next, uint32_t database,
                                  MemoryCeiling* ceiling) {
  propagation_ = form;
  next_ = next;
  database_ = database;
  ceiling_ = ceiling;
  if (form == Propagation::kElements || form == Propagation::kExpiration) {
    EditWatcher::current = this;
  }
  return this;
}

void WriteRecorder::on_key_event(uint32_t database, EventClass event_class, std::string_view event,
                                 std::string_view key) {
  if (next_ != nullptr) next_->on_key_event(database, event_class, event, key);
  const Uncharged uncharged(ceiling_);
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
  if (next_ != nullptr) next_->all_changed(databases);
  const Uncharged uncharged(ceiling_);
  if (propagation_ != Propagation::kVerbatim) {
    out_.add_obstacle(ReplicationObstacle::for_all(
        "a write replaced entire databases and cannot be propagated to replicas"));
  }
  if (moving_slots_)
    moving_out_.add_obstacle(ReplicationObstacle::for_all("a database was flushed"));
}

void WriteRecorder::on_edit_begin(std::string_view key) {
  if (!edits_.empty() && edits_.back().key == key) return;
  const Uncharged uncharged(ceiling_);
  const bool created = !events_.empty() && events_.back().key == key && events_.back().created;
  edits_.push_back({std::string(key), created});
}

void WriteRecorder::on_element_change(std::string_view name) {
  EditedKey& edited = edits_.back();
  if (!edited.elements.empty() && edited.elements.back() == name) return;
  const Uncharged uncharged(ceiling_);
  edited.element_bytes += sizeof(std::string) + name.size();
  bool wanted = false;
  for_writers_of(edited.key,
                 [&](RecordingWriter& out) { wanted |= out.has_room_for(edited.element_bytes); });
  if (wanted) edited.elements.emplace_back(name);
}

void WriteRecorder::entry_added(data::StreamId id) {
  const Uncharged uncharged(ceiling_);
  edits_.back().added.push_back(id);
}

void WriteRecorder::entry_erased(data::StreamId id) {
  const Uncharged uncharged(ceiling_);
  edits_.back().erased.push_back(id);
}

void WriteRecorder::group_added(uint64_t group) {
  const Uncharged uncharged(ceiling_);
  edits_.back().groups.push_back(group);
}

void WriteRecorder::on_group_position_change(uint64_t group) {
  const Uncharged uncharged(ceiling_);
  edits_.back().moved.push_back(group);
}

void WriteRecorder::consumer_seen(uint64_t group, std::string_view name, bool added) {
  const Uncharged uncharged(ceiling_);
  edits_.back().consumers.push_back({group, std::string(name), added});
}

void WriteRecorder::on_pending_entry_change(uint64_t group, data::StreamId id) {
  const Uncharged uncharged(ceiling_);
  edits_.back().pending.emplace_back(group, id);
}

void WriteRecorder::message_added(std::string_view producer, std::string_view name,
                                  data::StreamId id) {
  const Uncharged uncharged(ceiling_);
  edits_.back().messages.push_back({std::string(producer), std::string(name), id});
}

// The patch does not outlive the handler, so its commands are written now.
void WriteRecorder::json_changed(const data::Json* document, const data::json::Patch* patch) {
  const Uncharged uncharged(ceiling_);
  EditedKey& edited = edits_.back();
  edited.json_changed = true;
  edited.json_root_set |= add_json_commands(out_, database_, edited.key, *document, patch);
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

void WriteRecorder::end(const DataContext* context, bool failed) {
  EditWatcher::current = nullptr;
  const Uncharged uncharged(ceiling_);
  // A write that fails may still have deleted keys or fields that had expired. The replica must not
  // get the command itself.
  if (context != nullptr && (!failed || propagation_ == Propagation::kElements)) {
    report_module_types(*context);
    send(*context);
  }
  // Frees the vectors, which may be large.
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
    case Propagation::kMove:
      return send_move(context);
    case Propagation::kScoreBounds:
      return send_score_bounds(context);
    case Propagation::kStreamIds:
      return send_stream_ids(context);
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

void WriteRecorder::send_move(const DataContext& context) {
  if (events_.empty()) return;
  const std::string_view deletion[] = {"DEL", context.args[1]};
  if (context.args.size() > 3) send_command(events_.back().database, deletion);
  send_command(context.database, context.args.first(3));
}

// Valkey 9 rejects some bounds that Redis accepts, such as hexadecimal ones.
void WriteRecorder::send_score_bounds(const DataContext& context) {
  const std::string low = sorted_set::canonical_score_bound(context.args[2]);
  const std::string high = sorted_set::canonical_score_bound(context.args[3]);
  const std::string_view words[] = {context.args[0], context.args[1], low, high};
  send_command(context.database, words);
}

// For XACK and XSETID. Redis would ignore a sequence number that follows a zero byte.
void WriteRecorder::send_stream_ids(const DataContext& context) {
  std::vector<std::string> words(context.args.begin(), context.args.end());
  const bool is_xack = same_word(words[0], "XACK");
  for (size_t i = is_xack ? 3 : 2; i < words.size(); ++i) {
    if (!is_xack && i != 2 && !same_word(words[i - 1], "MAXDELETEDID")) continue;
    if (const auto id = stream::parse_id(words[i])) words[i] = stream::id_text(*id);
  }
  send_command(context.database, std::vector<std::string_view>(words.begin(), words.end()));
}

// A shard gets the command itself, which costs it what it has cost here. One command for each
// changed value would take quadratic time, because the search for a member is linear.
void WriteRecorder::send_json_to_shard(const DataContext& context) {
  if (!moving_slots_ || !moving_slots_->contains(key_slot(edits_.front().key))) return;
  std::vector<std::string_view> words(context.args.begin(), context.args.end());
  if (context.pattern_results != nullptr && !context.pattern_results->recorded().empty())
    words.insert(words.begin(), {mover_frame::kPatterns, context.pattern_results->recorded()});
  moving_out_.add(context.database, words);
}

void WriteRecorder::send_elements(const DataContext& context) {
  if (!edits_.empty() && edits_.front().json_changed) send_json_to_shard(context);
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
