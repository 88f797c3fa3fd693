// RocksDB's files change between two lives of the process. A torn end is cut off. Damage to durable
// data is an error that names it. The store must never return data that were not written, and must
// not lose intact data beside the damage.
#include <fcntl.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <rocksdb/db.h>

#include <algorithm>
#include <chrono>
#include <filesystem>
#include <functional>
#include <iterator>
#include <thread>

#include "storage/log/record.h"
#include "storage/log/rocksdb/rocks_database.h"
#include "storage/log/rocksdb/rocks_log_store.h"
#include "storage/log/rocksdb/rocks_options.h"
#include "tests/log_store/log_world.h"

namespace raftkv::storage {
namespace {

namespace fs = std::filesystem;

using testing::AllOf;
using testing::HasSubstr;

std::string flipped(std::string bytes, size_t at) {
  bytes[at] = static_cast<char>(bytes[at] ^ 0x10);
  return bytes;
}

class DamagedRocks : public testing::Test {
 protected:
  // Without spare files, the last byte of a write-ahead log is the last byte of the last write.
  static RocksLogOptions options(size_t memtable_bytes = size_t{1} << 20) {
    return {.memtable_bytes = memtable_bytes, .spare_wal_files = 0};
  }

  // One life of the process: opens the store, recovers it, does `work`, and ends.
  void live(const std::function<void(LogStore&)>& work, size_t memtable_bytes = size_t{1} << 20) {
    auto opened = RocksLogStore::open(path_, options(memtable_bytes));
    ASSERT_TRUE(opened) << opened.error();
    const auto recovered = (*opened)->recover();
    ASSERT_TRUE(recovered) << recovered.error();
    work(**opened);
  }

  // What a restart finds, or its error. If entries are damaged, they are discarded, and the log is
  // empty.
  Result<Contents> find() const { return find(path_); }
  static Result<Contents> find(const std::string& path) {
    auto opened = RocksLogStore::open(path, options());
    if (!opened) return std::unexpected(opened.error());
    auto recovered = (*opened)->recover();
    if (!recovered && (*opened)->damage()) {
      const auto discarded = (*opened)->discard_log(Discard::kEntries);
      if (!discarded) return std::unexpected(discarded.error());
      recovered = (*opened)->recover();
    }
    if (!recovered) return std::unexpected(recovered.error());
    return contents(**opened, *recovered);
  }
  // The damage that a restart reports. A second restart must report the same.
  std::string find_damage() const {
    std::string damage;
    for (int life = 0; life < 2; ++life) {
      auto opened = RocksLogStore::open(path_, options());
      if (!opened) return opened.error().text;
      const auto recovered = (*opened)->recover();
      EXPECT_FALSE(recovered);
      EXPECT_TRUE((*opened)->damage());
      if (recovered) return "";
      EXPECT_TRUE(damage.empty() || damage == recovered.error().text)
          << "it has become another one";
      damage = recovered.error().text;
    }
    return damage;
  }
  // The same as find(), for a copy of the directory in which one file has other contents.
  Result<Contents> find_with(const fs::path& file, const std::string& replaced) const {
    const std::string copy = dir_ / "copy";
    fs::remove_all(copy);
    fs::remove_all(copy + ".damaged");
    fs::copy(path_, copy);
    put(copy / file.filename(), replaced);
    return find(copy);
  }

  std::vector<fs::path> files(const std::string& extension) const {
    std::vector<fs::path> found;
    for (const auto& file : fs::directory_iterator(path_)) {
      if (file.path().extension() == extension && file.file_size() > 0) {
        found.push_back(file.path());
      }
    }
    std::ranges::sort(found);
    return found;
  }
  // The only write-ahead log that is not empty.
  fs::path wal() const {
    const auto logs = files(".log");
    EXPECT_EQ(logs.size(), 1);
    return logs.back();
  }

  // A write that is torn has never been recorded as synced.
  void forget_last_write() const { fs::remove(path_ + "/LAST_WRITE"); }

