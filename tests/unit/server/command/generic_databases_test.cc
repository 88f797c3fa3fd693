// Commands that use several databases, or empty whole ones. The replies are those of Redis.
#include <gtest/gtest.h>

#include "tests/unit/server/command/data_world.h"

namespace raftkv {
namespace {

class GenericDatabases : public testing::Test {
 protected:
  std::string in(uint32_t database, std::string_view line) {
    const uint32_t before = std::exchange(world.database, database);
    std::string reply = world.run(line);
    world.database = before;
    return reply;
  }

  test::DataWorld world;
};

TEST_F(GenericDatabases, EachHasKeysOfItsOwn) {
  EXPECT_EQ(in(0, "SET k zero"), "OK");
  EXPECT_EQ(in(3, "GET k"), "nil");
  EXPECT_EQ(in(3, "SET k three"), "OK");
  EXPECT_EQ(in(3, "SET only x"), "OK");
  EXPECT_EQ(in(0, "GET k"), "'zero'");
  EXPECT_EQ(in(0, "DBSIZE"), "1");
  EXPECT_EQ(in(3, "DBSIZE"), "2");
  EXPECT_EQ(in(0, "KEYS *"), "['k']");
  EXPECT_EQ(in(1, "RANDOMKEY"), "nil");
  EXPECT_EQ(in(1, "SCAN 0"), "['0', []]");
}

TEST_F(GenericDatabases, MoveTakesTheTtlAlongAndOverwritesNothing) {
  world.run("SET k v PX 5000");
  EXPECT_EQ(world.run("MOVE k 1"), "1");
  EXPECT_EQ(world.run("EXISTS k"), "0");
  EXPECT_EQ(in(1, "PTTL k"), "5000");
  EXPECT_EQ(world.run("MOVE k 1"), "0");
  world.run("RPUSH k a b");
  EXPECT_EQ(world.run("MOVE k 1"), "0");
  EXPECT_EQ(world.run("LLEN k"), "2");
  world.now += 5000;  // the key in database 1 is due, so it does not count as existing
  EXPECT_EQ(world.run("MOVE k 1"), "1");
  EXPECT_EQ(in(1, "LRANGE k 0 -1"), "['a', 'b']");
  EXPECT_EQ(in(1, "TTL k"), "-1");
}

TEST_F(GenericDatabases, MoveNamesWhatIsWrong) {
  EXPECT_EQ(world.run("MOVE k 0"), "-ERR source and destination objects are the same");
  EXPECT_EQ(world.run("MOVE k 16"), "-ERR DB index is out of range");
  EXPECT_EQ(world.run("MOVE k -1"), "-ERR DB index is out of range");
  EXPECT_EQ(world.run("MOVE k x"), "-ERR value is not an integer or out of range");
  EXPECT_EQ(world.run("MOVE k 2147483648"),
            "-ERR value is out of range, value must between -2147483648 and 2147483647");
}

TEST_F(GenericDatabases, CopyGoesToAnotherOneUnderTheSameNameAsWell) {
  world.run("SET a 1 PX 5000");
  EXPECT_EQ(world.run("COPY a a DB 2"), "1");
  EXPECT_EQ(in(2, "PTTL a"), "5000");
  EXPECT_EQ(world.run("COPY a a DB 2"), "0");
  EXPECT_EQ(world.run("COPY a a REPLACE DB 2"), "1");
  EXPECT_EQ(world.run("COPY a b DB 2 DB 1"), "1");
  EXPECT_EQ(in(1, "GET b"), "'1'");
  EXPECT_EQ(in(2, "EXISTS b"), "0");
  EXPECT_EQ(world.run("COPY a a DB 0"), "-ERR source and destination objects are the same");
  EXPECT_EQ(in(2, "COPY a a"), "-ERR source and destination objects are the same");
  EXPECT_EQ(world.run("COPY a b DB 16 FOO"), "-ERR DB index is out of range");
  EXPECT_EQ(world.run("COPY a b FOO DB 16"), "-ERR syntax error");
  EXPECT_EQ(world.run("COPY a b DB x"), "-ERR value is not an integer or out of range");
  EXPECT_EQ(world.run("COPY a b DB"), "-ERR syntax error");
}

// The copies share a long string until one of them is written to.
TEST_F(GenericDatabases, ACopyInAnotherDatabaseIsIndependent) {
  const std::string value(5000, 'v');
  world.call({"SET", "a", value});
  world.run("COPY a a DB 2");
  EXPECT_EQ(in(2, "APPEND a x"), "5001");
  EXPECT_EQ(world.run("GET a"), "'" + value + "'");
  world.run("DEL a");
  EXPECT_EQ(in(2, "GET a"), "'" + value + "x'");
}

TEST_F(GenericDatabases, SwapdbExchangesTwo) {
  in(0, "SET k zero");
  in(1, "SET k one");
  EXPECT_EQ(in(7, "SWAPDB 0 1"), "OK");
  EXPECT_EQ(in(0, "GET k"), "'one'");
  EXPECT_EQ(in(1, "GET k"), "'zero'");
  EXPECT_EQ(in(0, "SWAPDB 1 1"), "OK");
  EXPECT_EQ(in(0, "SWAPDB 0 16"), "-ERR DB index is out of range");
  EXPECT_EQ(in(0, "SWAPDB -1 0"), "-ERR DB index is out of range");
  EXPECT_EQ(in(0, "SWAPDB a b"), "-ERR invalid first DB index");
  EXPECT_EQ(in(0, "SWAPDB 0 2147483648"), "-ERR invalid second DB index");
  EXPECT_EQ(in(1, "GET k"), "'zero'");
}

TEST_F(GenericDatabases, FlushdbEmptiesItsOwnAndFlushallEmptiesAll) {
  for (const uint32_t database : {0, 1, 2}) in(database, "SET k v");
  EXPECT_EQ(in(1, "FLUSHDB"), "OK");
  EXPECT_EQ(in(1, "DBSIZE"), "0");
  EXPECT_EQ(in(0, "DBSIZE"), "1");
  EXPECT_EQ(in(1, "FLUSHALL NOW"), "-ERR syntax error");
  EXPECT_EQ(in(2, "DBSIZE"), "1");
  EXPECT_EQ(in(1, "FLUSHALL ASYNC"), "OK");
  EXPECT_EQ(in(0, "DBSIZE"), "0");
  EXPECT_EQ(in(2, "DBSIZE"), "0");
}

// Notes which of the first four databases have changed as a whole, and how many keys are left then.
class WholeChanges final : public server::KeyListener {
 public:
  explicit WholeChanges(const data::Databases& databases) : databases_(databases) {}

