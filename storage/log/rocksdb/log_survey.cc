#include "storage/log/rocksdb/log_survey.h"

#include <fmt/format.h>
#include <rocksdb/env.h>
#include <rocksdb/metadata.h>

#include <algorithm>
#include <memory>
#include <string_view>
#include <utility>

#include "base/plural.h"
#include "raft/codec.h"
#include "storage/log/record.h"
#include "storage/log/rocksdb/table_scan.h"

namespace raftkv::storage {
namespace {

struct LogTable {
  std::string path;
  uint64_t bytes = 0;
  raft::Index first = 0;  // its lowest key
  raft::Index last = 0;
};

// The table files of entries. Of two files with the same key, the newer one comes first.
std::vector<LogTable> list_tables(const RocksDatabase& database) {
  rocksdb::ColumnFamilyMetaData family;
  database.db().GetColumnFamilyMetaData(database.log(), &family);
  std::vector<LogTable> tables;
  for (const rocksdb::LevelMetaData& level : family.levels) {
    for (const rocksdb::SstFileMetaData& file : level.files) {
      const auto first = parse_entry_key(file.smallestkey);
      const auto last = parse_entry_key(file.largestkey);
      if (!first || !last) continue;
      tables.push_back(
          {.path = file.db_path + file.name, .bytes = file.size, .first = *first, .last = *last});
    }
  }
  return tables;
}

// Reads a whole table file, with zeros in place of pages that are missing or unreadable.
std::string read_table(rocksdb::Env& env, const LogTable& table) {
  constexpr size_t kPageBytes = 4096;
  std::unique_ptr<rocksdb::RandomAccessFile> file;
  if (!env.NewRandomAccessFile(table.path, &file, rocksdb::EnvOptions()).ok()) return {};
  std::string bytes(table.bytes, '\0');
  for (size_t at = 0; at < bytes.size(); at += kPageBytes) {
    rocksdb::Slice page;
    file->Read(at, std::min(kPageBytes, bytes.size() - at), &page, &bytes[at])
        .PermitUncheckedError();
  }
  return bytes;
}

// Visits the intact records of `extent` in order. Only the newest file with a key counts for that
// key: an older file has an entry that was replaced. One file is in memory at a time.
void visit_records(const RocksDatabase& database, const LogExtent& extent,
                   const std::function<void(raft::Index, std::string_view)>& visit) {
  // A compaction must not delete a file of the list.
  const bool paused = database.db().PauseBackgroundWork().ok();
  const std::vector<LogTable> tables = list_tables(database);
  for (raft::Index first = extent.first_index; first <= extent.last_index;) {
    raft::Index last = extent.last_index;
    for (const LogTable& table : tables) {
      if (table.first > first) last = std::min(last, table.first - 1);
      if (table.first > first || table.last < first) continue;
      last = std::min(last, table.last);
      const std::string bytes = read_table(database.plain_env(), table);
      for (const auto& [index, record] : scan_table(bytes, table.first, table.last)) {
        if (index >= first && index <= last) visit(index, record);
      }
      break;
    }
    first = last + 1;
  }
  if (paused) database.db().ContinueBackgroundWork().PermitUncheckedError();
}

}  // namespace

std::string describe(const std::vector<LostEntries>& lost) {
  constexpr size_t kNamed = 5;
  std::string text;
  for (size_t i = 0; i < std::min(lost.size(), kNamed); ++i) {
    const LostEntries& part = lost[i];
    if (i > 0) text += ", ";
    text += part.first == part.last ? fmt::format("entry {}", part.first)
                                    : fmt::format("entries {} to {}", part.first, part.last);
  }
  if (lost.size() > kNamed) text += " and " + plural(lost.size() - kNamed, "more range");
  return text;
}

Survey survey_log(const RocksDatabase& database, const LogExtent& extent,
                  const std::function<void(const raft::Entry&)>& visit) {
  Survey survey;
  raft::Index next = extent.first_index;
  raft::Term term = extent.base_term;
  // The entries between two that are found are lost.
  const auto found = [&](raft::Index index) {
    if (index > next) survey.lost.push_back({.first = next, .last = index - 1});
    next = index + 1;
  };
  visit_records(database, extent, [&](raft::Index index, std::string_view record) {
    const auto entry = decode_entry_record(index, record);
    if (!entry && entry.error().code == ErrorCode::kUnsupportedFormat) {
      survey.of_another_release = index;
    }
    // Skips a damaged entry, and one whose term falls: a truncated entry reappears if the write
    // that replaced it is lost.
    if (!entry || entry->term < term) return;
    term = entry->term;
    found(index);
    visit(*entry);
  });
  found(extent.last_index + 1);
  return survey;
}

LogDamage assess_damage(const RocksDatabase& database, const LogExtent& extent,
                        const std::string& what) {
  LogDamage damage;
  const Survey survey = survey_log(database, extent, [&damage](const raft::Entry& entry) {
    if (entry.kind != raft::EntryKind::kMembership || !entry.payload) return;
    if (auto known = raft::decode_membership(*entry.payload)) damage.membership = *std::move(known);
  });
  damage.text = what + (survey.lost.empty() ? "; however, all log entries can still be read"
                                            : "; could not recover " + describe(survey.lost));
  return damage;
}

}  // namespace raftkv::storage
