// Chooses the keys to evict when memory is short. As in Redis, it draws some keys at random, evicts
// the one that is needed least, and remembers the next best.
//
// Only the leader chooses. Its choice goes into the log (RAFT.EVICT), so that all replicas delete
// the same keys. Until that entry is applied, the key counts as leaving and is not chosen again.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "server/replica/placed_key.h"
#include "server/replica/state/state_machine.h"
#include "server/replica/turn_share.h"

namespace raftkv::server {

class Evictor {
 public:
  // Two evictors with the same seed make the same choices. `state` must outlive the evictor.
  // `clock_ns` measures how long choosing takes. Null: that is estimated.
  Evictor(const StateMachine& state, uint64_t seed, uint64_t (*clock_ns)() = nullptr)
      : state_(state), random_(seed), clock_ns_(clock_ns) {}

  // Call this at the beginning of each turn. In one turn, choosing may take a limited time, however
  // many writes need room.
  void begin_turn() { share_.begin_turn(); }

  // Whether there is any key that the policy allows to evict. Not exact while the dataset is lent.
  bool has_candidates() const;

  struct Choice {
    uint32_t database = 0;
    std::string_view key;  // valid until applied()
    size_t bytes = 0;
  };
  // Chooses the next key to evict, which is leaving from now on, and is none of `spared` (sorted).
  // Nothing if none was found: perhaps all keys are leaving already, or the time of this turn is
  // used up.
  std::optional<Choice> choose(data::TimeMs now, std::span<const PlacedKeyView> spared = {});
  // The memory of all keys that are leaving.
  size_t leaving_bytes() const { return leaving_bytes_; }
  // The RAFT.EVICT of this key was applied. It has deleted the key, or kept it because of an
  // earlier write.
  void applied(const PlacedKeyView& key);
  // This node does not lead any more.
  void forget();

 private:
  // A key with a higher score is evicted earlier.
  using Score = int64_t;
  struct Candidate {
    PlacedKey key;
    Score score = 0;
  };

  bool may_go(const data::Entry& entry) const;
  Score score_of(const data::Entry& entry, data::TimeMs now) const;
  std::optional<uint32_t> draw_database();
  bool draw(data::TimeMs now);
  void consider(uint32_t database, const data::Entry& entry, data::TimeMs now);
  void consider_earliest(uint32_t database, data::TimeMs now);
  std::optional<Choice> find_choice(data::TimeMs now, std::span<const PlacedKeyView> spared);
  std::optional<Choice> take_best(data::TimeMs now, std::span<const PlacedKeyView> spared);
  uint64_t random();

  static constexpr uint64_t kTurnUs = 5'000;

  const StateMachine& state_;
  uint64_t random_;
  uint64_t (*const clock_ns_)();
  TurnShare share_{kTurnUs};
  EvictionPolicy pool_policy_;   // by which the pool was scored
  std::vector<Candidate> pool_;  // the best of all draws; the highest score comes last
  std::unordered_map<PlacedKey, size_t, PlacedKeyHash, PlacedKeyEqual> leaving_;
  size_t leaving_bytes_ = 0;
};

}  // namespace raftkv::server
