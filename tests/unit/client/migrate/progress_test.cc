#include "client/migrate/progress.h"

#include <gtest/gtest.h>

namespace raftkv::client {
namespace {

TEST(Progress, ANewEpochMeansAMovedSlotUnlessAFailoverExplainsIt) {
  Progress progress;
  progress.positions["0-99"] = {.id = "first", .epoch = 3};
  const Progress::Position stored = Progress::decode(progress.encode())->positions.at("0-99");
  EXPECT_FALSE(stored.precedes_slot_move("first", 3));
  EXPECT_TRUE(stored.precedes_slot_move("first", 5));
  EXPECT_FALSE(stored.precedes_slot_move("successor", 5));
}

}  // namespace
}  // namespace raftkv::client
