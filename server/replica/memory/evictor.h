// Chooses the keys to evict when memory is short. As in Redis, it samples random keys of each
// database, evicts the best candidate (approximated LRU or LFU), and pools the runners-up.
//
// The eviction lists may protect so many keys that samples find too few candidates. The evictor
// then sweeps through all keys, for as long as its caller allows, and continues there at the next
// call.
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
#include "server/replica/memory/key_sweep.h"
#include "server/replica/state/database_key.h"
#include "server/replica/state/state_machine.h"

namespace raftkv::server {

class Evictor {
 public:
  // Two evictors with the same seed make the same choices. `state` must outlive the evictor.
  Evictor(const StateMachine& state, uint64_t seed) : state_(state), random_(seed) {}

  // False if it is known that the policy and the lists allow no key to be evicted.
  bool has_candidates() const;
  // Chooses the next key to evict, which is live at `now` and none of `spared` (sorted). Nothing if
  // none was found.
  std::optional<DatabaseKey> choose(data::TimeMs now, std::span<const DatabaseKey> spared = {});

  // The estimated nanoseconds that choose() has spent on protected keys.
  uint64_t search_ns() const { return search_ns_; }
  // Lets the following calls of choose() spend that much more time on protected keys, in total.
  void allow_search(uint64_t ns) { search_ns_max_ = search_ns_ + ns; }
  bool is_out_of_time() const { return search_ns_ >= search_ns_max_; }

  // The bytes of the evictable keys that the last complete sweep has found. Nothing if unknown.
  std::optional<size_t> supply() const;
  // True if a sweep is measuring the supply. Its caller must then report what the sweep may miss,
  // by one of the following functions.
  bool measures_supply() const { return found_bytes_.has_value(); }
  void forget_supply() { supply_ = found_bytes_ = std::nullopt; }
  void add_supply(size_t bytes);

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
    uint64_t skipped_until_round = 0;
  };

  bool settings_have_changed() const;
  bool is_evictable(uint32_t database, const data::Entry& entry) const;
  Score score_of(const data::Entry& entry, data::TimeMs now) const;
  bool is_spared(DatabaseKeyView key) const;
  void list_databases(data::TimeMs now);
  void sample_next_database(data::TimeMs now);
  void sample_promising_databases(data::TimeMs now);
  void sample_keys(uint32_t database, data::TimeMs now);
  void sweep(data::TimeMs now);
  bool examine(uint32_t database, const data::Entry& entry, data::TimeMs now);
  Score add_to_pool(uint32_t database, const data::Entry& entry, data::TimeMs now);
  std::optional<DatabaseKey> take_best(data::TimeMs now);

  const StateMachine& state_;
  SplitMix random_;
  EvictionPolicy pool_policy_;  // by which the pool was scored
  EvictionLists lists_;
  std::vector<Candidate> pool_;  // the best of all rounds; the highest score comes last
  uint64_t round_ = 0;
  std::vector<History> history_;  // by database number
  data::TimeMs history_since_ = 0;
  uint32_t last_database_ = 0;  // that a random policy has sampled
  KeySweep sweep_;
  std::optional<size_t> found_bytes_;  // in this pass; nothing if the pass does not count
  std::optional<size_t> supply_;
  uint64_t search_ns_ = 0;
  uint64_t search_ns_max_ = UINT64_MAX;

  // Valid during choose().
  size_t fresh_candidates_ = 0;
  std::vector<uint32_t> databases_;  // that have evictable keys
  std::span<const DatabaseKey> spared_;
  std::vector<const ChangeRule*> blocked_rules_;  // that report evictions
};

}  // namespace raftkv::server
