#include "client/cli/migrate/live/fence.h"

#include <fmt/format.h>

namespace raftkv::client {
namespace {

constexpr const char* kFenceSetting = "min-replicas-to-write";
constexpr const char* kUnreachableReplicas = "1000000";

OrError<std::string> setting_of(RedisSource& server, const std::string& name) {
  const auto reply = server.call({"CONFIG", "GET", name});
  if (!reply) return std::unexpected(reply.error());
  if (reply->elements.size() != 2) return server.error("has no setting " + name);
  return reply->elements[1].text;
}

OrError<> set_fence(RedisSource& server, const std::string& value) {
  return without_value(server.call({"CONFIG", "SET", kFenceSetting, value}));
}

}  // namespace

OrError<> Fence::prepare() {
  for (Shard& shard : shards_) {
    const auto lag = setting_of(shard.server, "min-replicas-max-lag");
    if (!lag) return std::unexpected(lag.error());
    if (*lag == "0") return shard.server.error("can't be fenced while min-replicas-max-lag is 0");
    const auto value = setting_of(shard.server, kFenceSetting);
    if (!value) return std::unexpected(value.error());
    if (auto allowed = set_fence(shard.server, *value); !allowed) return allowed;
    // An interrupted cutover may have left its fence.
    before_.push_back(*value == kUnreachableReplicas ? "0" : *value);
  }
  return {};
}

OrError<> Fence::raise() {
  for (Shard& shard : shards_) {
    if (auto done = set_fence(shard.server, kUnreachableReplicas); !done) return done;
  }
  return {};
}

// The old connections may be what has failed.
OrError<> Fence::lower() {
  OrError<> all;
  for (size_t i = 0; i < shards_.size(); ++i) {
    auto server = RedisSource::open(shards_[i].server.options());
    const OrError<> done = server ? set_fence(*server, before_[i]) : without_value(server);
    if (!done) all = done;
  }
  return all;
}

OrError<> Fence::persist() {
  OrError<> all;
  for (Shard& shard : shards_) {
    if (auto done = shard.server.call({"CONFIG", "REWRITE"}); !done) {
      all = std::unexpected(done.error());
    }
  }
  return all;
}

std::string Fence::undo_command() const {
  return fmt::format("CONFIG SET {} {}", kFenceSetting, before_.front());
}

}  // namespace raftkv::client
