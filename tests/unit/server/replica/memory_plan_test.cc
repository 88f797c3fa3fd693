// The limits that follow from a node's memory (memory_plan.h), and from that of other members.
#include "server/replica/memory/memory_plan.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>

#include "server/replica/memory/memory_limits.h"
#include "tests/unit/server/replica/log_kit.h"

namespace raftkv::server {
namespace {

using testing::HasSubstr;

constexpr uint64_t mib(uint64_t count) {
  return count << 20;
}

// Calls check(memory) for sizes from 128 MiB to 256 GiB.
void for_each_node_size(auto check) {
  for (uint64_t memory = mib(128); memory < mib(256 << 10); memory += memory / 16) {
    SCOPED_TRACE(memory);
    check(memory);
  }
}

uint64_t released_headroom(uint64_t maxmemory) {
  if (maxmemory >= mib(1024)) return maxmemory;
  return std::max({std::max(maxmemory / 2 * 3, mib(512)) - mib(512), maxmemory / 4, mib(64)});
}

TEST(MemoryPlan, BuffersAreHalvedAtEachStepOfMemory) {
  EXPECT_EQ(plan_memory(mib(3072)).buffer_divisor, 1u);
  EXPECT_EQ(plan_memory(mib(3072) - 1).buffer_divisor, 2u);
  EXPECT_EQ(plan_memory(mib(1536) - 1).buffer_divisor, 4u);
  EXPECT_EQ(plan_memory(mib(768) - 1).buffer_divisor, 8u);
  EXPECT_EQ(plan_memory(mib(1)).buffer_divisor, 8u);
}

TEST(MemoryPlan, TheCeilingFitsTheMemoryAtEverySafeMaxmemory) {
  for_each_node_size([](uint64_t memory) {
    if (memory < mib(160)) return;  // the smallest headroom does not fit
    for (uint64_t limit = mib(1); limit <= plan_memory(memory).safe_maxmemory;
         limit += memory / 50) {
      const MemoryPlan plan = plan_memory(memory, limit);
      EXPECT_LE(limit + plan.headroom + plan.process_bytes, memory);
    }
  });
}

TEST(MemoryPlan, TheDefaultKeepsTheCeilingOfRelease13WhereThatFits) {
  for_each_node_size([](uint64_t memory) {
    const uint64_t limit = memory / 100 * 40;
    const MemoryPlan plan = plan_memory(memory, limit);
    EXPECT_GE(limit + plan.headroom,
              std::min(limit + released_headroom(limit), memory - plan.process_bytes));
    EXPECT_GE(plan.entry_bytes, mib(64) / plan.buffer_divisor);
  });
}

TEST(MemoryPlan, TheSafeMaxmemoryIsNeverBelowThatOfRelease13) {
  for_each_node_size([](uint64_t memory) {
    const MemoryPlan plan = plan_memory(memory);
    const uint64_t next = plan.safe_maxmemory + mib(1);
    EXPECT_GT(next + next / 8 + released_headroom(next) / 4, memory - plan.process_bytes);
    EXPECT_GT(plan.safe_maxmemory, memory / 5 * 2);
    EXPECT_TRUE(memory < mib(1024) || plan.safe_maxmemory >= memory / 100 * 70);
  });
}

TEST(MemoryPlan, AMaxmemoryThatIsTooHighGetsAWarningAndKeepsItsHeadroom) {
  const uint64_t safe = plan_memory(mib(1024)).safe_maxmemory;
  EXPECT_EQ(maxmemory_warning(mib(1024), safe), "");
  EXPECT_EQ(maxmemory_warning(mib(1024), 0), "");
  EXPECT_THAT(maxmemory_warning(mib(1024), mib(900)), HasSubstr("only 742.00M of data"));
  EXPECT_EQ(plan_memory(mib(1024), mib(2000)).headroom, plan_memory(mib(1024), safe).headroom);
}

TEST(MemoryPlan, TheMemberWithTheLeastMemoryLimitsTheHeadroomButNotMaxmemory) {
  MemoryLimits limits(mib(700), mib(8192));
  raft::Membership membership;
  membership.contexts = {{1, ""}, {2, ""}, {3, ""}};
  limits.follow(membership, 1);
  limits.learn_size(2, mib(8192));
  EXPECT_EQ(limits.common_plan().headroom, released_headroom(mib(700))) << "node 3 is unknown";
  limits.learn_size(3,
                    MemoryLimits::decode_size(*MemoryLimits(0, mib(1024)).size_message()).value());
  EXPECT_EQ(limits.common_plan().headroom, plan_memory(mib(1024), mib(700)).headroom);
  EXPECT_EQ(limits.common_plan().entry_bytes, plan_memory(mib(1024), mib(700)).entry_bytes);
  limits.learn_size(3, mib(256));
  EXPECT_EQ(limits.smallest(), mib(700));
  membership.contexts.erase(3);
  limits.follow(membership, 1);
  EXPECT_EQ(limits.common_plan().headroom, mib(700));
}

TEST(MemoryPlan, ARemovedLeaderCountsEachMemberWhoseMemoryIsUnknown) {
  MemoryLimits limits(mib(700), mib(8192));
  raft::Membership membership;
  membership.contexts = {{2, ""}, {3, ""}};
  limits.follow(membership, 1);
  limits.learn_size(2, mib(8192));
  EXPECT_EQ(limits.common_plan().headroom, released_headroom(mib(700)));
  limits.learn_size(3, mib(8192));
  EXPECT_EQ(limits.common_plan().headroom, mib(700));
}

ReplicaOptions small_node(uint32_t cluster_version) {
  ReplicaOptions options;
  options.usable_memory = mib(256);
  options.maxmemory = mib(100);
  options.derives_entry_limit = true;
  options.cluster_version_max = cluster_version;
  return options;
}

TEST(EntryLimit, RisesOnlyWithClusterVersion5) {
  const std::string write = "SET k " + std::string(mib(9), 'v');
  test::OneNode before(small_node(4));
  EXPECT_THAT(test::Client(before).call(write), HasSubstr("run 'raftkv-cli upgrade finish'"));
  EXPECT_EQ(before.replica().stats().size_refusals, 1u);
  test::OneNode after(small_node(5));
  EXPECT_EQ(test::Client(after).call(write), "+OK\r\n");
  EXPECT_THAT(test::Client(after).call("SET k " + std::string(mib(30), 'v')),
              HasSubstr("add memory to every node"));
}

TEST(EntryLimit, NoHigherLimitIsAdvisedThanEveryMemberAffords) {
  ReplicaOptions options = small_node(5);
  options.derives_entry_limit = false;
  test::OneNode node(options);
  MemoryBudget& memory = node.replica().memory();
  EXPECT_THAT(memory.advice_for_entry(mib(10)), HasSubstr(std::to_string(mib(16))));
  EXPECT_THAT(memory.advice_for_entry(mib(20)), HasSubstr("add memory"));
  raft::Membership membership;
  membership.contexts = {{1, ""}, {2, ""}};
  memory.limits().follow(membership, 1);
  EXPECT_THAT(memory.advice_for_entry(mib(10)), HasSubstr("upgrade every node"));
}

TEST(EntryLimit, TheCopiesOfALargeEntryCountUntilItHasCommitted) {
  test::OneNode node(small_node(5));
  test::Client client(node);
  for (int i = 0; i < 9; ++i) client.call("SETRANGE full:" + std::to_string(i) + " 9999999 x");
  const std::string value(mib(15), 'v');
  node.stop_disk();
  const size_t before = node.replica().memory().allowance();
  ASSERT_TRUE(client.send("SET a " + value));
  node.settle();
  EXPECT_LT(node.replica().memory().allowance() + mib(40), before);
  EXPECT_TRUE(node.replica().memory().drains_slowly()) << "others must wait for a slow commit";
  node.start_disk();
  node.settle();
  EXPECT_GT(node.replica().memory().allowance() + mib(20), before);
  EXPECT_EQ(client.take(), "+OK\r\n");
  client.call("DEL a");
  EXPECT_THAT(client.call("SET a " + std::string(mib(23), 'v')), HasSubstr("not enough memory"));
}

}  // namespace
}  // namespace raftkv::server
