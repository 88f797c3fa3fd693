// What can be saved from a damaged log if no other node has the entries.
#include "storage/log/rocksdb/salvage.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <filesystem>
#include <functional>
#include <iterator>
#include <string>
#include <utility>
#include <vector>

#include "storage/log/rocksdb/rocks_log_store.h"
#include "storage/log/rocksdb/table_scan.h"
#include "tests/log_store/log_world.h"

namespace raftkv::storage {
namespace {

namespace fs = std::filesystem;

using testing::ElementsAre;
using testing::IsEmpty;

// 500 bytes, by which the entry can be found in a file.
std::string text_of(raft::Index index) {
  const std::string name = "<" + std::to_string(index) + ">";
  std::string text;
  while (text.size() < 500) text += name;
  return text;
}

std::string with_flip(std::string bytes, size_t at, int mask) {
  bytes[at] = static_cast<char>(bytes[at] ^ mask);
  return bytes;
}

class Salvage : public testing::Test {
 protected:
  static RocksLogOptions options() {
    return {.memtable_bytes = kSmallMemtable, .spare_wal_files = 0};
  }

  // One life of the process: opens the store, recovers it, and does `work`.
  void live(const std::function<void(LogStore&)>& work, const std::string& name = "log") {
    auto opened = RocksLogStore::open(dir_ / name, options());
    ASSERT_TRUE(opened) << opened.error();
    const auto recovered = (*opened)->recover();
    ASSERT_TRUE(recovered) << recovered.error();
    work(**opened);
  }
  // Makes a log with entries of one term, which are in table files.
  void make_log(raft::Index last, raft::Term term = 1, const std::string& name = "log") {
    live(
        [&](LogStore& store) {
          for (raft::Index index = 1; index <= last; ++index) {
            write(store, Write().hard_state(term, 1).append(index, term, text_of(index)));
          }
        },
        name);
    live([](LogStore&) {}, name);
  }
  std::vector<fs::path> tables(const std::string& name = "log") const {
    std::vector<fs::path> found;
    for (const auto& file : fs::directory_iterator(dir_ / name)) {
      if (file.path().extension() == ".sst") found.push_back(file.path());
    }
    return found;
  }
  // Changes the file that contains the entry. `change` gets the file's bytes and the place of the
  // entry.
  void damage(raft::Index index, const std::function<void(std::string&, size_t)>& change) const {
    const fs::path file = table_with(text_of(index));
    std::string bytes = slurp(file);
    ASSERT_FALSE(bytes.empty());
    change(bytes, bytes.find(text_of(index)));
    put(file, bytes);
  }

  fs::path table_with(const std::string& text, const std::string& name = "log") const {
    for (const fs::path& file : tables(name)) {
      if (slurp(file).contains(text)) return file;
    }
    ADD_FAILURE() << "no table file holds " << text;
    return {};
  }
  // Makes a log with one table file of entries, and returns that file.
  fs::path make_table(const std::vector<std::string>& payloads, const std::string& name = "log") {
    Write all;
    for (size_t i = 0; i < payloads.size(); ++i) all.append(i + 1, 1, payloads[i]);
    live([&](LogStore& store) { write(store, all); }, name);
    live([](LogStore&) {}, name);
    return table_with(payloads.front(), name);
  }

  std::vector<LostEntries> salvage(const std::vector<LogPart>& parts,
                                   const raft::SnapshotMeta& base = {}) {
    fs::remove_all(dir_ / "new");
    const auto lost = salvage_log(parts, base, dir_ / "new");
    EXPECT_TRUE(lost) << lost.error();
    open_end_ = lost ? lost->uncertain_last_index : 0;
    return lost ? lost->lost : std::vector<LostEntries>{};
  }
  std::vector<LostEntries> salvage() { return salvage({{.path = dir_ / "log"}}); }
  // The entries of the new log.
  std::vector<raft::Entry> salvaged() {
    std::vector<raft::Entry> entries;
    live(
        [&](LogStore& store) {
          const LogStoreStats stats = store.stats();
          if (stats.first_index != 0) entries = read(store, stats.first_index, stats.last_index);
        },
        "new");
    return entries;
  }
  void expect_saved(raft::Index last, const std::vector<LostEntries>& lost) {
    const std::vector<raft::Entry> entries = salvaged();
    ASSERT_EQ(entries.size(), last);
    for (raft::Index index = 1; index <= last; ++index) {
      const bool is_lost = std::ranges::any_of(lost, [index](const LostEntries& part) {
        return part.first <= index && index <= part.last;
      });
      const raft::Entry& found = entries[index - 1];
      EXPECT_EQ(found.payload_size(), is_lost ? 0 : text_of(index).size()) << index;
      if (!is_lost) {
        EXPECT_EQ(describe(found), describe(entry(index, 1, text_of(index))));
      }
    }
  }

