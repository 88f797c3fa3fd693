// Writes as the commands that a stock Redis gets from its master. Loop thread only.
#pragma once

#include <cstddef>
#include <cstdint>
#include <initializer_list>
#include <optional>
#include <string>
#include <string_view>

#include "server/command/core/client_state.h"
#include "server/command/core/key_spec.h"

namespace raftkv::server {

// Why an external replica can't be served.
struct ReplicationObstacle {
  // Which external replicas can't be served: none, those without hash field TTLs, or all.
  enum class Kind : uint8_t { kNone, kFieldTtls, kForAll };

  Kind kind = Kind::kNone;
  std::string reason{};
  std::string key{};  // printable, or empty. Only the replica is told: events show no keys

  static ReplicationObstacle for_all(std::string reason) {
    return {Kind::kForAll, std::move(reason)};
  }
  static ReplicationObstacle field_ttls(std::string_view key);
  static ReplicationObstacle released_entries(std::string_view key);
  static ReplicationObstacle unportable_text(std::string_view key);

  bool stops(ReplicaHandshake::Server server) const;
  std::string text_with_key() const;
};

// The RESP commands that external replicas get for one or more complete items (commands,
// transactions or scripts).
struct Recording {
  std::string bytes;
  ReplicationObstacle obstacle{};
};

// Builds a Recording from the writes of one item (command, transaction or script) at a time.
class RecordingWriter {
 public:
  void add(uint32_t database, Args words);
  void add(uint32_t database, std::initializer_list<std::string_view> words) {
    add(database, Args(words));
  }
  void add_obstacle(ReplicationObstacle obstacle);
  // True if `bytes` more fit. Otherwise records an obstacle for all replicas.
  bool has_room_for(size_t bytes);
  void set_bytes_max(size_t bytes) { bytes_max_ = bytes; }

  // Ends the item. Several commands are enclosed in MULTI and EXEC.
  Recording take();
  // Drops the commands added since the last take().
  void discard();
  // The next command begins with SELECT, for a replica that starts there.
  void forget_database() { database_.reset(); }

 private:
  void append(Args words);

  Recording item_;
  size_t commands_ = 0;
  size_t bytes_max_ = SIZE_MAX;
  std::optional<uint32_t> database_;
};

}  // namespace raftkv::server
