// Short calls of stream commands that could keep all replicas busy for very long, or use up their
// memory.
#include "server/command/growth.h"
#include "tests/unit/server/command/data_world.h"

namespace raftkv::test {
namespace {

TEST(StreamCommands, CanNotBeAskedForTheSameWithoutEnd) {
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
    EXPECT_EQ(world.call(read).starts_with("-ERR a call can read the same stream"), times == 17);
    EXPECT_EQ(world.call(claim).starts_with("-ERR XCLAIM can claim the same entry"), times == 17);
  }
}

TEST(StreamCommands, CountTheNameOfAConsumerForEachStreamThatKeepsIt) {
  DataWorld world;
  std::vector<std::string> words = {"XREADGROUP", "GROUP", "g", std::string(1'000'000, 'c'),
                                    "STREAMS"};
  for (int i = 0; i < 20; ++i) {
    words.push_back("s" + std::to_string(i));
    world.call({"XGROUP", "CREATE", words.back(), "g", "0", "MKSTREAM"});
  }
  words.resize(words.size() + 20, "0");
  const std::vector<std::string_view> args(words.begin(), words.end());
  const server::CommandSpec* spec = server::CommandTable::instance().resolve(args);
  const server::Growth counted = spec->growth({.databases = world.databases}, args);
  const size_t before = world.keyspace.live_memory();
  world.call(words);
  const size_t taken = world.keyspace.live_memory() - before;
  EXPECT_GE(taken, 20'000'000u);
  EXPECT_LE(taken, counted.bytes);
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

constexpr char kRepeated[] = "-ERR the reply would have more than 32 MB of repeated values";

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

}  // namespace
}  // namespace raftkv::test
