// Creates a simulated cluster, adds the other shards one by one, and then removes some.
#pragma once

#include <cstdint>
#include <map>

#include "tests/sim/shards/sharded_cluster.h"

namespace raftkv::sim {

class Operator final : public Workload {
 public:
  // The first `founders` shards begin with equal shares of the slots.
  Operator(ShardedCluster& sharded, uint32_t founders, bool removes);

  Pipeline next(Random& random) override;
  uint32_t shard() const override;
  bool sleeps() const override;
  // A shard that is listed but has not joined would hold up all changes of the shared state.
  bool unfinished() const override { return sharded_.joined < sharded_.size(); }

 private:
  enum class Stage : uint8_t { kReadTopology, kOffer, kGrant, kReadVersion, kJoin, kRemove };

  ShardInfo describe_shard(uint32_t number) const;
  void joined();
  Step grant();
  Step read_state();
  Step remove();
  void rest(uint64_t us_max);

  ShardedCluster& sharded_;
  const uint32_t founders_;
  const bool removes_;
  Stage stage_ = Stage::kJoin;
  uint64_t wake_us_ = 0;
  Topology topology_{.cluster_id = "simulated"};
  std::map<uint32_t, ShardInfo> candidate_;  // as offered; an offer may arrive late
  uint64_t shared_version_ = 0;
};

}  // namespace raftkv::sim
