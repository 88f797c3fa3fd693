// While the data fits, no temporary state of a node evicts a key or rejects a write.
#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "base/heap_reserve.h"
#include "tests/unit/server/replica/log_kit.h"

namespace raftkv {
namespace {

// The ceiling is at 104 MiB, and holes count against it from 24 MiB on.
class TransientMemory : public testing::TestWithParam<const char*> {
 protected:
  static constexpr size_t kMiB = size_t{1} << 20;
  static constexpr size_t kMaxmemory = 40 * kMiB;

  TransientMemory() {
    node_.alone_in_process = true;
    replica_.memory().limits().set_own(kMaxmemory);
    client_.call(fmt::format("CONFIG SET maxmemory-policy {}", GetParam()));
    heap_reserve::take_shortage();
  }

  // Repeats `command` with a number and a value, until the data takes `percent` of the limit.
  void fill(std::string_view command, size_t percent = 90) {
    const std::string value(1000, 'v');
    while (replica_.memory().used() < kMaxmemory / 100 * percent) {
      ASSERT_TRUE(client_.send(fmt::format(fmt::runtime(command), ++written_, value)));
      if (written_ % 100 == 0) node_.settle();
    }
    node_.settle();
    ASSERT_THAT(client_.take(), testing::Not(testing::HasSubstr("OOM")));
  }
  // Unlike Client::call(), this leaves background work unfinished.
  std::string call(const std::string& command) {
    while (!client_.send(command)) step();
    while (!replica_.batches().empty()) step();
    return client_.take();
  }
  void step() {
    node_.finish_writes();
    node_.deliver_answers();
    node_.turn();
  }
  void leave_holes(size_t bytes) {
    node_.fragmented_bytes = bytes;
    for (int i = 0; i < 6; ++i, step()) node_.pass_ms(100);
  }
  size_t keys() { return replica_.state().databases().size(); }

  // The holes between the pieces of garbage disappear only when nearly all of it is freed.
  void expect_harmless_garbage(const std::string& deletion) {
    const size_t rest = data::heap_bytes() - replica_.memory().used() + 2 * kMiB;
    call(deletion);
    node_.fragmented_bytes = 130 * kMiB;
    for (; replica_.memory().allowance() > kMiB; step()) node_.pass_ms(100);
    ASSERT_GT(data::heap_bytes(), rest);
    EXPECT_EQ(replica_.memory().limits().smallest(), kMaxmemory);
    for (; !client_.send("SETRANGE large 999999 x"); step()) {
      if (data::heap_bytes() < rest) node_.fragmented_bytes = 0;
    }
    node_.fragmented_bytes = 0;
    node_.settle();
    EXPECT_EQ(client_.take(), ":1000000\r\n");
    EXPECT_FALSE(heap_reserve::take_shortage());
    written_ = 0;
    fill("SET new{} {}");
    EXPECT_EQ(keys(), written_ + 1);
  }

