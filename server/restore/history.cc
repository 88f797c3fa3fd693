#include "server/restore/history.h"

#include <fmt/format.h>

#include <chrono>
#include <cstdio>
#include <filesystem>
#include <memory>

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

Result<std::vector<History>> History::open_all(const std::string& text) {
  const auto location = RAFTKV_TRY(storage::Location::parse(text));
  auto listing = location.list();
  if (!listing) return std::unexpected(listing.error().text);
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
    if (in_folders && !(listing = place.list())) return std::unexpected(listing.error().text);
    if (in_folders && listing->empty()) continue;
    auto history = RAFTKV_TRY(open(place, *listing));
    all.push_back(std::move(history));
  }
  if (all.empty()) return std::unexpected(location.text() + " has only empty archives");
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

Result<History> History::open(const storage::Location& location,
                              std::span<const storage::StoredFile> listing) {
  History history;
  history.path_ = location.text();
  if (storage::is_archive(location, listing)) {
    auto archive = RAFTKV_TRY(storage::read_archive(location, listing));
    history.files_ = archive.files;
    history.cluster_id_ = history.snapshots_cluster_id_ = archive.cluster_id;
    history.add(std::move(archive));
  } else {
    if (location.is_remote()) return std::unexpected(history.path_ + " has no archive");
    const auto identity = RAFTKV_TRY(storage::peek_identity(history.path_));
    if (!identity) {
      return std::unexpected(history.path_ + " has no archive, and is not a data directory");
    }
    history.cluster_id_ = identity->cluster_id;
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

Result<storage::SnapshotHeader> History::read_header(const storage::ArchivedSnapshot& base) const {
  auto header = files_ ? files_->read_header(base.path) : storage::read_snapshot_header(base.path);
  if (!header) return std::unexpected(with_stored_names(header.error().text));
  return *std::move(header);
}

Result<> History::fetch(const storage::ArchivedSnapshot& base) const {
  if (!files_ || base.path.empty()) return {};
  if (files_->location().is_remote()) {
    fmt::print(stderr, "downloading {}\n", with_stored_names(base.path));
  }
  return files_->fetch({&base.path, 1});
}

void History::release() const {
  if (files_) files_->release();
}

std::string History::with_stored_names(std::string text) const {
  return files_ ? files_->with_stored_names(std::move(text)) : text;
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
  bool keep_going = after < last;
  std::string damage;
  if (files_ && keep_going) {
    std::vector<std::string> paths;
    for (const EntryRange& run : runs_) {
      if (run.last > after && run.first <= last) paths.push_back(run.path);
    }
    const auto fetched = files_->fetch(paths);
    if (!fetched && fetched.error().code != ErrorCode::kCorruption) return fetched;
    if (!fetched) damage = fetched.error().text;
  }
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
    if (!read && damage.empty()) damage = with_stored_names(read.error().text);
  }
  if (keep_going && !damage.empty()) return std::unexpected(damage);
  return {};
}

}  // namespace raftkv::server
