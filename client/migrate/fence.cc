#include "client/migrate/fence.h"

#include <fmt/format.h>

#include <random>

namespace raftkv::client {
namespace {

constexpr const char* kFenceSetting = "min-replicas-to-write";
constexpr uint32_t kUnreachableReplicas = 1'000'000;

bool is_fence(std::string_view value) {
  return info_number(value).value_or(0) >= kUnreachableReplicas;
}

Result<std::string> config_get_value(RedisSource& server, const std::string& name) {
  const auto reply = RAFTKV_TRY(server.call({"CONFIG", "GET", name}));
  if (reply.elements.size() != 2) return server.error("did not report the setting " + name);
  return reply.elements[1].text;
}

Result<> set_fence(RedisSource& server, const std::string& value) {
  return without_value(server.call({"CONFIG", "SET", kFenceSetting, value}));
}

// Fails if a Redis before 7.0 has run scripts: their writes ignore min-replicas-to-write.
Result<> refuse_unfenced_scripts(RedisSource& server) {
  if (server.is_at_least(7, 0)) return {};
  const auto stats = server.call({"INFO", "commandstats"});
  if (!stats || !stats->text.contains("cmdstat_eval")) return without_value(stats);
  return server.error(
      "cannot be fenced, because it runs scripts. Blocking writes from scripts requires Redis 7.0 "
      "or later");
}

}  // namespace

bool is_fenced(RedisSource& server) {
  const auto value = config_get_value(server, kFenceSetting);
  return value && is_fence(*value);
}

Fence::Fence(Shards& shards)
    : shards_(shards),
      value_(std::to_string(kUnreachableReplicas + std::random_device()() % 1'000'000'000)) {}

Result<> Fence::prepare() {
  for (Shard& shard : shards_) {
    RAFTKV_TRY(refuse_unfenced_scripts(shard.server));
    const auto lag = RAFTKV_TRY(config_get_value(shard.server, "min-replicas-max-lag"));
    if (lag == "0") return shard.server.error("cannot be fenced while min-replicas-max-lag is 0");
    const auto value = RAFTKV_TRY(config_get_value(shard.server, kFenceSetting));
    // Test that CONFIG SET is allowed, by setting a value to itself. Not min-replicas-to-write:
    // that could undo the fence of a concurrent cutover.
    RAFTKV_TRY(shard.server.call({"CONFIG", "SET", "min-replicas-max-lag", lag}));
    // An interrupted cutover may have left its fence.
    original_values_.push_back(is_fence(value) ? "0" : value);
    was_already_raised_ |= is_fence(value);
  }
  return {};
}

Result<> Fence::raise() {
  for (Shard& shard : shards_) {
    RAFTKV_TRY(set_fence(shard.server, value_));
  }
  return {};
}

Result<> Fence::check() {
  for (Shard& shard : shards_) {
    const auto value = RAFTKV_TRY(config_get_value(shard.server, kFenceSetting));
    if (value != value_)
      return shard.server.error(
          "may no longer be fenced by this cutover: another client changed min-replicas-to-write");
    const auto info = RAFTKV_TRY(shard.server.call({"INFO", "replication"}));
    if (InfoText(info.text).text("role") == "slave") {
      return shard.server.error("has become a replica");
    }
  }
  return {};
}

// Uses new connections, because a broken connection may be why the cutover has failed.
Result<> Fence::lower() {
  const auto lower_at = [this](size_t i) -> Result<> {
    auto server = RAFTKV_TRY(RedisSource::open(shards_[i].server.options()));
    const auto value = config_get_value(server, kFenceSetting);
    if (!value || !is_fence(*value)) return without_value(value);
    if (*value != value_) return server.error("is fenced by another cutover");
    return set_fence(server, original_values_[i]);
  };
  Result<> all;
  for (size_t i = 0; i < shards_.size(); ++i) {
    if (auto done = lower_at(i); !done) all = done;
  }
  return all;
}

Result<> Fence::persist() {
  Result<> all;
  for (Shard& shard : shards_) {
    if (auto done = shard.server.call({"CONFIG", "REWRITE"}); !done) {
      all = std::unexpected(done.error());
    }
  }
  return all;
}

std::string Fence::undo_command() const {
  return fmt::format("CONFIG SET {} {}, then CONFIG REWRITE", kFenceSetting,
                     original_values_.empty() ? "0" : original_values_.front());
}

}  // namespace raftkv::client
