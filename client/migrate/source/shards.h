// The servers that together have all keys of the source: a single one, or the primaries of a Redis
// Cluster.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "base/error.h"
#include "client/migrate/source/redis_source.h"

namespace raftkv::client {

struct Shard {
  using Slots = std::vector<std::pair<int64_t, int64_t>>;  // first and last of each range

  // Its slots, "0-5460", or "all" for a single server. A failover keeps the name.
  std::string name() const;

  Slots slots;  // empty for a single server
  RedisSource server;
};
using Shards = std::vector<Shard>;

// Connects to all shards. `options` may name any node of a cluster.
Result<Shards> open_shards(const RedisSource::Options& options);
// Like open_shards(), but refuses a replica: it may lag, and can't be fenced.
Result<Shards> open_primaries(const RedisSource::Options& options);

// For each shard, those of `keys` that belong to it.
Result<std::vector<std::vector<std::string>>> keys_by_shard(Shards& shards,
                                                            std::vector<std::string> keys);
uint64_t key_count(const Shards& shards);

}  // namespace raftkv::client
