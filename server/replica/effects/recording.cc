#include "server/replica/effects/recording.h"

#include <fmt/format.h>

#include <iterator>
#include <utility>

#include "base/printable_key.h"
#include "server/lua/library.h"

namespace raftkv::server {

ReplicationObstacle ReplicationObstacle::field_ttls(std::string_view key) {
  return {Kind::kFieldTtls,
          "a hash has fields with TTLs, which require the replica to run Redis 8 (with "
          "repl-rdb-channel yes) or Valkey 9",
          printable_key(key)};
}

ReplicationObstacle ReplicationObstacle::released_entries(std::string_view key) {
  return {Kind::kReleasedEntries,
          "a stream has pending entries released by XNACK, which require the replica to run Redis "
          "8.8; claim them with XCLAIM or acknowledge them with XACK",
          printable_key(key)};
}

ReplicationObstacle ReplicationObstacle::unportable_text(std::string_view key) {
  return {Kind::kForAll,
          "a stream has a field of exactly 16378 or 2097146 bytes, which Redis 8 and Valkey read "
          "incorrectly; delete that entry with XDEL",
          printable_key(key)};
}

ReplicationObstacle ReplicationObstacle::json_member_name(std::string_view key) {
  return {Kind::kJsonMemberName,
          "a JSON write was recorded for Redis before this Valkey replica connected; a full resync "
          "resolves this",
          printable_key(key)};
}

ReplicationObstacle ReplicationObstacle::idempotency() {
  return {Kind::kIdempotency,
          "a stream has idempotency state (XADD IDMP or XCFGSET), which requires the replica to "
          "run Redis 8.8"};
}

std::optional<ReplicationObstacle> ReplicationObstacle::of_library(std::string_view code) {
  if (!lua::uses_valkey_name(code)) return std::nullopt;
  return ReplicationObstacle{Kind::kValkeyLibrary,
                             fmt::format("the function library '{}' uses the 'server' object, "
                                         "which only Valkey supports; use 'redis' instead",
                                         lua::read_library_head(code)->name)};
}

std::optional<ReplicationObstacle> ReplicationObstacle::of_type(data::Type type,
                                                                std::string_view key) {
  if (!data::traits_of(type).of_module) return std::nullopt;
  const bool bloom = type == data::Type::kBloom;
  return ReplicationObstacle{
      bloom ? Kind::kBloom : Kind::kJson,
      fmt::format("{}; if all external replicas have the module, set external_replica_modules",
                  bloom ? "a Bloom filter requires the replica to run Redis with the bf module"
                        : "a JSON document requires a JSON module on the replica"),
      printable_key(key)};
}

ReplicationObstacle::Effect ReplicationObstacle::effect_on(const ReplicaHandshake& replica) const {
  using enum ReplicaHandshake::Server;
  const ReplicaHandshake::Server server = replica.server;
  const bool valkey = server == kValkey8 || server == kValkey9;
  switch (kind) {
    case Kind::kForAll:
      break;
    case Kind::kFieldTtls:
      return server == kRedis7 || server == kValkey8 ? Effect::kStops : Effect::kNone;
    case Kind::kReleasedEntries:
    case Kind::kIdempotency:
      if (server == kRedis88) return Effect::kNone;
      if (server == kRedis8) return Effect::kMayLack;
      return kind == Kind::kIdempotency ? Effect::kLacks : Effect::kStops;
    case Kind::kValkeyLibrary:
      return valkey ? Effect::kNone : Effect::kLacks;
    case Kind::kJson:
      return replica.has_modules ? Effect::kNone : Effect::kStops;
    case Kind::kJsonMemberName:
      return valkey ? Effect::kStops : Effect::kNone;
    case Kind::kBloom:  // Valkey's module has other filters
      return replica.has_modules && !valkey ? Effect::kNone : Effect::kStops;
  }
  return Effect::kStops;
}

std::string ReplicationObstacle::text_with_key() const {
  return key.empty() ? reason : fmt::format("{} (key {})", reason, key);
}

void RecordingWriter::append(Args words) {
  std::string& out = item_.bytes;
  fmt::format_to(std::back_inserter(out), "*{}\r\n", words.size());
  for (const std::string_view word : words) {
    const fmt::format_int size(word.size());
    out.append("$").append(size.data(), size.size()).append("\r\n").append(word).append("\r\n");
  }
}

void RecordingWriter::add(uint32_t database, Args words) {
  size_t bytes = 0;
  for (const std::string_view word : words) bytes += word.size();
  if (!has_room_for(bytes)) return;
  if (database_ != database) {
    const std::string number = std::to_string(database);
    const std::string_view select[] = {"SELECT", number};
    append(select);
    database_ = database;
  }
  append(words);
  ++commands_;
}

void RecordingWriter::add_obstacle(ReplicationObstacle obstacle) {
  if (is_for_shard() && obstacle.kind != ReplicationObstacle::Kind::kForAll) return;
  item_.obstacles.try_emplace(obstacle.kind, std::move(obstacle));
}

bool RecordingWriter::has_room_for(size_t bytes) {
  if (stops_all()) return false;
  if (item_.bytes.size() + bytes <= bytes_max_) return true;
  add_obstacle(ReplicationObstacle::for_all(
      "a write is larger than the replication backlog; the backlog size depends on "
      "client-output-buffer-limit (replica class) and maxmemory"));
  return false;
}

Recording RecordingWriter::take() {
  if (stops_all()) {
    // Replaces the commands with one placeholder byte, which is never sent. It gives the obstacle
    // an offset in the backlog, at which each replica is dropped.
    std::string("\n").swap(item_.bytes);
    forget_database();
  } else if (commands_ > 1 && !is_for_shard()) {
    item_.bytes.insert(0, "*1\r\n$5\r\nMULTI\r\n").append("*1\r\n$4\r\nEXEC\r\n");
  }
  commands_ = 0;
  return std::exchange(item_, {});
}

void RecordingWriter::discard() {
  if (!take().bytes.empty()) forget_database();
}

}  // namespace raftkv::server