  void on_key_event(uint32_t, server::EventClass, std::string_view, std::string_view) override {}
  void all_changed(const server::AffectedDatabases& reach) override {
    for (const uint32_t database : {0, 1, 2, 3}) {
      if (!reach.covers(database)) continue;
      told_ +=
          std::to_string(database) + ":" + std::to_string(databases_.at(database).size()) + " ";
    }
  }
  std::string take() { return std::exchange(told_, ""); }

 private:
  const data::Databases& databases_;
  std::string told_;
};

TEST_F(GenericDatabases, TheListenerLearnsAfterwardsWhichHaveChangedAsAWhole) {
  for (const uint32_t database : {0, 1, 2}) in(database, "SET k v");
  WholeChanges changes(world.databases);
  world.listener = &changes;
  in(0, "SWAPDB 1 3");
  EXPECT_EQ(changes.take(), "1:0 3:1 ");
  in(2, "FLUSHDB");
  EXPECT_EQ(changes.take(), "2:0 ");
  in(0, "SWAPDB 0 99999");
  in(0, "FLUSHALL NOW");
  EXPECT_EQ(changes.take(), "");
  in(2, "FLUSHALL");
  EXPECT_EQ(changes.take(), "0:0 1:0 2:0 3:0 ");
}

}  // namespace
}  // namespace raftkv
