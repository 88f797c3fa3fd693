#include "storage/log/rocksdb/wal_audit.h"

#include <fmt/format.h>
#include <rocksdb/db.h>
#include <rocksdb/env.h>
#include <rocksdb/sst_file_reader.h>
#include <rocksdb/wal_filter.h>
#include <rocksdb/write_batch.h>

#include <algorithm>
#include <memory>
#include <string_view>
#include <utility>
#include <vector>

#include "storage/log/rocksdb/last_write.h"
#include "storage/log/rocksdb/rocks_database.h"
#include "storage/log/rocksdb/rocks_options.h"
#include "storage/log/rocksdb/table_guard.h"
#include "storage/log/rocksdb/wal_reader.h"

namespace raftkv::storage {
namespace {

constexpr size_t kMemtableBytes = size_t{1} << 20;  // nothing will be written to it

// Silences RocksDB while a database is only looked at.
class SilentLogger : public rocksdb::Logger {
 public:
  using rocksdb::Logger::Logv;
  void Logv(const char* /*format*/, va_list /*ap*/) override {}
};

// Finds the Position among the updates of one write.
class PositionFinder : public rocksdb::WriteBatch::Handler {
 public:
  explicit PositionFinder(uint32_t meta_family_id) : meta_family_id_(meta_family_id) {}

  rocksdb::Status PutCF(uint32_t family_id, const rocksdb::Slice& key,
                        const rocksdb::Slice& value) override {
    if (family_id == meta_family_id_ && key == rocksdb::Slice(kPositionKey)) {
      found_ = value.ToString();
    }
    return rocksdb::Status::OK();
  }
  rocksdb::Status DeleteCF(uint32_t /*family_id*/, const rocksdb::Slice& /*key*/) override {
    return rocksdb::Status::OK();
  }

  const std::string& found() const { return found_; }

