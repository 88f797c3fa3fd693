// From a live dataset to a snapshot file and back.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <atomic>
#include <random>

#include "storage/snapshot/rdb/rdb_reader.h"
#include "storage/snapshot/snapshot_directory.h"
#include "storage/snapshot/snapshot_job.h"
#include "storage/snapshot/snapshot_loader.h"
#include "tests/support/heap_check.h"
#include "tests/support/snapshot_memory.h"
#include "tests/unit/storage/snapshot/rdb_kit.h"
#include "tests/unit/storage/snapshot/snapshot_kit.h"

namespace raftkv::test {
namespace {

using data::Databases;
using data::Keyspace;
using storage::load_snapshot;
using storage::SnapshotDirectory;
using storage::SnapshotJob;
using storage::SnapshotJobOptions;
using storage::SnapshotLoader;
using storage::SnapshotMemory;
using storage::SnapshotStore;
using storage::verify_snapshot;
using testing::HasSubstr;
using testing::IsEmpty;
using State = SnapshotJob::State;

void take_snapshot(Databases& databases, SnapshotStore& store, const storage::SnapshotHeader& of) {
  SnapshotJob job(databases, store, of);
  finish(job);
  ASSERT_EQ(job.state(), State::kDone) << job.error();
}

Dataset load(const SnapshotStore& store, storage::SnapshotId id) {
  const auto file = store.open(id);
  if (!file) return {{file.error().text, {}}};
  auto loaded = load_snapshot(**file, id, kCluster);
  if (!loaded) return {{loaded.error().text, {}}};
  return dataset_of(loaded->databases.at(0));
}

TEST(Snapshot, WhatWasSavedIsLoadedWithItsMetadata) {
  const TempDir dir;
  const auto store = std::move(*SnapshotDirectory::open(dir / "snapshots"));
  for (const size_t count : {0, 1, 30, 20'000}) {
    Databases databases(count);
    Keyspace& keyspace = databases.at(0);
    fill(keyspace, count);
    const storage::SnapshotHeader of = header(100 + count, 7);
    take_snapshot(databases, *store, of);
    const auto file = *store->open(id_of(100 + count, 7));
    auto loaded = load_snapshot(*file, id_of(100 + count, 7), kCluster);
    ASSERT_TRUE(loaded.has_value()) << loaded.error();
    EXPECT_EQ(dataset_of(loaded->databases.at(0)), dataset_of(keyspace));
    EXPECT_EQ(loaded->databases.at(0).digest(0), keyspace.digest(0));
    EXPECT_EQ(loaded->databases.at(0).earliest_expiry(), keyspace.earliest_expiry());
    EXPECT_EQ(loaded->header, of);
    const auto verified = verify_snapshot(*file, id_of(100 + count, 7), kCluster);
    ASSERT_TRUE(verified.has_value()) << verified.error();
    EXPECT_EQ(*verified, of);
  }
}

TEST(Snapshot, ANodeThatDoesNotKnowItsGroupHasNone) {
  SnapshotMemory store;
  Databases databases(1);
  storage::SnapshotHeader of = header(1, 1);
  of.meta.membership = {};
  take_snapshot(databases, store, of);
  EXPECT_EQ(verify_snapshot(**store.open(id_of(1, 1)), id_of(1, 1), kCluster), of);
}

TEST(Snapshot, HoldsEachKeyInItsDatabaseAlsoOnesThatAreWrittenToMeanwhile) {
  SnapshotMemory store;
  Databases databases(3);
  for (const uint32_t number : {0, 2, 1000}) {
    for (int i = 0; i < 1000; ++i) {
      databases.at(number).set_integer("key:" + std::to_string(i), number + i);
    }
  }
  databases.at(5);
  const Keyspace::Digest before = databases.digest(0);
  storage::SnapshotHeader of = header(10, 1);
  of.databases = 1001;
  SnapshotJob job(databases, store, of);
  for (int i = 0; i < 1000; i += 7) {
    databases.at(i % 2 == 0 ? 2 : 1000).set_string("key:" + std::to_string(i), "changed");
    if (i % 70 == 0) {
      databases.swap(0, 2);
      job.advance(10);
    }
  }
  finish(job);
  ASSERT_EQ(job.state(), State::kDone) << job.error();
  const auto loaded = load_snapshot(**store.open(id_of(10, 1)), id_of(10, 1), kCluster);
  ASSERT_TRUE(loaded.has_value()) << loaded.error();
  EXPECT_EQ(loaded->databases.digest(0), before);
  EXPECT_EQ(loaded->databases.size(), 3000u);
  EXPECT_EQ(loaded->databases.count(), 1001u);
  EXPECT_EQ(loaded->header, of);
}

TEST(Snapshot, WritesDuringItAreNotInIt) {
  const TempDir dir;
  const auto store = std::move(*SnapshotDirectory::open(dir / "snapshots"));
  Databases databases(1);
  Keyspace& keyspace = databases.at(0);
  fill(keyspace, 30'000);
  const Dataset before = dataset_of(keyspace);
  SnapshotJob job(databases, *store, header(10, 1), {.block_bytes = 4096});
  std::mt19937_64 random(1);
  wait_until([&] {
    job.advance(100);
    for (int i = 0; i < 20; ++i) {
      const std::string key = "key:" + std::to_string(random() % 40'000);
      if (random() % 3 == 0) {
        keyspace.erase(key);
      } else {
        keyspace.set_string(key, "changed");
      }
    }
    if (job.keys_done() == 20'000) keyspace.clear();
    return job.state() == State::kDone || job.state() == State::kFailed;
  });
  ASSERT_EQ(job.state(), State::kDone) << job.error();
  EXPECT_TRUE(load(*store, id_of(10, 1)) == before);
}

// The fields of a part, as a reader of RDB files finds them.
std::vector<std::string> fields_of(const storage::SnapshotFile& file, const std::string& part) {
  storage::SnapshotFileSource source(file);
  storage::RdbReader reader(source);
  std::vector<std::string> fields;
  for (auto item = reader.next(); item && *item != storage::RdbReader::Item::kEnd;
       item = reader.next()) {
    if (*item == storage::RdbReader::Item::kAux && reader.name() == "raftkv-part-" + part) {
      fields.emplace_back(reader.value());
    }
  }
  return fields;
}

TEST(Snapshot, APartThatIsNoKeyIsWrittenInPiecesWhateverItsSize) {
  SnapshotMemory store;
  Databases databases(1);
  Keyspace& keyspace = databases.at(0);
  fill(keyspace, 1000);
  Rows empty("empty", {});
  Rows small("small", {std::string("\0\x01", 2), "", "12345678"});
  Rows large("large", std::vector<std::string>(50, std::string(100'000, 'x')));
  Rows one_row("one-row", {std::string(3'000'001, 'y')});
  SnapshotJob job(databases, store, header(10, 1), {}, {&empty, &small, &large, &one_row});
  finish(job);
  ASSERT_EQ(job.state(), State::kDone) << job.error();
  const auto file = *store.open(id_of(10, 1));
  const auto loaded = load_snapshot(*file, id_of(10, 1), kCluster);
  ASSERT_TRUE(loaded.has_value()) << loaded.error();
  EXPECT_EQ(dataset_of(loaded->databases.at(0)), dataset_of(keyspace));
  EXPECT_EQ(loaded->parts.size(), 3u) << "an empty part leaves nothing";
  for (const Rows* part : {&small, &large, &one_row}) {
    EXPECT_TRUE(loaded->parts.at(std::string(part->name())) == part->joined()) << part->name();
    for (const std::string& field : fields_of(*file, std::string(part->name()))) {
      EXPECT_LE(field.size(), size_t{1} << 20);
    }
  }
}

TEST(Snapshot, APartIsWrittenInSlicesAndIsWhatItWasWhenItBegan) {
  SnapshotMemory store;
  Databases databases(1);
  Keyspace& keyspace = databases.at(0);
  fill(keyspace, 1000);
  Rows part("part", std::vector<std::string>(1000, "as it was;"));
  const std::string before = part.joined();
  const Dataset keys_before = dataset_of(keyspace);
  SnapshotJob job(databases, store, header(10, 1), {}, {&part});
  EXPECT_TRUE(job.advance(100));
  EXPECT_TRUE(part.scan_active());
  EXPECT_EQ(job.keys_done(), 0u);
  // Pieces of the part may be between the keys.
  for (int i = 0; i < 500; ++i) keyspace.set_string("key:" + std::to_string(i), "changed");
  part.replace({"changed"});
  finish(job);
  ASSERT_EQ(job.state(), State::kDone) << job.error();
  const auto loaded = load_snapshot(**store.open(id_of(10, 1)), id_of(10, 1), kCluster);
  ASSERT_TRUE(loaded.has_value()) << loaded.error();
  EXPECT_EQ(loaded->parts.at("part"), before);
  EXPECT_EQ(dataset_of(loaded->databases.at(0)), keys_before);
}

TEST(Snapshot, OneThatFailsEndsTheScansOfItsParts) {
  SnapshotMemory store;
  Databases databases(1);
  Rows part("part", std::vector<std::string>(1000, "row"));
  {
    SnapshotJob job(databases, store, header(10, 1), {}, {&part});
    job.advance(1);
    job.abandon();
    EXPECT_FALSE(part.scan_active());
  }
  while (databases.work_slice(100)) {
  }
  {
    const SnapshotJob ended_with_its_owner(databases, store, header(11, 1), {}, {&part});
  }
  EXPECT_FALSE(part.scan_active());
}

TEST(Snapshot, WaitsForTheDiskAndStallsWhenOldValuesPileUp) {
  SnapshotMemory store(SnapshotMemory::Finish::kManual);
  Databases databases(1);
  Keyspace& keyspace = databases.at(0);
  fill(keyspace, 5000);
  const Dataset before = dataset_of(keyspace);
  SnapshotJobOptions options = {.block_bytes = 1000, .backlog_bytes_max = 60'000};
  options.writer.queue_bytes = 10'000;
  SnapshotJob job(databases, store, header(10, 1), options);
  while (job.advance(100)) {
  }
  // The walk stops by itself when the writer has no room.
  EXPECT_EQ(job.state(), State::kScanning);
  EXPECT_LT(job.keys_done(), 1000u);
  EXPECT_LT(job.backlog_bytes(), 15'000u);
  EXPECT_FALSE(job.must_stall());
  // The job can't stop writes, but must_stall() says when they have to wait.
  size_t written = 0;
  for (; written < 5000 && !job.must_stall(); ++written) {
    keyspace.set_string("key:" + std::to_string(written), "changed");
  }
  EXPECT_TRUE(job.must_stall());
  EXPECT_LT(written, 5000u);
  EXPECT_LT(job.backlog_bytes(), 62'000u);
  store.finish_writers();
  EXPECT_FALSE(job.must_stall());
  while (job.state() != State::kDone) {
    job.advance(1000);
    store.finish_writers();
  }
  EXPECT_EQ(load(store, id_of(10, 1)), before);
}

// Otherwise each small write to a large value would copy the value, and many of them would make all
// clients wait.
TEST(Snapshot, LargeValuesAreHeldAndNotCopiedWhenTheyAreWrittenTo) {
  SnapshotMemory store(SnapshotMemory::Finish::kManual);
  Databases databases(1);
  Keyspace& keyspace = databases.at(0);
  for (size_t i = 0; i < 20; ++i) {
    keyspace.set_string("key:" + std::to_string(i), std::string(100'000 + i, 'a'));
  }
  const Dataset before = dataset_of(keyspace);
  SnapshotJobOptions options = {.block_bytes = 1000, .backlog_bytes_max = 60'000};
  options.writer.queue_bytes = 10'000;
  SnapshotJob job(databases, store, header(10, 1), options);
  for (size_t i = 0; i < 20; ++i) keyspace.write_range("key:" + std::to_string(i), 7, "x");
  EXPECT_EQ(job.keys_done(), 20u);
  EXPECT_LT(job.backlog_bytes(), 3000u);
  EXPECT_FALSE(job.must_stall());
  while (job.state() != State::kDone) {
    job.advance(1000);
    store.finish_writers();
  }
  EXPECT_TRUE(load(store, id_of(10, 1)) == before);
}

TEST(Snapshot, LargeValuesAreReadByTheWriterWhileTheyAreWrittenTo) {
  const TempDir dir;
  const auto store = std::move(*SnapshotDirectory::open(dir / "snapshots"));
  Databases databases(1);
  Keyspace& keyspace = databases.at(0);
  std::mt19937_64 random(1);
  for (size_t i = 0; i < 50; ++i) {
    std::string value(300'000, '\0');
    for (char& c : value) c = static_cast<char>(i % 2 == 0 ? random() : i);
    keyspace.set_string("key:" + std::to_string(i), value);
  }
  const Dataset before = dataset_of(keyspace);
  SnapshotJob job(databases, *store, header(10, 1));
  wait_until([&] {
    job.advance(1);
    for (size_t i = 0; i < 50; i += 7) {
      keyspace.write_range("key:" + std::to_string((i + random()) % 50), random() % 300'000, "new");
    }
    return job.state() == State::kDone || job.state() == State::kFailed;
  });
  ASSERT_EQ(job.state(), State::kDone) << job.error();
  EXPECT_TRUE(load(*store, id_of(10, 1)) == before);
}

TEST(Snapshot, ASliceEndsAtItsLimitOfBytes) {
  SnapshotMemory store;
  Databases databases(1);
  Keyspace& keyspace = databases.at(0);
  for (int i = 0; i < 1000; ++i) keyspace.set_string(std::to_string(i), std::string(10'000, 'x'));
  SnapshotJobOptions options;
  options.slice_bytes = 100'000;
  SnapshotJob job(databases, store, header(10, 1), options);
  EXPECT_TRUE(job.advance(1'000'000));
  EXPECT_LT(job.keys_done(), 70u);
}

TEST(Snapshot, ADiskThatFailsEndsItAndTheNextOneIsWhole) {
  SnapshotMemory store;
  Databases databases(1);
  Keyspace& keyspace = databases.at(0);
  fill(keyspace, 5000);
  {
    SnapshotJob job(databases, store, header(10, 1), {.block_bytes = 1000});
    job.advance(100);
    for (int i = 0; i < 100; ++i) keyspace.set_string("key:" + std::to_string(i), "changed");
    store.fail_next_write("disk full");
    finish(job);
    EXPECT_EQ(job.state(), State::kFailed);
    EXPECT_EQ(job.error().text, "disk full");
  }
  EXPECT_FALSE(keyspace.scan_active(data::ScanKind::kSnapshot));
  while (databases.work_slice(100)) {
  }
  take_snapshot(databases, store, header(11, 1));
  EXPECT_EQ(load(store, id_of(11, 1)), dataset_of(keyspace));
  EXPECT_EQ(store.list()->size(), 1u);
}

TEST(Snapshot, AnAbandonedOneLeavesNothing) {
  const TempDir dir;
  const auto store = std::move(*SnapshotDirectory::open(dir / "snapshots"));
  Databases databases(1);
  Keyspace& keyspace = databases.at(0);
  fill(keyspace, 5000);
  {
    SnapshotJob job(databases, *store, header(10, 1));
    job.advance(100);
    job.abandon();
    EXPECT_EQ(job.state(), State::kFailed);
    wait_until([&] { return job.writer_stopped(); });
    keyspace.set_string("key:1", "changed");
    EXPECT_FALSE(job.advance(100));
  }
  {
    while (databases.work_slice(100)) {
    }
    const SnapshotJob ended_with_its_owner(databases, *store, header(11, 1));
  }
  EXPECT_FALSE(keyspace.scan_active(data::ScanKind::kSnapshot));
  EXPECT_TRUE(std::filesystem::is_empty(dir / "snapshots"));
}

// --- loading -----------------------------------------------------------------------------------

TEST(SnapshotLoad, OnlyTheRightSnapshotOfTheRightClusterIsTaken) {
  SnapshotMemory store;
  Databases databases(1);
  Keyspace& keyspace = databases.at(0);
  fill(keyspace, 10);
  take_snapshot(databases, store, header(10, 2));
  const auto file = *store.open(id_of(10, 2));
  EXPECT_THAT(load_snapshot(*file, id_of(11, 2), kCluster).error().text,
              HasSubstr("(index 10, term 2)"));
  EXPECT_THAT(load_snapshot(*file, id_of(10, 3), kCluster).error().text,
              HasSubstr("(index 10, term 2)"));
  EXPECT_THAT(load_snapshot(*file, id_of(10, 2), std::string(40, 'd')).error().text,
              HasSubstr("cluster"));
  EXPECT_TRUE(load_snapshot(*file, id_of(10, 2), "").has_value());
}

TEST(SnapshotLoad, AFlippedBitAnywhereIsNoticed) {
  SnapshotMemory store;
  Databases databases(1);
  Keyspace& keyspace = databases.at(0);
  fill(keyspace, 12);
  take_snapshot(databases, store, header(10, 2));
  const uint64_t size = store.list()->front().bytes;
  for (uint64_t byte = 0; byte < size; ++byte) {
    const auto bit = static_cast<unsigned>(byte % 8);
    ASSERT_TRUE(store.damage(id_of(10, 2), byte, bit));
    const auto file = *store.open(id_of(10, 2));
    EXPECT_FALSE(load_snapshot(*file, id_of(10, 2), kCluster).has_value()) << byte;
    EXPECT_FALSE(verify_snapshot(*file, id_of(10, 2), kCluster).has_value()) << byte;
    EXPECT_FALSE(is_undamaged(*file)) << byte;
    ASSERT_TRUE(store.damage(id_of(10, 2), byte, bit));
  }
  EXPECT_TRUE(is_undamaged(**store.open(id_of(10, 2))));
}

void put_file(SnapshotStore& store, const std::string& bytes) {
  const auto writer = store.write(id_of(10, 2), {.append_checksum = false});
  writer->submit({.bytes = bytes, .long_strings = {}});
  writer->finish();
}

std::string aux(const std::string& name, const std::string& value) {
  storage::RdbBlock block;
  storage::RdbEncoder(block).aux(name, value);
  return packed(block);
}

TEST(SnapshotLoad, AFileThatIsNotASnapshotIsReportedAsSuch) {
  SnapshotMemory store;
  const std::string good = aux("raftkv-format", "4") + aux("raftkv-shard-id", kCluster) +
                           aux("raftkv-index", "10") + aux("raftkv-term", "2") +
                           aux("raftkv-time-us", "5") + aux("raftkv-hash-seed", "77");
  const auto error_of = [&](const std::string& records) {
    put_file(store, rdb_file(records));
    const auto loaded = load_snapshot(**store.open(id_of(10, 2)), id_of(10, 2), kCluster);
    return loaded ? "" : loaded.error().text;
  };
  const std::string two_keys = "\xfe\x00\xfb\x02\x00\0\x01"s + "a\x01v\0\x01"s + "b\x01v";
  EXPECT_EQ(error_of(good + two_keys), "");
  EXPECT_THAT(error_of(two_keys), HasSubstr("not a RaftKV snapshot"));
  EXPECT_THAT(error_of(aux("raftkv-format", "5") + good.substr(17)), HasSubstr("format 5"));
  EXPECT_THAT(error_of(aux("raftkv-format", "2") + good.substr(17)), HasSubstr("--import_rdb"));
  EXPECT_THAT(
      error_of(aux("raftkv-cluster-version", "99") + aux("raftkv-future", "") + good),
      HasSubstr("requires cluster version 99, but this release supports only versions up to"));
  EXPECT_THAT(error_of(aux("raftkv-cluster-version", "0") + good),
              HasSubstr("invalid cluster version 0"));
  EXPECT_THAT(error_of(good + aux("raftkv-format", "x")), HasSubstr("not a number"));
  EXPECT_THAT(error_of(aux("raftkv-format", "4")), HasSubstr("raftkv-shard-id is missing"));
  EXPECT_THAT(error_of("\xfe\x00\xfb\x01\x00\0\x01"s + "a\x01v" + good),
              HasSubstr("keys appear before the snapshot header"));
  EXPECT_THAT(error_of(good + aux("raftkv-part-x", "0g")), HasSubstr("not hexadecimal"));
  EXPECT_THAT(error_of(good + aux("raftkv-membership", "")), HasSubstr("raftkv-membership"));
  EXPECT_THAT(error_of(good + aux("raftkv-novelty", "00")), HasSubstr("unknown header field"));
  EXPECT_THAT(error_of(good + "\xfe\x00\xfb\x03\x00\0\x01"s + "a\x01v"),
              HasSubstr("key count mismatch: found 1,"));
  EXPECT_THAT(error_of(good + "\xfe\x00\xfb\x02\x00\0\x01"s + "a\x01v\0\x01"s + "a\x01v"),
              HasSubstr("duplicate key 'a'"));
  // No room is allocated for more keys than the file can contain.
  EXPECT_THAT(
      error_of(good + "\xfe\x00\xfb\x81\xff\xff\xff\xff\xff\xff\xff\xff\x00\0\x01"s + "a\x01v"),
      HasSubstr("key count mismatch: found 1,"));
  put_file(store, rdb_file("").substr(0, 9));
  EXPECT_THAT(load_snapshot(**store.open(id_of(10, 2)), id_of(10, 2), kCluster).error().text,
              HasSubstr("snapshot-10-2.rdb: at byte 9"));
}

TEST(SnapshotLoad, InTheBackgroundItShowsItsProgressAndWakesTheOwner) {
  SnapshotMemory store;
  Databases databases(1);
  Keyspace& keyspace = databases.at(0);
  fill(keyspace, 20'000);
  take_snapshot(databases, store, header(10, 2));
  std::atomic<bool> woken = false;
  SnapshotLoader loader(*store.open(id_of(10, 2)), id_of(10, 2), kCluster, [&] { woken = true; });
  wait_until([&] { return woken.load(); });
  wait_until([&] { return loader.done(); });
  auto loaded = loader.take();
  ASSERT_TRUE(loaded.has_value()) << loaded.error();
  EXPECT_EQ(loader.progress().keys, 20'000u);
  EXPECT_EQ(loader.progress().keys_total, 20'000u);
  EXPECT_EQ(loader.progress().bytes, loader.progress().bytes_total);

  // The loaded dataset replaces the live one at once. The old one is freed later.
  const Dataset expected = dataset_of(keyspace);
  Keyspace live(5);
  fill(live, 50'000);
  live.replace_contents(std::move(loaded->databases.at(0)));
  EXPECT_EQ(dataset_of(live), expected);
  EXPECT_TRUE(live.work_slice(1));
  EXPECT_FALSE(live.work_slice(1'000'000));
  live.set_string("key:1", "goes on");
  EXPECT_EQ(live.size(), 20'000u);
}

TEST(SnapshotLoad, CanBeCancelled) {
  SnapshotMemory store;
  Databases databases(1);
  Keyspace& keyspace = databases.at(0);
  fill(keyspace, 1);  // a file of few keys may still be huge
  take_snapshot(databases, store, header(10, 2));
  storage::LoadProgress progress;
  progress.cancel = true;
  const auto loaded = load_snapshot(**store.open(id_of(10, 2)), id_of(10, 2), kCluster, &progress);
  ASSERT_FALSE(loaded.has_value());
  EXPECT_THAT(loaded.error().text, HasSubstr("cancelled"));
  EXPECT_EQ(loaded.error().code, ErrorCode::kCancelled);
  SnapshotLoader loader(*store.open(id_of(10, 2)), id_of(10, 2), kCluster, {});
}

}  // namespace
}  // namespace raftkv::test
