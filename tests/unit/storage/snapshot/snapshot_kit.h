// Directories, facts and datasets for the tests of snapshots.
#pragma once

#include <gtest/gtest.h>
#include <stdlib.h>

#include <chrono>
#include <filesystem>
#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <thread>
#include <utility>
#include <vector>

#include "storage/snapshot/snapshot_job.h"
#include "storage/snapshot/snapshot_loader.h"

namespace raftkv::test {

class TempDir {
 public:
  // The directory is in memory if possible.
  TempDir() : TempDir(std::filesystem::is_directory("/dev/shm") ? "/dev/shm" : "/tmp") {}
  explicit TempDir(const std::string& parent) : path_(parent + "/raftkv-snapshot-test-XXXXXX") {
    if (mkdtemp(path_.data()) == nullptr) abort();
  }
  ~TempDir() {
    std::error_code ignored;
    std::filesystem::remove_all(path_, ignored);
  }
  TempDir(const TempDir&) = delete;
  TempDir& operator=(const TempDir&) = delete;

  const std::string& path() const { return path_; }
  std::string operator/(const std::string& name) const { return path_ + "/" + name; }

 private:
  std::string path_;
};

inline const std::string kCluster(40, 'c');

inline storage::SnapshotHeader header(raft::Index index, raft::Term term) {
  storage::SnapshotHeader header;
  header.meta.index = index;
  header.meta.term = term;
  header.meta.time_us = 1'700'000'000'000'000 + index;
  header.meta.membership.voters = {1, 2, 3};
  for (const raft::NodeId id : header.meta.membership.voters)
    header.meta.membership.contexts[id] = "";
  header.shard_id = kCluster;
  return header;
}

// Replicated state beside the keys: rows of bytes, which a cut walks in their order.
class Rows final : public storage::SnapshotPart {
 public:
  Rows(std::string name, std::vector<std::string> rows)
      : name_(std::move(name)), rows_(std::move(rows)) {}

  std::string_view name() const override { return name_; }
  void begin_scan(Take take) override {
    take_ = std::move(take);
    passed_ = 0;
  }
  bool advance_scan(size_t steps) override {
    for (; steps > 0 && passed_ < rows_.size(); --steps) take_(rows_[passed_++]);
    if (passed_ < rows_.size()) return true;
    abandon_scan();
    return false;
  }
  void abandon_scan() override { take_ = nullptr; }
  bool scan_active() const { return take_ != nullptr; }
  // A row must be handed over before it changes. For simplicity, this hands over all rows that are
  // left.
  void replace(std::vector<std::string> rows) {
    while (scan_active()) advance_scan(rows_.size() + 1);
    rows_ = std::move(rows);
  }
  std::string joined() const {
    std::string all;
    for (const std::string& row : rows_) all += row;
    return all;
  }

 private:
  std::string name_;
  std::vector<std::string> rows_;
  Take take_;
  size_t passed_ = 0;
};

inline storage::SnapshotId id_of(raft::Index index, raft::Term term) {
  return {.term = term, .index = index};
}

using Dataset = std::map<std::string, std::pair<std::string, data::TimeMs>>;

inline Dataset dataset_of(const data::Keyspace& keyspace) {
  Dataset dataset;
  keyspace.for_each([&](const data::Entry& entry) {
    data::IntBuffer buffer;
    dataset[std::string(data::key_of(entry))] = {std::string(data::string_of(entry, buffer)),
                                                 data::expiry_of(entry)};
  });
  return dataset;
}

inline void fill(data::Keyspace& keyspace, size_t count) {
  for (size_t i = 0; i < count; ++i) {
    const std::string key = "key:" + std::to_string(i);
    if (i % 3 == 0) {
      keyspace.set_integer(key, static_cast<int64_t>(i));
    } else {
      keyspace.set_string(key, std::string(i % 120, static_cast<char>('a' + i % 26)),
                          i % 5 == 0 ? static_cast<data::TimeMs>(1000 + i) : data::kNoExpiry);
    }
  }
}

// Waits until another thread has fulfilled the condition. The test fails if that takes a minute.
inline void wait_until(const std::function<bool()>& condition) {
  const auto end = std::chrono::steady_clock::now() + std::chrono::seconds(60);
  while (!condition()) {
    ASSERT_LT(std::chrono::steady_clock::now(), end) << "nothing happened for a minute";
    std::this_thread::sleep_for(std::chrono::milliseconds(1));
  }
}

// Lets the job write until it ends.
inline void finish(storage::SnapshotJob& job) {
  using State = storage::SnapshotJob::State;
  wait_until([&] {
    while (job.advance(100)) {
    }
    return job.state() == State::kDone || job.state() == State::kFailed;
  });
}

inline std::string bytes_of(const storage::SnapshotFile& file) {
  std::string bytes(file.size(), '\0');
  const auto count = file.read_at(0, bytes.data(), bytes.size());
  EXPECT_EQ(count, bytes.size());
  return bytes;
}

}  // namespace raftkv::test
