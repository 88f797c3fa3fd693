#include "storage/log/rocksdb/rocks_database.h"

#include <fmt/format.h>
#include <rocksdb/write_batch.h>

#include <cerrno>
#include <system_error>
#include <utility>

#include "storage/log/rocksdb/rocks_options.h"
#include "storage/log/rocksdb/table_guard.h"

namespace raftkv::storage {

// The status code is not enough. RocksDB has none for EDQUOT, and keeps only the message of an
// error that ends a write stall or, in release 9, prevents writing the OPTIONS file.
bool is_disk_full(const rocksdb::Status& status) {
  if (status.IsNoSpace()) return true;
  if (!status.IsIOError() && !status.IsIncomplete()) return false;
  const std::string message = status.ToString();
  return message.contains(std::generic_category().message(ENOSPC)) ||
         message.contains(std::generic_category().message(EDQUOT));
}

ErrorCode code_of_status(const rocksdb::Status& status) {
  if (status.IsCorruption() || status.IsPathNotFound() || status.IsNotFound()) {
    return ErrorCode::kCorruption;
  }
  return is_disk_full(status) ? ErrorCode::kDiskFull : ErrorCode::kIo;
}

std::unexpected<Error> status_error(const rocksdb::Status& status) {
  return make_error(code_of_status(status), status.ToString());
}

std::expected<std::unique_ptr<RocksDatabase>, rocksdb::Status> RocksDatabase::open(
    const std::string& path, Mode mode, const Options& options) {
  rocksdb::DBOptions db_options = log_db_options(options.env);
  if (options.listener) db_options.listeners.push_back(options.listener);
  std::vector<rocksdb::ColumnFamilyDescriptor> families = {
      {rocksdb::kDefaultColumnFamilyName, meta_family_options(options.memtable_bytes)},
      {kMetaFamily, meta_family_options(options.memtable_bytes)}};
  if (mode != Mode::kReadOnlyMetadata) {
    families.emplace_back(kLogFamily, log_family_options(options.memtable_bytes));
  }

  if (mode == Mode::kDamaged) {
    db_options.paranoid_checks = false;
    db_options.create_if_missing = false;
    for (auto& family : families) family.options.disable_auto_compactions = true;
  }

  std::unique_ptr<RocksDatabase> opened(new RocksDatabase());
  opened->plain_env_ = db_options.env;
  opened->guarded_env_ = make_table_checking_env(*db_options.env);
  db_options.env = opened->guarded_env_.get();
  OpenedDb db = nullptr;
  const rocksdb::Status status =
      mode == Mode::kReadWrite || mode == Mode::kDamaged
          ? rocksdb::DB::Open(db_options, path, families, &opened->handles_, &db)
          : rocksdb::DB::OpenForReadOnly(db_options, path, families, &opened->handles_, &db);
  if (!status.ok()) return std::unexpected(status);
  opened->db_ = std::unique_ptr<rocksdb::DB>(std::exchange(db, nullptr));
  opened->meta_ = opened->handles_[1];
  if (mode != Mode::kReadOnlyMetadata) opened->log_ = opened->handles_[2];
  return opened;
}

RocksDatabase::~RocksDatabase() {
  if (!db_) return;
  for (rocksdb::ColumnFamilyHandle* handle : handles_) db_->DestroyColumnFamilyHandle(handle);
}

Result<std::optional<std::string>> RocksDatabase::read_meta_record(const char* key) const {
  std::string value;
  const rocksdb::Status status = db_->Get(rocksdb::ReadOptions(), meta_, key, &value);
  if (status.IsNotFound()) return std::nullopt;
  if (!status.ok()) {
    return make_error(code_of_status(status),
                      fmt::format("could not read the {} record: {}", key, status.ToString()));
  }
  return value;
}

Result<LogMetadata> RocksDatabase::read_metadata() const {
  LogMetadata metadata;
  const auto position = RAFTKV_TRY(read_meta_record(kPositionKey));
  if (position) {
    const auto decoded = decode_position(*position);
    if (!decoded)
      return make_error(ErrorCode::kCorruption,
                        "the log position record is damaged: " + decoded.error().text);
    metadata.position = *decoded;
  }
  const auto state = RAFTKV_TRY(read_meta_record(kHardStateKey));
  if (state) {
    const auto decoded = decode_hard_state(*state);
    if (!decoded) {
      return make_error(ErrorCode::kCorruption,
                        "the hard state (term and vote) is damaged: " + decoded.error().text);
    }
    metadata.hard_state = *decoded;
  }
  const auto snapshots = RAFTKV_TRY(read_meta_record(kSnapshotsKey));
  if (snapshots) {
    auto decoded = decode_snapshots(*snapshots);
    if (!decoded) {
      return make_error(ErrorCode::kCorruption,
                        "the snapshot list is damaged: " + decoded.error().text);
    }
    metadata.snapshots = *std::move(decoded);
  }

  const raft::Index newest = metadata.snapshots.empty() ? 0 : metadata.snapshots.front().index;
  if (!metadata.position && (state || snapshots)) {
    return make_error(ErrorCode::kCorruption,
                      "the log position record is missing, but other metadata exists");
  }
  if (metadata.position && metadata.position->snapshot_index != newest) {
    return make_error(ErrorCode::kCorruption,
                      fmt::format("the latest snapshot is at index {} according to the snapshot "
                                  "list, but at index {} according to the log position record",
                                  newest, metadata.position->snapshot_index));
  }
  return metadata;
}

rocksdb::Status RocksDatabase::write_metadata(const LogMetadata& metadata) {
  rocksdb::WriteBatch updates;
  rocksdb::Status status =
      updates.Put(meta_, kHardStateKey, encode_hard_state(metadata.hard_state));
  if (status.ok()) status = updates.Put(meta_, kSnapshotsKey, encode_snapshots(metadata.snapshots));
  if (status.ok() && metadata.position) {
    status = updates.Put(meta_, kPositionKey, encode_position(*metadata.position));
  }
  rocksdb::WriteOptions write_options;
  write_options.sync = true;
  if (status.ok()) status = db_->Write(write_options, &updates);
  return status;
}

}  // namespace raftkv::storage
