// The checkpoint of a migration. The cluster stores it atomically with each batch.
#pragma once

#include <compare>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <string_view>

#include "base/error.h"
#include "client/migrate/skip_rules.h"
#include "client/migrate/source/shards.h"

namespace raftkv::client {

struct DatabaseKey {
  std::string name;
  uint32_t database = 0;

  friend std::strong_ordering operator<=>(const DatabaseKey&, const DatabaseKey&) = default;
};

struct Progress {
  // All of a shard's replication stream up to `offset` is applied, except to the stale keys.
  struct Position {
    std::string id;  // the replication id; by SCAN, the run id
    uint64_t offset = 0;
    uint32_t database = 0;  // that the stream has selected there
    uint64_t epoch = 0;     // Shard::epoch of the primary with this replication id
    // Keys that must be copied by value, each with the end offset of the first write that it lacks.
    std::map<DatabaseKey, uint64_t> stale{};

    // True if `server` has all writes that were applied from this stream. One that has restarted
    // from an older file does not.
    bool is_continued_by(const RedisSource& server) const;
    // True if a primary with these values has taken a slot since this position was stored.
    bool precedes_slot_move(std::string_view replication_id, uint64_t current_epoch) const;
  };

  bool by_scan = false;    // the source forbids PSYNC
  bool following = false;  // the copy is complete
  // Any key may be stale or skipped, so the cutover must compare all. The lists are empty then.
  bool needs_comparison = false;
  SkipRules skip;
  std::set<DatabaseKey> skipped;  // keys of the source that the cluster lacks
  // Grows whenever a name may have become that of a stream with consumer groups.
  uint64_t group_changes = 0;
  uint64_t keys_copied = 0;
  uint64_t keys_expected = 0;
  uint64_t rounds = 0;  // by SCAN: how often the keys of all notifications have been copied
  uint64_t lag_ms = 0;
  uint64_t writes_per_s = 0;
  std::string trouble;                        // why the source is not followed at present
  std::map<std::string, Position> positions;  // by Shard::name(); only when following
  std::set<std::string> users;                // that the migration has created

  // True if `shard` is one of the servers that were followed, or was a replica of one.
  bool is_history_of(const Shard& shard) const;
  // False if slots have moved to or from `shard` since the copy, even if they have moved back.
  bool covers_slots_of(const Shard& shard) const;
  // About how many bytes the stale and the skipped keys take in encode().
  size_t listed_key_bytes() const;
  void require_comparison();

  std::string encode() const;  // JSON
  // An empty text is the progress of an import that has had no batch.
  static Result<Progress> decode(std::string_view text);
  // "following  lag 0.004 s, 18200 writes/s"
  std::string text() const;
};

}  // namespace raftkv::client
