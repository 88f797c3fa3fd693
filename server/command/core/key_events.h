// Keyspace events, which clients get as keyspace notifications. The names of the events, and
// their order, are those of Redis.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace raftkv::server {

// What the letters of notify-keyspace-events stand for.
enum class EventClass : uint16_t {
  kToKeyspace = 1u << 0,  // K: to the channel of the key
  kToEvent = 1u << 1,     // E: to the channel of the event
  kGeneric = 1u << 2,     // g: DEL, EXPIRE, RENAME ...
  kString = 1u << 3,      // $
  kList = 1u << 4,        // l
  kSet = 1u << 5,         // s
  kHash = 1u << 6,        // h
  kSortedSet = 1u << 7,   // z
  kExpired = 1u << 8,     // x
  kEvicted = 1u << 9,     // e
  kStream = 1u << 10,     // t
  kMiss = 1u << 11,       // m: a read has not found the key
  kModule = 1u << 12,     // d: the types that Redis has in modules
  kNew = 1u << 13,        // n: the key was not there before
};

class EventClasses {
 public:
  // Reads letters such as "KEA". Empty if one of them is unknown.
  static std::optional<EventClasses> parse(std::string_view letters);
  // The letters in Redis's order, with "A" for all classes of events but m and n.
  std::string letters() const;

  bool any() const { return bits_ != 0; }
  bool has(EventClass one) const { return (bits_ & static_cast<uint16_t>(one)) != 0; }

  friend bool operator==(const EventClasses&, const EventClasses&) = default;

 private:
  uint16_t bits_ = 0;
};

// The databases that a command has changed as a whole: two at most, or all.
struct AffectedDatabases {
  uint32_t first = 0;
  uint32_t second = 0;  // perhaps the same
  bool all = false;

  bool covers(uint32_t database) const { return all || database == first || database == second; }
};

class KeyListener {
 public:
  // `event` as Redis names it: "lpush".
  virtual void on_key_event(uint32_t database, EventClass event_class, std::string_view event,
                            std::string_view key) = 0;
  // Called after whole databases were flushed or swapped. There are no events for their keys.
  virtual void all_changed(const AffectedDatabases& databases) = 0;

 protected:
  ~KeyListener() = default;
};

}  // namespace raftkv::server
