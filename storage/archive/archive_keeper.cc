#include "storage/archive/archive_keeper.h"

#include <fmt/format.h>

#include <algorithm>
#include <ranges>
#include <utility>

namespace raftkv::storage {
namespace {

// Bounds the copies of a remote archive's segments on the local disk.
constexpr uint64_t kFetchBytesMax = uint64_t{256} << 20;

std::string name_of(const std::string& path) {
  return path.substr(path.rfind('/') + 1);
}

}  // namespace

void ArchiveKeeper::set_listing(std::vector<StoredFile> listing) {
  std::map<std::string, KnownFile> all;
  for (StoredFile& listed : listing) {
    KnownFile file;
    if (const auto before = known_.find(listed.name); before != known_.end()) {
      file = before->second;
      if (file.size != listed.size || (!file.stamp.empty() && file.stamp != listed.stamp)) {
        file = {.changed = true};
      }
    }
    file.size = listed.size;
    file.stamp = std::move(listed.stamp);
    all.emplace(std::move(listed.name), std::move(file));
  }
  known_ = std::move(all);
  // Those that still exist count again, and may be needed by the time of the next removal.
  obsolete_.clear();
}

void ArchiveKeeper::add_uploaded(const std::string& name, uint64_t size, LogPosition end) {
  known_[name] = {.size = size, .read_at = options_.now(), .end = end};
}

void ArchiveKeeper::distrust() {
  for (auto& [name, file] : known_) file.read_at.reset();
}

ArchiveKeeper::KnownFile& ArchiveKeeper::known(const std::string& path) {
  return known_[name_of(path)];
}

bool ArchiveKeeper::is_due(const KnownFile& file) const {
  // The cause of a failed read may pass. The backoff limits the downloads if it does not.
  constexpr int kDoublingsMax = 20;
  const std::chrono::seconds backoff{5 << std::min(file.failed_reads, kDoublingsMax)};
  const auto pause = file.failed_reads == 0 ? options_.read_again_after
                                            : std::min(backoff, options_.read_again_after);
  return !file.read_at || options_.now() >= *file.read_at + pause;
}

void ArchiveKeeper::update_archive() {
  std::vector<StoredFile> names;
  for (const auto& [name, file] : known_) names.push_back({name, file.size, ""});
  archive_ = archive_of(archive_.files, archive_.shard_id, names);
}

// Fails only in an outage. A file that can't be downloaded is then missing, and so is not used.
Result<> ArchiveKeeper::fetch(std::span<const std::string> paths) {
  auto fetched = archive_.files->fetch(paths);
  if (fetched || fetched.error().code != ErrorCode::kCorruption) return fetched;
  damage_.push_back(fetched.error().text);
  return {};
}

Result<Chain> ArchiveKeeper::check(raft::Index written) {
  update_archive();
  Chain chain;
  RAFTKV_TRY(check_marker());
  RAFTKV_TRY(find_base(chain));
  std::vector<const Segment*> due;
  for (const Segment& segment : archive_.segments) {
    if (segment.last > chain.base.index && is_due(known(segment.path))) due.push_back(&segment);
  }
  RAFTKV_TRY(read(due));

  chain.end = chain.base;
  for (const Segment& segment : archive_.segments) {
    const LogPosition end = known(segment.path).end;
    const bool follows = chain.base.index != 0 && segment.first <= chain.end.index + 1;
    if (follows && end.index > chain.end.index) chain.end = end;
    newest_ = std::max(newest_, end.index);
  }
  newest_ = std::max({newest_, written, chain.end.index});
  // A restore refuses a damaged open segment, whichever entries it has.
  const bool open_damaged = std::ranges::any_of(archive_.segments, [this](const Segment& one) {
    return one.open && !known(one.path).read_at;
  });
  chain.broken = chain.base.index == 0 || chain.end.index < newest_ || open_damaged;
  // A broken chain is reported without delay.
  RAFTKV_TRY(chain.broken ? Result<>() : check_older_files(chain.base.index));
  return chain;
}

Result<> ArchiveKeeper::check_marker() {
  const std::string path = fmt::format("{}/{}", archive_.files->directory(), kArchiveFile);
  if (!is_due(known(path))) return {};
  const std::string marker = archive_marker(archive_.shard_id);
  std::string content;
  if (known(path).size == marker.size()) {
    RAFTKV_TRY(fetch({&path, 1}));
    content = archive_.files->read(path).value_or("");
    archive_.files->release();
  }
  if (content == marker) {
    known(path).read_at = options_.now();
    return {};
  }
  auto written = archive_.files->write(kArchiveFile, marker);
  if (written) add_uploaded(name_of(path), marker.size(), {});
  // A directory that is gone must be reported as a broken chain, and not as an outage.
  return archive_.files->location().is_remote() ? written : Result<>();
}

Result<> ArchiveKeeper::find_base(Chain& chain) {
  for (const ArchivedSnapshot& snapshot : std::views::reverse(archive_.snapshots)) {
    if (is_due(known(snapshot.path))) {
      RAFTKV_TRY(read(snapshot));
    }
    chain.base = known(snapshot.path).end;
    if (chain.base.index != 0) break;
  }
  return {};
}

Result<> ArchiveKeeper::check_older_files(raft::Index base) {
  const auto deadline = options_.now() + options_.time_for_older_files;
  const bool remote = archive_.files->location().is_remote();
  const auto wanted = [&](const std::string& path) {
    const KnownFile& file = known(path);
    const bool is_new = !file.read_at && (file.changed || !remote);
    return (file.failed_reads != 0 ? is_due(file) : is_new) && options_.now() < deadline;
  };
  for (const ArchivedSnapshot& snapshot : std::views::reverse(archive_.snapshots)) {
    if (!wanted(snapshot.path)) continue;
    RAFTKV_TRY(read(snapshot));
  }
  for (const Segment& segment : std::views::reverse(archive_.segments)) {
    if (segment.last > base || !wanted(segment.path)) continue;
    const Segment* one = &segment;
    RAFTKV_TRY(read({&one, 1}));
  }
  return {};
}

// Each period starts at a snapshot.
std::vector<IndexRange> ArchiveKeeper::find_periods() {
  std::vector<IndexRange> periods;
  auto segment = archive_.segments.begin();
  for (const ArchivedSnapshot& snapshot : archive_.snapshots) {
    if (const KnownFile& file = known(snapshot.path); file.read_at && file.end.index == 0) continue;
    const raft::Index index = snapshot.id.index;
    if (periods.empty() || index > periods.back().last + 1) periods.push_back({index, index});
    raft::Index& reached = periods.back().last;
    reached = std::max(reached, index);
    for (; segment != archive_.segments.end() && segment->first <= reached + 1; ++segment) {
      const KnownFile& file = known(segment->path);
      reached = std::max(reached, file.read_at || segment->open ? file.end.index : segment->last);
    }
  }
  return periods;
}

std::optional<RestoreWindow> ArchiveKeeper::find_window() {
  update_archive();
  const auto start_of = [this](const IndexRange& period) -> const ArchivedSnapshot& {
    return *std::ranges::find(archive_.snapshots, period.first,
                              [](const ArchivedSnapshot& one) { return one.id.index; });
  };
  for (auto periods = find_periods(); !periods.empty(); periods = find_periods()) {
    const auto oldest_us = time_of(start_of(periods.front()));
    const auto continuous_us = time_of(start_of(periods.back()));
    if (oldest_us && continuous_us)
      return RestoreWindow{*oldest_us, *continuous_us, std::move(periods)};
    // The whole file either shows its time, or begins no period any more.
    if (!read(start_of(oldest_us ? periods.back() : periods.front()))) break;
  }
  return std::nullopt;
}

std::optional<uint64_t> ArchiveKeeper::time_of(const ArchivedSnapshot& snapshot) {
  KnownFile& file = known(snapshot.path);
  if (file.end.index != 0) return file.end.time_us;
  if (file.header_time_us != 0) return file.header_time_us;
  const auto header = archive_.files->read_header(snapshot.path);
  if (!header) return std::nullopt;
  return file.header_time_us = header->meta.time_us;
}

Result<> ArchiveKeeper::read(const ArchivedSnapshot& snapshot) {
  RAFTKV_TRY(fetch({&snapshot.path, 1}));
  const auto header = archive_.files->verify(snapshot, archive_.shard_id);
  archive_.files->release();
  KnownFile& file = known(snapshot.path);
  file.read_at = options_.now();
  file.end = header ? LogPosition{header->meta.index, header->meta.time_us} : LogPosition();
  if (header) file.failed_reads = 0;
  if (!header) set_aside(snapshot.path, header.error(), "");
  return {};
}

Result<> ArchiveKeeper::read(std::span<const Segment* const> segments) {
  while (!segments.empty()) {
    std::vector<std::string> paths;
    for (uint64_t bytes = 0; paths.size() < segments.size() && bytes < kFetchBytesMax;) {
      paths.push_back(segments[paths.size()]->path);
      bytes += known(paths.back()).size;
    }
    RAFTKV_TRY(fetch(paths));
    for (const Segment* segment : segments.first(paths.size())) {
      KnownFile& file = known(segment->path);
      file.read_at = options_.now();
      file.end = {};
      const auto read = read_archived_segment(archive_, *segment, [&file](const auto& entry) {
        file.end = {entry.index, entry.time_us};
        return true;
      });
      if (read) {
        file.failed_reads = 0;
        continue;
      }
      // In a directory, only the writer may rename it. Nobody writes an open segment of a store.
      if (segment->open && !archive_.files->location().is_remote()) {
        file.read_at.reset();
        damage_.push_back(archive_.files->with_stored_names(read.error().text));
      } else {
        set_aside(segment->path, read.error(),
                  file.end.index == 0 ? "" : segment_name(segment->first, file.end.index));
      }
    }
    archive_.files->release();
    segments = segments.subspan(paths.size());
  }
  return {};
}

// A segment whose first entries are intact gets `intact_name`, so that these can still be restored.
void ArchiveKeeper::set_aside(const std::string& path, const Error& error,
                              std::string intact_name) {
  std::string text = archive_.files->with_stored_names(error.text);
  const std::string name = name_of(path);
  KnownFile& file = known_[name];
  ++file.failed_reads;
  // After any other error the file may be intact, for example if a newer release has written it.
  if (error.code == ErrorCode::kCorruption || error.code == ErrorCode::kRefused) {
    const bool usable = !intact_name.empty() && !known_.contains(intact_name);
    const std::string to = usable ? std::move(intact_name) : name + std::string(kDamagedSuffix);
    if (!usable) file.end = {};
    const auto renamed = archive_.files->rename(name, to);
    text += renamed ? "; renamed to " + to : "; " + renamed.error().text;
    if (renamed) {
      file.failed_reads = 0;
      known_[to] = file;
      known_[to].stamp.clear();
    }
  }
  damage_.push_back(std::move(text));
}

std::vector<std::string> files_before(const Archive& archive, std::span<const StoredFile> listing,
                                      raft::Index base) {
  // Always keep the last segment: its last index tells the backup where to resume.
  raft::Index end = 0;
  for (const Segment& segment : archive.segments) {
    end = std::max(end, segment.open ? segment.first : segment.last);
  }
  std::vector<std::string> names;
  for (const StoredFile& file : listing) {
    StoredFile plain{file.name, 0, ""};
    if (file.name.ends_with(kDamagedSuffix))
      plain.name.resize(file.name.size() - kDamagedSuffix.size());
    const Archive one = archive_of(archive.files, "", {&plain, 1});
    if ((!one.snapshots.empty() && one.snapshots[0].id.index < base) ||
        (!one.segments.empty() && one.segments[0].last < std::min(base + 1, end))) {
      names.push_back(file.name);
    }
  }
  return names;
}

Result<size_t> ArchiveKeeper::remove_before(uint64_t time_us) {
  update_archive();
  raft::Index base = 0;
  for (const ArchivedSnapshot& snapshot : std::views::reverse(archive_.snapshots)) {
    const KnownFile& file = known(snapshot.path);
    if (!file.read_at) {
      const auto header = archive_.files->read_header(snapshot.path);
      if (!header || header->meta.time_us > time_us) continue;
    } else if (file.end.index == 0 || file.end.time_us > time_us) {
      continue;
    }
    RAFTKV_TRY(is_due(file) ? read(snapshot) : Result<>());
    if ((base = file.end.index) != 0) break;
  }
  if (base == 0) return 0;
  std::vector<StoredFile> listing;
  for (const auto& [name, file] : known_) listing.push_back({name, file.size, ""});
  // A removal that fails may have removed some of the files, so none of them counts any more.
  for (const std::string& name : files_before(archive_, listing, base)) {
    known_.erase(name);
    obsolete_.insert(name);
  }
  const std::vector<std::string> names(obsolete_.begin(), obsolete_.end());
  RAFTKV_TRY(archive_.files->remove(names));
  obsolete_.clear();
  return names.size();
}

}  // namespace raftkv::storage
