// The evidence on which a Raft group stops serving (docs/internals/shard-recovery.md;
// tests/model/fencing.pml is the model). These are pure functions.
#pragma once

#include <cstdint>
#include <string>

#include "base/shard/topology.h"

namespace raftkv {

// How far a leader has committed its log.
struct LeaderPosition {
  uint64_t term = 0;        // 0: no position is known
  uint64_t term_start = 0;  // all entries of earlier terms have lower indexes
  uint64_t commit = 0;

  // False if this leader lacks an entry that was committed at `earlier`.
  bool includes(const LeaderPosition& earlier) const {
    if (earlier.term == term) return earlier.commit <= commit;
    return earlier.term < term && earlier.commit < term_start;
  }
};

// Describes a slot move that shard `sender` has committed in `theirs`, and that `own` must have
// taken part in but does not know. Empty if there is none. `theirs` may be of any age.
std::string evidence_of_revert(const ShardRecord& own, const Topology& theirs, uint32_t sender);

}  // namespace raftkv
