// Simulates clusters with change streams. `raftkv-sim --changes` runs more seeds.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include "tests/sim/shards/shard_world.h"
#include "tests/sim/sim_totals.h"

namespace raftkv::sim {
namespace {

// With a sanitizer a seed takes many times as long.
#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
constexpr uint64_t kChangeSeedStride = 15;
#else
constexpr uint64_t kChangeSeedStride = 3;
#endif

// The seeds are spread over all families of worlds. Each runs with and without shards.
SimCluster::Totals run_change_seeds(uint64_t stride) {
  SimCluster::Totals sum;
  for (uint64_t seed = stride; seed <= 500; seed += stride) {
    SimCluster cluster(seed, Profile::with_changes(seed));
    EXPECT_EQ(cluster.run(), "") << "replay with: raftkv-sim --changes --verbose --seed " << seed;
    add(sum, cluster.totals());
    ShardWorld world(seed, ShardProfile::with_changes(seed));
    EXPECT_EQ(world.run(), "") << "replay with: raftkv-sim --shards --changes --verbose --seed "
                               << seed;
    add(sum, world.totals());
  }
  return sum;
}

TEST(ChangeSim, EachChangeHasItsEventAndTheSameSeedGivesTheSameRun) {
  const SimCluster::Totals sum = run_change_seeds(82);
  EXPECT_GT(sum.group_events, 0u);
  EXPECT_GT(sum.moved_rules, 0u);
  EXPECT_EQ(to_text(run_change_seeds(82)), to_text(sum));
}

TEST(ChangeSim, ManyClustersLoseNoEventSilently) {
  const SimCluster::Totals sum = run_change_seeds(kChangeSeedStride);
  fmt::print("{}", to_text(sum));
  // All this must really have happened, or the test proves nothing.
  for (const uint64_t count :
       {sum.end_events, sum.del_events, sum.expired_events, sum.evicted_events, sum.flush_events,
        sum.read_jumps, sum.announced_gaps, sum.full_streams, sum.refused_forgeries,
        sum.moved_rules, sum.outdated_handoffs}) {
    EXPECT_GT(count, 30 / kChangeSeedStride);
  }
}

}  // namespace
}  // namespace raftkv::sim
