// The power fails in the middle of a long write, which was not acknowledged. Any of its pages may
// have reached the disk. The store must open with all that was acknowledged before, and without
// this write.
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <rocksdb/env.h>

#include <filesystem>
#include <fstream>
#include <iterator>
#include <random>
#include <string>
#include <vector>

#include "storage/log/rocksdb/rocks_log_store.h"
#include "storage/log/rocksdb/wal_reader.h"
#include "tests/log_store/log_world.h"

namespace raftkv::storage {
namespace {

namespace fs = std::filesystem;

constexpr size_t kPageBytes = 4096;
constexpr size_t kBlockBytes = 32 << 10;  // of the write-ahead log
constexpr size_t kRoomBytes = 100'000;    // zeros after the last write, as in a prepared file

std::string noise(size_t bytes, uint64_t seed) {
  std::mt19937_64 random(seed);
  std::string text(bytes, '\0');
  for (char& c : text) c = static_cast<char>(random());
  return text;
}

RocksLogOptions options() {
  return {.memtable_bytes = 4 << 20, .spare_wal_files = 0};
}

std::string find_wal(const std::string& path) {
  for (const auto& file : fs::directory_iterator(path)) {
    if (file.path().extension() == ".log" && file.file_size() > 0) return file.path().filename();
  }
  ADD_FAILURE() << "no write-ahead log";
  return {};
}

// The write-ahead log before and after its last write, which fills several blocks.
class TornWrite {
 public:
  // `bytes_before` decides where in a block and in a page the last write begins.
  TornWrite(size_t bytes_before, size_t bytes) : TornWrite(bytes_before, noise(bytes, 2)) {}
  TornWrite(size_t bytes_before, const std::string& payload) {
    const std::string path = dir_ / "log";
    auto opened = RocksLogStore::open(path, options());
    EXPECT_TRUE(opened) << opened.error();
    EXPECT_TRUE((*opened)->recover());
    write(**opened, Write().hard_state(3, 2, 0).append(1, 1, "short"));
    write(**opened, Write().append(2, 3, noise(bytes_before, 1)));
    file_ = find_wal(path);
    before_ = slurp(path + "/" + file_);
    fs::copy(path, dir_ / "original");
    expected_ = find(dir_ / "original");
    fs::remove_all(dir_ / "original");
    fs::copy(path, dir_ / "original");
    write(**opened, Write().hard_state(4, 1, 2).append(3, 4, payload).append(4, 4));
    after_ = slurp(path + "/" + file_);
    before_.resize(after_.size() + kRoomBytes);
    after_.resize(after_.size() + kRoomBytes);
    const auto differs = std::ranges::mismatch(before_, after_);
    first_page_ = static_cast<size_t>(differs.in1 - before_.begin()) / kPageBytes;
  }

  // How many pages the last write has changed.
  size_t pages() const { return (after_.size() - kRoomBytes - 1) / kPageBytes + 1 - first_page_; }

  // What a restart finds if only these pages of the last write have reached the disk.
  Contents find_with(const std::vector<bool>& survived) const {
    std::string bytes = before_;
    for (size_t i = 0; i < survived.size(); ++i) {
      const size_t at = (first_page_ + i) * kPageBytes;
      if (survived[i]) bytes.replace(at, kPageBytes, after_, at, kPageBytes);
    }
    const std::string copy = dir_ / "copy";
    fs::remove_all(copy);
    fs::copy(dir_ / "original", copy);
    std::ofstream(copy + "/" + file_, std::ios::binary | std::ios::trunc) << bytes;
    return find(copy);
  }

  const Contents& expected() const { return expected_; }

 private:
  static Contents find(const std::string& path) {
    auto opened = RocksLogStore::open(path, options());
    EXPECT_TRUE(opened) << opened.error();
    if (!opened) return {};
    const auto recovered = (*opened)->recover();
    EXPECT_TRUE(recovered) << recovered.error();
    return recovered ? contents(**opened, *recovered) : Contents{};
  }

