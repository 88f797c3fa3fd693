#include "storage/log/rocksdb/salvage.h"

#include <fmt/format.h>
#include <rocksdb/env.h>
#include <rocksdb/write_batch.h>

#include <algorithm>
#include <array>
#include <filesystem>
#include <functional>
#include <limits>
#include <memory>
#include <system_error>
#include <utility>

#include "storage/log/record.h"
#include "storage/log/rocksdb/damaged_database.h"
#include "storage/log/rocksdb/format_check.h"
#include "storage/log/rocksdb/last_write.h"
#include "storage/log/rocksdb/rocks_database.h"
#include "storage/log/rocksdb/rocks_replace.h"
#include "storage/log/rocksdb/wal_audit.h"

namespace raftkv::storage {
namespace {

namespace fs = std::filesystem;

constexpr size_t kSalvageMemtableBytes = size_t{32} << 20;
constexpr size_t kBatchBytes = size_t{1} << 20;

// The log that is being made.
class NewLog {
 public:
  NewLog(RocksDatabase& database, const raft::SnapshotMeta& base)
      : database_(database), base_(base) {
    last_.term = base.term;
    last_.index = base.index;
    last_.time_us = base.time_us;
  }

  raft::Index last_index() const { return last_.index; }
  raft::Term last_term() const { return last_.term; }

  void add(raft::Entry entry) {
    const raft::Index gap = last_.index + 1;
    if (entry.index > gap) lost_.push_back({.first = gap, .last = entry.index - 1});
    while (last_.index + 1 < entry.index) put(placeholder_for_next_entry());
    // Once an entry is lost, replaces kInternal entries by no-ops. The data now differ from the old
    // cluster's, so its verdicts on state digests must not be replayed (server/replica/digest/).
    if (entry.kind == raft::EntryKind::kInternal && !lost_.empty()) {
      last_.time_us = entry.time_us;
      last_.term = entry.term;
      entry = placeholder_for_next_entry();
    }
    put(std::move(entry));
  }

  // `known_end`: the last entry that there was, according to the sources; 0: not known.
  Result<SalvageResult> finish(raft::Index known_end, raft::Term term) {
    write();
    if (status_.ok()) {
      status_ = database_.db().Flush(rocksdb::FlushOptions(), database_.families());
    }
    LogMetadata metadata;
    metadata.position = Position{.write_number = 1,
                                 .extent = {.first_index = base_.index + 1,
                                            .base_term = base_.term,
                                            .last_index = last_.index,
                                            .last_term = last_.term},
                                 .snapshot_index = base_.index};
    metadata.hard_state = {.term = std::max(term, last_.term), .vote = 0, .commit = last_.index};
    if (base_.index != 0) metadata.snapshots = {base_};
    if (status_.ok()) status_ = database_.write_metadata(metadata);
    if (!status_.ok()) return status_error(status_);
    if (known_end > last_.index) lost_.push_back({.first = last_.index + 1, .last = known_end});
    return SalvageResult{.lost = std::move(lost_),
                         .uncertain_last_index = known_end == 0 ? last_.index : 0};
  }

 private:
  raft::Entry placeholder_for_next_entry() const {
    return {.term = last_.term,
            .index = last_.index + 1,
            .time_us = last_.time_us,
            .kind = raft::EntryKind::kNoop,
            .payload = nullptr};
  }

  void put(raft::Entry entry) {
    const EntryKey key = entry_key(entry.index);
    const EntryHeader header = entry_header(entry);
    const rocksdb::Slice key_part(key.data(), key.size());
    const std::array<rocksdb::Slice, 2> value_parts = {
        rocksdb::Slice(header.data(), header.size()),
        entry.payload ? rocksdb::Slice(*entry.payload) : rocksdb::Slice()};
    const rocksdb::Status put =
        batch_.Put(database_.log(), rocksdb::SliceParts(&key_part, 1),
                   rocksdb::SliceParts(value_parts.data(), value_parts.size()));
    if (status_.ok()) status_ = put;
    entry.payload = nullptr;
    last_ = std::move(entry);
    if (batch_.GetDataSize() >= kBatchBytes) write();
  }

  // Writes the batch without the WAL, where wal_audit.h expects a numbered Position in every write.
  // finish() makes the entries durable by a flush.
  void write() {
    rocksdb::WriteOptions options;
    options.disableWAL = true;
    if (status_.ok()) status_ = database_.db().Write(options, &batch_);
    batch_.Clear();
  }

  RocksDatabase& database_;
  const raft::SnapshotMeta base_;
  raft::Entry last_;
  rocksdb::WriteBatch batch_;
  rocksdb::Status status_;
  std::vector<LostEntries> lost_;
};

// Reads one part into the new log.
class PartReader {
 public:
  PartReader(const LogPart& part, const std::string& directory, NewLog& log)
      : part_(part), log_(log), source_(directory), all_files_(directory + ".all") {}

