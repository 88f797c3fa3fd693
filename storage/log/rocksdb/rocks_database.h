// An open RocksDB database with our column families, and the log's metadata in it.
#pragma once

#include <rocksdb/db.h>
#include <rocksdb/listener.h>

#include <cstddef>
#include <expected>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/error.h"
#include "raft/types.h"
#include "storage/log/record.h"

namespace raftkv::storage {

// True if the cause of `status` is a full disk or an exceeded quota.
bool is_disk_full(const rocksdb::Status& status);
// Maps a failed RocksDB status to kCorruption (damaged or missing data), kDiskFull, or else kIo.
ErrorCode code_of_status(const rocksdb::Status& status);
// Makes an Error from code_of_status() and RocksDB's message.
std::unexpected<Error> status_error(const rocksdb::Status& status);

// The content of the column family `meta`.
struct LogMetadata {
  std::optional<Position> position;  // none before the first write
  raft::HardState hard_state;
  std::vector<raft::SnapshotMeta> snapshots;  // newest first
};

class RocksDatabase {
 public:
  enum class Mode {
    kReadWrite,         // created if it is missing
    kReadOnly,          // needs no room on the disk
    kReadOnlyMetadata,  // without the family `log`, which may be damaged
    kDamaged,           // opens as many files as possible, and does not change them
  };
  struct Options {
    size_t memtable_bytes = size_t{1} << 20;
    rocksdb::Env* env = nullptr;  // must outlive the database
    std::shared_ptr<rocksdb::EventListener> listener = nullptr;
  };

  static std::expected<std::unique_ptr<RocksDatabase>, rocksdb::Status> open(
      const std::string& path, Mode mode, const Options& options);
  ~RocksDatabase();
  RocksDatabase(const RocksDatabase&) = delete;
  RocksDatabase& operator=(const RocksDatabase&) = delete;

  rocksdb::DB& db() const { return *db_; }
  // Opens damaged table files, too, unlike the environment of db(): see table_guard.h.
  rocksdb::Env& plain_env() const { return *plain_env_; }
  rocksdb::ColumnFamilyHandle* log() const { return log_; }  // null in kReadOnlyMetadata
  rocksdb::ColumnFamilyHandle* meta() const { return meta_; }
  const std::vector<rocksdb::ColumnFamilyHandle*>& families() const { return handles_; }

  // The error is one line: which record is damaged, and how.
  Result<LogMetadata> read_metadata() const;
  // Writes the hard state, snapshots and position in one synced batch.
  rocksdb::Status write_metadata(const LogMetadata& metadata);

 private:
  RocksDatabase() = default;
  Result<std::optional<std::string>> read_meta_record(const char* key) const;

  rocksdb::Env* plain_env_ = nullptr;
  std::unique_ptr<rocksdb::Env> guarded_env_;  // must outlive db_
  std::vector<rocksdb::ColumnFamilyHandle*> handles_;
  rocksdb::ColumnFamilyHandle* log_ = nullptr;
  rocksdb::ColumnFamilyHandle* meta_ = nullptr;
  std::unique_ptr<rocksdb::DB> db_;
};

}  // namespace raftkv::storage
