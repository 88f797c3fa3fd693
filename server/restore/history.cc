#include "server/restore/history.h"

#include <fmt/format.h>

#include <chrono>
#include <cstdio>
#include <filesystem>
#include <memory>

#include "storage/archive/shard_files.h"
#include "storage/log/identity.h"
#include "storage/log/rocksdb/log_view.h"

namespace raftkv::server {
namespace {

// True if `log` has the entry with the index and term of `id`, or has been compacted past it.
bool has_entry(const storage::LogView& log, const storage::SnapshotId& id) {
  if (id.index < log.first()) return true;
  raft::Term term = 0;
  const auto read = log.read(id.index, [&term](const raft::Entry& entry) {
    term = entry.term;
    return false;
  });
  return read && term == id.term;
}

}  // namespace

void print_progress(std::string_view what, uint64_t done, uint64_t all) {
  constexpr std::chrono::seconds kEvery{3};
  static auto next = std::chrono::steady_clock::now() + kEvery;
  if (all == 0 || std::chrono::steady_clock::now() < next) return;
  next = std::chrono::steady_clock::now() + kEvery;
  fmt::print(stderr, "{}: {} of {}\n", what, done, all);
}

std::string before_index_flags(uint32_t shard, raft::Index index) {
  if (shard == 0) return fmt::format("--before_index {}", index);
  return fmt::format("--shard {} --before_index {}", shard, index);
}

Result<std::vector<History>> History::open_all(const std::string& text) {
  const auto location = RAFTKV_TRY(storage::Location::parse(text));
  if (std::error_code ignored;
      !location.is_remote() && std::filesystem::is_regular_file(text, ignored)) {
    return make_error(ErrorCode::kRefused, text +
                                               " is a file, not an archive or a data directory. To "
                                               "load an RDB file, use 'raftkv-cli import'");
  }
  auto listing = location.list();
  if (!listing) return std::unexpected(listing.error());
  std::vector<storage::Location> places;
  if (!storage::is_archive(location, *listing)) {
    for (const std::string& name : storage::archive_folders(*listing)) {
      places.push_back(location / name);
    }
  }
  const bool in_folders = !places.empty();
  if (!in_folders) places.push_back(location);
  std::vector<History> all;
  for (const storage::Location& place : places) {
    if (in_folders && !(listing = place.list())) return std::unexpected(listing.error());
    if (in_folders && listing->empty()) continue;
    const auto files = RAFTKV_TRY(storage::ArchiveFiles::open(place));
    auto history = RAFTKV_TRY(open(files, *listing));
    all.push_back(std::move(history));
  }
  if (all.empty()) return std::unexpected(location.text() + " contains only empty archives");
  // After --force_new_cluster two folders have the same time in their names.
  const auto time_in_name = [](const History& one) {
    return one.path_.substr(0, one.path_.rfind('-'));
  };
  const auto snapshot_time = [](const History& one) {
    if (one.bases_.empty()) return UINT64_MAX;
    const auto header = one.read_header(one.bases_.back());
    return header ? header->meta.time_us : UINT64_MAX;
  };
  std::ranges::stable_sort(all, [&](const History& a, const History& b) {
    if (time_in_name(a) != time_in_name(b)) return time_in_name(a) < time_in_name(b);
    return snapshot_time(a) < snapshot_time(b);
  });
  return all;
}

Result<History> History::open(std::shared_ptr<const storage::ArchiveFiles> files,
                              std::span<const storage::StoredFile> listing) {
  History history;
  history.files_ = std::move(files);
  const storage::Location& location = history.files_->location();
  history.path_ = location.text();
  if (storage::is_archive(location, listing)) {
    auto archive = RAFTKV_TRY(storage::read_archive(history.files_, listing));
    history.shard_id_ = history.snapshots_shard_id_ = archive.shard_id;
    history.add(std::move(archive));
  } else {
    if (location.is_remote()) return std::unexpected(history.path_ + " contains no archive");
    const auto identity = RAFTKV_TRY(storage::peek_identity(history.path_));
    if (!identity) {
      return std::unexpected(history.path_ + " contains no archive, and is not a data directory");
    }
    history.shard_id_ = identity->shard_id;
    history.add_data_directory();
  }
  std::ranges::stable_sort(history.runs_, {}, &EntryRange::first);
  if (history.last_contiguous_index(0) != 0) history.bases_.emplace_back();
  std::ranges::stable_sort(history.bases_, {}, [](const auto& base) { return base.id.index; });
  return history;
}

void History::add(storage::Archive archive) {
  bases_.insert(bases_.end(), archive.snapshots.begin(), archive.snapshots.end());
  const auto shared = std::make_shared<const storage::Archive>(std::move(archive));
  for (const storage::Segment& segment : shared->segments) {
    if (!segment.damage.empty()) problems_.push_back(segment.damage);
    if (segment.last < segment.first) continue;
    runs_.push_back({segment.first, segment.last,
                     [shared, &segment](raft::Index, const auto& visit) {
                       return storage::read_archived_segment(*shared, segment, visit);
                     },
                     segment.path});
  }
}

void History::add_data_directory() {
  namespace fs = std::filesystem;
  std::error_code error;
  for (fs::directory_iterator it(path_ + "/flushes", error), end; !error && it != end;
       it.increment(error)) {
    if (auto archive = storage::list_archive(it->path())) {
      add(*std::move(archive));
    } else {
      problems_.push_back(archive.error().text);
    }
  }
  if (const auto snapshots = storage::list_snapshots(path_ + "/snapshots")) {
    bases_.insert(bases_.end(), snapshots->begin(), snapshots->end());
  } else {
    problems_.push_back(snapshots.error().text);
  }
  committed_ = end();
  add_log();
}

void History::add_log() {
  auto opened = storage::LogView::open(path_ + "/log");
  if (!opened) return problems_.push_back(opened.error().text);
  const std::shared_ptr<const storage::LogView> log = *std::move(opened);
  committed_ = std::max(committed_, log->committed());
  // A snapshot from the leader is stored before it replaces the log. In between, the log may end
  // with stale entries that were never committed, so it is used only up to its own commit index.
  const bool replaced = std::ranges::any_of(bases_, [&](const auto& base) {
    return base.id.index > log->committed() && !has_entry(*log, base.id);
  });
  const raft::Index last = replaced ? std::min(log->committed(), log->last()) : log->last();
  if (last < log->first()) return;
  runs_.push_back({log->first(), last,
                   [log](raft::Index from, const auto& visit) { return log->read(from, visit); }});
}

Result<> History::note_outage(Result<> fetched) const {
  if (!fetched && fetched.error().code != ErrorCode::kCorruption && *downloads_) {
    *downloads_ = make_error(ErrorCode::kIo, fetched.error().text);
  }
  return fetched;
}

// For an error of reading a file that was fetched.
Error History::explain(const std::string& path, const Error& error) const {
  if (path.empty() || files_->exists(path)) return with_stored_names(error.text);
  return {ErrorCode::kCancelled,
          with_stored_names(path) + " was deleted while the archive was being read"};
}

Result<std::string> History::fetch_start(const storage::ArchivedSnapshot& base) const {
  RAFTKV_TRY(check_no_outage());
  const auto path = files_->fetch_start(base.path);
  RAFTKV_TRY(note_outage(without_value(path)));
  return path;
}

Result<ShardRecord> History::read_shard_record(const storage::ArchivedSnapshot& base) const {
  if (base.path.empty()) return ShardRecord();
  const std::string start = RAFTKV_TRY(fetch_start(base));
  if (auto record = storage::read_shard_record(start); record || start == base.path) return record;
  RAFTKV_TRY(fetch(base));
  return storage::read_shard_record(base.path);
}

Result<storage::SnapshotHeader> History::read_header(const storage::ArchivedSnapshot& base) const {
  const std::string start = RAFTKV_TRY(fetch_start(base));
  auto header = storage::read_snapshot_header(start);
  if (!header) return std::unexpected(with_stored_names(header.error().text));
  return header;
}

Result<storage::SnapshotHeader> History::verify(const storage::ArchivedSnapshot& base) const {
  RAFTKV_TRY(fetch(base));
  auto header = files_->verify(base, snapshots_shard_id_);
  if (!header) header = std::unexpected(explain(base.path, header.error()));
  release();
  return header;
}

Result<> History::fetch(const storage::ArchivedSnapshot& base) const {
  RAFTKV_TRY(check_no_outage());
  return base.path.empty() ? Result<>() : note_outage(files_->fetch({&base.path, 1}));
}

raft::Index History::end() const {
  raft::Index last = 0;
  for (const storage::ArchivedSnapshot& base : bases_) last = std::max(last, base.id.index);
  for (const EntryRange& run : runs_) last = std::max(last, run.last);
  return last;
}

raft::Index History::last_contiguous_index(raft::Index index) const {
  for (const EntryRange& run : runs_) {
    if (run.first <= index + 1) index = std::max(index, run.last);
  }
  return index;
}

Result<> History::walk(raft::Index after, raft::Index last,
                       const storage::VisitEntry& visit) const {
  if (after >= last) return {};
  std::vector<std::string> paths;
  for (const EntryRange& run : runs_) {
    if (run.last > after && run.first <= last) paths.push_back(run.path);
  }
  RAFTKV_TRY(check_no_outage());
  Result<> intact = note_outage(files_->fetch(paths));
  RAFTKV_TRY(check_no_outage());
  bool keep_going = true;
  for (const EntryRange& run : runs_) {
    if (!keep_going || run.first > after + 1) break;
    if (run.last <= after) continue;
    auto read = run.read(after + 1, [&](const raft::Entry& entry) {
      if (entry.index <= after) return true;
      if (entry.index > run.last) return false;
      after = entry.index;
      return keep_going = visit(entry) && after < last;
    });
    // Segments may overlap, so another one may have the entry that is damaged in this one.
    if (!read && intact) intact = std::unexpected(explain(run.path, read.error()));
  }
  return keep_going ? intact : Result<>();
}

}  // namespace raftkv::server
