// Keeps the data within `maxmemory`. The leader evicts keys after a write has shown how much room
// it needs, and the log deletes the same keys on all nodes (RAFT.EVICT). Main thread only.
#pragma once

#include <cstddef>
#include <span>

#include "server/replica/execute/item.h"
#include "server/replica/memory/evictor.h"
#include "server/replica/memory/memory_budget.h"

namespace raftkv::server {

class Evictions {
 public:
  Evictions(const ReplicaOptions& options, StateMachine& state, MemoryBudget& memory)
      : options_(options), state_(state), memory_(memory), evictor_(state, options.hash_seed | 1) {}

  // No key is evicted while this is set, because the stored settings may protect too few keys.
  void suspend(bool suspended) { suspended_ = suspended; }
  bool has_candidates() const { return !suspended_ && evictor_.has_candidates(); }
  bool has_enough_candidates() const;
  // True if commands with Redis's flag denyoom must be refused.
  bool lacks_memory() const { return memory_.exhausted() && !has_enough_candidates(); }
  // True if EVAL should cache its script. If not, it still runs.
  bool has_room_for_script() const { return memory_.table_bytes() < memory_.table_bytes_max() / 2; }
  // True if the data exceed the limit without a write asking for more, as after it was lowered.
  bool has_excess() const { return memory_.exhausted() && has_candidates(); }
  // True if writes must wait for the next turn, because this one has spent its time on searching
  // for evictable keys.
  bool holds_writes() const { return evictor_.search_ns() >= turn_search_ns_max_; }

  // Evicts keys within `item` to offset the memory it has added since `used_before`. Aborts the
  // item with OOM if the data stay too large, which also rolls back these evictions.
  void make_room(Item& item, size_t used_before);
  // Aborts a batch of imported slots with OOM if it leaves the shard's own clients too little room.
  void limit_import(Item& item, size_t used_before);
  // Evicts a limited number of keys, towards bringing the data back under `maxmemory`.
  // Returns true if the search for such keys ran out of time, and should continue immediately.
  bool evict_excess(Item& item);
  // Call this at the end of each turn, on every node. `idle`: no script is paused.
  void end_turn(bool leads, bool idle, raft::MonotonicUs now_us);

 private:
  static constexpr uint64_t kSearchNsPerTurn = 2'000'000;

  void revise_supply(const Item& item, size_t used_before);
  // Deletes up to `steps_max` expired keys and fields, until at most `target` bytes are used. They
  // count against the limit, but must not displace live keys. Returns the bytes of their events.
  size_t expire(Item& item, size_t target, size_t steps_max);
  // Evicts up to `keys_max` keys, but none of `spared`, until at most `target` bytes are used.
  // Returns how many it has evicted.
  size_t evict(Item& item, size_t target, size_t keys_max, std::span<const DatabaseKey> spared);

  const ReplicaOptions& options_;
  StateMachine& state_;
  MemoryBudget& memory_;
  Evictor evictor_;
  bool suspended_ = false;
  uint64_t turn_search_ns_max_ = kSearchNsPerTurn;  // for Evictor::search_ns()
  resp::ReplyBuffer discarded_reply_ = resp::ReplyBuffer::unread();
};

}  // namespace raftkv::server
