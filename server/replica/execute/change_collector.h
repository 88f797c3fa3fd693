// Collects what the running item means for each change stream, from the key events of its writes,
// and notices if the item tampers with such a stream. Only a leader uses it. Main thread only.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "server/command/core/key_events.h"
#include "server/replica/state/state_machine.h"

namespace raftkv::server {

// Events have at most this many bytes of a key's name.
inline constexpr size_t kEventKeyBytesMax = 4096;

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
  // These are evictions, and the stream already has events of the commands that caused them.
  bool follows_own_events = false;
  bool creates_group = false;
  std::map<std::string, uint64_t> gaps;     // by consumer group: the last number that it has lost
  std::vector<data::StreamId> unread_gaps;  // that a command has named, perhaps to delete them
  bool flushes = false;
  data::StreamId last_id_before_flush;
};

class ChangeCollector final : private KeyListener {
 public:
  explicit ChangeCollector(const StateMachine& state)
      : state_(state), rules_(state.change_rules()) {}

  void begin_item() { written_.clear(); }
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
  // About the most bytes of names and values that the collected changes will give.
  size_t event_bytes_max() const { return event_bytes_max_; }
  // The indexes of the rules that the item has affected.
  std::span<const size_t> affected() const { return affected_; }
  // The error with which the item must be aborted; empty if there is none.
  const std::string& violation() const { return violation_; }
  // Reduces the writes to each key to one `put` or `del`, by the key's present state. Call it once
  // for each affected rule, after the item's last command.
  const StreamChanges& finish(size_t rule);
  void clear();

 private:
  // A command that may have left deleted events ahead of consumer groups.
  struct PossibleLoss {
    size_t rule = 0;
    std::optional<std::string> positioned_group{};  // nothing if the command has deleted events
  };

  void on_key_event(uint32_t database, EventClass event_class, std::string_view event,
                    std::string_view key) override;
  void all_changed(const AffectedDatabases& databases) override;

  void before_flush();
  void before_stream_command(size_t rule, std::string_view name, Args words);
  void before_deletion(size_t rule, Args words);
  void note_gaps();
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
  std::vector<size_t> written_;  // the rules whose streams have events of the item's commands
  size_t event_bytes_max_ = 0;
  std::string named_group_;  // by the last XGROUP command
  std::optional<PossibleLoss> possible_loss_;
  std::string violation_;
};

}  // namespace raftkv::server
