// Eviction: the leader chooses the keys, and the log deletes them on all nodes.
//
// The deletions stand in the log before the write that needs the room, often in the same entry. So
// a write at the limit takes no longer than others, unless it needs more than a turn can make.
//
// A large write can cost many keys. So it waits until all earlier writes are applied. Then it is
// certain whether the write changes anything, and if not, no key goes for it.
#pragma once

#include <cstddef>
#include <span>
#include <string>
#include <string_view>

#include "server/replica/consensus.h"
#include "server/replica/dataset/dataset.h"
#include "server/replica/memory/evictor.h"
#include "server/replica/memory/memory_budget.h"
#include "server/replica/memory/planned_write.h"
#include "server/replica/write/write_batches.h"

namespace raftkv::server {

class Evictions {
 public:
  Evictions(Consensus& consensus, StateMachine& state, MemoryBudget& memory, const Dataset& dataset,
            WriteBatches& batches)
      : consensus_(consensus),
        state_(state),
        memory_(memory),
        dataset_(dataset),
        batches_(batches),
        evictor_(state, consensus.options().hash_seed | 1, consensus.options().precise_clock_ns) {}

  // Whether a command that finds no room may wait until keys are evicted.
  bool may_evict() const { return evictor_.has_candidates(); }
  // Like MemoryBudget::room_for(), but deletes keys if there is no room and the policy allows that.
  // kUnclear: the answer is known after these deletions, or after earlier writes. The dataset must
  // not be lent. `write` is null for a transaction. If a large write would change nothing,
  // `growth.bytes` becomes 0.
  MemoryBudget::Room make_room(Growth& growth, const PlannedWrite* write);
  // Memory may be short even if no write asks for more: the limit was lowered, or writes have taken
  // more than was expected.
  void evict_excess();

  void begin_turn() { evictor_.begin_turn(); }
  // These commands of the first batch in the log have deleted their keys.
  void applied(std::string_view commands);
  void stop_leading();

 private:
  void evict(size_t bytes, std::span<const PlacedKeyView> spared = {});
  void add_eviction(const Evictor::Choice& choice, std::string& commands);

  Consensus& consensus_;
  StateMachine& state_;
  MemoryBudget& memory_;
  const Dataset& dataset_;
  WriteBatches& batches_;
  Evictor evictor_;
};

}  // namespace raftkv::server