  test::OneNode node_{{}, 3};
  server::Replica& replica_ = node_.replica();
  test::Client client_{node_};
  size_t written_ = 0;
};

INSTANTIATE_TEST_SUITE_P(Policies, TransientMemory, testing::Values("allkeys-lru", "noeviction"));

TEST_P(TransientMemory, AFollowerThatInstallsASnapshotAnnouncesItsWholeLimit) {
  fill("SET k{} {}");
  node_.depose();
  node_.settle();
  node_.notes.clear();
  ASSERT_TRUE(replica_.install({.index = replica_.consensus().last_index() + 10,
                                .term = replica_.consensus().term(),
                                .time_us = node_.now_ms() * 1000,
                                .membership = replica_.consensus().membership().membership}));
  leave_holes(65 * kMiB);
  node_.pass_ms(10'000);
  node_.settle();
  std::vector<uint64_t> announced;
  for (const raft::Message& note : node_.notes) {
    const auto limit = server::MemoryLimits::decode(std::get<raft::SideMessage>(note.body).bytes);
    if (limit) announced.push_back(*limit);
  }
  ASSERT_FALSE(announced.empty());
  EXPECT_THAT(announced, testing::Each(kMaxmemory));
  EXPECT_FALSE(heap_reserve::take_shortage());
}

TEST_P(TransientMemory, ARefillSucceedsAfterFlushall) {
  fill("SET k{} {}");
  expect_harmless_garbage("FLUSHALL");
}

TEST_P(TransientMemory, ARefillSucceedsAfterFlushdb) {
  fill("SET k{} {}");
  expect_harmless_garbage("FLUSHDB");
}

TEST_P(TransientMemory, ARefillSucceedsAfterUnlink) {
  // A single hash of this size would be freed in one turn.
  std::string deletion = "UNLINK";
  for (size_t percent = 1; percent <= 90; ++percent) {
    fill(fmt::format("HSET h{} f{{}} {{:.200}}", percent), percent);
    deletion += fmt::format(" h{}", percent);
  }
  expect_harmless_garbage(deletion);
}

TEST_P(TransientMemory, ARefillSucceedsWhileASnapshotHoldsTheFlushedKeys) {
  fill("SET k{} {}");
  node_.us_per_clock_reading = 100;  // so that the scan takes many turns
  ASSERT_TRUE(replica_.dataset().request_snapshot());
  step();
  call("FLUSHALL");
  leave_holes(95 * kMiB);
  ASSERT_GT(replica_.state().databases().memory_used(), 35 * kMiB);
  EXPECT_EQ(call("SETRANGE large 999999 x"), ":1000000\r\n");
}

TEST_P(TransientMemory, WritesDoNotWaitForGarbageFarBelowTheCeiling) {
  fill("SET k{} {}");
  call("FLUSHALL");
  EXPECT_EQ(call("SET k v"), "+OK\r\n");
  EXPECT_GT(replica_.state().databases().memory_used(), kMaxmemory / 2);
}

TEST_P(TransientMemory, LastingHolesEvictClientsAndStopLargeCommandsButEvictNoKeys) {
  fill("SET k{} {}");
  leave_holes(130 * kMiB);
  node_.settle();
  for (int i = 0; i < 3; ++i, node_.settle()) leave_holes(130 * kMiB);
  EXPECT_TRUE(heap_reserve::take_shortage());
  EXPECT_THAT(client_.call("SETRANGE large 999999 x"), testing::StartsWith("-OOM"));
  EXPECT_EQ(client_.call("SET small v"), "+OK\r\n");
  EXPECT_EQ(keys(), written_ + 1);
}

TEST_P(TransientMemory, UncommittedAndRetainedValuesEvictNoKeys) {
  client_.call("SETRANGE large 7999999 x");
  fill("SET k{} {}");
  test::Client reader(node_);
  reader.send("GET large");
  for (const char* command : {"DEL large", "SETRANGE large 7999999 y", "SET small v"})
    ASSERT_TRUE(client_.send(command));
  node_.settle();
  EXPECT_EQ(client_.take(), ":1\r\n:8000000\r\n+OK\r\n");
  EXPECT_GT(replica_.memory().retained(), 7 * kMiB);
  EXPECT_EQ(client_.call("SET other v"), "+OK\r\n");
  EXPECT_EQ(keys(), written_ + 3);
}

TEST_P(TransientMemory, ExpiredKeysMakeRoomForAWrite) {
  fill("SET k{} {}", 30);
  const size_t live = keys();
  fill("SET k{} {} PX 100");
  node_.pass_ms(101);
  EXPECT_EQ(call("SETRANGE large 19999999 x"), ":20000000\r\n");
  EXPECT_EQ(call("SET small v"), "+OK\r\n");
  EXPECT_EQ(keys() - replica_.state().databases().size_with_expiry(), live + 2);
  node_.settle();
  EXPECT_TRUE(test::Follower().agrees_with(node_));
}

TEST_P(TransientMemory, ExpiredKeysMakeRoomForALowerLimit) {
  fill("SET k{} {}", 30);
  const size_t live = keys();
  fill("SET k{} {} PX 100");
  node_.pass_ms(101);
  replica_.memory().limits().set_own(kMaxmemory / 2);
  node_.settle();
  EXPECT_EQ(keys() - replica_.state().databases().size_with_expiry(), live);
}

}  // namespace
}  // namespace raftkv
