// When, or how often, each key was accessed (LRU and LFU): 27 bits in its entry. The low 24 have
// the same meaning as in Redis, and the others break ties under LFU. These bits are not replicated:
// each node counts the commands that it runs itself, and digests and snapshots leave them out.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <utility>

#include "storage/data/keyspace.h"

namespace raftkv::data {

struct AccessMeterRules {
  // True (LFU): count the accesses of each key. False (LRU): keep the time of the last access.
  // After a change, the bits of a key have their old meaning until its next access.
  bool frequency = false;
  // The higher the factor, the more accesses it takes to raise the count by one (lfu-log-factor).
  uint32_t log_factor = 10;
  // The count falls by one for each period of this length without an access; 0: it never falls
  // (lfu-decay-time).
  uint32_t decay_minutes = 1;
  // False (LRM): only the creation or a change of a key counts as an access.
  bool lookups = true;
};

class AccessMeter {
 public:
  // The LFU counter of a new key. It is not 0, or the key would be evicted before anybody could
  // access it again.
  static constexpr uint32_t kInitialFrequency = 5;

  void set_rules(const AccessMeterRules& rules) { rules_ = rules; }
  const AccessMeterRules& rules() const { return rules_; }
  // Keys that were loaded from a snapshot count as last accessed at this time. 0: the log's clock
  // has not started yet, as after an import, so these keys have not been idle.
  void set_start(TimeMs now) { start_ms_ = now; }

  // A command counts once for each key, however often its handler looks up or changes that key.
  void begin_command() { counted_keys_ = 0; }
  // Return the LRU/LFU bits for a key that is created, or accessed, at `now`. `access`: the key's
  // current bits. `key_id` tells the keys of one command apart.
  uint32_t bits_for_new_key(uint64_t key_id, TimeMs now);
  uint32_t bits_after_access(uint32_t access, uint64_t key_id, TimeMs now) {
    if (!rules_.frequency) [[likely]]
      return seconds(now);
    return count_once(key_id) ? increment_lfu_count(access, now) : access;
  }

  // Returns the seconds since the last access (OBJECT IDLETIME). LFU records only whole minutes.
  int64_t idle_seconds(uint32_t access, TimeMs now) const;
  // Returns the LFU counter, 0 to 255, which grows with the logarithm of the number of accesses.
  uint32_t frequency(uint32_t access, TimeMs now) const;
  // Orders keys whose LFU counters are equal. The result, from 1 to 2^24, grows with the idle time,
  // and is lower for a key that was accessed in several different minutes.
  int64_t staleness(uint32_t access, TimeMs now) const;

  // The bits for a key whose idle time or frequency a client gives (RESTORE). An idle time of more
  // than half a year counts as half a year.
  uint32_t bits_for_idle_time(int64_t idle_seconds, TimeMs now) const;
  uint32_t bits_for_frequency(uint32_t frequency, TimeMs now) const;

 private:
  static constexpr uint32_t kMask = (1u << 24) - 1;

  static uint32_t seconds(TimeMs now) {
    return static_cast<uint32_t>(static_cast<uint64_t>(now) / 1000) & kMask;
  }
  TimeMs start_or(TimeMs now) const { return start_ms_ != 0 ? start_ms_ : now; }
  uint32_t idle_minutes(uint32_t access, TimeMs now) const;  // given a key's LFU bits
  // False if the command has counted this key already.
  bool count_once(uint64_t key_id);
  uint32_t increment_lfu_count(uint32_t access, TimeMs now);

  AccessMeterRules rules_;
  TimeMs start_ms_ = 0;
  // The keys that the command has counted last. A key is counted again only if the command returns
  // to it after this many others, which an approximate counter tolerates.
  std::array<uint64_t, 8> counted_{};
  size_t counted_keys_ = 0;
  uint64_t random_ = 1;  // need not agree between nodes: the leader alone chooses what to evict
};

uint32_t access_of(const Entry& entry);
void set_access(const Entry& entry, uint32_t access);

// Access tracking for the current thread. `meter` is null outside of an AccessScope.
struct AccessContext {
  AccessMeter* meter = nullptr;
  TimeMs now = 0;
  // Whether these count as an access. A new key always starts as recently used.
  bool lookups = false;
  bool changes = false;
};

// While this object lives, each key that its thread looks up or changes counts as accessed. One
// such scope surrounds the handler of a command, so that the handler need not pass meter and time
// to each call. Outside of a scope no access counts.
class AccessScope {
 public:
  // `touches`: false if the command leaves the LRU/LFU data alone. LRM still sees its changes.
  AccessScope(AccessMeter& meter, TimeMs now, bool touches)
      : before_(std::exchange(current_, {.meter = &meter,
                                         .now = now,
                                         .lookups = touches && meter.rules().lookups,
                                         .changes = touches || !meter.rules().lookups})) {
    meter.begin_command();
  }
  ~AccessScope() { current_ = before_; }
  AccessScope(const AccessScope&) = delete;
  AccessScope& operator=(const AccessScope&) = delete;

  static const AccessContext& current() { return current_; }

 private:
  static constinit inline thread_local AccessContext current_;

  const AccessContext before_;
};

}  // namespace raftkv::data
