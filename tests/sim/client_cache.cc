#include "tests/sim/client_cache.h"

#include <fmt/format.h>

#include <utility>

namespace raftkv::sim {

Pipeline ClientCache::next(Random& random) {
  Pipeline pipeline;
  if (!std::exchange(tracking_, true)) {
    pipeline = {plain({"HELLO", "3"}), plain({"CLIENT", "TRACKING", "ON"})};
    if (random.chance(0.5)) pipeline.push_back(plain({"READONLY"}));
  }
  const std::string key = fmt::format("counter:{}", random.below(keys_));
  pipeline.push_back({.args = {"GET", key},
                      .replied =
                          [this, key](const Reply& reply) {
                            cached_[key] = reply.integer;
                            return std::string();
                          },
                      .local = true});
  return pipeline;
}

void ClientCache::disconnected() {
  tracking_ = false;
  cached_.clear();
}

void ClientCache::pushed(const Reply& push) {
  ++invalidations_;
  const Reply& keys = push.items.at(1);
  if (keys.is_nil()) cached_.clear();
  for (const Reply& key : keys.items) cached_.erase(key.text);
}

std::string ClientCache::check_cache(const FinalValue& value_of) const {
  for (const auto& [key, cached] : cached_) {
    if (const int64_t value = value_of(key).integer; value != cached) {
      return fmt::format(
          "a client caches {} for {}, which is {}, and no invalidation is on its way", cached, key,
          value);
    }
  }
  return {};
}

}  // namespace raftkv::sim
