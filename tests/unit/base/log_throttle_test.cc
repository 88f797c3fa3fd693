#include "base/log_throttle.h"

#include <gtest/gtest.h>

namespace raftkv {
namespace {

TEST(LogThrottle, HoldsBackRepetitionsAndCountsThem) {
  LogThrottle gate;
  EXPECT_TRUE(gate.should_log("down", 1000));
  for (uint64_t now = 1001; now < 1001 + LogThrottle::kSameTextMs - 1; now += 100) {
    EXPECT_FALSE(gate.should_log("down", now));
  }
  EXPECT_TRUE(gate.should_log("down", 1000 + LogThrottle::kSameTextMs));
  EXPECT_EQ(gate.suffix(), " (300 messages suppressed)");
  EXPECT_FALSE(gate.should_log("other", 1500 + LogThrottle::kSameTextMs));
  EXPECT_TRUE(gate.should_log("other", 2000 + LogThrottle::kSameTextMs));
  gate.reset();
  EXPECT_TRUE(gate.should_log("other", 2001 + LogThrottle::kSameTextMs));
}

}  // namespace
}  // namespace raftkv
