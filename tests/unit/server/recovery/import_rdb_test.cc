// --import_rdb: the data directory after an import, and what is refused.
#include "server/recovery/import_rdb.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <optional>
#include <tuple>

#include "server/command/cluster/member_context.h"
#include "server/replica/dataset/start_point.h"
#include "server/replica/state/state_machine.h"
#include "storage/log/rocksdb/rocks_log_store.h"
#include "storage/snapshot/rdb/rdb_encoder.h"
#include "storage/snapshot/snapshot_directory.h"
#include "storage/snapshot/snapshot_loader.h"
#include "tests/unit/storage/snapshot/rdb_kit.h"
#include "tests/unit/storage/snapshot/snapshot_kit.h"

namespace raftkv::server {
namespace {

using testing::AllOf;
using testing::HasSubstr;

const Member kSelf{4, "127.0.0.1", 7001, "127.0.0.1", 17001};
const Member kOther{5, "127.0.0.1", 7002, "127.0.0.1", 17002};

class ImportRdb : public testing::Test {
 protected:
  struct Started {
    raft::RecoveredState recovered;
    storage::SnapshotId snapshot;
    std::vector<raft::SnapshotMeta> recorded;
  };

  // Returns what a start of the server finds.
  Started start() {
    auto log = storage::RocksLogStore::open(options_.data_dir + "/log", {.spare_wal_files = 0});
    EXPECT_TRUE(log.has_value()) << log.error();
    Started started;
    started.recovered = *(*log)->recover();
    started.recorded = (*log)->snapshots();
    const auto files = storage::SnapshotDirectory::open(options_.data_dir + "/snapshots");
    started.snapshot = find_start_point(**log, **files, {}, started.recovered)->snapshot;
    return started;
  }
  storage::LoadedSnapshot load(storage::SnapshotId id) {
    const auto files = storage::SnapshotDirectory::open(options_.data_dir + "/snapshots");
    auto loaded = storage::load_snapshot(**(*files)->open(id), id, test::kCluster);
    EXPECT_TRUE(loaded.has_value()) << loaded.error();
    return *std::move(loaded);
  }
  void write_file(const std::string& bytes) {
    std::ofstream(options_.file, std::ios::binary) << bytes;
  }
  void write_dump(const std::vector<std::pair<std::string, int64_t>>& keys) {
    storage::RdbBlock block;
    storage::RdbEncoder encoder(block);
    encoder.header();
    encoder.aux("redis-ver", "7.0.15");
    encoder.database(0, keys.size(), 0);
    for (const auto& [key, expiry_ms] : keys) {
      encoder.string_entry(key, "value of " + key, expiry_ms);
    }
    encoder.end_mark();
    write_file(test::with_checksum(test::packed(block)));
  }
  std::string refusal() {
    const auto report = import_rdb(options_);
    return report ? "" : report.error().text;
  }
  void expect_import_equals_load() {
    std::optional<storage::LoadedSnapshot> imported;
    options_.on_imported = [&](storage::LoadedSnapshot each) { imported.emplace(std::move(each)); };
    ASSERT_EQ(refusal(), "");
    options_.on_imported = nullptr;
    ASSERT_TRUE(imported.has_value());
    const auto state_of = [](const storage::LoadedSnapshot& each) {
      const data::Databases& keys = each.databases;
      return std::tuple(each.header, each.parts, each.libraries, keys.digest(0), keys.size(),
                        keys.earliest_expiry(), keys.hash_seed(), keys.count(), keys.unix_epoch(),
                        keys.cluster_version());
    };
    EXPECT_EQ(state_of(*imported), state_of(load(start().snapshot)));
  }
  storage::Identity identity() { return **storage::peek_identity(options_.data_dir); }
  // The first start of one of two founders, and what it stores when the other has answered.
  void found_with_another_node() {
    options_.flags.listed = {kSelf, kOther};
    ASSERT_EQ(refusal(), "");
    ASSERT_FALSE(identity().has_cluster());
    ASSERT_TRUE(storage::rewrite_identity(
        options_.data_dir, founder_identity(identity(), options_.flags, {{4, 44}, {5, 55}})));
  }

