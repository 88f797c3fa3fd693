// List commands, where they follow Redis 8 and Valkey 9. The comparison with Redis 7.0 has the
// rest.
#include <gtest/gtest.h>

#include "tests/unit/server/command/data_world.h"

namespace raftkv::test {
namespace {

TEST(Lpos, RefusesARankThatCanNotBeNegated) {
  DataWorld world;
  world.run("RPUSH l a");
  EXPECT_EQ(world.run("LPOS l a RANK -9223372036854775807"), "nil");
  EXPECT_EQ(world.run("LPOS l a RANK -9223372036854775808"),
            "-ERR value is out of range, value must between -9223372036854775807 and "
            "9223372036854775807");
}

TEST(Lrem, RefusesACountThatCanNotBeNegated) {
  DataWorld world;
  world.run("RPUSH l a");
  EXPECT_TRUE(world.run("LREM l -9223372036854775808 a").starts_with("-ERR value is out of range"));
}

TEST(List, IsCalledAListpackUpTo8Kilobytes) {
  DataWorld world;
  world.call({"RPUSH", "l", std::string(8000, 'x')});
  EXPECT_EQ(world.run("OBJECT ENCODING l"), "'listpack'");
  world.call({"RPUSH", "l", std::string(200, 'x')});
  EXPECT_EQ(world.run("OBJECT ENCODING l"), "'quicklist'");
}

}  // namespace
}  // namespace raftkv::test
