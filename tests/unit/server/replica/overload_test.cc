// What keeps a node alive under one client's load: the time ceiling, and the back-pressure of the
// defragmenter and of the followers' replay.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "server/replica/format/side_message.h"
#include "tests/support/cpu_time.h"
#include "tests/support/one_node.h"

namespace raftkv {
namespace {

using testing::HasSubstr;
using testing::StartsWith;

class Overload : public testing::Test {
 protected:
  static constexpr size_t kMiB = size_t{1} << 20;

  server::Execution send(const std::vector<std::string_view>& words) {
    return client_.session().execute(words);
  }
  void fill(int keys, int bytes) {
    for (int i = 0; i < keys; ++i) {
      client_.send("SETRANGE k" + std::to_string(i) + " " + std::to_string(bytes) + " x");
      if (i % 100 == 0) node_.settle();
    }
    node_.settle();
    client_.take();
  }
  void report(raft::NodeId from, bool behind) {
    const std::string bytes{static_cast<char>(server::SideMessageType::kReplayLag), behind};
    replica_.step({.from = from,
                   .to = 1,
                   .term = replica_.consensus().term(),
                   .body = raft::SideMessage{bytes}});
    node_.settle();
  }

  test::OneNode node_{{}, 3};
  server::Replica& replica_ = node_.replica();
  test::Client client_{node_};
};

TEST_F(Overload, AScriptIsStoppedAndUndoneAtTheTimeLimit) {
  const raft::Term term = replica_.consensus().term();
  send({"EVAL", "redis.call('SET', 'k', 'v') while true do end", "0"});
  int passed_ms = 0;
  for (; replica_.executor().scripts().paused() && passed_ms < 40'000; passed_ms += 100) {
    node_.pass_ms(100);
    node_.turn();
    node_.deliver_answers();
  }
  node_.settle();
  EXPECT_EQ(passed_ms, 30'000);
  EXPECT_THAT(client_.take(),
              HasSubstr("blocked other clients for longer than --main_thread_busy_ms=30000"));
  EXPECT_EQ(test::Client(node_).call("GET k"), "$-1\r\n");
  EXPECT_EQ(replica_.consensus().term(), term);
}

TEST_F(Overload, AnEntryDoesNotGatherLongCommands) {
  test::OneNode alone;
  test::Client client(alone);
  const raft::Index before = alone.replica().consensus().last_index();
  for (int i = 0; i < 3; ++i, alone.pass_ms(260)) client.send("INCR n");
  alone.turn();
  EXPECT_EQ(alone.replica().consensus().last_index(), before + 3);
}

TEST_F(Overload, ScriptsThatOnlyReadRunOnAFullDisk) {
  node_.fill_disk(true);
  EXPECT_EQ(client_.call("EVAL_RO return(7) 0"), ":7\r\n");
  EXPECT_THAT(client_.call("EVAL return(7) 0"), StartsWith("-MISCONF "));
}

TEST_F(Overload, AScriptThatOnlyReadsIsCachedButDoesNotWaitForThat) {
  node_.stop_followers_disks();
  EXPECT_EQ(client_.call("EVAL_RO return(7) 0"), ":7\r\n");
  EXPECT_EQ(replica_.batches().in_flight(), 1U);
}

TEST_F(Overload, SubscribersWhosePatternsTakeTooLongAreDisconnected) {
  test::Client subscriber(node_);
  for (int i = 0; i < 3000; ++i) {
    replica_.pub_sub().subscriptions().add(subscriber.session(), server::ChannelKind::kPattern,
                                           "*x" + std::to_string(i) + "*");
  }
  send({"PUBLISH", "short", "message"});
  EXPECT_FALSE(subscriber.session().state().close_after_reply);
  send({"PUBLISH", std::string(kMiB, 'c'), "message"});
  EXPECT_TRUE(subscriber.session().state().close_after_reply);
}

TEST_F(Overload, AScriptThatOnlyReadsIsNotCachedDuringAPause) {
  replica_.pause().hold_writes(replica_.monotonic_us() + 1'000'000);
  EXPECT_EQ(client_.call("EVAL_RO return(7) 0"), ":7\r\n");
  EXPECT_EQ(replica_.state().scripts().bytes(), server::ScriptTable().bytes());
}

TEST_F(Overload, ScriptsTakeOnlyAPartOfTheMemory) {
  replica_.memory().limits().set_own(400 * kMiB);
  std::string reply;
  for (int i = 0; i < 60; ++i) {
    reply = client_.call("SCRIPT LOAD --" + std::to_string(i) + std::string(1'000'000, 'x'));
  }
  EXPECT_THAT(reply, StartsWith("-OOM "));
  EXPECT_LE(replica_.memory().table_bytes(), 50 * kMiB);
  EXPECT_EQ(client_.call("EVAL return(7) 0"), ":7\r\n");
}

// Each of these took minutes when its cost was the product of the two numbers.
TEST_F(Overload, ManySwapsWakeAReaderOfManyStreamsOnce) {
  constexpr int kKeys = 30'000;
  std::string keys;
  std::string ids;
  for (int i = 0; i < kKeys; ++i) keys += " s" + std::to_string(i), ids += " 5-5";
  test::Client reader(node_);
  test::Client watcher(node_);
  EXPECT_FALSE(reader.send("XREAD BLOCK 0 STREAMS" + keys + ids));
  watcher.call("WATCH" + keys);
  client_.call("MULTI");
  for (int i = 0; i < kKeys; ++i) client_.send("SWAPDB 0 1");
  EXPECT_LT(test::cpu_ms([&] { client_.call("EXEC"); }), 30'000);
  client_.call("XADD s7 6-6 f v");
  EXPECT_THAT(reader.take(), HasSubstr("6-6"));
}

TEST_F(Overload, InvalidationsOfOneCommandDoNotPileUp) {
  server::Tracking& tracking = replica_.observers().tracking();
  client_.session().state().protocol = resp::Protocol::kResp3;
  tracking.start(1, client_.session(), {.broadcast = true}, nullptr, {});
  for (int i = 0; i < 5000; ++i) tracking.changed(std::to_string(i) + std::string(1000, 'k'), 0);
  EXPECT_THAT(client_.take(), HasSubstr("invalidate"));
  tracking.stop(1);
}

TEST_F(Overload, WritesWaitWhileAQuorumIsBehindInItsReplay) {
  report(2, true);
  EXPECT_TRUE(replica_.executor().may_write());
  report(3, true);
  EXPECT_FALSE(replica_.executor().may_write());
  EXPECT_EQ(client_.call("GET k"), "$-1\r\n");
  report(2, false);
  EXPECT_TRUE(replica_.executor().may_write());
}

TEST_F(Overload, AReportThatIsNotRepeatedStopsHoldingWrites) {
  report(2, true);
  report(3, true);
  for (int i = 0; i < 41; ++i, node_.settle()) node_.pass_ms(100);
  EXPECT_TRUE(replica_.executor().may_write());
}

TEST_F(Overload, DeletesThatLeaveManyHolesPayForTheDefragmentation) {
  replica_.memory().limits().set_own(200 * kMiB);
  fill(20'000, 100);
  client_.call("SETRANGE large 2000000 x");
  node_.fragmented_bytes = 30 * kMiB;
  client_.send("DEL large");
  while (!replica_.batches().empty()) {
    node_.finish_writes();
    node_.deliver_answers();
    node_.turn();
  }
  EXPECT_TRUE(replica_.defragmenter().running());
  EXPECT_FALSE(replica_.executor().may_write());
  node_.settle();
  EXPECT_TRUE(replica_.executor().may_write());
}

TEST_F(Overload, TheOldDataAreFreedBeforeAnInstalledSnapshotIsLoaded) {
  const size_t empty = data::heap_bytes();
  fill(5000, 2000);
  node_.depose();
  node_.settle();
  client_.call("READONLY");
  ASSERT_TRUE(replica_.install({.index = replica_.consensus().last_index() + 10,
                                .term = replica_.consensus().term(),
                                .time_us = node_.now_ms() * 1000,
                                .membership = replica_.consensus().membership().membership}));
  EXPECT_THAT(client_.call("GET k1"), StartsWith("-LOADING "));
  ASSERT_TRUE(node_.heap_bytes_at_load);
  EXPECT_LT(*node_.heap_bytes_at_load, empty + kMiB);
}

TEST(Defragmenter, BeginsNoPassWhileDueKeysWaitForTheirDeletion) {
  test::OneNode node;
  test::Client client(node);
  for (int i = 0; i < 20'000; ++i) {
    client.send("SET k" + std::to_string(i) + " v PX 1000");
    if (i % 100 == 99) node.settle();
  }
  node.pass_ms(1000);
  for (int i = 0; i < 3; ++i) {
    node.turn();
    node.finish_writes();
  }
  node.fragmented_bytes = 30 << 20;
  node.pass_ms(500);
  node.turn();
  ASSERT_GT(node.replica().state().databases().size(), 10'000u);
  EXPECT_FALSE(node.replica().defragmenter().running());
}

}  // namespace
}  // namespace raftkv
