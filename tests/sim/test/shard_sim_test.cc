// Simulates clusters whose slots move under faults. `raftkv-sim --shards` runs more seeds.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <string>

#include "tests/sim/shards/shard_world.h"
#include "tests/sim/sim_totals.h"

namespace raftkv::sim {
namespace {

// With a sanitizer a seed takes many times as long.
#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
constexpr uint64_t kShardSeedStride = 5;
#else
constexpr uint64_t kShardSeedStride = 1;
#endif

SimCluster::Totals run_shard_seeds(uint64_t first, uint64_t last) {
  SimCluster::Totals sum;
  for (uint64_t seed = first; seed <= last; seed += kShardSeedStride) {
    ShardWorld world(seed, ShardProfile::of_seed(seed));
    EXPECT_EQ(world.run(), "") << "replay with: raftkv-sim --shards --verbose --seed " << seed;
    add(sum, world.totals());
  }
  return sum;
}

TEST(ShardSim, SlotsMoveSafelyAndTheSameSeedGivesTheSameRun) {
  const SimCluster::Totals sum = run_shard_seeds(1, 20);
  EXPECT_GT(sum.compared_handoffs, 0u);
  EXPECT_EQ(to_text(run_shard_seeds(1, 20)), to_text(sum));
}

TEST(ShardSim, ManyClustersLoseNothingUnderFaults) {
  const SimCluster::Totals sum = run_shard_seeds(21, 320);
  fmt::print("{}", to_text(sum));
  // All this must really have happened, or the test proves nothing.
  for (const uint64_t count :
       {sum.compared_handoffs, sum.refused_handoffs, sum.dead_movers, sum.finished_moves,
        sum.repeated_attempts, sum.added_shards, sum.removed_shards, sum.wrong_shards,
        sum.served_waiters, sum.crashes, sum.partitions, sum.installs, sum.unknown}) {
    EXPECT_GT(count, 20 / kShardSeedStride);
  }
}

}  // namespace
}  // namespace raftkv::sim
