#include "storage/log/rocksdb/damaged_database.h"

#include <fmt/format.h>
#include <rocksdb/db.h>
#include <rocksdb/env.h>
#include <rocksdb/write_batch.h>

#include <algorithm>
#include <system_error>
#include <utility>

#include "storage/log/rocksdb/log_survey.h"
#include "storage/log/rocksdb/rocks_options.h"
#include "storage/log/rocksdb/table_guard.h"
#include "storage/log/rocksdb/wal_audit.h"
#include "storage/log/rocksdb/wal_reader.h"

namespace raftkv::storage {
namespace {

namespace fs = std::filesystem;

constexpr size_t kRepairMemtableBytes = size_t{32} << 20;

}  // namespace

DamagedDatabase::~DamagedDatabase() {
  database_.reset();
  std::error_code ignored;
  fs::remove_all(directory_, ignored);
}

Result<> DamagedDatabase::open(const std::string& path, FileDiscovery by) {
  database_.reset();
  auto done = link_files(path);
  if (done) done = open_links(by);
  for (const fs::path& log : logs_) {
    if (done) done = replay(log);
  }
  if (done) {
    const rocksdb::Status flushed =
        database_->db().Flush(rocksdb::FlushOptions(), database_->families());
    if (!flushed.ok()) done = status_error(flushed);
  }
  if (done && by == FileDiscovery::kManifest) {
    done = check_no_table_file_is_later(path, last_write(), rocksdb::Env::Default());
  }
  if (done) return {};
  return make_error(done.error().code, fmt::format("{}: {}", path, done.error().text));
}

Result<> DamagedDatabase::link_files(const std::string& path) {
  logs_.clear();
  std::error_code error;
  fs::remove_all(directory_, error);
  fs::create_directory(directory_, error);
  for (fs::directory_iterator it(path, error), end; !error && it != end; it.increment(error)) {
    const fs::path& file = it->path();
    if (file.extension() == ".log") {
      logs_.push_back(file);
    } else if (file.filename() != "LOCK") {
      fs::create_hard_link(file, directory_ / file.filename(), error);
      if (error) break;
    }
  }
  if (error) return make_error(code_of_errno(error.value()), error.message());
  std::ranges::sort(logs_);  // numbers have six digits or more, and longer ones are later
  std::ranges::stable_sort(logs_, {}, [](const fs::path& log) { return log.native().size(); });
  return {};
}

Result<> DamagedDatabase::open_links(FileDiscovery by) {
  if (by == FileDiscovery::kAllFiles) {
    const rocksdb::Status repaired = rocksdb::RepairDB(
        directory_, log_db_options(make_table_checking_env(*rocksdb::Env::Default()).get()),
        {{rocksdb::kDefaultColumnFamilyName, meta_family_options(kRepairMemtableBytes)},
         {kLogFamily, log_family_options(kRepairMemtableBytes)},
         {kMetaFamily, meta_family_options(kRepairMemtableBytes)}});
    if (!repaired.ok()) return status_error(repaired);
  }
  auto opened = RocksDatabase::open(directory_, RocksDatabase::Mode::kDamaged, {});
  if (!opened) return status_error(opened.error());
  database_ = *std::move(opened);
  const auto metadata = database_->read_metadata();
  last_ = metadata ? metadata->position : std::nullopt;
  return {};
}

// Applies every intact write of the WAL file `log` that is not in table files yet. RocksDB's own
// replay would skip the rest of a block after damage.
Result<> DamagedDatabase::replay(const fs::path& log) {
  auto reader = RAFTKV_TRY(WalReader::open(rocksdb::Env::Default(), log));
  rocksdb::WriteOptions options;
  options.disableWAL = true;
  std::string record;
  while (true) {
    const auto more = RAFTKV_TRY(reader.next(record));
    if (!more) return {};
    const auto position = position_in(record, database_->meta()->GetID());
    if (!position || position->write_number <= last_write()) continue;
    if (reader.searched() && !may_be_from_same_store(*position, last_)) continue;
    last_ = *position;
    rocksdb::WriteBatch batch(record);
    const rocksdb::Status written = database_->db().Write(options, &batch);
    if (!written.ok()) return status_error(written);
  }
}

Result<LogDamage> assess_damaged_database(const std::string& path, const LogExtent& extent,
                                          const std::string& what) {
  DamagedDatabase wreck(path + ".wreck");
  auto opened = wreck.open(path, DamagedDatabase::FileDiscovery::kManifest);
  if (!opened) opened = wreck.open(path, DamagedDatabase::FileDiscovery::kAllFiles);
  if (opened) return assess_damage(wreck.database(), extent, what);
  return make_error(
      opened.error().code,
      fmt::format("{}; in addition, the list of voters could not be recovered from these files: {}",
                  what, opened.error().text));
}

}  // namespace raftkv::storage
