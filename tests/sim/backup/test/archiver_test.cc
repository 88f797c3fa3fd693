// Single faults, each of which a seed of the simulation has once combined with others.
#include <gtest/gtest.h>

#include "storage/archive/archive_keeper.h"
#include "tests/sim/backup/memory_files.h"
#include "tests/sim/backup/process.h"

namespace raftkv::sim::backup {
namespace {

using namespace std::chrono_literals;

class Archiving : public testing::Test {
 protected:
  void run(const std::function<void()>& script) {
    world_.scheduler.spawn([&] {
      script();
      follower_.stop();
    });
    world_.scheduler.run();
    EXPECT_EQ(world_.failure, "");
  }
  void write_for(std::chrono::seconds time) {
    for (; time > 0s; --time) {
      world_.cluster.commit("a write");
      world_.scheduler.sleep(1s);
    }
  }
  void follow() {
    world_.scheduler.spawn([this] { EXPECT_TRUE(follower_.back_up()); });
    write_for(20s);
  }
  void back_up_once() {
    world_.plan.follow = false;
    write_for(10s);
    EXPECT_TRUE(Process(world_).back_up());
  }
  // Among names of one length, that of the oldest file is the first.
  File& first_file(std::string_view prefix) { return *world_.archive.lower_bound(prefix)->second; }
  bool reports_the_real_window() const {
    return world_.report.window == world_.restorable().window();
  }

  BackupWorld world_{1, /*remote=*/true};
  Process follower_{world_};
};

TEST_F(Archiving, TheWindowThatIsReportedLacksTheFilesThatKeepHasJustRemoved) {
  run([this] {
    world_.plan.keep = 1s;
    for (int i = 0; i < 3; ++i) back_up_once();
    EXPECT_GT(world_.counts["removals by --keep"], 0U);
    EXPECT_TRUE(reports_the_real_window());
  });
}

TEST_F(Archiving, AFailedRemovalIsNotRepeatedOnceItsFilesAreNeededAgain) {
  run([this] {
    back_up_once();
    back_up_once();
    const auto files = *follower_.open_files(world_.plan.location / "archive");
    storage::ArchiveKeeper keeper(
        files, kShardId, {.now = [this] { return follower_.now(); }, .read_again_after = 1h});
    const auto check = [&] {
      keeper.set_listing(*files->list());
      return keeper.check(0)->base.index;
    };
    const raft::Index newest = check();
    world_.faults.outage_until = follower_.now() + 1s;
    EXPECT_FALSE(keeper.remove_before(UINT64_MAX));
    write_for(2s);
    world_.archive.erase(storage::snapshot_name({world_.cluster.entry(newest).term, newest}));
    const raft::Index older = check();
    EXPECT_TRUE(keeper.remove_before(UINT64_MAX));
    EXPECT_TRUE(world_.restorable().has(older, newest));
  });
}

TEST_F(Archiving, ListReportsNoProblemForFilesThatAreRemovedWhileItRuns) {
  run([this] {
    for (int i = 0; i < 3; ++i) back_up_once();
    const auto files =
        *follower_.open_files(world_.plan.location / storage::archive_folder_name(1, kShardId));
    const auto history = *server::History::open(files, *files->list());
    // One snapshot, and then the log after the next one.
    world_.archive.erase(name_in(history.bases()[0].path));
    std::erase_if(world_.archive, [&](const auto& file) {
      const auto segment = storage::parse_segment_name("", file.first);
      return segment && segment->last <= history.bases()[2].id.index;
    });
    const server::Survey found = survey(history, server::SurveyDepth::kEverything);
    EXPECT_EQ(found.problems, std::vector<std::string>());
    EXPECT_EQ(found.periods.back().last.index, history.end());
  });
}

TEST_F(Archiving, ASingleBackupReportsAWindowAlthoughItsOldestSnapshotHasNoHeader) {
  run([this] {
    back_up_once();
    File& oldest = first_file("snapshot-");
    back_up_once();
    oldest.bytes.resize(10);
    back_up_once();
    EXPECT_TRUE(reports_the_real_window());
  });
}

TEST_F(Archiving, AFileThatCouldNotBeReadOnceIsNotLostForGood) {
  run([this] {
    world_.refuses_damaged_files = true;
    follow();
    File& snapshot = first_file("snapshot-");
    snapshot.bytes.back() ^= 1;
    ++snapshot.stamp;
    write_for(20s);
    EXPECT_TRUE(reports_the_real_window());
    snapshot.bytes.back() ^= 1;
    write_for(70s);
    EXPECT_TRUE(reports_the_real_window());
  });
}

TEST_F(Archiving, ASnapshotThatTheStoreNeverDeliversIsFollowedByTheNextInItsTime) {
  run([this] {
    back_up_once();
    world_.plan.follow = true;
    world_.plan.snapshot_every = 30s;
    world_.faults.snapshot_downloads_fail = true;
    follow();
    EXPECT_EQ(world_.report.problem, "cannot download");
    write_for(30s);
    EXPECT_EQ(world_.report.problem, "");
  });
}

TEST_F(Archiving, ASnapshotThatStaysInTheSpoolDoesNotHideItsCopyInTheStore) {
  run([this] {
    world_.faults.spool_keeps_files = true;
    follow();
    world_.faults.spool_keeps_files = false;
    write_for(30s);
    EXPECT_TRUE(reports_the_real_window());
  });
}

TEST_F(Archiving, ASpoolThatHasFilledItsDiskIsUploadedWhenTheStoreIsBack) {
  run([this] {
    world_.spool_bytes_max = 2000;
    follow();
    world_.faults.outage_until = world_.scheduler.now() + 100s;
    write_for(100s);
    EXPECT_GT(world_.counts["full disks"], 0U);
    const raft::Index goal = world_.cluster.last();
    write_for(100s);
    EXPECT_GE(world_.report.end, goal);
  });
}

TEST_F(Archiving, AnArchiverWhoseSpoolIsFullUploadsItBeforeItEnds) {
  raft::Index spooled = 0;
  run([&] {
    world_.spool_bytes_max = 2000;
    follow();
    world_.faults.outage_until = world_.scheduler.now() + 100s;
    write_for(10s);
    spooled = world_.cluster.last();
    write_for(60s);
  });
  EXPECT_GE(world_.restorable().newest(), spooled);
}

}  // namespace
}  // namespace raftkv::sim::backup
