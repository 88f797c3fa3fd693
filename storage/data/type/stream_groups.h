// The consumer groups of a stream: how far each group has read, and which entries were delivered to
// which consumer but not acknowledged yet (the pending entries).
//
// All of them are in the stream's second tree. Groups and consumers have numbers there, so that a
// long name is stored only once. The number is the hash of the name, so it is the same on all
// replicas, even after a snapshot. Two names with the same hash can't be distinguished. So a
// command that would create the second one is refused.
#pragma once

#include <cstdint>
#include <limits>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "storage/data/btree/btree.h"
#include "storage/data/primitives/stream_id.h"

namespace raftkv::data {

class StreamGroups {
 public:
  class Editor;
  // The consumer of the pending entries that XNACK has released. Its name is empty.
  static constexpr uint64_t kReleased = 0;

  struct Group {
    uint64_t number = 0;
    StreamId last_id;  // of the last delivered entry
    // How many of all entries that were ever added the group has read; -1: not known.
    int64_t entries_read = -1;
  };
  struct Consumer {
    static constexpr int64_t kNever = std::numeric_limits<int64_t>::min();

    uint64_t number = 0;
    int64_t seen_ms = 0;         // when it last tried to read or claim entries
    int64_t active_ms = kNever;  // when an entry last became pending for it
  };
  struct Delivery {
    uint64_t consumer = 0;
    int64_t time_ms = 0;  // of the last delivery, or of the release
    uint64_t count = 0;

    bool released() const { return consumer == kReleased; }
  };
  template <typename T>
  struct NamedInfo {
    std::string_view name;
    T info;
  };

  // A position among the pending entries of a group or of a consumer. Valid until the groups
  // change.
  class Pending {
   public:
    explicit operator bool() const { return static_cast<bool>(at_); }
    StreamId id() const;
    Delivery delivery() const;
    void next();

   private:
    friend class StreamGroups;
    Pending(const BTree& rest, uint64_t group, std::string prefix, StreamId from);
    void stop_after_prefix();

    const BTree* metadata_tree_;
    uint64_t group_;
    std::string prefix_;  // that the keys of all these records have
    Cursor at_;
  };

  explicit StreamGroups(const BTree& rest) : metadata_tree_(rest) {}

  // Look up a group or a consumer by name. Another name with the same hash does not match.
  std::optional<Group> find(std::string_view name) const;
  std::optional<Consumer> find_consumer(uint64_t group, std::string_view name) const;
  // True if no other name has the same hash, so that this one may be used.
  bool is_collision_free(std::string_view name) const;
  bool is_collision_free(uint64_t group, std::string_view consumer) const;

  uint64_t size() const;
  uint64_t consumer_count(uint64_t group) const;
  // In the order of their names. The names are valid until the groups change.
  std::vector<NamedInfo<Group>> all() const;
  std::vector<NamedInfo<Consumer>> consumers(uint64_t group) const;
  std::string_view name_of(uint64_t group) const;
  std::string_view consumer_name(uint64_t group, uint64_t consumer) const;

  std::optional<Delivery> delivery(uint64_t group, StreamId id) const;
  uint64_t pending_count(uint64_t group) const;
  uint64_t pending_count(uint64_t group, uint64_t consumer) const;
  // Iterates over the pending entries (PEL) by ID, from the first one at or after `from`.
  Pending pending(uint64_t group, StreamId from) const;
  Pending pending(uint64_t group, uint64_t consumer, StreamId from) const;
  // Iterates over the pending entries by time, then by ID. Those released by XNACK come first.
  Pending pending_by_time(uint64_t group) const;
  std::optional<StreamId> last_pending(uint64_t group) const;

 private:
  const BTree& metadata_tree_;
};

class StreamGroups::Editor : public StreamGroups {
 public:
  Editor(BTree& rest, LazyFreeQueue& lazy_free)
      : StreamGroups(rest), metadata_tree_(rest), lazy_free_(lazy_free) {}

  // Returns the group's number, which all other methods take. The name must be new, and
  // is_collision_free().
  uint64_t create(std::string_view name, StreamId last_id, int64_t entries_read);
  void set(const Group& group);
  void destroy(uint64_t group);

  // Sets seen_ms of the consumer, and creates it if it is absent. Returns its number.
  uint64_t touch_consumer(uint64_t group, std::string_view name, int64_t now_ms);
  void set_active(uint64_t group, uint64_t consumer, int64_t active_ms);
  // Returns how many pending entries the consumer had. They are not pending any more.
  uint64_t erase_consumer(uint64_t group, uint64_t consumer);

  // The entry becomes pending, or is delivered once more, perhaps to another consumer.
  void deliver(uint64_t group, StreamId id, const Delivery& delivery);
  // True if the entry was pending.
  bool acknowledge(uint64_t group, StreamId id);

 private:
  void erase_all(std::string_view prefix);

  BTree& metadata_tree_;
  LazyFreeQueue& lazy_free_;
};

}  // namespace raftkv::data
