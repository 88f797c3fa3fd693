// Due keys that must not expire yet are set aside, so that other keys expire on time.
#include <gtest/gtest.h>

#include <string>

#include "storage/data/databases.h"

namespace raftkv::data {
namespace {

class SparedKeys : public testing::Test {
 protected:
  SparedKeys() {
    for (int i = 0; i < 100; ++i) keys.set_string("spared" + std::to_string(i), "v", 10 + i);
    keys.set_string("own", "v", 500);
    keys.set_string("later", "v", 2000);
  }
  size_t expire(size_t limit = SIZE_MAX) {
    return databases.expire_due(1000, limit, {},
                                [](std::string_view key) { return key.starts_with("spared"); });
  }

  Databases databases{1};
  Keyspace& keys = databases.at(0);
};

// A replica that was loaded from a snapshot has set none aside, and must delete the same keys.
TEST_F(SparedKeys, DoNotCountTowardsTheLimit) {
  EXPECT_EQ(expire(1), 1u);
  EXPECT_EQ(keys.size(), 101u);
}

TEST_F(SparedKeys, AreNotDueAgainUntilExpiryResumes) {
  expire();
  EXPECT_EQ(databases.earliest_expiry(), 2000);
  EXPECT_EQ(databases.size_with_expiry(), 101u);
  databases.resume_expiry();
  EXPECT_EQ(databases.earliest_expiry(), 10);
  EXPECT_EQ(databases.expire_due(1000, SIZE_MAX), 100u);
}

TEST_F(SparedKeys, CanBeChangedMovedAndRolledBack) {
  expire();
  Relocator relocator({.moves_all = true});
  for (int step = 0; step < 200; ++step) databases.defragment(relocator);
  UndoLog& undo = databases.undo();
  undo.set_recording(true);
  const UndoLog::Position savepoint = undo.savepoint();
  keys.erase("spared1");
  keys.set_string("spared2", "w", 1500);
  EXPECT_EQ(databases.earliest_expiry(), 1500);
  undo.roll_back(savepoint);
  undo.set_recording(false);
  databases.resume_expiry();
  EXPECT_EQ(databases.expire_due(1000, SIZE_MAX), 100u);
  EXPECT_EQ(databases.size_with_expiry(), 1u);
}

TEST_F(SparedKeys, AreFreedWithTheirKeyspace) {
  expire();
  keys.clear();
  while (databases.work_slice(10)) {
  }
  databases.resume_expiry();
  EXPECT_EQ(databases.earliest_expiry(), kNoExpiry);
  EXPECT_EQ(databases.size_with_expiry(), 0u);
}

}  // namespace
}  // namespace raftkv::data
