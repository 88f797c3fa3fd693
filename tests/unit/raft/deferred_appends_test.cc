// Under a continuous load, a voter outside the write quorum gets several entries in one Append.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <map>
#include <memory>
#include <vector>

#include "tests/unit/raft/cluster.h"

namespace raftkv::raft::test {
namespace {

class DeferredAppends : public testing::Test {
 protected:
  static constexpr uint64_t kDeferUs = 2'000;
  using Counts = std::map<NodeId, size_t>;

  // Node 2 is the faster follower.
  DeferredAppends() {
    host.become_leader();
    acknowledge({2, 3});
    propose(0);
    acknowledge({2, 3});
  }
  void acknowledge(const std::vector<NodeId>& followers) {
    for (const NodeId id : followers)
      host.hears(id, 1, AppendReply{.accepted = true, .match = host->last_index()});
  }
  // Returns how many entries each follower has received since the last call.
  Counts take_entries() {
    Counts entries;
    for (const Message& message : host.take_sent()) {
      if (const auto* append = std::get_if<Append>(&message.body))
        entries[message.to] += append->entries.size();
    }
    return entries;
  }
  Counts propose(uint64_t defer_us = kDeferUs) {
    EXPECT_TRUE(host->propose(std::make_shared<const std::string>("write"), 0));
    if (defer_us != 0) host->defer_appends(host.now() + defer_us);
    host.pump();
    return take_entries();
  }

  Host host{options_for(1, {1, 2, 3}), kStart};
};

TEST_F(DeferredAppends, EveryEighthEntrySelectsTheWriteQuorumAgain) {
  for (int i = 0; i < 7; ++i) {
    EXPECT_EQ(propose(), (Counts{{2, 1}}));
    acknowledge({2});
    EXPECT_EQ(host->commit_index(), host->last_index());
  }
  EXPECT_EQ(propose(), (Counts{{2, 1}, {3, 8}}));
  acknowledge({3, 2});
  EXPECT_EQ(propose(), (Counts{{3, 1}}));
}

TEST_F(DeferredAppends, ASilentFollowerDelaysOnlyOneCommit) {
  propose();
  ASSERT_EQ(host->next_deadline(), host.now() + kDeferUs);
  host.advance(kDeferUs);
  EXPECT_EQ(take_entries(), (Counts{{3, 1}}));
  EXPECT_GT(host->next_deadline(), host.now());
  acknowledge({3});
  EXPECT_EQ(host->commit_index(), host->last_index());
  EXPECT_EQ(propose(), (Counts{{3, 1}}));
}

TEST_F(DeferredAppends, NothingIsDeferredWhileTheLeaderHasTheSlowestDisk) {
  host.set_autosync(false);
  propose(0);
  acknowledge({2, 3});
  EXPECT_EQ(propose(), (Counts{{2, 1}, {3, 1}}));
}

TEST_F(DeferredAppends, AnOrdinaryEntryEndsTheDeferral) {
  propose();
  EXPECT_EQ(propose(0), (Counts{{2, 1}, {3, 2}}));
}

TEST_F(DeferredAppends, AFollowerReadDoesNotWaitForThem) {
  propose();
  acknowledge({2});
  host.hears(3, 1, ReadRequest{.number = 1});
  EXPECT_EQ(take_entries(), (Counts{{3, 1}}));
}

TEST_F(DeferredAppends, AFollowerReadDoesNotWaitIfACommitArrivesWithIt) {
  propose();
  host->step({.from = 3, .to = 1, .term = 1, .body = ReadRequest{.number = 1}});
  acknowledge({2});
  EXPECT_EQ(take_entries(), (Counts{{3, 1}}));
}

TEST_F(DeferredAppends, APendingAppendReplacesTheHeartbeatWithTheCommitIndex) {
  host.read();
  const uint64_t round = host.take<Heartbeat>(2).back().round;
  host.hears(2, 1, HeartbeatReply{.round = round, .last_index = host->last_index()});
  propose(0);
  acknowledge({2, 3});
  propose();
  host.read();
  EXPECT_TRUE(host.take<Heartbeat>(3).empty());
}

}  // namespace
}  // namespace raftkv::raft::test