  TempDir dir_;
  raft::Index open_end_ = 0;  // what the last salvage() has returned
};

TEST_F(Salvage, OneFlippedBitCostsOneEntry) {
  make_log(400);
  damage(123, [](std::string& bytes, size_t at) { bytes[at + 10] ^= 1; });
  const auto lost = salvage();
  EXPECT_THAT(lost, ElementsAre(LostEntries{.first = 123, .last = 123}));
  expect_saved(400, lost);
}

// A round opens six databases. So each byte is tried only from the second row to the end of its
// block, and every 97th byte elsewhere. The next test has more masks.
TEST_F(Salvage, NoFlippedByteCrashesTheProcessOrCostsMoreThanOneEntry) {
  const fs::path file = make_table({"<1>", "<2>"}, "intact");
  const std::string bytes = slurp(file);
  const size_t block_end = bytes.find("<2>") + 3 + 13;
  for (size_t at = 0; at < bytes.size(); ++at) {
    if (at % 97 != 0 && (at < bytes.find("<1>") || at >= block_end)) continue;
    SCOPED_TRACE(at);
    fs::remove_all(dir_ / "log");
    fs::copy(dir_ / "intact", dir_ / "log");
    put(dir_ / "log" / file.filename(), with_flip(bytes, at, 0x80));
    {
      const auto opened = RocksLogStore::open(dir_ / "log", options());
      ASSERT_TRUE(opened) << opened.error();
      const bool recovered = (*opened)->recover().has_value();
      EXPECT_NE(recovered, (*opened)->damage().has_value());
      EXPECT_FALSE(recovered && at < block_end);
    }
    size_t lost = 0;
    for (const LostEntries& part : salvage()) lost += part.last - part.first + 1;
    EXPECT_LE(lost, at < block_end ? 1 : 0);
  }
}

// RocksDB parses the properties of a file before it checks them. The flipped bit announces a hash
// index in their block.
TEST_F(Salvage, DamagedPropertiesEndNoProcessAndCostNothing) {
  make_log(3);
  for (const fs::path& file : tables()) {
    const std::string bytes = slurp(file);
    put(file, with_flip(bytes, bytes.rfind("rocksdb.properties") - 9, 0x80));
    {
      const auto opened = RocksLogStore::open(dir_ / "log", options());
      EXPECT_FALSE(opened && (*opened)->recover());
    }
    EXPECT_THAT(salvage(), IsEmpty());
    expect_saved(3, {});
    put(file, bytes);
  }
}

TEST_F(Salvage, ATableFileThatCannotBeOpenedStillSaysWhoVotes) {
  live([](LogStore& store) {
    write(store, Write().append(membership_entry(1, 1, 70)).append(2, 1, text_of(2)));
  });
  live([](LogStore&) {});
  damage(2, [](std::string& bytes, size_t) { bytes[bytes.size() - 300] ^= 1; });
  const auto expect_membership = [this](uint64_t generation) {
    const auto opened = RocksLogStore::open(dir_ / "log", options());
    ASSERT_TRUE(opened) << opened.error();
    ASSERT_FALSE((*opened)->recover());
    ASSERT_TRUE((*opened)->damage());
    EXPECT_EQ((*opened)->damage()->membership, membership(generation));
  };
  expect_membership(70);
  // A later membership is only in the write-ahead log.
  damage(2, [](std::string& bytes, size_t) { bytes[bytes.size() - 300] ^= 1; });
  live([](LogStore& store) { write(store, Write().append(membership_entry(3, 1, 71))); });
  damage(2, [](std::string& bytes, size_t) { bytes[bytes.size() - 300] ^= 1; });
  expect_membership(71);
  EXPECT_EQ(std::distance(fs::directory_iterator(dir_.path()), {}), 1) << "something was left";
}

TEST_F(Salvage, APageOfZerosThatEndsInTheFooterCausesNoCrash) {
  constexpr size_t kPageBytes = 4096;
  constexpr size_t kFooterBytes = 53;
  const fs::path file = make_table({"<1>", std::string(2 * kPageBytes, '.')}, "intact");
  const std::string bytes = slurp(file);
  for (size_t end = bytes.size() - kFooterBytes; end <= bytes.size(); ++end) {
    SCOPED_TRACE(bytes.size() - end);
    fs::remove_all(dir_ / "log");
    fs::copy(dir_ / "intact", dir_ / "log");
    put(dir_ / "log" / file.filename(),
        std::string(bytes).replace(end - kPageBytes, kPageBytes, kPageBytes, '\0'));
    const auto opened = RocksLogStore::open(dir_ / "log", options());
    ASSERT_TRUE(opened) << opened.error();
    ASSERT_FALSE((*opened)->recover());
    ASSERT_TRUE((*opened)->damage());
    EXPECT_THAT((*opened)->damage()->text, testing::EndsWith("; could not recover entry 2"));
  }
}

// The entries fill two blocks. One of them holds a table file of another log with the same indices.
TEST_F(Salvage, AScanLosesOneRecordToAnyFlippedByteAndTakesNoClientDataForARecord) {
  const std::string filler(32 << 10, '.');
  std::vector<std::string> payloads(22, "<true>");
  payloads[18] = filler;
  payloads[19] = slurp(make_table(std::vector<std::string>(22, "<false>"), "other"));
  const std::string bytes = slurp(make_table(payloads));
  const auto intact = scan_table(bytes, 1, 22);
  ASSERT_EQ(intact.size(), 22);
  const size_t filler_at = bytes.find(filler);
  for (size_t at = 0; at < bytes.size(); at += at == filler_at ? filler.size() : 1) {
    for (const int mask : {0x01, 0x10, 0x80, 0xff}) {
      const std::string damaged = with_flip(bytes, at, mask);
      const auto found = scan_table(damaged, 1, 22);
      ASSERT_GE(found.size(), 21) << at << " " << mask;
      ASSERT_TRUE(std::ranges::includes(intact, found)) << at << " " << mask;
    }
  }
}

TEST_F(Salvage, EntriesThatWereReplacedDoNotComeBack) {
  make_log(9);
  live([](LogStore& store) { write(store, Write().append(4, 2, "new").append(5, 2, "new")); });
  damage(2, [](std::string& bytes, size_t at) { bytes[at] ^= 1; });
  EXPECT_THAT(salvage(), ElementsAre(LostEntries{.first = 2, .last = 2}));
  std::vector<raft::Term> terms;
  for (const raft::Entry& found : salvaged()) terms.push_back(found.term);
  EXPECT_THAT(terms, ElementsAre(1, 1, 1, 2, 2));
}

TEST_F(Salvage, TheSourceIsNotChanged) {
  make_log(100);
  damage(50, [](std::string& bytes, size_t at) { bytes[at] ^= 1; });
  std::vector<std::pair<fs::path, std::string>> before;
  for (const auto& file : fs::directory_iterator(dir_ / "log")) {
    before.emplace_back(file.path(), slurp(file.path()));
  }
  salvage();
  for (const auto& [file, bytes] : before) EXPECT_TRUE(slurp(file) == bytes) << file;
}

TEST_F(Salvage, ACorruptSectorLosesOnlyItsOwnEntries) {
  make_log(400);
  damage(200, [](std::string& bytes, size_t at) { bytes.replace(at, 4096, 4096, '\xee'); });
  const auto lost = salvage();
  ASSERT_FALSE(lost.empty());
  EXPECT_EQ(lost.front().first, 200);
  EXPECT_LE(lost.back().last, 200 + 4096 / 500);
  expect_saved(400, lost);
}

TEST_F(Salvage, ATableFileWithoutItsFooterCostsNothing) {
  make_log(1000);
  ASSERT_GT(tables().size(), 3);
  damage(500, [](std::string& bytes, size_t) { bytes.resize(bytes.size() - 100); });
  EXPECT_THAT(salvage(), IsEmpty());
  expect_saved(1000, {});
}

TEST_F(Salvage, DamagedMetadataCostsNothing) {
  make_log(50);
  for (const fs::path& file : tables()) {
    std::string bytes = slurp(file);
    if (bytes.find(text_of(1)) != std::string::npos) continue;
    bytes[30] = static_cast<char>(bytes[30] ^ 1);  // in the hard state or the position
    put(file, bytes);
  }
  EXPECT_THAT(salvage(), IsEmpty());
  EXPECT_EQ(open_end_, 50) << "nothing says whether there were more";
  expect_saved(50, {});
}

TEST_F(Salvage, NothingIsLostWithoutTheManifestAndCurrent) {
  make_log(300);
  live([](LogStore& store) {  // these entries are in the write-ahead log
    for (raft::Index index = 301; index <= 310; ++index) {
      write(store, Write().append(index, 1, text_of(index)));
    }
  });
  fs::remove(dir_ / "log/CURRENT");
  EXPECT_THAT(salvage(), IsEmpty());
  EXPECT_EQ(open_end_, 0);
  expect_saved(310, {});
  EXPECT_FALSE(fs::exists(dir_ / "new.source"));
  for (const auto& file : fs::directory_iterator(dir_ / "log")) {
    if (file.path().filename().string().starts_with("MANIFEST")) fs::remove(file.path());
  }
  EXPECT_THAT(salvage(), IsEmpty());
  expect_saved(310, {});
}

TEST_F(Salvage, AFileThatADamagedManifestDoesNotNameIsReadAllTheSame) {
  make_log(300);
  fs::path manifest;
  for (const auto& file : fs::directory_iterator(dir_ / "log")) {
    if (file.path().filename().string().starts_with("MANIFEST")) manifest = file.path();
  }
  const std::string whole = slurp(manifest);
  for (size_t size = whole.size() / 4; size < whole.size(); size += whole.size() / 16) {
    put(manifest, whole.substr(0, size));
    EXPECT_THAT(salvage(), IsEmpty()) << size << " of " << whole.size();
    expect_saved(300, {});
  }
}

TEST_F(Salvage, ADamagedWriteAheadLogCostsTheWriteThatIsDamaged) {
  live([](LogStore& store) {
    for (raft::Index index = 1; index <= 30; ++index) {
      write(store, Write().append(index, 1, text_of(index)));
    }
  });
  for (const auto& file : fs::directory_iterator(dir_ / "log")) {
    std::string bytes = slurp(file.path());
    const size_t at =
        file.path().extension() == ".log" ? bytes.find(text_of(7)) : std::string::npos;
    if (at == std::string::npos) continue;
    bytes[at] ^= 1;
    put(file.path(), bytes);
  }
  ASSERT_FALSE(RocksLogStore::open(dir_ / "log", options()));
  const auto lost = salvage();
  EXPECT_THAT(lost, ElementsAre(LostEntries{.first = 7, .last = 7}));
  expect_saved(30, lost);
}

TEST_F(Salvage, EntriesCoveredByASnapshotAreNotNeeded) {
  make_log(60);
  damage(20, [](std::string& bytes, size_t at) { bytes[at] ^= 1; });
  EXPECT_THAT(salvage({{.path = dir_ / "log"}}, snapshot(40, 1)), IsEmpty());
  const std::vector<raft::Entry> entries = salvaged();
  ASSERT_EQ(entries.size(), 20);
  EXPECT_EQ(entries.front().index, 41);
}

TEST_F(Salvage, AVerdictOverLostDataIsIgnored) {
  live([](LogStore& store) {
    for (raft::Index index = 1; index <= 9; ++index) {
      raft::Entry next = entry(index, 1, text_of(index));
      if (index % 3 == 0) next.kind = raft::EntryKind::kInternal;
      write(store, Write().append(std::move(next)));
    }
  });
  live([](LogStore&) {});
  damage(5, [](std::string& bytes, size_t at) { bytes[at] ^= 1; });
  salvage();
  std::vector<int> kinds;
  for (const raft::Entry& found : salvaged()) kinds.push_back(static_cast<int>(found.kind));
  EXPECT_THAT(kinds, ElementsAre(1, 1, 3, 1, 0, 0, 1, 1, 0));
}

TEST_F(Salvage, WhatALeaderHasSentSinceIsRightWhereTwoLogsDiffer) {
  make_log(20, 1);           // this log was damaged and given up
  make_log(12, 3, "again");  // from a leader of term 3, whose log was shorter
  const std::string old = dir_ / "log";
  EXPECT_THAT(
      salvage({{.path = old, .last = 0}, {.path = dir_ / "again"}, {.path = old, .first = 13}}),
      ElementsAre(LostEntries{.first = 13, .last = 20}))
      << "what the old one has behind them is of another history";
  EXPECT_EQ(salvaged().back().term, 3);

  make_log(20, 3, "old");
  EXPECT_THAT(salvage({{.path = dir_ / "old", .last = 0},
                       {.path = dir_ / "again"},
                       {.path = dir_ / "old", .first = 13}}),
              IsEmpty());
  EXPECT_EQ(salvaged().size(), 20);
}

TEST_F(Salvage, EntriesOfAnotherReleaseAreNotThrownAway) {
  live([](LogStore& store) {
    raft::Entry strange = entry(1, 1);
    strange.kind = static_cast<raft::EntryKind>(77);
    write(store, Write().append(strange));
  });
  const auto lost = salvage_log({{.path = dir_ / "log"}}, {}, dir_ / "new");
  ASSERT_FALSE(lost);
  EXPECT_THAT(lost.error().text, testing::HasSubstr("written by a different release"));
}

}  // namespace
}  // namespace raftkv::storage
