// The Raft log in RocksDB. The column family `log` has the entries; `meta` has the hard state, the
// position and the recorded snapshots (record.h). A group of DiskWrites is one write with one sync.
//
// On a disk with too little room nothing is written. If RocksDB meets a full disk all the same, it
// refuses every further write. The store then closes it, and opens it again once there is room.
// RocksDB's write-ahead log tells what is durable.
//
// A file that was deleted while it is open can still be written and synced, but a restart would not
// find it. So the store checks its files once a second. If one is missing or truncated, it behaves
// as on a disk that stays full, and the process can go on serving the data that it has in memory.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "base/error.h"
#include "storage/log/log_store.h"

namespace rocksdb {
class Env;
}

namespace raftkv::storage {

struct RocksLogOptions {
  // RocksDB gathers this much in memory before it writes a table file. Up to three times as much
  // may be in memory. About as much is in the write-ahead log, and is replayed at the next start.
  size_t memtable_bytes = size_t{32} << 20;
  // The first flush after opening comes after this many bytes; 0: after memtable_bytes, like the
  // others. The nodes of a cluster write the same log. If they all flushed at the same moment, no
  // quorum would be fast then. So each node should have its own value, below memtable_bytes.
  size_t first_flush_bytes = 0;
  // This many files of 1.25 * memtable_bytes are kept ready for the write-ahead log
  // (wal_preallocator.h), besides the one or two in use. 0: none.
  size_t spare_wal_files = 2;
  // Writes wait while the disk has less room than this. RocksDB may need it for flushes. 0: seven
  // times memtable_bytes.
  uint64_t disk_reserve_bytes = 0;
  // disk_full() is true once free space is below the reserve plus this, so that entries that were
  // already accepted can still be written.
  uint64_t disk_slack_bytes = uint64_t{128} << 20;
  // The data directory, without whose identity a restart could not use the log. Empty: none.
  std::string data_dir = {};
  // recover() calls this after each entry that it has checked. May be empty.
  std::function<void(uint64_t entries_done, uint64_t entries_total)> progress = {};
  // Where the files are, for tests of failing disks. Null: on the machine. Must outlive the store.
  rocksdb::Env* env = nullptr;
};

// The disk space that a store needs, in bytes.
struct LogSpace {
  uint64_t files = 0;         // what an empty store occupies
  uint64_t for_creation = 0;  // free space with which a new store accepts writes
  uint64_t for_writes = 0;    // free space with which an open store accepts writes in any case
  uint64_t for_restart = 0;   // free space with which a closed store opens, and records an election
};
LogSpace log_space(const RocksLogOptions& options);

class RocksLogStore : public LogStore {
 public:
  // Opens or creates the store in the directory `path`, whose parent exists. If the write-ahead log
  // is damaged, nothing on the disk is changed. The error is one line.
  static Result<std::unique_ptr<RocksLogStore>> open(const std::string& path,
                                                     const RocksLogOptions& options = {});

  ~RocksLogStore() override;
  RocksLogStore(const RocksLogStore&) = delete;
  RocksLogStore& operator=(const RocksLogStore&) = delete;

  Result<raft::RecoveredState> recover() override;
  const std::optional<LogDamage>& damage() const override;
  std::vector<raft::SnapshotMeta> snapshots() const override;
  Result<> discard_log(Discard what) override;

  // A group whose DiskWrites only move the commit index needs no sync: that index is a hint, and is
  // written with the next group. A group without any change is not written.
  [[nodiscard]] Result<> write(std::span<const raft::DiskWrite* const> batch) override;
  // For the writing thread, while write() lacks space. Durably records the compaction of a later
  // DiskWrite, and frees the entries that it drops. All DiskWrites, including that one, must still
  // be written in order. The errors are those of write().
  [[nodiscard]] Result<> compact_ahead(const raft::LogCompaction& compaction);
  // Any thread. The index of the last snapshot that compact_ahead() has recorded, or 0.
  raft::Index snapshot_recorded_ahead() const;
  bool disk_full() const override;
  // Any thread. True if a write of a few kilobytes would not have to wait, even if disk_full().
  bool takes_small_writes() const;
  // Any thread. With this much free space, disk_full() is false and a refused write() can proceed.
  uint64_t free_bytes_needed() const;

  // Any thread, after recover(). Looks for missing files now, instead of within a second.
  void check_files() const;
  // Any thread. True once a file was found missing. Then disk_full() is true, too, and both stay
  // so.
  bool files_lost() const;

  // Aborts if an entry is missing or damaged. The next recover() reports the damage.
  void read(raft::Index first, raft::Index last, size_t bytes_limit,
            std::vector<raft::Entry>& out) const override;

  // Any thread. Reads the directory, so it should not be called in every turn.
  LogStoreStats stats() const override;
  // Any thread. Reads nothing: `bytes_on_disk` may be a second old.
  LogStoreStats recent_stats() const;

 private:
  class Impl;
  explicit RocksLogStore(std::unique_ptr<Impl> impl);
  std::unique_ptr<Impl> impl_;
};

}  // namespace raftkv::storage