  Result<> read() {
    if (auto opened = source_.open(part_.path, DamagedDatabase::FileDiscovery::kManifest);
        !opened) {
      tried_all_files_ = true;
      if (opened = source_.open(part_.path, DamagedDatabase::FileDiscovery::kAllFiles); !opened)
        return opened;
    }
    LogExtent extent = {.first_index = std::max(part_.first, log_.last_index() + 1),
                        .base_term = log_.last_term(),
                        .last_index = part_.last};
    // The metadata may be damaged, too: then rely on the entries alone.
    const auto metadata = source_.database().read_metadata();
    if (metadata && metadata->position) {
      const LogExtent& whole = metadata->position->extent;
      // The files may still have earlier entries, but also those that a snapshot has replaced.
      if (whole.first_index > extent.first_index) {
        return make_error(
            ErrorCode::kCorruption,
            fmt::format(
                "recovering {} requires a snapshot that covers the log up to entry {}, but no "
                "intact snapshot was found. Use another node's data directory, or restore a backup",
                part_.path, whole.first_index - 1));
      }
      extent.last_index = std::min(extent.last_index, whole.last_index);
      known_end_ = std::max(whole.last_index, whole.repair_until);
      term_ = metadata->hard_state.term;
      account_for_lost_writes(*metadata->position);
    }
    survey(source_, extent, [this](const raft::Entry& entry) {
      if (entry.index > log_.last_index() + 1) fill_gap(entry.index - 1, entry.term);
      log_.add(entry);
    });
    if (extent.last_index > log_.last_index()) {
      fill_gap(extent.last_index, std::numeric_limits<raft::Term>::max());
    }
    if (error_.empty()) return {};
    return make_error(ErrorCode::kUnsupportedFormat, error_);
  }

  raft::Index known_end() const { return known_end_; }  // 0: it is not known
  raft::Term term() const { return term_; }

 private:
  // `found` is the last write that can still be read, but later ones may have been synced.
  void account_for_lost_writes(const Position& found) {
    const std::optional<Position> synced = read_last_write(part_.path);
    if (synced && !check_reaches(found, synced)) {
      known_end_ = std::max(synced->extent.last_index, synced->extent.repair_until);
      term_ = std::max(term_, synced->extent.last_term);
    } else if (!check_has_wal(part_.path, rocksdb::Env::Default())) {
      known_end_ = 0;
    }
  }

  void survey(const DamagedDatabase& wreck, const LogExtent& extent,
              const std::function<void(const raft::Entry&)>& visit) {
    const Survey found = survey_log(wreck.database(), extent, visit);
    if (found.of_another_release == 0) return;
    error_ = fmt::format(
        "log entry {} in {} was written by a different release; run the release that wrote this "
        "entry",
        found.of_another_release, part_.path);
  }

  // Looks for the missing entries up to `last` in table files that the manifest does not name.
  // Takes none above `term`, the term of the entry after the gap.
  void fill_gap(raft::Index last, raft::Term term) {
    if (!std::exchange(tried_all_files_, true)) {
      all_files_opened_ =
          all_files_.open(part_.path, DamagedDatabase::FileDiscovery::kAllFiles).has_value();
    }
    if (!all_files_opened_) return;
    const LogExtent extent = {.first_index = std::max(part_.first, log_.last_index() + 1),
                              .base_term = log_.last_term(),
                              .last_index = last};
    survey(all_files_, extent, [this, term](const raft::Entry& entry) {
      if (entry.term <= term) log_.add(entry);
    });
  }

  const LogPart& part_;
  NewLog& log_;
  DamagedDatabase source_;
  DamagedDatabase all_files_;     // opened when something is missing
  bool tried_all_files_ = false;  // opening all_files_ was tried, or source_ has all files
  bool all_files_opened_ = false;
  raft::Index known_end_ = 0;
  raft::Term term_ = 0;
  std::string error_;
};

}  // namespace

Result<SalvageResult> salvage_log(const std::vector<LogPart>& parts, const raft::SnapshotMeta& base,
                                  const std::string& into) {
  RAFTKV_TRY(check_file_formats());
  const auto made = RocksDatabase::open(into, RocksDatabase::Mode::kReadWrite,
                                        {.memtable_bytes = kSalvageMemtableBytes});
  if (!made) {
    return make_error(code_of_status(made.error()),
                      fmt::format("{}: {}", into, made.error().ToString()));
  }
  NewLog log(**made, base);
  raft::Index known_end = 0;
  raft::Term term = 0;
  for (const LogPart& part : parts) {
    if (part.last <= log.last_index()) continue;
    PartReader reader(part, into + ".source", log);
    RAFTKV_TRY(reader.read());
    known_end = std::max(known_end, reader.known_end());
    term = std::max(term, reader.term());
  }
  return log.finish(known_end, term);
}

std::string salvaged_path(const std::string& path) {
  return fresh_path(path);
}

Result<> adopt_salvaged(const std::string& path, const std::string& old_path) {
  std::error_code error;
  // Moves away the damaged log that an earlier repair kept, if any, to free kept_path() for the log
  // that is replaced now.
  fs::rename(kept_path(path), old_path + ".damaged", error);
  RAFTKV_TRY(install_fresh_database(path, rocksdb::Env::Default()));
  fs::rename(kept_path(path), old_path, error);
  if (!error) return {};
  return make_error(ErrorCode::kIo,
                    fmt::format("could not rename {}: {}", kept_path(path), error.message()));
}

}  // namespace raftkv::storage
