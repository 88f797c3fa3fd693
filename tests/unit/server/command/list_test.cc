// List commands, where they follow Redis 8 and Valkey 9. The comparison with Redis 7.0 has the
// rest.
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

}  // namespace
}  // namespace raftkv::test
