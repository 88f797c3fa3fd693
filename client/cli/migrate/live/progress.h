// The checkpoint of a migration. The cluster stores it atomically with each batch.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <string_view>

#include "client/cli/migrate/source/redis_source.h"

namespace raftkv::client {

struct Progress {
  // All of a shard's replication stream up to `offset` is applied.
  struct Position {
    std::string id;
    uint64_t offset = 0;
    uint32_t database = 0;  // that the stream has selected there
    // If the next write is too large for one batch: how many of its commands are applied, too.
    uint64_t commands_done = 0;
  };

  bool by_scan = false;      // the source forbids PSYNC
  bool following = false;    // the copy is complete
  bool has_written = false;  // the cluster may have keys
  bool skip_users = false;
  bool skip_functions = false;
  uint64_t keys_copied = 0;
  uint64_t keys_expected = 0;
  uint64_t rounds = 0;  // by SCAN: how often the keys of all notifications have been copied
  uint64_t lag_ms = 0;
  uint64_t writes_per_s = 0;
  std::string trouble;                        // why the source is not followed at present
  std::map<std::string, Position> positions;  // by Shard::name(); only when following by PSYNC
  std::set<std::string> users;                // that the migration has created

  std::string encode() const;  // JSON
  // An empty text is the progress of an import that has had no batch.
  static OrError<Progress> decode(std::string_view text);
  // "following  lag 0.004 s, 18200 writes/s"
  std::string text() const;
};

}  // namespace raftkv::client
