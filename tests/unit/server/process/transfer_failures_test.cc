#include "server/process/persistence/transfer_failures.h"

#include <gtest/gtest.h>

namespace raftkv::server {
namespace {

TEST(TransferFailures, TheDelayDoublesUpToALimitAndASuccessResetsIt) {
  TransferFailures failures;
  for (const uint64_t ms : {250U, 500U, 1000U, 2000U, 4000U, 8000U, 16'000U, 16'000U}) {
    failures.failed(2, "refused", 0);
    EXPECT_EQ(failures.describe(2).empty(), ms < 1000);
    EXPECT_TRUE(failures.take_due(ms * 1000 - 1).empty());
    EXPECT_EQ(failures.take_due(ms * 1000), std::vector<raft::NodeId>{2});
    EXPECT_TRUE(failures.take_due(ms * 1000).empty());
  }
  EXPECT_EQ(failures.describe(2), "n2 (8 attempts): refused");
  failures.forget(2);
  failures.failed(2, "refused", 0);
  EXPECT_EQ(failures.take_due(250'000).size(), 1);
}

}  // namespace
}  // namespace raftkv::server
