#include "storage/log/rocksdb/rocks_walk.h"

#include <fmt/format.h>

#include <memory>
#include <string_view>

#include "storage/log/record.h"

namespace raftkv::storage {
namespace {

std::unexpected<Error> damage(std::string text) {
  return make_error(ErrorCode::kCorruption, std::move(text));
}

Result<> add_record(std::string_view key, std::string_view record, LogRecovery& log) {
  const auto index = parse_entry_key(key);
  if (!index) return damage(fmt::format("the log contains an invalid key: {}", index.error().text));
  const auto entry = decode_entry_record(*index, record);
  if (!entry && entry.error().code == ErrorCode::kUnsupportedFormat) {
    return make_error(entry.error().code,
                      fmt::format("log entry {} was written by a different release: {}; run the "
                                  "release that wrote this entry",
                                  *index, entry.error().text));
  }
  if (!entry) return damage(fmt::format("log entry {} is damaged: {}", *index, entry.error().text));
  auto added = log.add(*entry);
  if (!added && added.error().code == ErrorCode::kUnsupportedFormat) {
    added.error().text += "; run the release that wrote this entry";
  }
  return added;
}

}  // namespace

Result<> walk_log(const RocksDatabase& database, const LogExtent& extent,
                  const std::function<void(uint64_t, uint64_t)>& progress, LogRecovery& log) {
  rocksdb::ReadOptions options;
  options.verify_checksums = true;
  options.fill_cache = false;
  options.readahead_size = 4 << 20;
  const std::unique_ptr<rocksdb::Iterator> it(database.db().NewIterator(options, database.log()));
  // The entries before were dropped by log compaction, whether they are deleted already or not.
  const EntryKey first = entry_key(extent.first_index);
  for (it->Seek(rocksdb::Slice(first.data(), first.size())); it->Valid(); it->Next()) {
    RAFTKV_TRY(add_record({it->key().data(), it->key().size()},
                          {it->value().data(), it->value().size()}, log));
    const raft::Index before = extent.first_index - 1;
    if (progress) progress(log.last_index() - before, extent.last_index - before);
  }
  if (!it->status().ok()) {
    const std::string text = fmt::format("could not read the log after entry {}: {}",
                                         log.last_index(), it->status().ToString());
    const ErrorCode code = code_of_status(it->status());
    if (code == ErrorCode::kCorruption) return damage(text);
    return make_error(code, text + "; check the disk, then restart this node");
  }
  if (log.last_index() != extent.last_index || log.last_term() != extent.last_term) {
    return damage(fmt::format(
        "the log ends at entry {} (term {}), but the last entry written was {} (term {})",
        log.last_index(), log.last_term(), extent.last_index, extent.last_term));
  }
  return {};
}

}  // namespace raftkv::storage
