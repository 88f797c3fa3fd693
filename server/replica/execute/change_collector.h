// Collects what the running item means for each change stream, from the key events of its writes,
// and notices if the item tampers with such a stream. Only a leader uses it. Loop thread only.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "server/command/core/key_events.h"
#include "server/replica/state/state_machine.h"

namespace raftkv::server {

// One future event.
struct KeyChange {
  ChangeOp op = ChangeOp::kPut;
  std::string_view key{};  // valid until ChangeCollector::clear()
  // Of `put` and `expired`.
  std::optional<data::Type> type{};
  data::TimeMs expiry = data::kNoExpiry;
  data::ValueRef value{};  // only if the rule asks for values
};

// The effects of an item on one change stream.
struct StreamChanges {
  std::vector<KeyChange> keys;
  // The item has created or written a matching key, whether or not the rule reports that.
  bool writes = false;
  bool deletes_events = false;              // by XTRIM or XDEL
  bool positions_group = false;             // by XGROUP CREATE or SETID
  std::vector<data::StreamId> unread_gaps;  // that a command has named, perhaps to delete them
  bool flushes = false;
  data::StreamId last_id_before_flush;
};

class ChangeCollector final : private KeyListener {
 public:
  explicit ChangeCollector(const StateMachine& state)
      : state_(state), rules_(state.change_rules()) {}

  // The listener for a write. It passes all events on to `next`, which may be null.
  KeyListener* listener(KeyListener* next) {
    if (rules_.empty()) [[likely]]
      return next;
    next_ = next;
    return this;
  }
  // Call this before each write. It notes what the write may destroy.
  void before_write(const CommandSpec& spec, Args args, uint32_t database);

  bool empty() const { return affected_.empty(); }
  // The indexes of the rules that the item has affected.
  std::span<const size_t> affected() const { return affected_; }
  // The error with which the item must be aborted; empty if there is none.
  const std::string& violation() const { return violation_; }
  // Reduces the writes to each key to one `put` or `del`, by the key's present state. Call it once
  // for each affected rule, after the item's last command.
  const StreamChanges& finish(size_t rule);
  void clear();

 private:
  void on_key_event(uint32_t database, EventClass event_class, std::string_view event,
                    std::string_view key) override;
  void all_changed(const AffectedDatabases& databases) override;

  void before_flush();
  void before_stream_command(size_t rule, Args words);
  void on_stream_event(size_t rule, std::string_view event);
  void on_match(size_t rule, EventClass event_class, std::string_view key);
  void read_key(const ChangeRule& rule, KeyChange& change) const;
  StreamChanges& changes_of(size_t rule);

  const StateMachine& state_;
  const ChangeRules& rules_;
  KeyListener* next_ = nullptr;
  std::vector<StreamChanges> changes_;  // by rule; kept between items to reuse their memory
  std::deque<std::string> keys_;        // shared by the rules, because a name may be very long
  std::vector<size_t> affected_;
  std::string violation_;
};

}  // namespace raftkv::server
