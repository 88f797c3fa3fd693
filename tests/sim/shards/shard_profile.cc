// The properties of a simulated sharded cluster that follow from its seed.
#include <fmt/format.h>

#include "tests/sim/narrow_worlds.h"
#include "tests/sim/shards/shard_world.h"

namespace raftkv::sim {
namespace {

// That of a cluster with a load of strings. Few are large, because each node costs time.
Profile draw_faulty_cluster(Random& random) {
  const size_t nodes_max = random.chance(0.1) ? 5 : 3;
  for (;;) {
    const Profile profile =
        Profile::of_seed(random.below(1'000'000) * 500 + random.between(1, 400));
    if (profile.nodes <= nodes_max) return profile;
  }
}

// Few migrations would succeed if all shards had faults, or if their clocks differed by hours.
Profile draw_shard(Random& random, uint32_t number, bool wild_clocks) {
  Profile profile;
  profile.nodes = 1;
  if (random.chance(0.65)) profile = draw_faulty_cluster(random);
  profile.clients = 0;
  profile.tracking = profile.users = profile.caches = false;
  profile.upgrades = 0;
  profile.wall_error_us_max = random.chance(0.7) ? 50'000 : 400'000;
  if (!wild_clocks) {
    profile.clock_jumps = profile.node.wrong_at_start = 0;
    profile.clock_drift_ppm_max = Profile().clock_drift_ppm_max;
  }
  profile.node.host = fmt::format("shard-{}", number);
  profile.node.follower_reads = server::FollowerReads::kLinearizable;
  profile.node.options.maxmemory = 0;
  profile.node.options.shard = number;
  profile.node.options.abandoned_import_us = random.between(300'000, 1'500'000);
  return profile;
}

}  // namespace

ShardProfile ShardProfile::of_seed(uint64_t seed) {
  Random random(seed ^ 0x5a4d'5a4d'5a4d'5a4d);
  Faults faults(random);
  ShardProfile profile;
  constexpr uint32_t kCounts[] = {2, 2, 2, 3, 3, 3, 3, 4};
  const uint32_t count = kCounts[random.below(std::size(kCounts))];
  const bool wild_clocks = random.chance(0.15);
  for (uint32_t number = 1; number <= count; ++number)
    profile.shards.push_back(draw_shard(random, number, wild_clocks));
  profile.founders = random.chance(0.5) ? count : static_cast<uint32_t>(random.between(1, count));
  profile.removes = random.chance(0.3);
  for (uint64_t movers = random.chance(0.5) ? 1 : random.between(2, 3); movers > 0; --movers) {
    profile.movers.push_back({.dies = faults.sometimes(0.04),
                              .sleeps = faults.sometimes(0.04),
                              .skips_pause = random.chance(0.5) ? 0.1 : 0.8,
                              .overlooks_movers = random.chance(0.5) ? 0.3 : 1});
  }
  profile.keys = random.between(2, 5);
  profile.queue = random.chance(0.4);
  profile.users = random.chance(0.25);
  profile.libraries = random.chance(0.25);
  profile.loss = faults.sometimes(0.6);
  profile.late = faults.sometimes(0.3);
  profile.delay_us_max = random.between(100, random.chance(0.3) ? 200'000 : 10'000);
  profile.partitions = faults.sometimes(0.2);
  if (random.chance(0.3)) profile.set_maxmemory(random.between(60'000, 120'000));
  return profile;
}

ShardProfile ShardProfile::with_changes(uint64_t seed) {
  ShardProfile profile = of_seed(seed);
  profile.change_streams = true;
  profile.set_maxmemory(0);
  for (Profile& shard : profile.shards) shard.node.digest_stride = kDigestStrideWithChanges;
  if (profile.movers.size() > 2) profile.movers.back().knows_rules = false;
  return profile;
}

}  // namespace raftkv::sim
