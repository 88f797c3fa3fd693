// When a snapshot is due because of the log's bytes, above all the first one of a node.
#include "server/replica/core/snapshot_trigger.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <memory>
#include <string>
#include <vector>

#include "server/settings/stagger.h"

namespace raftkv::server {
namespace {

class TriggerFeed {
 public:
  explicit TriggerFeed(raft::Index snapshot = 0)
      : pace({.log_bytes = 100'000, .first_log_bytes = 30'000}, snapshot), last_(snapshot) {}

  void restore(raft::Index index) { pace.restored(last_ = index); }
  // Applies entries until a snapshot is due. Returns their bytes.
  uint64_t until_due(uint64_t snapshot_bytes = 0) {
    const uint64_t before = pace.bytes_applied();
    while (!pace.due(snapshot_bytes)) {
      raft::Entry entry;
      entry.index = ++last_;
      entry.payload = std::make_shared<const std::string>(1000 - raft::Entry::kEntryOverhead, 'x');
      pace.applied(entry);
    }
    return pace.bytes_applied() - before;
  }

  SnapshotTrigger pace;

 private:
  raft::Index last_;
};

TEST(SnapshotTrigger, TheFirstOfANewNodeComesEarlier) {
  TriggerFeed applier;
  EXPECT_EQ(applier.until_due(), 30'000u);
  applier.pace.begun();
  EXPECT_EQ(applier.until_due(), 100'000u);
  applier.pace.begun();
  EXPECT_EQ(applier.until_due(), 100'000u);
}

TEST(SnapshotTrigger, AFirstThatFailedIsStillTheFirst) {
  TriggerFeed applier;
  applier.until_due();
  applier.pace.begun();
  applier.pace.failed();
  EXPECT_TRUE(applier.pace.due());
  applier.pace.begun();
  applier.pace.failed();
  EXPECT_TRUE(applier.pace.due());
}

TEST(SnapshotTrigger, ALaterOneThatFailedIsNotTheFirst) {
  TriggerFeed applier;
  applier.until_due();
  applier.pace.begun();
  EXPECT_EQ(applier.until_due(), 100'000u);
  applier.pace.begun();
  applier.pace.failed();
  EXPECT_EQ(applier.until_due(), 0u);
  applier.pace.begun();
  EXPECT_EQ(applier.until_due(), 100'000u);
}

TEST(SnapshotTrigger, AfterOneFromElsewhereTheNextComesEarlier) {
  TriggerFeed applier;
  applier.until_due();
  applier.pace.begun();
  applier.restore(1000);
  EXPECT_EQ(applier.until_due(), 30'000u);
}

TEST(SnapshotTrigger, ARestartedNodeWaitsAFullPeriod) {
  TriggerFeed applier(500);
  EXPECT_EQ(applier.until_due(), 100'000u);
}

TEST(Stagger, ConsecutiveIdsLieApart) {
  constexpr uint64_t kWhole = 1'000'000;
  for (size_t nodes = 1; nodes <= 8; ++nodes) {
    for (raft::NodeId first = 1; first <= 100; ++first) {
      std::vector<uint64_t> parts;
      for (size_t i = 0; i < nodes; ++i) parts.push_back(per_node_offset(first + i, kWhole));
      std::ranges::sort(parts);
      EXPECT_LT(parts.back(), kWhole);
      parts.push_back(parts.front() + kWhole);
      for (size_t i = 0; i < nodes; ++i) {
        EXPECT_GE(parts[i + 1] - parts[i], kWhole / (2 * nodes)) << nodes << " from " << first;
      }
    }
  }
}

TEST(Stagger, WorksAtTheBoundaries) {
  EXPECT_EQ(per_node_offset(1, 0), 0u);
  EXPECT_LT(per_node_offset(~raft::NodeId{0}, ~uint64_t{0}), ~uint64_t{0});
}

TEST(SnapshotTrigger, TheLimitsGrowWithTheSnapshot) {
  TriggerFeed feed;
  EXPECT_EQ(feed.until_due(500'000), 150'000U) << "the first one keeps its share of the period";
  feed.pace.begun();
  EXPECT_EQ(feed.until_due(500'000), 500'000U);

  constexpr uint64_t kThreeGiB = uint64_t{3} << 30;
  SnapshotTrigger trigger({.apply_us = 1000}, 0);
  trigger.applied({.index = 1, .payload = {}}, 2999);
  EXPECT_FALSE(trigger.due(kThreeGiB));
  trigger.applied({.index = 2, .payload = {}}, 3000);
  EXPECT_TRUE(trigger.due(kThreeGiB));
}

TEST(SnapshotTrigger, WaitingForACoreDoesNotCountAsApplying) {
  static uint64_t cpu_us;
  cpu_us = 0;
  SnapshotTrigger trigger({.apply_us = 30'000'000}, 0, [] { return cpu_us; });
  uint64_t elapsed_us = 0;
  // Applies entries of 10 ms for this long. Returns the number of snapshots.
  const auto apply = [&](uint64_t seconds, uint64_t cpu_us_per_entry) {
    int snapshots = 0;
    for (uint64_t entry = 0; entry < 100 * seconds; ++entry) {
      cpu_us += cpu_us_per_entry;
      trigger.applied({.index = trigger.applied_index() + 1, .payload = {}}, elapsed_us += 10'000);
      if (!trigger.due()) continue;
      trigger.begun();
      ++snapshots;
    }
    return snapshots;
  };
  EXPECT_EQ(apply(150, 2'000), 1) << "with a fifth of a core";
  EXPECT_EQ(apply(150, 10'000), 5) << "with a whole core";
  EXPECT_EQ(apply(150, 50'000), 5) << "the thread's other work does not count either";
}

TEST(SnapshotTrigger, ShortEntriesThatTookLongMakeASnapshotDue) {
  SnapshotTrigger trigger({.apply_us = 1000}, 0);
  trigger.applied({.index = 1, .payload = {}}, 999);
  EXPECT_FALSE(trigger.due());
  trigger.applied({.index = 2, .payload = {}}, 1000);
  EXPECT_TRUE(trigger.due());
  trigger.begun();
  trigger.applied({.index = 3, .payload = {}}, 1999);
  EXPECT_FALSE(trigger.due());
  trigger.failed();
  EXPECT_TRUE(trigger.due());

  SnapshotTrigger on_request({.log_bytes = 0, .apply_us = 1000}, 0);
  on_request.applied({.index = 1, .payload = {}}, 5000);
  EXPECT_FALSE(on_request.due());
}

}  // namespace
}  // namespace raftkv::server
