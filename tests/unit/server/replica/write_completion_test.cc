// A completed disk write wakes the main thread only if a client may be waiting for it.
#include <gtest/gtest.h>

#include "tests/support/one_node.h"

namespace raftkv {
namespace {

TEST(WriteCompletion, NeedsNoTurnWhileTheLeaderWaitsForAFollower) {
  test::OneNode node({}, 3);
  test::Client client(node);
  ASSERT_TRUE(client.send("SET key value"));
  node.turn();
  EXPECT_FALSE(node.finish_write_in_background());
  node.deliver_answers();
  node.turn();
  EXPECT_EQ(client.take(), "+OK\r\n");
}

TEST(WriteCompletion, NeedsATurnIfItCommitsTheEntry) {
  test::OneNode node;
  test::Client client(node);
  ASSERT_TRUE(client.send("SET key value"));
  node.turn();
  EXPECT_TRUE(node.finish_write_in_background());
}

// WAITAOF waits for the leader's own sync, also after the followers have committed the entry.
TEST(WriteCompletion, NeedsATurnIfTheEntryIsCommittedAlready) {
  test::OneNode node({}, 3);
  test::Client client(node);
  ASSERT_TRUE(client.send("SET key value"));
  node.turn();
  node.deliver_answers();
  node.turn();
  ASSERT_EQ(client.take(), "+OK\r\n");
  EXPECT_TRUE(node.finish_write_in_background());
}

}  // namespace
}  // namespace raftkv
