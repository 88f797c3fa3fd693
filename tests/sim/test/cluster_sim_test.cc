// Simulates whole clusters with random faults. A failing seed replays exactly.
//
//   RAFTKV_SIM_START, RAFTKV_SIM_SEEDS   the first seed, and how many run (1, 500)
//   RAFTKV_SIM_DAY, RAFTKV_SIM_DAILY     the day that gives the daily seeds, counted from 1970, and
//                                        how many run (today, 500)
//
// With a sanitizer a seed takes many times as long: then only each fifth seed runs, of 500 and 100.
#include <fmt/format.h>
#include <gtest/gtest.h>

#include <chrono>
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <string>
#include <vector>

#include "tests/sim/sim_totals.h"

namespace raftkv::sim {
namespace {

#if defined(__SANITIZE_ADDRESS__) || defined(__SANITIZE_THREAD__)
constexpr uint64_t kStride = 5;
constexpr uint64_t kDailySeeds = 100;
#else
constexpr uint64_t kStride = 1;
constexpr uint64_t kDailySeeds = 500;
#endif
constexpr uint64_t kFixedSeeds = 500;

uint64_t from_environment(const char* name, uint64_t otherwise) {
  const char* text = std::getenv(name);
  return text == nullptr ? otherwise : std::strtoull(text, nullptr, 10);
}

uint64_t today() {
  const auto now = std::chrono::system_clock::now().time_since_epoch();
  return static_cast<uint64_t>(std::chrono::duration_cast<std::chrono::hours>(now).count() / 24);
}

uint64_t running_seed = 0;

// A failed check ends the process, so this tells in which seed.
void tell_seed(int /*signal*/) {
  fmt::print(stderr, "in seed {}; replay with: raftkv-sim --seed {} --verbose\n", running_seed,
             running_seed);
}

// Runs the seeds one after the other. Returns what went wrong in the first one that failed, empty
// if none did.
std::string run_seeds(uint64_t start, uint64_t seeds, SimCluster::Totals& sum) {
  std::signal(SIGABRT, tell_seed);
  for (uint64_t seed = start; seed < start + seeds; seed += kStride) {
    running_seed = seed;
    SimCluster cluster(seed, Profile::of_seed(seed));
    const std::string failure = cluster.run();
    if (!failure.empty()) {
      return fmt::format("seed {}: {}\nreplay with: raftkv-sim --seed {} --verbose", seed, failure,
                         seed);
    }
    add(sum, cluster.totals());
  }
  return "";
}

TEST(ClusterSim, ACalmClusterElectsOneLeaderAndAnswersEverything) {
  Profile calm;
  calm.duration_us = 3'000'000;
  SimCluster cluster(1, calm);
  EXPECT_EQ(cluster.run(), "");
  EXPECT_EQ(cluster.totals().leaders, 1u);
  EXPECT_EQ(cluster.totals().unknown, 0u);
  EXPECT_GT(cluster.totals().acknowledged, 500u);
}

TEST(ClusterSim, TheSameSeedGivesTheSameRun) {
  const auto run = [](uint64_t seed) {
    SimCluster cluster(seed, Profile::of_seed(seed));
    EXPECT_EQ(cluster.run(), "");
    return to_text(cluster.totals());
  };
  // The second pass runs in another order, so the heap looks different: addresses must not matter.
  constexpr uint64_t kSeeds = 20;
  constexpr uint64_t kApart = kFixedSeeds / kSeeds;  // so that each family of worlds has some
  std::vector<std::string> first;
  for (uint64_t i = 1; i <= kSeeds; ++i) first.push_back(run(i * kApart));
  for (uint64_t i = kSeeds; i > 0; --i) EXPECT_EQ(run(i * kApart), first[i - 1]) << i * kApart;
  EXPECT_NE(first[0], first[1]);
}

TEST(ClusterSim, NothingIsLostAndNothingIsStaleUnderFaults) {
  const uint64_t start = from_environment("RAFTKV_SIM_START", 1);
  const uint64_t seeds = from_environment("RAFTKV_SIM_SEEDS", kFixedSeeds);
  fmt::print("{} seeds from {} on\n", seeds, start);
  std::fflush(stdout);
  SimCluster::Totals sum;
  ASSERT_EQ(run_seeds(start, seeds, sum), "");
  fmt::print("{}", to_text(sum));
  // The faults must really have happened, or the test proves nothing.
  if (seeds / kStride < 500) return;
  EXPECT_GT(sum.unknown, 10u);
  EXPECT_GT(sum.leaders, 100u);
  EXPECT_GT(sum.evictions_under_lists, 100u);
  EXPECT_GT(sum.judged, 10'000u);
  EXPECT_LT(sum.undecided, sum.judged / 1000);
  EXPECT_GT(sum.once_retries, 100u);
  EXPECT_GT(sum.once_duplicates, 100u);
  EXPECT_GT(sum.snapshots, 1000u);
  EXPECT_GT(sum.installs, 500u);
  EXPECT_GT(sum.log_cuts, 1000u);
  EXPECT_GT(sum.changes, 50u);
  EXPECT_GT(sum.digest_checks, 1000u);
  EXPECT_GT(sum.large_reads, 50u);
  EXPECT_GT(sum.served_waiters, 500u);
  EXPECT_GT(sum.deliveries, 1000u);
  EXPECT_GT(sum.key_events, 1000u);
  EXPECT_GT(sum.invalidations, 1000u);
  EXPECT_GT(sum.stopped_commands, 1000u);
  EXPECT_GT(sum.stalled, 100u);
  EXPECT_GT(sum.upgrades, 5u);
  EXPECT_GT(sum.downgrades, 20u);
  EXPECT_GT(sum.down_reports, 100u);
  EXPECT_GT(sum.false_down_reports, 20u);
  for (const uint64_t faults : {sum.lost,       sum.duplicated,    sum.reordered,
                                sum.cut_off,    sum.crashes,       sum.crashes_at_write,
                                sum.partitions, sum.one_way,       sum.hunts,
                                sum.forsakings, sum.pauses,        sum.clock_jumps,
                                sum.full_disks, sum.disk_hangs,    sum.failed_syncs,
                                sum.transfers,  sum.late,          sum.coups,
                                sum.stuns,      sum.returns,       sum.moves,
                                sum.reused_ids, sum.refused_peers, sum.edited_flags}) {
    EXPECT_GT(faults, 20u);
  }
  for (const uint64_t rare : {sum.repairs, sum.flipped_bits, sum.lost_files, sum.flipped_files,
                              sum.wipes, sum.relocations}) {
    EXPECT_GT(rare, 2u);
  }
}

TEST(ClusterSim, AQuorumServesUnderPersistentFaults) {
  SimCluster::Totals sum;
  for (uint64_t seed = 1; seed <= kFixedSeeds; seed += 5 * kStride) {
    SimCluster cluster(seed, Profile::with_liveness(seed));
    ASSERT_EQ(cluster.run(), "") << "replay with: raftkv-sim --liveness --verbose --seed " << seed;
    add(sum, cluster.totals());
  }
  for (const uint64_t faults :
       {sum.slow_disks, sum.slow_links, sum.starved_nodes, sum.slow_successions})
    EXPECT_GT(faults, 5u);
}

TEST(ClusterSim, AScriptThatOutlastsAStallOfTheMainThreadHasNoEffect) {
  Profile profile;
  profile.nodes = 1;
  profile.clients = 12;
  profile.duration_us = 100'000'000;
  profile.node.absences = 0.1;
  profile.node.options.main_busy_us = 500'000;
  profile.node.options.script_slice_us = 1;
  SimCluster::Totals sum;
  for (uint64_t seed = 1; seed <= 10; ++seed) {
    SimCluster cluster(seed, profile);
    ASSERT_EQ(cluster.run(), "") << "seed " << seed;
    add(sum, cluster.totals());
  }
  EXPECT_GT(sum.timed_out, 0u);
}

// New seeds each day, far from the fixed ones and from those of other days.
TEST(ClusterSim, TodaysSeedsHoldAsWell) {
  const uint64_t day = from_environment("RAFTKV_SIM_DAY", today());
  const uint64_t seeds = from_environment("RAFTKV_SIM_DAILY", kDailySeeds);
  const uint64_t start = day * 1'000'000 + 1;
  fmt::print("{} seeds of day {}: raftkv-sim --seeds {} --start {}\n", seeds, day, seeds, start);
  std::fflush(stdout);
  SimCluster::Totals sum;
  ASSERT_EQ(run_seeds(start, seeds, sum), "");
  fmt::print("{}", to_text(sum));
}

}  // namespace
}  // namespace raftkv::sim
