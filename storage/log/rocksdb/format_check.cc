#include "storage/log/rocksdb/format_check.h"

#include <fmt/format.h>
#include <rocksdb/db.h>
#include <rocksdb/env.h>
#include <rocksdb/write_batch.h>

#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "storage/log/record.h"
#include "storage/log/rocksdb/rocks_options.h"
#include "storage/log/rocksdb/table_guard.h"
#include "storage/log/rocksdb/table_scan.h"
#include "storage/log/rocksdb/wal_reader.h"

namespace raftkv::storage {
namespace {

constexpr char kSamplePath[] = "/format-check";
// Enough for several blocks of the write-ahead log, and of a table file.
constexpr raft::Index kSampleEntries = 80;
constexpr size_t kSamplePayloadBytes = 1000;
constexpr size_t kSampleMemtableBytes = size_t{1} << 20;

std::string sample_record(raft::Index index) {
  const raft::Entry entry{.term = 1,
                          .index = index,
                          .payload = std::make_shared<std::string>(kSamplePayloadBytes, 'x')};
  const EntryHeader header = entry_header(entry);
  return std::string(header.begin(), header.end()) + *entry.payload;
}

// The path of the first file with this suffix; empty if there is none.
std::string sample_file(rocksdb::Env& env, std::string_view suffix) {
  std::vector<std::string> names;
  env.GetChildren(kSamplePath, &names).PermitUncheckedError();
  std::erase_if(names, [&](const std::string& name) { return !name.ends_with(suffix); });
  return names.empty() ? "" : fmt::format("{}/{}", kSamplePath, names.front());
}

bool wal_has_all_samples(rocksdb::Env& env) {
  auto reader = WalReader::open(&env, sample_file(env, ".log"));
  std::string write;
  for (raft::Index index = 1; index <= kSampleEntries; ++index) {
    if (!reader || !reader->next(write).value_or(false)) return false;
    if (reader->searched() || !write.ends_with(sample_record(index))) return false;
  }
  return true;
}

bool table_has_all_samples(rocksdb::Env& env) {
  std::string table;
  return rocksdb::ReadFileToString(&env, sample_file(env, ".sst"), &table).ok() &&
         scan_table(table, 1, kSampleEntries).size() == kSampleEntries;
}

std::unexpected<Error> unknown_format(std::string_view problem) {
  return make_error(
      ErrorCode::kUnsupportedFormat,
      fmt::format(
          "RocksDB {} is not supported: {}; nothing was changed. Use a RaftKV release package, "
          "tarball or container image",
          rocksdb::GetRocksVersionAsString(), problem));
}

}  // namespace

Result<> check_file_formats(rocksdb::Options options) {
  const std::unique_ptr<rocksdb::Env> memory(rocksdb::NewMemEnv(rocksdb::Env::Default()));
  // RocksDB opens each table file that it has flushed, and so passes it to the guard.
  const std::unique_ptr<rocksdb::Env> guarded = make_table_checking_env(*memory);
  options.env = guarded.get();
  options.info_log = nullptr;      // into memory, too
  options.rate_limiter = nullptr;  // files in memory call it in a way that fails an assertion
  options.disable_auto_compactions = true;
  OpenedDb opened = nullptr;
  rocksdb::Status status = rocksdb::DB::Open(options, kSamplePath, &opened);
  const std::unique_ptr<rocksdb::DB> db(std::exchange(opened, nullptr));
  for (raft::Index index = 1; status.ok() && index <= kSampleEntries; ++index) {
    const EntryKey key = entry_key(index);
    status = db->Put(rocksdb::WriteOptions(), {key.data(), key.size()}, sample_record(index));
  }
  if (!status.ok()) return unknown_format(status.ToString());
  if (!wal_has_all_samples(*memory)) {
    return unknown_format("its write-ahead log has an unknown format");
  }
  if (!db->Flush(rocksdb::FlushOptions()).ok() || !table_has_all_samples(*memory)) {
    return unknown_format("its table files have an unknown format");
  }
  return {};
}

Result<> check_file_formats() {
  static const auto checked =
      check_file_formats({log_db_options(nullptr), log_family_options(kSampleMemtableBytes)});
  return checked;
}

}  // namespace raftkv::storage
