// Chooses the keys to evict when memory is short. As in Redis, it samples random keys of each
// database, evicts the best candidate (approximated LRU or LFU), and pools the runners-up.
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
  // What earlier rounds of sampling have found in a database.
  struct History {
    Score best = 0;              // in its last sample
    uint64_t sampled_round = 0;  // 0: not sampled yet
    uint64_t favored_until_round = 0;
  };

  bool is_evictable(uint32_t database, const data::Entry& entry) const;
  Score score_of(const data::Entry& entry, data::TimeMs now) const;
  bool is_spared(DatabaseKeyView key) const;
  void list_databases(data::TimeMs now);
  void sample_next_database(data::TimeMs now);
  void sample_promising_databases(data::TimeMs now);
  void sample_keys(uint32_t database, data::TimeMs now);
  void add_to_pool(DatabaseKeyView key, Score score);
  std::optional<DatabaseKey> take_best(data::TimeMs now);

  const StateMachine& state_;
  SplitMix random_;
  EvictionPolicy pool_policy_;   // by which the pool was scored
  std::vector<Candidate> pool_;  // the best of all rounds; the highest score comes last
  uint64_t round_ = 0;
  std::vector<History> history_;  // by database number
  data::TimeMs history_since_ = 0;
  uint32_t last_database_ = 0;  // that a random policy has sampled

  // Valid during choose().
  std::vector<uint32_t> databases_;  // that have evictable keys
  std::span<const DatabaseKey> spared_;
  std::vector<const ChangeRule*> blocked_rules_;  // that report evictions
};

}  // namespace raftkv::server
