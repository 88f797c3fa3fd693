// What a leader knows of the voters' wall clocks, and which time a quorum of them supports. One
// wrong clock decides nothing, not even the leader's own. Pure: all times are arguments, in
// microseconds; wall times count from 1970.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <span>

#include "raft/node.h"
#include "raft/types.h"

namespace raftkv::server {

class WallClocks {
 public:
  // Two clocks agree if they differ by at most this. It covers the delay of a message.
  static constexpr int64_t kToleranceUs = 1'000'000;
  // A member's reported wall clock time is ignored once the report is older than this.
  static constexpr uint64_t kReadingLifeUs = 5'000'000;

  // A quorum of the clocks shows `earliest_us` or later, and a quorum shows `latest_us` or earlier.
  // With all clocks of an odd number of voters, both are the median.
  struct Verdict {
    int64_t earliest_us = 0;
    int64_t latest_us = 0;
    // True if a quorum of the clocks agrees with this node's. `earliest_us` and `latest_us` are
    // then this node's own time, which is free of network delay.
    bool confirmed = false;
    bool complete = false;  // every voter's clock is known
  };

  void record(raft::NodeId node, int64_t wall_us, raft::MonotonicUs now_us);
  // `own_wall_us` is the clock of the node `self`. Nothing while fewer than a quorum are known.
  std::optional<Verdict> estimate(std::span<const raft::NodeId> voters, raft::NodeId self,
                                  int64_t own_wall_us, raft::MonotonicUs now_us) const;

 private:
  struct Reading {
    int64_t wall_us = 0;
    raft::MonotonicUs at_us = 0;
  };
  std::map<raft::NodeId, Reading> readings_;
};

}  // namespace raftkv::server
