// Helpers for the tests of log stores: directories, DiskWrites that are made in one line, and a
// common interface to both stores.
#pragma once

#include <cstdint>
#include <filesystem>
#include <memory>
#include <string>
#include <vector>

#include "raft/node.h"
#include "raft/ready.h"
#include "storage/log/log_store.h"

namespace raftkv::storage {

// In memory if there is room: syncs are fast there. A killed process leaves the same files, and
// these tests do not simulate a power failure with real disks.
class TempDir {
 public:
  TempDir();
  ~TempDir();
  TempDir(const TempDir&) = delete;
  TempDir& operator=(const TempDir&) = delete;

  const std::string& path() const { return path_; }
  std::string operator/(const std::string& name) const { return path_ + "/" + name; }

 private:
  std::string path_;
};

inline constexpr size_t kSmallMemtable = 64 << 10;

// Reads and replaces a whole file.
std::string slurp(const std::filesystem::path& file);
void put(const std::filesystem::path& file, const std::string& contents);

// The time of entry(index).
constexpr uint64_t time_of(raft::Index index) {
  return 1'700'000'000'000'000 + index * 10;
}

raft::Entry entry(raft::Index index, raft::Term term, const std::string& payload = "payload");
// A membership with three voters. Different generations give different memberships.
raft::Membership membership(uint64_t generation);
raft::Entry membership_entry(raft::Index index, raft::Term term, uint64_t generation);
// A snapshot with the time of that entry. The generation of its membership is its index.
raft::SnapshotMeta snapshot(raft::Index index, raft::Term term);

// Makes a DiskWrite by chained calls: Write().hard_state(2).append(5, 2).append(6, 2)
class Write {
 public:
  Write& hard_state(raft::Term term, raft::NodeId vote = 0, raft::Index commit = 0);
  Write& append(raft::Index index, raft::Term term, const std::string& payload = "payload");
  Write& append(raft::Entry entry);
  // Records a snapshot at `index`, and drops the entries before `first_index`.
  Write& compact(raft::Index index, raft::Term term, raft::Index first_index);
  // Replaces the whole log by a snapshot at `index`.
  Write& install(raft::Index index, raft::Term term);
  Write& sequence(uint64_t sequence);
  const raft::DiskWrite& get() const { return persist_; }

 private:
  raft::DiskWrite persist_;
};

// One group; the test fails if the store returns an error.
void write_group(LogStore& store, const std::vector<Write>& group);
void write(LogStore& store, const Write& persist);
// Entries 1 to `last` of `term`, each in a write of its own.
void fill(LogStore& store, raft::Index last, raft::Term term = 1);

// Everything that a store holds, readable and comparable.
struct Contents {
  raft::HardState hard_state{};
  raft::Index first_index = 1;
  raft::Term base_term = 0;
  raft::SnapshotMeta snapshot{};
  raft::Index repair_until = 0;
  std::vector<std::string> entries{};  // described by describe()

  friend bool operator==(const Contents&, const Contents&) = default;
};
std::string describe(const raft::Entry& entry);
std::vector<std::string> describe(const std::vector<raft::Entry>& entries);
std::vector<raft::Entry> read(const LogStore& store, raft::Index first, raft::Index last,
                              size_t bytes_limit = SIZE_MAX);
// `recovered` is what recover() of `store` returned. Fails the test if the two disagree.
Contents contents(const LogStore& store, const raft::RecoveredState& recovered);

// Flips a bit in the record of an entry, in the closed RocksDB store at `path`. The checksums of
// RocksDB's blocks stay valid.
void damage_entry(const std::string& path, raft::Index index);

// A store that can be closed and opened again.
class StoreWorld {
 public:
  virtual ~StoreWorld() = default;
  virtual LogStore& store() = 0;
  // Ends the process in the normal way and starts it again. recover() has not been called then.
  virtual void restart() = 0;
  // Kills the process. Writes that were not synced are lost.
  virtual void crash() = 0;

  // Ends the process in the normal way, damages an entry on the disk, and starts the process again.
  virtual void damage_and_restart(raft::Index index) = 0;
  // Makes the disk full, or frees it again.
  virtual void set_disk_full(bool full) = 0;

  // Calls restart() and recover(), which must succeed.
  raft::RecoveredState reopen();
  Contents reopened_contents();
};

std::unique_ptr<StoreWorld> rocks_world(size_t memtable_bytes = size_t{1} << 20,
                                        size_t spare_wal_files = 2);
std::unique_ptr<StoreWorld> memory_world();

}  // namespace raftkv::storage
