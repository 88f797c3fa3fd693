// Checks that the log's time continues from leader to leader at about the rate of the simulated
// time, however wrong the wall clocks are. A new leader may begin at another time only if too few
// nodes are left that knew the log's time.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "tests/sim/sim_node.h"
#include "tests/sim/world.h"

namespace raftkv::sim {

class LeaderClocks {
 public:
  LeaderClocks(const World& world, const std::vector<std::unique_ptr<SimNode>>& nodes)
      : world_(world), nodes_(nodes) {}

  // What is wrong, empty if nothing is.
  std::string after_turn(SimNode& node);

 private:
  bool most_still_know(const std::vector<raft::NodeId>& voters) const;
  uint64_t drift_us() const;

  const World& world_;
  const std::vector<std::unique_ptr<SimNode>>& nodes_;
  raft::Term newest_term_ = 0;  // in which a node has led
  // As the newest leader that knew the time was last seen.
  raft::Term term_ = 0;
  uint64_t world_us_ = 0;
  uint64_t log_us_ = 0;
  std::map<raft::NodeId, uint64_t> knew_;  // the nodes that knew the time then, with their life()
};

}  // namespace raftkv::sim
