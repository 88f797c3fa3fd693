// Runs the archiver and the verifier under random faults. A failing seed replays exactly.
//
//   RAFTKV_SIM_START, RAFTKV_SIM_SEEDS   the first seed, and how many run (1, 300). A single seed
//                                        prints its trace.
#include "tests/sim/backup/storm.h"

#include <fmt/format.h>
#include <gtest/gtest.h>

#include <cstdlib>

namespace raftkv::sim::backup {
namespace {

uint64_t setting(const char* name, uint64_t otherwise) {
  const char* text = std::getenv(name);
  return text != nullptr ? std::stoull(text) : otherwise;
}

TEST(ArchiverSim, ClaimsAreTrueAndTheArchiveCatchesUp) {
  constexpr uint64_t kSeeds = 300;
  constexpr int kFailuresMax = 20;
  const uint64_t start = setting("RAFTKV_SIM_START", 1);
  const uint64_t seeds = setting("RAFTKV_SIM_SEEDS", kSeeds);
  std::map<std::string, uint64_t> counts;
  int failures = 0;
  for (uint64_t seed = start; seed < start + seeds && failures < kFailuresMax; ++seed) {
    const std::string failure = run_storm(seed, /*verbose=*/seeds == 1, counts);
    if (failure.empty()) continue;
    ++failures;
    ADD_FAILURE() << "RAFTKV_SIM_START=" << seed << " RAFTKV_SIM_SEEDS=1: " << failure;
  }
  for (const auto& [event, count] : counts) fmt::print("{} {}\n", count, event);
  if (seeds < kSeeds || failures != 0) return;
  for (const char* event :
       {"crashes", "failed verifications", "files set aside", "full disks", "gaps in the log",
        "good lists", "lists with problems", "refused second archivers", "removals by --keep"}) {
    EXPECT_GT(counts[event], 0U) << event;
  }
}

TEST(ArchiverSim, TheSameSeedGivesTheSameRun) {
  std::map<std::string, uint64_t> first;
  std::map<std::string, uint64_t> second;
  for (uint64_t seed = 1; seed <= 10; ++seed) run_storm(seed, false, first);
  for (uint64_t seed = 10; seed >= 1; --seed) run_storm(seed, false, second);
  EXPECT_EQ(first, second);
}

}  // namespace
}  // namespace raftkv::sim::backup