  test::TempDir folder_;
  ImportRdbOptions options_{.file = folder_ / "dump.rdb",
                            .data_dir = folder_ / "data",
                            .node_id = 4,
                            .flags = {.listed = {kSelf}, .shard_id = test::kCluster}};
};

TEST_F(ImportRdb, LibrariesOfFunctionsAreLoaded) {
  constexpr char kBroken[] = "#!lua name=lib\nredis.register_function('f', 1)";
  constexpr char kGood[] = "#!lua name=lib\nredis.register_function('f', function() end)";
  for (const char* code : {kBroken, kGood}) {
    storage::RdbBlock block;
    storage::RdbEncoder encoder(block);
    encoder.header();
    encoder.library(code);
    encoder.end_mark();
    write_file(test::with_checksum(test::packed(block)));
    if (code == kBroken) {
      EXPECT_THAT(refusal(), ::testing::AllOf(HasSubstr("could not load library 'lib'"),
                                              HasSubstr("must be a function")));
    }
  }
  expect_import_equals_load();
  const auto state = decode_loaded_state(load(start().snapshot));
  ASSERT_TRUE(state.has_value()) << state.error();
  const LibrarySet::Callee callee = state->libraries.libraries().find_function("F");
  ASSERT_NE(callee.library, nullptr);
  EXPECT_EQ(callee.library->code, kGood);
}

TEST_F(ImportRdb, TheFileBecomesTheFirstStateOfAClusterOfOneNode) {
  write_dump({{"a", data::kNoExpiry}, {"b", 2}});
  const auto report = import_rdb(options_);
  ASSERT_TRUE(report.has_value()) << report.error();
  EXPECT_EQ(report->keys, 2u);
  const Started started = start();
  EXPECT_EQ(started.snapshot, (storage::SnapshotId{.term = 1, .index = 1}));
  EXPECT_EQ(started.recovered.first_index, 2u);
  EXPECT_EQ(started.recovered.last_index, 1u);
  EXPECT_EQ(started.recovered.hard_state.term, 1u);
  EXPECT_EQ(started.recovered.hard_state.commit, 1u);
  ASSERT_EQ(started.recorded.size(), 1u);
  EXPECT_EQ(started.recorded[0].membership, bootstrap_membership({kSelf}));
  const storage::LoadedSnapshot loaded = load(started.snapshot);
  EXPECT_EQ(loaded.header.meta, started.recorded[0]);
  EXPECT_EQ(loaded.header.meta.time_us, 0u);
  data::Clock clock = data::Clock::at(1);
  EXPECT_EQ(loaded.databases.size(), 2u);
  EXPECT_NE(loaded.databases.at(0).find("a", clock), nullptr);
  EXPECT_NE(loaded.databases.at(0).find("b", clock), nullptr);
}

TEST_F(ImportRdb, FoundersMakeTheSameSnapshotWheneverTheyImport) {
  write_dump({{"a", data::kNoExpiry}, {"long due", 1}});
  std::vector<storage::LoadedSnapshot> made;
  for (const uint64_t id : {4, 5}) {
    options_.node_id = id;
    options_.data_dir = folder_ / std::to_string(id);
    found_with_another_node();
    ASSERT_EQ(refusal(), "");
    made.push_back(load(start().snapshot));
    EXPECT_EQ(made.back().databases.size(), 2u);
  }
  EXPECT_EQ(made[0].header, made[1].header);
  EXPECT_EQ(made[0].header.meta.membership, bootstrap_membership({kSelf, kOther}));
}

TEST_F(ImportRdb, AFounderNeedsItsFileUntilItHasStoredIt) {
  write_dump({{"a", data::kNoExpiry}});
  found_with_another_node();
  write_dump({{"b", data::kNoExpiry}});
  EXPECT_THAT(refusal(), HasSubstr("must point to that file"));
  const std::string file = std::exchange(options_.file, "");
  EXPECT_THAT(refusal(), HasSubstr("--import_rdb is not set"));
  options_.file = file;
  write_dump({{"a", data::kNoExpiry}});
  EXPECT_EQ(import_rdb(options_)->keys, 1u);
}

TEST_F(ImportRdb, BeforeTheFoundingTheFileMayChangeOrGo) {
  options_.flags.listed = {kSelf, kOther};
  write_dump({{"a", data::kNoExpiry}});
  ASSERT_EQ(refusal(), "");
  const std::string first = identity().import_digest;
  write_dump({{"b", data::kNoExpiry}});
  ASSERT_EQ(refusal(), "");
  EXPECT_NE(identity().import_digest, first);
  options_.file.clear();
  ASSERT_EQ(refusal(), "");
  EXPECT_EQ(identity().import_digest, "");
}

TEST_F(ImportRdb, AnEmptyDumpIsAStateLikeOthers) {
  write_dump({});
  EXPECT_EQ(refusal(), "");
  EXPECT_EQ(start().snapshot.index, 1u);
}

TEST_F(ImportRdb, AForgottenSettingIsIgnored) {
  write_dump({{"a", data::kNoExpiry}});
  ASSERT_FALSE(import_rdb(options_)->ignored);
  write_dump({{"b", data::kNoExpiry}, {"c", data::kNoExpiry}});
  EXPECT_TRUE(import_rdb(options_).value().ignored);
  std::filesystem::remove(options_.file);
  EXPECT_TRUE(import_rdb(options_).value().ignored);
  EXPECT_EQ(load(start().snapshot).databases.size(), 1u);
  std::filesystem::remove_all(options_.data_dir);
  options_.flags.listed.clear();  // --join
  EXPECT_TRUE(import_rdb(options_).value().ignored);
}

TEST_F(ImportRdb, TheDirectoryOfAClusterThatBeganEmptyIsRefusedBeforeTheFileIsRead) {
  ASSERT_TRUE(storage::open_data_directory(options_.data_dir,
                                           *identity_at_start(new_identity(4), options_.flags)));
  EXPECT_THAT(refusal(), AllOf(HasSubstr("requires an empty data directory"),
                               HasSubstr(options_.data_dir), HasSubstr(test::kCluster)));
}

TEST_F(ImportRdb, ANodeThatHasVotedIsNotFresh) {
  write_dump({{"a", data::kNoExpiry}});
  found_with_another_node();
  {
    auto log = storage::RocksLogStore::open(options_.data_dir + "/log", {.spare_wal_files = 0});
    ASSERT_TRUE((*log)->recover().has_value());
    raft::DiskWrite persist;
    persist.token.sequence = 1;
    persist.hard_state = raft::HardState{.term = 3, .vote = 2, .commit = 0};
    const raft::DiskWrite* const batch[] = {&persist};
    ASSERT_TRUE((*log)->write(batch).has_value());
  }
  EXPECT_THAT(refusal(), HasSubstr("was modified or damaged"));
}

TEST_F(ImportRdb, ADirectoryThatWasMadeAndNeverUsedIsFresh) {
  write_dump({{"a", data::kNoExpiry}});
  // The state after a crash before the import was recorded.
  found_with_another_node();
  ASSERT_TRUE(storage::RocksLogStore::open(options_.data_dir + "/log", {.spare_wal_files = 0}));
  std::filesystem::create_directories(options_.data_dir + "/snapshots");
  std::ofstream(options_.data_dir + "/snapshots/snapshot-1-1.rdb") << "half a";
  EXPECT_EQ(refusal(), "");
  EXPECT_EQ(load(start().snapshot).databases.size(), 1u);
}

TEST_F(ImportRdb, ACrashAfterTheRecordNeedsNoFile) {
  write_dump({{"a", data::kNoExpiry}});
  found_with_another_node();
  const storage::Identity pending = identity();
  ASSERT_EQ(refusal(), "");
  ASSERT_TRUE(storage::rewrite_identity(options_.data_dir, pending));
  std::filesystem::remove(options_.file);
  EXPECT_EQ(refusal(), "");
  EXPECT_FALSE(identity().import_pending);
}

TEST_F(ImportRdb, TheDatasetIsHandedOverAsItsSnapshotWouldLoad) {
  write_dump({{"a", data::kNoExpiry}, {"b", 2}});
  options_.cluster_version = 2;
  options_.databases = 3;
  found_with_another_node();
  expect_import_equals_load();
}

TEST_F(ImportRdb, AKeyThatComesTwiceIsRefused) {
  write_dump({{"a", data::kNoExpiry}, {"a", data::kNoExpiry}});
  EXPECT_THAT(refusal(), HasSubstr("duplicate key 'a'"));
}

TEST_F(ImportRdb, AKeyBeyondTheLastDatabaseIsRefused) {
  storage::RdbBlock block;
  storage::RdbEncoder encoder(block);
  encoder.header();
  encoder.database(16, 1, 0);
  encoder.string_entry("a", "value", data::kNoExpiry);
  encoder.end_mark();
  write_file(test::with_checksum(test::packed(block)));
  EXPECT_THAT(refusal(), HasSubstr("is in database 16, but --databases="));
}

TEST_F(ImportRdb, ABadFileIsNamedAndNothingIsCreated) {
  EXPECT_THAT(refusal(), AllOf(HasSubstr("--import_rdb=" + options_.file),
                               HasSubstr("No such file or directory")));
  write_file("nonsense");
  EXPECT_THAT(refusal(), HasSubstr("--import_rdb=" + options_.file));
  write_file(test::rdb_file(std::string("\x07\x05queue\x01") + '\0'));
  EXPECT_THAT(refusal(), HasSubstr("key 'queue': RaftKV cannot store keys from module"));
  std::string damaged = test::rdb_file("");
  damaged[10] ^= 1;
  write_file(damaged);
  EXPECT_NE(refusal(), "");
  options_.file = folder_.path();
  EXPECT_THAT(refusal(), HasSubstr("not a regular file"));
  EXPECT_FALSE(std::filesystem::exists(options_.data_dir));
}

TEST_F(ImportRdb, AnotherNodesDirectoryIsRefused) {
  write_dump({{"a", data::kNoExpiry}});
  ASSERT_TRUE(storage::open_data_directory(options_.data_dir, new_identity(5)).has_value());
  EXPECT_THAT(refusal(), HasSubstr("node 5"));
}

}  // namespace
}  // namespace raftkv::server