 private:
  uint32_t meta_family_id_;
  std::string found_;
};

// Skips all writes of the write-ahead log, so that the database shows what its table files have.
class TableFilesOnly : public rocksdb::WalFilter {
 public:
  const char* Name() const override { return "raftkv.TableFilesOnly"; }
  WalProcessingOption LogRecordFound(unsigned long long /*log_number*/,
                                     const std::string& /*log_file_name*/,
                                     const rocksdb::WriteBatch& /*batch*/,
                                     rocksdb::WriteBatch* /*new_batch*/,
                                     bool* /*batch_changed*/) override {
    return WalProcessingOption::kIgnoreCurrentRecord;
  }
};

// The position in the table files, without the write-ahead log.
Result<std::optional<Position>> read_flushed_position(rocksdb::DB& db,
                                                      rocksdb::ColumnFamilyHandle* meta) {
  std::string value;
  const rocksdb::Status status = db.Get(rocksdb::ReadOptions(), meta, kPositionKey, &value);
  if (status.IsNotFound()) return std::optional<Position>();
  if (!status.ok()) return status_error(status);
  const auto position = decode_position(value);
  if (!position) {
    return make_error(ErrorCode::kCorruption,
                      "the stored log position record is damaged: " + position.error().text);
  }
  return *position;
}

// What the audit needs to know about the table files.
struct TableFiles {
  bool complete = false;  // our column families exist
  uint32_t meta_family_id = 0;
  std::optional<Position> flushed;
};

Result<TableFiles> inspect_table_files(const std::string& path, rocksdb::Env* env) {
  TableFilesOnly filter;
  rocksdb::DBOptions options = log_db_options(env);
  options.create_if_missing = false;
  options.create_missing_column_families = false;
  options.info_log = std::make_shared<SilentLogger>();
  options.wal_filter = &filter;

  std::vector<std::string> families;
  rocksdb::Status status = rocksdb::DB::ListColumnFamilies(options, path, &families);
  if (!status.ok()) return status_error(status);
  // If a crash interrupted the making of the database, our families are missing: nothing was
  // written.
  if (!std::ranges::contains(families, kMetaFamily)) return TableFiles{};

  // Opened without the entries: even if they are damaged, the metadata can be read.
  const std::vector<rocksdb::ColumnFamilyDescriptor> descriptors = {
      {rocksdb::kDefaultColumnFamilyName, meta_family_options(kMemtableBytes)},
      {kMetaFamily, meta_family_options(kMemtableBytes)}};
  std::vector<rocksdb::ColumnFamilyHandle*> handles;
  OpenedDb opened = nullptr;
  status = rocksdb::DB::OpenForReadOnly(options, path, descriptors, &handles, &opened);
  if (!status.ok()) return status_error(status);
  const std::unique_ptr<rocksdb::DB> db(std::exchange(opened, nullptr));

  rocksdb::ColumnFamilyHandle* meta = handles[1];
  TableFiles found{.complete = true, .meta_family_id = meta->GetID(), .flushed = {}};
  const auto flushed = read_flushed_position(*db, meta);
  for (rocksdb::ColumnFamilyHandle* handle : handles) db->DestroyColumnFamilyHandle(handle);
  if (!flushed) return std::unexpected(flushed.error());
  found.flushed = *flushed;
  return found;
}

// Paths of the files with this suffix, oldest first.
Result<std::vector<std::string>> find_files(const std::string& path, std::string_view suffix,
                                            rocksdb::Env* env) {
  std::vector<std::string> names;
  const rocksdb::Status status = env->GetChildren(path, &names);
  if (!status.ok()) return status_error(status);
  std::erase_if(names, [&](const std::string& name) { return !name.ends_with(suffix); });
  std::ranges::sort(names);  // numbers have six digits or more, and longer ones are later
  std::ranges::stable_sort(names, {}, &std::string::size);
  for (std::string& name : names) name.insert(0, path + "/");
  return names;
}

// Follows the write numbers through one file. `last` is the last write so far, and is moved on to
// the last one in the file. Files that were flushed but not yet deleted repeat older numbers.
Result<> check_write_sequence(const std::string& file, rocksdb::Env* env, uint32_t meta_family_id,
                              std::optional<Position>& last) {
  auto reader = RAFTKV_TRY(WalReader::open(env, file));
  std::string record;
  while (true) {
    const auto more = RAFTKV_TRY(reader.next(record));
    if (!more) return {};
    const auto position = position_in(record, meta_family_id);
    if (reader.searched() && !(position && may_be_from_same_store(*position, last))) continue;
    if (!position) {
      return make_error(
          ErrorCode::kCorruption,
          fmt::format("a log position record in {} is damaged: {}", file, position.error().text));
    }
    const uint64_t last_number = last ? last->write_number : 0;
    if (position->write_number > last_number + 1) {
      return make_error(ErrorCode::kCorruption,
                        fmt::format("the write sequence number jumps from {} to {} in {}: the "
                                    "writes in between are damaged or missing",
                                    last_number, position->write_number, file));
    }
    if (position->write_number == last_number + 1) last = *position;
  }
}

// The last write before `file` was flushed. Nothing if `file` is not a complete table of `meta`. (A
// crash may leave an incomplete one, whose content is still in the write-ahead log.)
std::optional<Position> position_in_table_file(const std::string& file, rocksdb::Env* env) {
  rocksdb::Options options;
  options.env = env;
  options.info_log = std::make_shared<SilentLogger>();
  rocksdb::SstFileReader reader(options);
  if (!reader.Open(file).ok()) return std::nullopt;
  if (reader.GetTableProperties()->column_family_name != kMetaFamily) return std::nullopt;
  const std::unique_ptr<rocksdb::Iterator> it(reader.NewIterator(rocksdb::ReadOptions()));
  it->Seek(kPositionKey);
  if (!it->Valid() || it->key() != rocksdb::Slice(kPositionKey)) return std::nullopt;
  const auto position = decode_position({it->value().data(), it->value().size()});
  return position ? std::optional(*position) : std::nullopt;
}

}  // namespace

Result<Position> position_in(const std::string& record, uint32_t meta_family_id) {
  const rocksdb::WriteBatch batch(record);
  PositionFinder finder(meta_family_id);
  const rocksdb::Status status = batch.Iterate(&finder);
  if (!status.ok()) return std::unexpected(status.ToString());
  return decode_position(finder.found());
}

bool may_be_from_same_store(const Position& position, const std::optional<Position>& last) {
  return !last || position.origin == last->origin;
}

Result<> check_no_table_file_is_later(const std::string& path, uint64_t last_number,
                                      rocksdb::Env* env) {
  const auto files = RAFTKV_TRY(find_files(path, ".sst", env));
  for (const std::string& file : files) {
    const auto position = position_in_table_file(file, make_table_checking_env(*env).get());
    if (position && position->write_number > last_number) {
      return make_error(
          ErrorCode::kCorruption,
          fmt::format("{} contains write number {}, but the files listed in the manifest end at "
                      "write number {}. Either the manifest is damaged or files are missing",
                      file, position->write_number, last_number));
    }
  }
  return {};
}

Result<> check_has_wal(const std::string& path, rocksdb::Env* env) {
  const auto files = RAFTKV_TRY(find_files(path, ".log", env));
  if (!files.empty()) return {};
  return make_error(
      ErrorCode::kCorruption,
      "the write-ahead log (*.log) is missing (if it was moved or compressed, put it back)");
}

Result<WalAudit> audit_wal(const std::string& path, rocksdb::Env* env) {
  const auto tables = RAFTKV_TRY(inspect_table_files(path, make_table_checking_env(*env).get()));
  const std::optional<Position> synced = read_last_write(path);
  if (!tables.complete) {
    if (!synced) return WalAudit{};
    return make_error(ErrorCode::kCorruption, "the manifest is truncated or damaged");
  }
  RAFTKV_TRY(check_has_wal(path, env));

  WalAudit audit{.flushed = tables.flushed, .last = tables.flushed};
  const auto files = RAFTKV_TRY(find_files(path, ".log", env));
  for (const std::string& file : files) {
    RAFTKV_TRY(check_write_sequence(file, env, tables.meta_family_id, audit.last));
  }
  const uint64_t last_number = audit.last ? audit.last->write_number : 0;
  RAFTKV_TRY(check_no_table_file_is_later(path, last_number, env));
  RAFTKV_TRY(check_reaches(audit.last, synced));
  return audit;
}

Result<> check_holds_no_write(const std::string& path, rocksdb::Env* env) {
  std::vector<std::string> names;
  const rocksdb::Status status = env->GetChildren(path, &names);
  if (status.IsNotFound() || status.IsPathNotFound()) return {};  // not made yet
  if (!status.ok()) return status_error(status);
  const auto found = std::ranges::find_if(names, [](const std::string& name) {
    return name.ends_with(".log") || name.ends_with(".sst");
  });
  if (found == names.end()) return {};
  return make_error(ErrorCode::kCorruption,
                    fmt::format("the CURRENT file is missing, but {} exists", *found));
}

}  // namespace raftkv::storage
