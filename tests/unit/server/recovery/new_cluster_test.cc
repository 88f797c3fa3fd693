// --force_new_cluster: what it reports, and what it refuses.
#include "server/recovery/new_cluster.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "server/cluster/cluster_identity.h"
#include "server/recovery/difference_record.h"
#include "storage/log/rocksdb/rocks_log_store.h"
#include "tests/unit/storage/snapshot/snapshot_kit.h"

namespace raftkv::server {
namespace {

using testing::HasSubstr;

// The directory of a node that is in term 7, and whose only entry is of term 2.
class NewCluster : public testing::Test {
 protected:
  void SetUp() override {
    const Member self{4, "127.0.0.1", 7004, "127.0.0.1", 17004};
    ASSERT_TRUE(storage::open_data_directory(
        options_.data_dir, *identity_at_start(new_identity(4), {.listed = {self}})));
    auto log = storage::RocksLogStore::open(options_.data_dir + "/log", {.spare_wal_files = 0});
    ASSERT_TRUE((*log)->recover());
    raft::DiskWrite persist;
    persist.token = {.sequence = 1, .last_term = 2, .last_index = 1};
    persist.hard_state = raft::HardState{.term = 7, .vote = 0, .commit = 0};
    raft::Entry& entry = persist.entries.emplace_back();
    entry.term = 2;
    entry.index = 1;
    const raft::DiskWrite* const batch[] = {&persist};
    ASSERT_TRUE((*log)->write(batch));
  }

  test::TempDir folder_;
  NewClusterOptions options_{.data_dir = folder_ / "data", .node_id = 4, .addresses = {}};
};

TEST_F(NewCluster, ReportsTheTermOfTheLastEntry) {
  EXPECT_THAT(force_new_cluster(options_).value(), HasSubstr("last log index  1 (term 2)"));
}

TEST_F(NewCluster, KeepsTheAddressesIfNoneAreGiven) {
  options_.write = true;
  EXPECT_THAT(force_new_cluster(options_).value(),
              HasSubstr("members add --nodes 127.0.0.1:7004 "));
}

TEST_F(NewCluster, RefusesDataThatHaveDiverged) {
  ASSERT_TRUE(write_differences(options_.data_dir, {.discard = true, .count = 1, .last = "at 1"}));
  EXPECT_THAT(force_new_cluster(options_).error().text,
              HasSubstr("has diverged from the other nodes"));
}

}  // namespace
}  // namespace raftkv::server
