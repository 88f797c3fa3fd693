// Chooses the keys to evict when memory is short. As in Redis, it samples random keys, evicts the
// best candidate (approximated LRU or LFU), and pools the runners-up.
//
// Only the leader chooses. Its choice goes into the log (RAFT.EVICT), so that all replicas delete
// the same keys.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string_view>
#include <vector>

#include "base/split_mix.h"
#include "server/replica/state/database_key.h"
#include "server/replica/state/state_machine.h"

namespace raftkv::server {

class Evictor {
 public:
  // Two evictors with the same seed make the same choices. `state` must outlive the evictor.
  Evictor(const StateMachine& state, uint64_t seed) : state_(state), random_(seed) {}

  // True if there is any key that the policy allows to evict.
  bool has_candidates() const;
  // Chooses the next key to evict, which is live at `now` and none of `spared` (sorted). Nothing if
  // none was found.
  std::optional<DatabaseKey> choose(data::TimeMs now, std::span<const DatabaseKey> spared = {});

 private:
  // A key with a higher score is evicted earlier.
  using Score = int64_t;
  struct Candidate {
    DatabaseKey key;
    Score score = 0;
  };

  bool is_evictable(uint32_t database, const data::Entry& entry) const;
  Score score_of(const data::Entry& entry, data::TimeMs now) const;
  std::optional<uint32_t> pick_random_database();
  bool sample_keys(data::TimeMs now);
  void add_to_pool(uint32_t database, const data::Entry& entry, data::TimeMs now);
  void add_earliest_expiry_to_pool(uint32_t database, data::TimeMs now);
  std::optional<DatabaseKey> take_best(data::TimeMs now, std::span<const DatabaseKey> spared);

  const StateMachine& state_;
  SplitMix random_;
  EvictionPolicy pool_policy_;   // by which the pool was scored
  std::vector<Candidate> pool_;  // the best of all draws; the highest score comes last
  std::vector<const ChangeRule*> blocked_rules_;  // that report evictions; valid during choose()
};

}  // namespace raftkv::server