  // Changes the database directly, without the store.
  void tamper(const std::function<void(rocksdb::DB&, rocksdb::ColumnFamilyHandle* log,
                                       rocksdb::ColumnFamilyHandle* meta)>& change) {
    std::vector<rocksdb::ColumnFamilyHandle*> handles;
    OpenedDb opened = nullptr;
    const auto status = rocksdb::DB::Open(log_db_options(nullptr), path_,
                                          {{"default", meta_family_options(kSmallMemtable)},
                                           {kLogFamily, log_family_options(kSmallMemtable)},
                                           {kMetaFamily, meta_family_options(kSmallMemtable)}},
                                          &handles, &opened);
    ASSERT_TRUE(status.ok()) << status.ToString();
    const std::unique_ptr<rocksdb::DB> db(std::exchange(opened, nullptr));
    change(*db, handles[1], handles[2]);
    ASSERT_TRUE(db->Flush(rocksdb::FlushOptions(), handles).ok());
    for (auto* handle : handles) db->DestroyColumnFamilyHandle(handle);
  }

  TempDir dir_;
  std::string path_ = dir_ / "log";
};

rocksdb::Slice key_slice(const EntryKey& key) {
  return {key.data(), key.size()};
}

// --- the write-ahead log -----------------------------------------------------------------------

// Ten writes, each with another hard state. Some have no entries.
void write_ten(LogStore& store) {
  for (raft::Index index = 1; index <= 10; ++index) {
    Write write;
    write.hard_state(index, index % 3, index / 2);
    if (index % 4 != 0) {
      write.append(store.stats().last_index + 1, index, std::string(index * 7, 'x'));
    }
    storage::write(store, write);
  }
}

TEST_F(DamagedRocks, ATornTailIsTruncatedWhereverItIsTorn) {
  std::vector<Contents> after(11);
  std::vector<size_t> wal_bytes(11);
  live([&](LogStore& store) {
    for (raft::Index index = 1; index <= 10; ++index) {
      write(store, Write().hard_state(index, 1, 0).append(index, index, std::string(30, 'x')));
      wal_bytes[index] = fs::file_size(wal());
    }
  });
  forget_last_write();
  const auto whole = find_with("unrelated", "");
  ASSERT_TRUE(whole) << whole.error();
  for (size_t count = 0; count <= 10; ++count) {
    after[count].entries.assign(whole->entries.begin(),
                                whole->entries.begin() + static_cast<std::ptrdiff_t>(count));
    after[count].hard_state = {.term = count, .vote = count > 0 ? 1U : 0U, .commit = 0};
  }
  const std::string bytes = slurp(wal());
  // The number of complete writes at the beginning of a file. (A write that has lost only zeros at
  // its end is complete if the file continues with zeros.)
  const auto whole_writes = [&](const std::string& file) {
    size_t count = 0;
    while (count < 10 && file.starts_with(bytes.substr(0, wal_bytes[count + 1]))) ++count;
    return count;
  };
  for (size_t size = wal_bytes[8]; size < bytes.size(); size += 5) {
    const std::string cut = bytes.substr(0, size);
    const std::string zeroed = cut + std::string(50'000, '\0');  // blocks that were not written
    for (const std::string& file : {cut, zeroed}) {
      const auto found = find_with(wal(), file);
      ASSERT_TRUE(found) << size << ": " << found.error();
      EXPECT_EQ(*found, after[whole_writes(file)]) << size;
    }
  }
}

TEST_F(DamagedRocks, WritingResumesAfterATornTail) {
  live([](LogStore& store) { fill(store, 5); });
  const std::string bytes = slurp(wal());
  put(wal(), bytes.substr(0, bytes.size() - 3));
  forget_last_write();
  live([](LogStore& store) {
    EXPECT_EQ(store.stats().last_index, 4);
    write(store, Write().append(5, 2, "again"));
  });
  const auto found = find();
  ASSERT_TRUE(found) << found.error();
  EXPECT_EQ(found->entries.back(), describe(entry(5, 2, "again")));
}

TEST_F(DamagedRocks, AFlippedByteInTheWriteAheadLogNeverPassesForSomethingElse) {
  live(write_ten);
  const std::string bytes = slurp(wal());
  for (size_t at = 0; at < bytes.size(); at += 11) {
    const auto found = find_with(wal(), flipped(bytes, at));
    ASSERT_FALSE(found) << at;
    EXPECT_THAT(found.error().text, HasSubstr("damaged")) << at;
  }
}

TEST_F(DamagedRocks, DamageInTheMiddleOfTheWriteAheadLogLeavesTheFilesAlone) {
  live(write_ten);
  const std::string damaged = flipped(slurp(wal()), 400);
  put(wal(), damaged);
  const fs::path file = wal();
  for (int attempt = 0; attempt < 2; ++attempt) {
    const auto found = find();
    ASSERT_FALSE(found);
    EXPECT_THAT(found.error().text, AllOf(HasSubstr("sequence number jumps"), HasSubstr(path_),
                                          HasSubstr("remove the node from the cluster")));
    EXPECT_TRUE(slurp(file) == damaged) << "the evidence was changed";
  }
}

TEST_F(DamagedRocks, AMissingWriteAheadLogBetweenTableFilesAndTheRestIsNoticed) {
  live([](LogStore& store) { fill(store, 3); });
  live([](LogStore&) {});  // the replayed writes are flushed: three writes in table files
  const std::string early = dir_ / "early";
  fs::copy(path_, early);
  live([](LogStore& store) { write(store, Write().hard_state(5, 2)); });  // a vote: only in a log
  live([](LogStore& store) { write(store, Write().append(4, 5)); });
  const fs::path late_log = wal();

  fs::copy(late_log, early);
  const auto found = find(early);
  ASSERT_FALSE(found);
  EXPECT_THAT(found.error().text, HasSubstr("number jumps from 3 to 5"));
  EXPECT_EQ(found.error().code, ErrorCode::kCorruption);
}

// --- the table files ---------------------------------------------------------------------------

TEST_F(DamagedRocks, AFlippedByteInATableFileNeverPassesForSomethingElse) {
  live(
      [](LogStore& store) {
        for (raft::Index index = 1; index <= 40; ++index) {
          write(store, Write().hard_state(index, 1).append(index, index, std::string(8000, 'x')));
        }
      },
      kSmallMemtable);
  live([](LogStore&) {});  // flushes the rest
  const auto intact = find_with("unrelated", "");
  ASSERT_TRUE(intact) << intact.error();
  ASSERT_EQ(intact->entries.size(), 40);

  size_t refused = 0;
  size_t repaired = 0;
  for (const fs::path& file : files(".sst")) {
    const std::string bytes = slurp(file);
    const size_t step = std::max<size_t>(1, bytes.size() / 6) | 1;
    for (size_t at = bytes.size() / 10; at < bytes.size(); at += step) {
      const auto found = find_with(file, flipped(bytes, at));
      if (!found) {
        ++refused;
      } else if (found->repair_until == 0) {
        EXPECT_EQ(*found, *intact) << file << " " << at;  // an unused property
      } else {
        ++repaired;
        EXPECT_EQ(found->repair_until, 40);
        EXPECT_TRUE(found->entries.empty());
        EXPECT_EQ(found->hard_state, intact->hard_state);
      }
    }
  }
  EXPECT_GT(refused, 2) << "damage to the facts passes";
  EXPECT_GT(repaired, 10) << "damage to the entries is not repaired";
}

TEST_F(DamagedRocks, AMissingTableFileIsNoticed) {
  live([](LogStore& store) { fill(store, 3); });
  live([](LogStore&) {});
  const auto tables = files(".sst");
  ASSERT_FALSE(tables.empty());
  size_t refused = 0;
  size_t repaired = 0;
  for (const fs::path& file : tables) {
    const std::string copy = dir_ / "copy";
    fs::remove_all(copy);
    fs::remove_all(copy + ".damaged");
    fs::copy(path_, copy);
    fs::remove(copy / file.filename());
    const auto found = find(copy);
    if (!found) {
      ++refused;
    } else {
      EXPECT_EQ(found->repair_until, 3) << file;
      ++repaired;
    }
  }
  EXPECT_EQ(refused, 1);   // the table with the facts is missing
  EXPECT_EQ(repaired, 1);  // the table with the entries is missing
}

// --- the files that name the others ------------------------------------------------------------

TEST_F(DamagedRocks, AMissingCurrentFileNeverMakesANewDatabase) {
  live([](LogStore& store) { fill(store, 3); });
  live([](LogStore&) {});
  const auto tables = files(".sst");
  fs::rename(path_ + "/CURRENT", path_ + ".current");
  for (int attempt = 0; attempt < 2; ++attempt) {
    const auto found = find();
    ASSERT_FALSE(found);
    EXPECT_THAT(found.error().text, AllOf(HasSubstr("CURRENT file is missing"), HasSubstr(path_),
                                          HasSubstr("remove the node from the cluster")));
    EXPECT_EQ(files(".sst"), tables);
  }
  fs::rename(path_ + ".current", path_ + "/CURRENT");
  const auto found = find();
  ASSERT_TRUE(found) << found.error();
  EXPECT_EQ(found->entries.size(), 3);
}

TEST_F(DamagedRocks, ATruncatedManifestNeverRestoresAnOlderState) {
  live([](LogStore& store) { fill(store, 3); });
  live([](LogStore& store) { write(store, Write().hard_state(7, 2).append(4, 7, "late")); });
  live([](LogStore&) {});  // now all data are in table files, and the write-ahead log is empty
  const auto intact = find_with("unrelated", "");
  ASSERT_TRUE(intact) << intact.error();
  fs::path manifest;
  for (const auto& file : fs::directory_iterator(path_)) {
    if (file.path().filename().string().starts_with("MANIFEST-")) manifest = file.path();
  }
  const std::string bytes = slurp(manifest);
  size_t refused = 0;
  for (size_t size = 0; size < bytes.size(); size += 3) {
    const auto found = find_with(manifest, bytes.substr(0, size));
    if (!found) {
      EXPECT_THAT(found.error().text, HasSubstr("remove the node from the cluster")) << size;
      ++refused;
    } else if (found->repair_until == 0) {
      EXPECT_EQ(*found, *intact) << size;
    } else {
      EXPECT_EQ(found->repair_until, 4) << size;
      EXPECT_EQ(found->hard_state.term, intact->hard_state.term) << size;
      EXPECT_EQ(found->hard_state.vote, intact->hard_state.vote) << size;
    }
  }
  EXPECT_GT(refused, bytes.size() / 3 / 2);
}

// --- what is kept of a damaged log -------------------------------------------------------------

TEST_F(DamagedRocks, OneFlippedBitIsReportedByTheEntryThatItIsIn) {
  live([](LogStore& store) {
    for (raft::Index index = 1; index <= 90; ++index) {
      write(store, Write().append(index, 1, index == 7 ? std::string(500, 'M') : "small"));
    }
  });
  live([](LogStore&) {});  // now all entries are in one block of a table file
  for (const fs::path& file : files(".sst")) {
    const std::string bytes = slurp(file);
    const size_t at = bytes.find("MMMM");
    if (at != std::string::npos) put(file, flipped(bytes, at + 100));
  }
  EXPECT_THAT(find_damage(), AllOf(HasSubstr("block checksum mismatch"),
                                   HasSubstr("; could not recover entry 7"), HasSubstr(path_)));
}

TEST_F(DamagedRocks, ALogThatIsGivenUpIsKeptUntilTheOthersHaveFilledItAgain) {
  live([](LogStore& store) { fill(store, 5); });
  damage_entry(path_, 3);
  const std::string kept = path_ + ".damaged";
  EXPECT_EQ(find()->repair_until, 5);
  EXPECT_TRUE(fs::exists(kept + "/CURRENT"));
  live([](LogStore& store) { fill(store, 4); });
  damage_entry(path_, 2);
  EXPECT_EQ(find()->repair_until, 5);
  {
    // The first damaged log must be kept, because it has all entries that the second one had.
    const auto first = RocksDatabase::open(kept, RocksDatabase::Mode::kReadOnly, {});
    ASSERT_TRUE(first) << first.error().ToString();
    EXPECT_EQ((*first)->read_metadata()->position->extent.last_index, 5);
  }
  live([&](LogStore& store) {
    fill(store, 5);
    // Polls, because the remover's thread gives no notice. The deadline ends a test that fails.
    const auto gone_by = std::chrono::steady_clock::now() + std::chrono::seconds(10);
    while (fs::exists(kept) && std::chrono::steady_clock::now() < gone_by) {
      std::this_thread::sleep_for(std::chrono::milliseconds(5));
    }
    EXPECT_FALSE(fs::exists(kept)) << "it has everything again";
  });
  damage_entry(path_, 1);
  EXPECT_EQ(find()->repair_until, 5);
  EXPECT_TRUE(fs::exists(kept)) << "this is another damage";
}

TEST_F(DamagedRocks, ALogThatVanishesDuringItsRepairIsNotCreatedAgain) {
  live([](LogStore& store) { fill(store, 5); });
  damage_entry(path_, 3);
  EXPECT_EQ(find()->repair_until, 5);
  fs::remove_all(path_);
  const auto found = find();
  ASSERT_FALSE(found);
  EXPECT_THAT(found.error().text, HasSubstr("files have been moved"));
}

// --- records -----------------------------------------------------------------------------------

TEST_F(DamagedRocks, ADamagedRecordIsNamedByItsIndex) {
  live([](LogStore& store) { fill(store, 5); });
  tamper([](rocksdb::DB& db, auto* log, auto*) {
    std::string record;
    ASSERT_TRUE(db.Get({}, log, key_slice(entry_key(3)), &record).ok());
    ASSERT_TRUE(db.Put({}, log, key_slice(entry_key(3)), flipped(record, 36)).ok());
  });
  EXPECT_THAT(find_damage(), AllOf(HasSubstr("log entry 3"), HasSubstr("damaged"),
                                   HasSubstr("checksum"), HasSubstr(path_)));
}

TEST_F(DamagedRocks, ARecordAtTheWrongKeyIsNoticed) {
  live([](LogStore& store) { fill(store, 5); });
  tamper([](rocksdb::DB& db, auto* log, auto*) {
    std::string record;
    ASSERT_TRUE(db.Get({}, log, key_slice(entry_key(2)), &record).ok());
    ASSERT_TRUE(db.Put({}, log, key_slice(entry_key(3)), record).ok());
  });
  EXPECT_THAT(find_damage(), AllOf(HasSubstr("log entry 3"), HasSubstr("belongs to entry 2")));
}

TEST_F(DamagedRocks, AHoleInTheLogIsNoticed) {
  live([](LogStore& store) { fill(store, 9); });
  tamper([](rocksdb::DB& db, auto* log, auto*) {
    ASSERT_TRUE(db.Delete({}, log, key_slice(entry_key(4))).ok());
    ASSERT_TRUE(db.Delete({}, log, key_slice(entry_key(5))).ok());
  });
  EXPECT_THAT(find_damage(), HasSubstr("log entries 4 to 5 are missing"));
}

TEST_F(DamagedRocks, ALogWithoutItsBeginningIsNoticed) {
  live([](LogStore& store) { fill(store, 3); });
  tamper([](rocksdb::DB& db, auto* log, auto*) {
    ASSERT_TRUE(db.Delete({}, log, key_slice(entry_key(1))).ok());
  });
  EXPECT_THAT(find_damage(), HasSubstr("log entry 1 is missing"));
}

TEST_F(DamagedRocks, ALogWithoutItsEndIsNoticed) {
  live([](LogStore& store) { fill(store, 5); });
  tamper([](rocksdb::DB& db, auto* log, auto*) {
    ASSERT_TRUE(db.Delete({}, log, key_slice(entry_key(5))).ok());
  });
  EXPECT_THAT(find_damage(),
              HasSubstr("ends at entry 4 (term 1), but the last entry written was 5 (term 1)"));
}

TEST_F(DamagedRocks, AnEntryOfAnotherReleaseIsNotThrownAway) {
  live([](LogStore& store) { fill(store, 3); });
  raft::Entry strange = entry(2, 1);
  strange.kind = static_cast<raft::EntryKind>(77);
  const EntryHeader header = entry_header(strange);
  tamper([&](rocksdb::DB& db, auto* log, auto*) {
    const std::string record = std::string(header.data(), header.size()) + *strange.payload;
    ASSERT_TRUE(db.Put({}, log, key_slice(entry_key(2)), record).ok());
  });
  for (int attempt = 0; attempt < 2; ++attempt) {
    const auto found = find();
    ASSERT_FALSE(found);
    EXPECT_THAT(found.error().text, HasSubstr("log entry 2 was written by a different release"));
    EXPECT_EQ(found.error().code, ErrorCode::kUnsupportedFormat);
  }
}

TEST_F(DamagedRocks, AMembershipThatMakesNoSenseIsNotThrownAway) {
  live([](LogStore& store) {
    raft::Entry strange = entry(1, 1, "nonsense");
    strange.kind = raft::EntryKind::kMembership;
    write(store, Write().append(strange));
  });
  for (int attempt = 0; attempt < 2; ++attempt) {
    const auto found = find();
    ASSERT_FALSE(found);
    EXPECT_THAT(found.error().text, HasSubstr("invalid membership in log entry 1"));
    EXPECT_EQ(found.error().code, ErrorCode::kUnsupportedFormat);
  }
}

TEST_F(DamagedRocks, ADamagedOrVanishedRecordOfSnapshotsIsRefused) {
  live([](LogStore& store) {
    fill(store, 5);
    write(store, Write().compact(4, 1, 3));
  });
  std::string record;
  tamper([&](rocksdb::DB& db, auto*, auto* meta) {
    ASSERT_TRUE(db.Get({}, meta, kSnapshotsKey, &record).ok());
    ASSERT_TRUE(db.Put({}, meta, kSnapshotsKey, flipped(record, 30)).ok());
  });
  auto found = find();
  ASSERT_FALSE(found);
  EXPECT_THAT(found.error().text, AllOf(HasSubstr("snapshot list is damaged"),
                                        HasSubstr("raftkv-cli members replace")));
  tamper([](rocksdb::DB& db, auto*, auto* meta) {
    ASSERT_TRUE(db.Delete({}, meta, kSnapshotsKey).ok());
  });
  found = find();
  ASSERT_FALSE(found);
  EXPECT_THAT(found.error().text, HasSubstr("index 4 according to the log position"));
  tamper([&](rocksdb::DB& db, auto*, auto* meta) {
    ASSERT_TRUE(db.Put({}, meta, kSnapshotsKey, record).ok());
  });
  EXPECT_TRUE(find());
}

TEST_F(DamagedRocks, ADamagedHardStateIsNoticed) {
  live([](LogStore& store) { write(store, Write().hard_state(4, 2)); });
  tamper([](rocksdb::DB& db, auto*, auto* meta) {
    std::string record;
    ASSERT_TRUE(db.Get({}, meta, kHardStateKey, &record).ok());
    ASSERT_TRUE(db.Put({}, meta, kHardStateKey, flipped(record, 12)).ok());
  });
  const auto found = find();
  ASSERT_FALSE(found);
  EXPECT_THAT(found.error().text, HasSubstr("hard state (term and vote)"));
}

TEST_F(DamagedRocks, AVanishedOrDamagedPositionIsNoticed) {
  live([](LogStore& store) { fill(store, 2); });
  tamper([](rocksdb::DB& db, auto*, auto* meta) {
    ASSERT_TRUE(db.Delete({}, meta, kPositionKey).ok());
  });
  auto found = find();
  ASSERT_FALSE(found);
  // An older table file still contains the position, which shows that something is missing.
  EXPECT_THAT(found.error().text,
              HasSubstr("contains write number 2, but the files listed in the manifest end"));
  tamper([](rocksdb::DB& db, auto*, auto* meta) {
    ASSERT_TRUE(db.Put({}, meta, kPositionKey, "nonsense").ok());
  });
  found = find();
  ASSERT_FALSE(found);
  EXPECT_THAT(found.error().text, HasSubstr("position record is damaged"));
  EXPECT_EQ(found.error().code, ErrorCode::kCorruption);
}

TEST_F(DamagedRocks, ADatabaseWhoseCreationWasInterruptedIsRecreated) {
  // A crash may come after RocksDB has made its database, and before it has made our column
  // families.
  {
    rocksdb::Options options;
    options.create_if_missing = true;
    OpenedDb opened = nullptr;
    ASSERT_TRUE(rocksdb::DB::Open(options, path_, &opened).ok());
    const std::unique_ptr<rocksdb::DB> db(std::exchange(opened, nullptr));
  }
  live([](LogStore& store) { fill(store, 3); });
  const auto found = find();
  ASSERT_TRUE(found) << found.error();
  EXPECT_EQ(found->entries.size(), 3);
}

TEST_F(DamagedRocks, TwoStoresInOneDirectoryAreRefused) {
  live([&](LogStore&) {
    const auto second = find();
    ASSERT_FALSE(second);
    EXPECT_THAT(second.error().text, HasSubstr("lock"));
  });
}

using DamagedRocksDeathTest = DamagedRocks;

TEST_F(DamagedRocksDeathTest, ReadingADamagedEntryIsFatal) {
  GTEST_FLAG_SET(death_test_style, "threadsafe");
  const auto damage_and_read = [this] {
    live([](LogStore& store) { fill(store, 3); });
    auto opened = RocksLogStore::open(path_, options());
    ASSERT_TRUE((*opened)->recover());
    opened->reset();
    tamper([](rocksdb::DB& db, auto* log, auto*) {
      ASSERT_TRUE(db.Put({}, log, key_slice(entry_key(2)), "nonsense").ok());
    });
    opened = RocksLogStore::open(path_, options());
    ASSERT_TRUE(opened) << opened.error();
    read(**opened, 1, 3);
  };
  EXPECT_DEATH(damage_and_read(), "raftkv: fatal: log entry 2 in .* is damaged: record length 8 ");
}

}  // namespace
}  // namespace raftkv::storage
