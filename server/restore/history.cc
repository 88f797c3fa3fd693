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
  if (std::chrono::steady_clock::now() < next) return;
  next = std::chrono::steady_clock::now() + kEvery;
  fmt::print(stderr, "{}: {} of {}\n", what, done, all);
}

std::expected<History, std::string> History::open(const std::string& path) {
  History history;
  history.path_ = path;
  if (storage::is_archive(path)) {
    auto archive = storage::list_archive(path);
    if (!archive) return std::unexpected(archive.error().text);
    history.cluster_id_ = history.snapshots_cluster_id_ = archive->cluster_id;
    history.add(*std::move(archive));
  } else {
    const auto identity = storage::peek_identity(path);
    if (!identity) return std::unexpected(identity.error().text);
    if (!*identity) return std::unexpected(path + " is neither an archive nor a data directory");
    history.cluster_id_ = (*identity)->cluster_id;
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
    runs_.push_back(
        {segment.first, segment.last, [shared, &segment](raft::Index, const auto& visit) {
           return storage::read_archived_segment(*shared, segment, visit);
         }});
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

std::expected<void, std::string> History::walk(raft::Index after, raft::Index last,
                                               const storage::VisitEntry& visit) const {
  bool keep_going = after < last;
  for (const EntryRange& run : runs_) {
    if (!keep_going || run.first > after + 1) break;
    if (run.last <= after) continue;
    auto read = run.read(after + 1, [&](const raft::Entry& entry) {
      if (entry.index <= after) return true;
      if (entry.index > run.last) return false;
      after = entry.index;
      return keep_going = visit(entry) && after < last;
    });
    if (!read) return std::unexpected(read.error().text);
  }
  return {};
}

}  // namespace raftkv::server
