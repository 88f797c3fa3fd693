// Stream commands: where they follow Redis 8 and Valkey 9 rather than Redis 7.0, and short calls
// that could keep all replicas busy for very long, or use up their memory.
#include <gtest/gtest.h>

#include "tests/unit/server/command/data_world.h"

namespace raftkv::test {
namespace {

// The stream s has the entries 1-0, 2-0 and 3-0, and the consumer c of its group g has read the
// first.
class StreamGroup : public testing::Test {
 protected:
  StreamGroup() {
    for (const char* id : {"1", "2", "3"}) world.call({"XADD", "s", id, "a", "1"});
    world.run("XGROUP CREATE s g 0");
    read_one();
  }

  void read_one() { world.run("XREADGROUP GROUP g c COUNT 1 STREAMS s >"); }
  std::string progress() {
    const std::string info = world.run("XINFO GROUPS s");
    return info.substr(info.find("'entries-read'"));
  }

  DataWorld world;
};

TEST_F(StreamGroup, HasNoLagAfterItReadPastTrimmedEntries) {
  world.run("XTRIM s MAXLEN 1");
  EXPECT_EQ(progress(), "'entries-read', 1, 'lag', 1]]");
  read_one();
  EXPECT_EQ(progress(), "'entries-read', 3, 'lag', 0]]");
}

TEST_F(StreamGroup, HasNoLagAfterItReadPastADeletedEntry) {
  world.run("XDEL s 2-0");
  EXPECT_EQ(progress(), "'entries-read', 1, 'lag', nil]]");
  read_one();
  EXPECT_EQ(progress(), "'entries-read', 3, 'lag', 0]]");
}

TEST_F(StreamGroup, HasNotReadMoreEntriesThanWereAdded) {
  world.run("XGROUP SETID s g 3-0 ENTRIESREAD 7");
  EXPECT_EQ(progress(), "'entries-read', 3, 'lag', 0]]");
  world.run("XGROUP DESTROY s g");
  world.run("XGROUP CREATE s g 3-0 ENTRIESREAD 7");
  EXPECT_EQ(progress(), "'entries-read', 3, 'lag', 0]]");
}

TEST(ApproximateTrim, KeepsLessThanANodeOfRedisBeyondTheLimit) {
  const auto longest = [](size_t bytes) {
    DataWorld world;
    int length = 0;
    for (int i = 0; i < 250; ++i) {
      world.call({"XADD", "s", "MAXLEN", "~", "10", "*", "f", std::string(bytes, 'v')});
      length = std::max(length, std::stoi(world.run("XLEN s")));
    }
    return length;
  };
  EXPECT_EQ(longest(10), 109);
  EXPECT_EQ(longest(1000), 14);
  EXPECT_EQ(longest(5000), 10);
}

TEST(ApproximateTrim, RemovesLargeEntriesByIdUpToItsLimit) {
  DataWorld world;
  for (const char* id : {"1", "2", "3", "4"})
    world.call({"XADD", "s", id, "f", std::string(5000, 'v')});
  EXPECT_EQ(world.run("XTRIM s MINID ~ 4 LIMIT 2"), "2");
  EXPECT_EQ(world.run("XTRIM s MINID ~ 4"), "1");
}

TEST_F(StreamGroup, HasNoLagInAnEmptyStream) {
  world.run("XTRIM s MAXLEN 0");
  EXPECT_EQ(progress(), "'entries-read', 1, 'lag', 0]]");
}

TEST_F(StreamGroup, ATryWithoutEntriesCreatesItsConsumerAndCountsAsSeenButNotAsActive) {
  world.run("XREADGROUP GROUP g c STREAMS s >");
  for (const char* command :
       {"XREADGROUP GROUP g d STREAMS s >", "XCLAIM s g d 0 9-0", "XAUTOCLAIM s g d 999999 0"}) {
    for (const char* state : {"absent", "present"}) {
      world.now += 1000;
      world.run(command);
      EXPECT_TRUE(world.run("XINFO CONSUMERS s g")
                      .ends_with("['name', 'd', 'pending', 0, 'idle', 0, 'inactive', -1]]"))
          << command << ", " << state;
    }
    EXPECT_TRUE(world.run("XINFO STREAM s FULL").contains("'active-time', -1"));
    world.run("XGROUP DELCONSUMER s g d");
  }
}

TEST_F(StreamGroup, AConsumerIsActiveWhenAnEntryBecomesPendingForIt) {
  const auto times_after = [&](const char* command) {
    world.now += 1000;
    world.run(command);
    const std::string info = world.run("XINFO CONSUMERS s g");
    return info.substr(info.find("'idle'"));
  };
  EXPECT_EQ(times_after("PING"), "'idle', 1000, 'inactive', 1000]]");
  EXPECT_EQ(times_after("XREADGROUP GROUP g c STREAMS s 0"), "'idle', 0, 'inactive', 2000]]");
  EXPECT_EQ(times_after("XREADGROUP GROUP g c COUNT 1 NOACK STREAMS s >"),
            "'idle', 0, 'inactive', 3000]]");
  EXPECT_TRUE(world.run("XINFO STREAM s FULL")
                  .contains("'seen-time', 1700000003000, 'active-time', 1700000000000"));
  for (const char* command :
       {"XREADGROUP GROUP g c STREAMS s >", "XCLAIM s g c 0 1-0 JUSTID", "XAUTOCLAIM s g c 0 0"}) {
    EXPECT_EQ(times_after(command), "'idle', 0, 'inactive', 0]]") << command;
  }
}

TEST_F(StreamGroup, AReadThatFailsCreatesNoConsumer) {
  EXPECT_TRUE(world.run("XREADGROUP GROUP g d STREAMS s absent > >").starts_with("-NOGROUP"));
  EXPECT_EQ(world.run("XREADGROUP GROUP g d STREAMS s absent >"),
            "-ERR Unbalanced 'xreadgroup' list of streams: for each stream key an ID or '>' must "
            "be specified.");
  EXPECT_FALSE(world.run("XINFO CONSUMERS s g").contains("'d'"));
}

TEST_F(StreamGroup, TheIdOfADeletedEntryCanNotBeUsedAgain) {
  world.run("XDEL s 3-0");
  EXPECT_EQ(world.run("XSETID s 2-0"),
            "-ERR The ID specified in XSETID is smaller than current max_deleted_entry_id");
  EXPECT_TRUE(world.run("XADD s 3-0 a 1").starts_with("-ERR"));
  EXPECT_EQ(world.run("XSETID s 3-0"), "OK");
}

TEST(StreamCommands, LimitHowOftenOneCallRepeatsAnArgument) {
  DataWorld world;
  world.run("XADD s 1-1 a 1");
  world.run("XGROUP CREATE s g 0");
  world.run("XREADGROUP GROUP g c STREAMS s >");
  for (const size_t times : {16, 17}) {
    std::vector<std::string> read = {"XREADGROUP", "GROUP", "g", "c", "STREAMS"};
    read.insert(read.end(), times, "s");
    read.insert(read.end(), times, "0");
    std::vector<std::string> claim = {"XCLAIM", "s", "g", "c", "0"};
    claim.insert(claim.end(), times, "1-1");
    EXPECT_EQ(world.call(read).starts_with("-ERR the same stream cannot be"), times == 17);
    EXPECT_EQ(world.call(claim).starts_with("-ERR the same entry cannot be"), times == 17);
  }
}

// Writing the name again for each entry would keep all replicas busy for minutes.
TEST(StreamCommands, WriteALongNameOfAConsumerOnce) {
  constexpr int kEntries = 50'000;
  DataWorld world;
  for (int i = 0; i < kEntries; ++i) world.run("XADD s * a 1");
  world.run("XGROUP CREATE s g 0");
  world.run("XREADGROUP GROUP g c STREAMS s >");
  world.call({"XAUTOCLAIM", "s", "g", std::string(20'000'000, 'd'), "0", "0", "COUNT",
              std::to_string(kEntries), "JUSTID"});
  EXPECT_EQ(world.run("XPENDING s g - + 1 c"), "[]");
}

TEST(StreamCommands, LongNamesOfFieldsDoNotMakeRepliesLargerThanTheStream) {
  DataWorld world;
  for (int i = 0; i < 100; ++i) world.call({"XADD", "s", "*", std::string(60'000, 'n'), "v"});
  EXPECT_LT(world.run("XRANGE s - +").size(), 2 * world.keyspace.live_memory());
  EXPECT_LT(world.run("DUMP s").size(), 2 * world.keyspace.live_memory());
}

constexpr char kRepeated[] = "-ERR reply would contain more than 32 MB of repeated values";

TEST(StreamCommands, ThatRepeatLargeEntriesAreRefusedAndChangeNothing) {
  DataWorld world;
  world.call({"XADD", "s", "1-1", "a", std::string(12'000'000, 'v')});
  world.run("XGROUP CREATE s g 0");
  const auto is_refused = [&](const char* call) { return world.run(call) == kRepeated; };
  EXPECT_TRUE(is_refused("XREADGROUP GROUP g c STREAMS s s s s > 0 0 0"));
  EXPECT_EQ(world.run("XINFO CONSUMERS s g"), "[]");
  EXPECT_FALSE(is_refused("XREADGROUP GROUP g c STREAMS s s s > 0 0"));
  const auto before = world.keyspace.digest(1);
  EXPECT_TRUE(is_refused("XREADGROUP GROUP g c STREAMS s s s s 0 0 0 0"));
  EXPECT_TRUE(is_refused("XREAD STREAMS s s s s 0 0 0 0"));
  EXPECT_TRUE(is_refused("XCLAIM s g d 0 1-1 1-1 1-1 1-1"));
  EXPECT_EQ(world.keyspace.digest(1), before);
  EXPECT_FALSE(is_refused("XREAD STREAMS s s s s 0 1-1 1-1 1-1"));
  EXPECT_FALSE(is_refused("XCLAIM s g d 0 1-1 1-1 1-1 1-1 JUSTID"));
}

TEST(StreamCommands, DoNotRepeatALongNameOfAConsumerWithoutEnd) {
  DataWorld world;
  for (int i = 0; i < 40; ++i) world.run("XADD s * a 1");
  world.run("XGROUP CREATE s g 0");
  world.call({"XREADGROUP", "GROUP", "g", std::string(1'000'000, 'c'), "STREAMS", "s", ">"});
  EXPECT_TRUE(world.run("XPENDING s g - + 40") == kRepeated);
  EXPECT_TRUE(world.run("XINFO STREAM s FULL COUNT 0") == kRepeated);
  EXPECT_TRUE(world.run("XPENDING s g - + 2").starts_with("[["));
}

TEST(StreamCommands, LeaveOutAPartWhoseNewEntriesAnEarlierPartHasTaken) {
  DataWorld world;
  world.run("XADD s 1-1 a 1");
  world.run("XADD s 2-1 a 2");
  world.run("XGROUP CREATE s g 0");
  EXPECT_EQ(world.run("XREADGROUP GROUP g c COUNT 1 STREAMS s s s > > >"),
            "[['s', [['1-1', ['a', '1']]]], ['s', [['2-1', ['a', '2']]]]]");
}

TEST(StreamCommands, LeaveNewEntriesForTheNextCallIfTheirNamesAreTooMany) {
  constexpr int kEntries = 530'000;
  DataWorld world;
  const std::string name(254, 'n');  // 256 bytes with its length
  for (int i = 0; i < kEntries; ++i) world.call({"XADD", "s", "*", name, ""});
  world.run("XGROUP CREATE s g 0");
  for (const char* lag : {"'lag', 5712]", "'lag', 0]"}) {
    world.run("XREADGROUP GROUP g c NOACK STREAMS s >");
    EXPECT_TRUE(world.run("XINFO GROUPS s").contains(lag)) << world.run("XINFO GROUPS s");
  }
}

TEST(Xread, TakesAPlusForTheLastEntryThatIsLeft) {
  DataWorld world;
  EXPECT_EQ(world.run("XREAD STREAMS s +"), "nil");
  for (const char* id : {"1-0", "2-0", "3-0"}) world.call({"XADD", "s", id, "f", "v"});
  world.run("XDEL s 3-0");
  EXPECT_EQ(world.run("XREAD COUNT 5 STREAMS s +"), "[['s', [['2-0', ['f', 'v']]]]]");
}

TEST(Xclaim, CountsDeliveriesUpToTheHighestNumber) {
  DataWorld world;
  world.run("XADD s 1-0 f v");
  world.run("XGROUP CREATE s g 0");
  world.run("XCLAIM s g c 0 1-0 FORCE RETRYCOUNT 9223372036854775807");
  world.run("XCLAIM s g c 0 1-0");
  EXPECT_EQ(world.run("XPENDING s g - + 1"), "[['1-0', 'c', 0, 9223372036854775807]]");
}

}  // namespace
}  // namespace raftkv::test
