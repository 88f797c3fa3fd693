// The servers that together have all keys of the source: a single one, or the primaries of a Redis
// Cluster.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "base/shard/slots.h"
#include "client/migrate/source/redis_source.h"

namespace raftkv::client {

struct Shard {
  // Its slots, "0-5460", or "all" for a single server. A failover keeps the name.
  std::string name() const { return in_cluster ? slots.text() : "all"; }
  // False for a stray key, which a failed resharding has left behind, and which no client can read.
  bool owns(std::string_view key) const { return slots.contains(key_slot(key)); }

  RedisSource server;
  bool in_cluster = false;
  SlotSet slots = SlotSet::all();
  uint64_t epoch = 0;  // its config epoch, which a primary raises to take a slot
};
using Shards = std::vector<Shard>;

// Connects to each server that may have keys, even to a primary without slots. One that can't be
// reached is left out, unless a slot is being moved. `options` may name any node of a cluster.
Result<Shards> open_shards(const RedisSource::Options& options);
// Connects to the primaries that own slots, and calls check_slots_stable(). Refuses a replica: it
// may lag, and can't be fenced.
Result<Shards> open_primaries(const RedisSource::Options& options);
// Fails unless each primary confirms that it owns exactly its slots, in the same epoch, and is
// moving none of them. Only then does it have all keys that clients can read in these slots.
Result<> check_slots_stable(Shards& shards);
// True if the server is still a primary, and now has other slots or another epoch.
Result<bool> has_moved_slots(Shard& shard);
// The number of keys that the server has in slots of other primaries.
Result<uint64_t> count_stray_keys(Shard& shard);

// For each shard, those of `keys` that belong to it.
std::vector<std::vector<std::string>> keys_by_shard(const Shards& shards,
                                                    std::vector<std::string> keys);

}  // namespace raftkv::client
