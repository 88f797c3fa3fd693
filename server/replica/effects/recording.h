// Writes as the commands that a stock Redis gets from its master. Main thread only.
#pragma once

#include <cstddef>
#include <cstdint>
#include <initializer_list>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "server/command/core/client_state.h"
#include "server/command/core/key_spec.h"
#include "storage/data/primitives/type.h"

namespace raftkv::server {

// Data that some or all external replicas can't hold, or another reason not to serve one.
struct ReplicationObstacle {
  enum class Kind : uint8_t {
    kForAll,
    kFieldTtls,
    kReleasedEntries,
    kIdempotency,
    kValkeyLibrary,
    kJson,
    kJsonMemberName,
    kBloom
  };
  // What it means for a replica.
  enum class Effect : uint8_t {
    kNone,
    kMayLack,  // it follows, and has these data only if it is Redis 8.8, which we can't tell
    kLacks,    // it follows without these data
    kStops,
  };

  Kind kind = Kind::kForAll;
  std::string reason{};
  std::string key{};  // printable, or empty. Only the replica is told: events show no keys

  static ReplicationObstacle for_all(std::string reason) {
    return {Kind::kForAll, std::move(reason)};
  }
  static ReplicationObstacle field_ttls(std::string_view key);
  static ReplicationObstacle released_entries(std::string_view key);
  static ReplicationObstacle unportable_text(std::string_view key);
  static ReplicationObstacle idempotency();
  static ReplicationObstacle json_member_name(std::string_view key);
  // Nothing if Redis can run the library.
  static std::optional<ReplicationObstacle> of_library(std::string_view code);
  // Nothing if a replica needs no module for a key of this type.
  static std::optional<ReplicationObstacle> of_type(data::Type type, std::string_view key);

  Effect effect_on(const ReplicaHandshake& replica) const;
  bool stops(const ReplicaHandshake& replica) const { return effect_on(replica) == Effect::kStops; }
  std::string text_with_key() const;
};

// At most one of each kind.
using ReplicationObstacles = std::map<ReplicationObstacle::Kind, ReplicationObstacle>;

// The RESP commands that external replicas get for one or more complete items (commands,
// transactions or scripts).
struct Recording {
  std::string bytes;
  ReplicationObstacles obstacles{};
};

// Builds a Recording from the writes of one item (command, transaction or script) at a time.
class RecordingWriter {
 public:
  enum class Reader : uint8_t {
    kStockServer,
    kShard,  // it imports the commands, so it can hold all data, and has some more options
  };
  explicit RecordingWriter(Reader reader = Reader::kStockServer) : reader_(reader) {}
  bool is_for_shard() const { return reader_ == Reader::kShard; }
  // All replicas share the commands. Once one may be Valkey, forms that it misreads are avoided.
  void expect_valkey() { expects_valkey_ = true; }
  bool expects_valkey() const { return expects_valkey_; }

  void add(uint32_t database, Args words);
  void add(uint32_t database, std::initializer_list<std::string_view> words) {
    add(database, Args(words));
  }
  void add_obstacle(ReplicationObstacle obstacle);
  // True if `bytes` more fit. Otherwise records an obstacle for all replicas.
  bool has_room_for(size_t bytes);
  void set_bytes_max(size_t bytes) { bytes_max_ = bytes; }

  // Ends the item. For a stock server, several commands are enclosed in MULTI and EXEC.
  Recording take();
  // Drops the commands added since the last take().
  void discard();
  // The next command begins with SELECT, for a replica that starts there.
  void forget_database() { database_.reset(); }

 private:
  void append(Args words);
  bool stops_all() const { return item_.obstacles.contains(ReplicationObstacle::Kind::kForAll); }

  Reader reader_;
  bool expects_valkey_ = false;
  Recording item_;
  size_t commands_ = 0;
  size_t bytes_max_ = SIZE_MAX;
  std::optional<uint32_t> database_;
};

}  // namespace raftkv::server
