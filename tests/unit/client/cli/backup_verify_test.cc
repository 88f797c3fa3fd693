// How long raftkv-cli backup verify waits for a digest, on a simulated clock.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "client/backup/verify.h"

namespace raftkv::client {
namespace {

using namespace std::chrono_literals;

class SlowVerification : public testing::Test, public BackupPorts {
 protected:
  bool verifies(std::optional<std::chrono::seconds> digest_wait) {
    elapsed_ = 0s;
    return verify_backup({.location = location_,
                          .digest_wait = digest_wait,
                          .notify = [](const std::string&) {}},
                         *this)
        .has_value();
  }

  Clock::duration restore_time_ = 1s;
  Clock::duration digest_computed_after_ = 0s;
  Clock::duration digest_archived_after_ = 0s;

 private:
  Clock::time_point now() const override { return Clock::time_point(elapsed_); }
  void sleep(Clock::duration pause) override { elapsed_ += pause; }
  ClusterStatus ask_nodes() override {
    ClusterStatus status;
    NodeStatus& leader = status.nodes.emplace_back(Address());
    leader.id = status.leader_id = 1;
    leader.role = "leader";
    leader.shard_id = std::string(40, 'c');
    leader.first_backup_time = 1;
    leader.backups[location_.canonical_text()] = {};
    leader.digests.in_progress = elapsed_ < digest_computed_after_;
    return status;
  }
  Result<TrialRestore> try_restore(const storage::Location&) override {
    const bool has_digest = elapsed_ >= digest_archived_after_;
    elapsed_ += restore_time_;
    return TrialRestore{.compared_index = has_digest ? 1U : 0U};
  }
  Result<Reply> call(const Address&, std::vector<std::string>) override { return Reply(); }
  Result<ReadLog> open_log(const Address&) override {
    return ReadLog([](uint64_t, uint64_t) { return LogPart(); });
  }

  // Only the archiver uses these.
  std::future<void> start_thread(std::function<void()>) override { return {}; }
  Result<ExportOutcome> export_snapshot(const ExportPlan&, const ExportProgress&) override {
    return {};
  }
  Result<> check_other_shards(const BackupPlan&, const std::string&) override { return {}; }
  Result<Files> open_files(const storage::Location&) override { return {}; }
  Result<Files> open_spool() override { return {}; }
  Result<std::unique_ptr<storage::ArchiveOutput>> open_writer(const std::string&,
                                                              const std::string&) override {
    return {};
  }

  const storage::Location location_ = storage::Location::directory("/backups");
  Clock::duration elapsed_{0};
};

TEST_F(SlowVerification, ALongRestoreDoesNotUseUpTheWait) {
  restore_time_ = 1h;
  digest_archived_after_ = 10s;
  EXPECT_TRUE(verifies(std::nullopt));
  EXPECT_FALSE(verifies(0s));
}

TEST_F(SlowVerification, WaitsWhileTheLeaderComputesTheDigestUnlessLimited) {
  digest_archived_after_ = 1h + 10s;
  EXPECT_FALSE(verifies(std::nullopt));
  digest_computed_after_ = 1h;
  EXPECT_TRUE(verifies(std::nullopt));
  EXPECT_FALSE(verifies(300s));
}

}  // namespace
}  // namespace raftkv::client
