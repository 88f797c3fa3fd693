// The shards of a simulated cluster, as its operator, its movers and the checks see them.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <utility>
#include <vector>

#include "base/shard/topology.h"
#include "tests/sim/sim_cluster.h"

namespace raftkv::sim {

// Movers move whole blocks of so many slots, so the checks look at one slot of each.
inline constexpr uint16_t kBlockSlots = 1024;

// No shard is replaced here, so each has one grant. tests/unit/server/shard/identity_sim_test.cc
// simulates replacements.
inline ShardGrant grant_of(uint32_t shard) {
  return {.token = uint64_t{1000} + shard};
}

struct ShardedCluster {
  explicit ShardedCluster(uint64_t seed) : world(seed) {}

  uint32_t size() const { return static_cast<uint32_t>(clusters.size()); }
  SimCluster& at(uint32_t shard) const { return *clusters.at(shard - 1); }
  // The shard's leader, if its state has all that the shard has committed; else null.
  SimNode* current_leader(uint32_t shard) const {
    SimNode* leader = at(shard).leader();
    const bool current = leader != nullptr && leader->replica().executor().is_ready_leader() &&
                         leader->applied_index() >= at(shard).safety().committed();
    return current ? leader : nullptr;
  }

  World world;
  std::vector<std::unique_ptr<SimCluster>> clusters;
  SlotMap decided;       // the merge of all committed slot maps
  uint32_t joined = 0;   // the shards up to this one have answered JOIN
  uint32_t leaving = 0;  // the operator wants to remove this shard; 0: none
  // By shard and first slot of a block: the last epoch in which that shard has owned it.
  std::map<std::pair<uint32_t, uint16_t>, uint64_t> owned_epochs;
  SimCluster::Totals totals;
};

// The reply to RAFT.SHARD STATE.
inline ShardRecord record_in(const Reply& state) {
  size_t name = 0;
  while (state.items.at(name).text != "record") name += 2;
  return ShardRecord::decode(state.items.at(name + 1).text).value();
}

}  // namespace raftkv::sim