  TempDir dir_;
  std::string file_;
  std::string before_;  // both files have the same length, with zeros at their end
  std::string after_;
  size_t first_page_ = 0;
  Contents expected_;
};

TEST(TornWrites, AnySinglePageMayBeMissing) {
  const TornWrite torn(50'000, 7 * kBlockBytes);
  ASSERT_GT(torn.pages(), 50);
  ASSERT_EQ(torn.expected().entries.size(), 2);
  for (size_t missing = 0; missing < torn.pages(); ++missing) {
    std::vector<bool> survived(torn.pages(), true);
    survived[missing] = false;
    ASSERT_EQ(torn.find_with(survived), torn.expected()) << "page " << missing;
    ASSERT_FALSE(testing::Test::HasFailure()) << "page " << missing;
  }
  const Contents whole = torn.find_with(std::vector<bool>(torn.pages(), true));
  EXPECT_EQ(whole.entries.size(), 4) << "with all pages there, the write is";
}

TEST(TornWrites, AnySetOfPagesMayBeMissing) {
  constexpr int kLayouts = 20;
  constexpr int kSetsEach = 50;
  std::mt19937_64 random(1);
  for (int layout = 0; layout < kLayouts; ++layout) {
    const TornWrite torn(random() % (2 * kBlockBytes),
                         2 * kBlockBytes + random() % (4 * kBlockBytes));
    for (int set = 0; set < kSetsEach; ++set) {
      const uint64_t lost_in_16 = 1 + random() % 15;
      std::vector<bool> survived(torn.pages());
      for (size_t i = 0; i < survived.size(); ++i) survived[i] = random() % 16 >= lost_in_16;
      survived[random() % survived.size()] = false;
      ASSERT_EQ(torn.find_with(survived), torn.expected())
          << "layout " << layout << ", set " << set;
      ASSERT_FALSE(testing::Test::HasFailure()) << "layout " << layout << ", set " << set;
    }
  }
}

// The record as the write-ahead log contains it, if it is within one block.
std::string fragment_of(const std::string& record) {
  const std::string covered = '\x01' + record;
  const uint32_t checksum = masked_crc32c(covered);
  std::string header;
  for (int shift = 0; shift < 32; shift += 8) header += static_cast<char>(checksum >> shift);
  for (int shift = 0; shift < 16; shift += 8) header += static_cast<char>(record.size() >> shift);
  return header + covered;
}

void expect_torn_whatever_is_missing(const std::string& fragment) {
  std::string payload;
  while (payload.size() < 3 * kBlockBytes) payload += fragment;
  const TornWrite torn(1000, payload);
  for (size_t missing = 0; missing < torn.pages(); ++missing) {
    std::vector<bool> survived(torn.pages(), true);
    survived[missing] = false;
    ASSERT_EQ(torn.find_with(survived), torn.expected()) << "page " << missing;
    ASSERT_FALSE(testing::Test::HasFailure()) << "page " << missing;
  }
}

// The value may be the file of another database with the same log format: LevelDB, or RocksDB
// itself.
TEST(TornWrites, WhatLooksLikeAWriteInAValueIsIgnored) {
  expect_torn_whatever_is_missing(fragment_of("a write of another database"));
}

// The value may also be a copy of another node's data directory.
TEST(TornWrites, AWriteOfAnotherStoreInAValueIsIgnored) {
  TempDir dir;
  const std::string path = dir / "log";
  auto other = RocksLogStore::open(path, options());
  ASSERT_TRUE(other) << other.error();
  ASSERT_TRUE((*other)->recover());
  for (raft::Index index = 1; index <= 20; ++index) {
    write(**other, Write().hard_state(3, 2, 0).append(index, 1, "short"));
  }
  auto reader = WalReader::open(rocksdb::Env::Default(), path + "/" + find_wal(path));
  ASSERT_TRUE(reader) << reader.error();
  std::string last;
  for (std::string record; *reader->next(record);) last = record;
  expect_torn_whatever_is_missing(fragment_of(last));
}

}  // namespace
}  // namespace raftkv::storage
