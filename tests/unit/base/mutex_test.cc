#include "base/mutex.h"

#include <gtest/gtest.h>

namespace raftkv {
namespace {

TEST(MutexDeathTest, TheAssertionHoldsOnlyUnderTheLock) {
  Mutex mutex;
  mutex.lock();
  mutex.assert_held();
  mutex.unlock();
  EXPECT_DEATH(mutex.assert_held(), "the calling thread does not hold the lock");
}

}  // namespace
}  // namespace raftkv
