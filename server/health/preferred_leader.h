// Decides when a leader transfers leadership to a voter with a higher `leader_priority`. Elections
// ignore priorities, so that none can delay an election or prevent it. Loop thread only.
#pragma once

#include <cstdint>
#include <map>

#include "server/health/findings.h"

namespace raftkv::server {

class PreferredLeader {
 public:
  // A voter gets the leadership only after it has been healthy for this many election timeouts.
  static constexpr uint64_t kHealthyElectionTimeoutsMin = 25;
  // Exponential backoff: each transfer doubles the time for which the next successor must be
  // healthy, at most this many times. An hour without a transfer (kBackoffResetUs) resets it. So a
  // voter that can't keep the leadership does not interrupt the clients again and again.
  static constexpr unsigned kDoublingsMax = 6;
  static constexpr uint64_t kBackoffResetUs = 3'600'000'000;

  // Call this twice a second, with the monotonic clock. Returns the node that should get the
  // leadership now, or 0.
  uint64_t successor(const ClusterStatus& cluster, uint64_t election_timeout_us, uint64_t now_us);

 private:
  std::map<uint64_t, uint64_t> healthy_since_us_;  // of the voters that rank above this leader
  unsigned backoff_doublings_ = 0;
  uint64_t transferred_us_ = 0;
};

}  // namespace raftkv::server
