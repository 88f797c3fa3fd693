// Decides when a working leader transfers leadership: to a voter that would be much faster, or to a
// fit voter with a higher `leader_priority`. Elections ignore priorities, so that none can delay an
// election or prevent it. Main thread only.
#pragma once

#include <cstdint>
#include <map>
#include <optional>

#include "server/health/fitness_rating.h"

namespace raftkv::server {

class PreferredLeader {
 public:
  // A voter with a higher priority must have been fit for this many election timeouts.
  static constexpr uint64_t kHealthyElectionTimeoutsMin = 25;
  // How long the measurements must show a slow leader. They lag by about 3 s themselves.
  static constexpr uint64_t kSlowUsMin = 8'000'000;
  // Exponential backoff: each transfer doubles both times, at most this often. An hour without a
  // transfer (kBackoffResetUs) resets them. So a problem that follows the leadership does not
  // interrupt the clients again and again.
  static constexpr unsigned kDoublingsMax = 6;
  static constexpr uint64_t kBackoffResetUs = 3'600'000'000;

  struct Options {
    uint64_t election_timeout_us = 0;
    bool replaces_slow_leader = true;
  };
  struct Successor {
    uint64_t id = 0;                   // 0: the leader stays
    std::optional<Resource> faster{};  // empty if it was chosen for its priority
  };

  // Call this twice a second, with the monotonic clock. Returns the node that should take over now.
  Successor successor(const ClusterStatus& cluster, const Options& options, uint64_t now_us);

 private:
  std::map<uint64_t, uint64_t> better_since_us_;  // of the voters that rank above this leader
  unsigned backoff_doublings_ = 0;
  uint64_t transferred_us_ = 0;
};

}  // namespace raftkv::server
