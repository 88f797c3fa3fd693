// Keeps the data within `maxmemory`. The leader evicts keys after a write has shown how much room
// it needs, and the log deletes the same keys on all nodes (RAFT.EVICT). Loop thread only.
#pragma once

#include <cstddef>
#include <span>

#include "server/replica/execute/item.h"
#include "server/replica/memory/evictor.h"
#include "server/replica/memory/memory_budget.h"

namespace raftkv::server {

class Evictions {
 public:
  Evictions(const ReplicaOptions& options, StateMachine& state, const MemoryBudget& memory)
      : options_(options), state_(state), memory_(memory), evictor_(state, options.hash_seed | 1) {}

  // True if commands with Redis's flag denyoom must be refused.
  bool lacks_memory() const { return memory_.exhausted() && !evictor_.has_candidates(); }
  // True if the data exceed the limit without a write asking for more, as after it was lowered.
  bool has_excess() const { return memory_.exhausted() && evictor_.has_candidates(); }

  // Evicts keys, as a part of the item, to offset its growth since `used_before`. Aborts the item
  // if the data stay too large, which also rolls back these evictions.
  void make_room(Item& item, size_t used_before);
  // Evicts a part of the excess, which takes about a millisecond.
  void evict_excess(Item& item);

 private:
  // Returns the number of keys.
  size_t evict(Item& item, size_t target, size_t keys_max, std::span<const DatabaseKey> spared);

  const ReplicaOptions& options_;
  StateMachine& state_;
  const MemoryBudget& memory_;
  Evictor evictor_;
  resp::ReplyBuffer unread_ = resp::ReplyBuffer::unread();
};

}  // namespace raftkv::server
