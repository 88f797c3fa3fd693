// Turns the writes that a leader executes into commands for external replicas, which have neither
// its clock nor its random numbers, and lack many of its commands.
//
// By default a write is sent as the new values of the keys in its key events. That is right for any
// command, also a future one. A table names the cheaper forms of commands that change a small part
// of a value. Main thread only.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/memory_ceiling.h"
#include "base/shard/slots.h"
#include "server/command/core/command.h"
#include "server/replica/effects/key_propagator.h"
#include "server/replica/effects/recording.h"
#include "storage/data/edit_watcher.h"

namespace raftkv::server {

class WriteRecorder final : private KeyListener, private data::EditWatcher {
 public:
  // Returns null unless recording is on.
  WriteRecorder* this_if_recording() { return on_ ? this : nullptr; }
  void set_on(bool on) { on_ = on; }
  RecordingWriter& out() { return out_; }
  // The writes of these slots are recorded a second time, for the shard that imports them.
  void set_moving_slots(const std::optional<SlotSet>& slots) { moving_slots_ = slots; }
  RecordingWriter& moving_out() { return moving_out_; }

  // Call begin() before a write, and end() after it. The write must report its key events to the
  // returned listener, which passes them on to `next`, unless that is null. `database` and
  // `ceiling`: those of the write; an expiration has neither.
  KeyListener* begin(Propagation form, KeyListener* next, uint32_t database = 0,
                     MemoryCeiling* ceiling = nullptr);
  // `context`: null if the write was stopped or has changed nothing, and for an expiration.
  // `failed`: it has replied with an error.
  void end(const DataContext* context, bool failed = false);

 private:
  struct Event {
    uint32_t database = 0;
    std::string key;
    bool created = false;
    bool deleted = false;
    bool trimmed = false;
  };

  void on_key_event(uint32_t database, EventClass event_class, std::string_view event,
                    std::string_view key) override;
  void all_changed(const AffectedDatabases& databases) override;

  void on_edit_begin(std::string_view key) override;
  void on_element_change(std::string_view name) override;
  void entry_added(data::StreamId id) override;
  void entry_erased(data::StreamId id) override;
  void group_added(uint64_t group) override;
  void on_group_position_change(uint64_t group) override;
  void consumer_seen(uint64_t group, std::string_view name, bool added) override;
  void on_pending_entry_change(uint64_t group, data::StreamId id) override;
  void message_added(std::string_view producer, std::string_view name, data::StreamId id) override;
  void on_messages_cleared() override { edits_.back().messages_cleared = true; }
  void duplicate_counted() override { edits_.back().duplicate_counted = true; }
  void json_changed(const data::Json* document, const data::json::Patch* patch) override;

  // Calls `send` with each writer that wants the changes of `key`.
  template <typename Send>
  void for_writers_of(std::string_view key, Send send);
  void send_command(uint32_t database, Args words);
  void send_expired_fields(uint32_t database, std::string_view key);
  void report_module_types(const DataContext& context);
  void send(const DataContext& context);
  void send_values(const DataContext& context);
  void send_unblocked(const DataContext& context);
  void send_move(const DataContext& context);
  void send_score_bounds(const DataContext& context);
  void send_stream_ids(const DataContext& context);
  void send_elements(const DataContext& context);
  void send_json_to_shard(const DataContext& context);

  bool on_ = false;
  RecordingWriter out_;
  RecordingWriter moving_out_{RecordingWriter::Reader::kShard};
  std::optional<SlotSet> moving_slots_;
  // Of the current write.
  Propagation propagation_ = Propagation::kNothing;
  KeyListener* next_ = nullptr;
  uint32_t database_ = 0;
  MemoryCeiling* ceiling_ = nullptr;
  std::vector<Event> events_;  // successive events of a key are merged
  std::vector<EditedKey> edits_;
};

}  // namespace raftkv::server
