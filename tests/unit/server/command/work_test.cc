// How long a call will take, as it is estimated before the call runs.
#include "server/command/work.h"

#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "tests/unit/server/command/data_world.h"

namespace raftkv::test {
namespace {

constexpr size_t kMiB = size_t{1} << 20;
constexpr uint64_t kStepsOfMiB = kMiB / 512;

class Work : public testing::Test {
 protected:
  uint64_t steps(const std::vector<std::string>& words) {
    const std::vector<std::string_view> args(words.begin(), words.end());
    const server::CommandSpec* spec = server::CommandTable::instance().resolve(server::Args(args));
    return server::steps_of(*spec, server::Args(args), world.databases, 0);
  }

  std::string run(const std::vector<std::string>& words) {
    const std::vector<std::string_view> args(words.begin(), words.end());
    resp::ReplyBuffer out;
    resp::ReplyWriter reply(out);
    server::DataContext context{world.databases, 0, data::Clock::at(1), args, reply};
    server::CommandTable::instance().resolve(args)->data(context);
    return out.str();
  }

  DataWorld world;
};

TEST_F(Work, OfCommandsThatWalkAllKeysGrowsWithTheKeys) {
  for (int i = 0; i < 1000; ++i) world.keyspace.set_integer("key:" + std::to_string(i), i);
  EXPECT_GE(steps({"KEYS", "x"}), 1000u);
  EXPECT_GE(steps({"CLUSTER", "COUNTKEYSINSLOT", "1"}), 1000u);
  EXPECT_GE(steps({"CLUSTER", "GETKEYSINSLOT", "1", "1"}), 1000u);
}

TEST_F(Work, CountsTheBytesOfElementsAndThePatternsOfSort) {
  run({"RPUSH", "l", std::string(kMiB, 'a'), std::string(kMiB, 'b')});
  EXPECT_GE(steps({"DUMP", "l"}), 2 * kStepsOfMiB);
  EXPECT_GE(steps({"LRANGE", "l", "0", "0"}), kStepsOfMiB);
  EXPECT_GE(steps({"LPOP", "l", "1"}), kStepsOfMiB);
  EXPECT_GE(steps({"SORT", "l", "GET", "#"}), steps({"SORT", "l"}) + kStepsOfMiB);
}

TEST_F(Work, OfStreamsKnowsThatZeroMeansAllAndCountsPendingEntries) {
  for (int i = 0; i < 1000; ++i) run({"XADD", "s", "*", "f", "v"});
  run({"XGROUP", "CREATE", "s", "g", "0"});
  EXPECT_GE(steps({"XINFO", "STREAM", "s", "FULL", "COUNT", "0"}), 1000u);
  EXPECT_GE(steps({"XREADGROUP", "GROUP", "g", "c", "COUNT", "0", "STREAMS", "s", ">"}), 1000u);
  EXPECT_GE(steps({"XREADGROUP", "GROUP", "g", "count", "STREAMS", "s", ">"}), 1000u);
  run({"XREADGROUP", "GROUP", "g", "c", "STREAMS", "s", ">"});
  ASSERT_EQ(run({"XTRIM", "s", "MAXLEN", "0"}), ":1000\r\n");
  EXPECT_GE(steps({"XGROUP", "DELCONSUMER", "s", "g", "c"}), 1000u);
}

TEST_F(Work, OfAStringThatGrowsIsToMoveItAndToFillTheGap) {
  EXPECT_GE(steps({"SETRANGE", "new", "536870911", "x"}), 512 * kStepsOfMiB);
  EXPECT_GE(steps({"SETBIT", "new", "4294967295", "1"}), 512 * kStepsOfMiB);
  EXPECT_GE(steps({"BITFIELD", "new", "SET", "u8", "4294967288", "1"}), 512 * kStepsOfMiB);
  world.keyspace.set_string("s", std::string(kMiB, 's'));
  EXPECT_GE(steps({"APPEND", "s", std::string(kMiB, 'x')}), 2 * kStepsOfMiB);
  world.keyspace.write_range("s", kMiB, "now there is room for more");
  for (const std::vector<std::string>& small : std::vector<std::vector<std::string>>{
           {"APPEND", "s", "x"},
           {"SETRANGE", "s", "17", "x"},
           {"SETBIT", "s", "17", "1"},
           {"BITFIELD", "s", "INCRBY", "u8", "17", "1", "GET", "u8", "4294967288"}}) {
    EXPECT_LT(steps(small), 100u) << small[0];
  }
}

TEST_F(Work, OfAWriteToAStringThatIsStillNeededIsToCopyIt) {
  world.keyspace.set_string("s", std::string(kMiB, 's'));
  {
    data::Clock clock = data::Clock::at(0);
    const data::Version held = data::Keyspace::hold(*world.keyspace.find("s", clock));
    EXPECT_GE(steps({"SETBIT", "s", "17", "1"}), kStepsOfMiB);
  }
  EXPECT_LT(steps({"SETBIT", "s", "17", "1"}), 100u);
  world.keyspace.begin_cut(data::CutKind::kSnapshot, [](const data::Entry&) {});
  EXPECT_GE(steps({"SETBIT", "s", "17", "1"}), kStepsOfMiB);
  while (world.keyspace.advance_cut(data::CutKind::kSnapshot, 100)) continue;
  EXPECT_LT(steps({"SETBIT", "s", "17", "1"}), 100u);
}

TEST_F(Work, OfLargeArgumentsIsToCopyThem) {
  EXPECT_GE(steps({"SET", "new", std::string(kMiB, 'x')}), kStepsOfMiB);
  EXPECT_GE(steps({"RPUSH", "new", std::string(kMiB, 'x')}), kStepsOfMiB);
}

TEST_F(Work, OfACallThatWillFailIsNothing) {
  world.run("RPUSH list a");
  EXPECT_LT(steps({"APPEND", "list", "x"}), 100u);
  EXPECT_LT(steps({"SETRANGE", "list", "536870911", "x"}), 100u);
  EXPECT_LT(steps({"SETRANGE", "new", "-1", "x"}), 100u);
  EXPECT_LT(steps({"SETRANGE", "new", "9223372036854775807", "x"}), 100u);
  EXPECT_LT(steps({"SETBIT", "new", "4294967296", "1"}), 100u);
  EXPECT_LT(steps({"BITFIELD", "new", "SET", "u8", "4294967295", "1"}), 100u);
}

}  // namespace
}  // namespace raftkv::test
