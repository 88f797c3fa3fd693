#include "storage/archive/archive.h"

#include <fmt/format.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <optional>

#include "base/parse_number.h"
#include "storage/disk/file_error.h"
#include "storage/snapshot/rdb/rdb_file.h"
#include "storage/snapshot/rdb/rdb_reader.h"
#include "storage/snapshot/snapshot_directory.h"
#include "storage/snapshot/snapshot_loader.h"

namespace raftkv::storage {
namespace {

namespace fs = std::filesystem;

constexpr size_t kIndexDigits = 20;
constexpr size_t kClusterIdDigits = 40;

std::expected<std::vector<std::string>, Error> list_file_names(const std::string& path) {
  std::vector<std::string> names;
  std::error_code error;
  for (fs::directory_iterator it(path, error), end; !error && it != end; it.increment(error)) {
    names.push_back(it->path().filename());
  }
  if (error) return file_operation_error("list", path, error.value());
  return names;
}

std::optional<Segment> parse_segment_name(const std::string& directory, std::string_view name) {
  constexpr size_t kFirstAt = std::string_view("log-").size();
  constexpr size_t kLastAt = kFirstAt + kIndexDigits + 1;
  Segment segment{.path = fmt::format("{}/{}", directory, name)};
  if (name.size() < kLastAt || !parse_number(name.substr(kFirstAt, kIndexDigits), segment.first)) {
    return std::nullopt;
  }
  segment.open = !parse_number(name.substr(kLastAt, kIndexDigits), segment.last);
  if (segment.open) segment.last = 0;
  const bool sound = segment.first != 0 && (segment.open || segment.first <= segment.last);
  if (!sound || name != segment_name(segment.first, segment.last)) return std::nullopt;
  return segment;
}

std::expected<std::string, Error> cluster_of_archive(const std::string& directory) {
  const std::string path = fmt::format("{}/{}", directory, kArchiveFile);
  std::ifstream file(path);
  if (!file) return file_operation_error("read", path);
  std::string line(kArchiveTitle.size() + kClusterIdDigits + 1, '\0');
  file.read(line.data(), static_cast<std::streamsize>(line.size()));
  if (line.starts_with("raftkv-archive 1 ")) {  // commands in its log had other effects
    return make_error(
        ErrorCode::kUnsupportedFormat,
        directory +
            " was written by a build from before the first release. Run raftkv-cli restore of that "
            "build, and begin a new cluster with --import_rdb; give its backups a new directory");
  }
  if (!line.starts_with(kArchiveTitle) || !line.ends_with('\n')) {
    return make_error(ErrorCode::kCorruption, path + " is damaged, or of a newer release");
  }
  return line.substr(kArchiveTitle.size(), kClusterIdDigits);
}

std::unexpected<Error> unusable_file_error(const std::string& path, const Error& error) {
  return make_error(error.code, fmt::format("{} can't be used: {}", path, error.text));
}

}  // namespace

std::string segment_name(raft::Index first, raft::Index last) {
  if (last == 0) return fmt::format("log-{:020}.open", first);
  return fmt::format("log-{:020}-{:020}.log", first, last);
}

bool is_archive(const std::string& path) {
  std::error_code ignored;
  return fs::exists(fs::path(path) / kArchiveFile, ignored);
}

std::expected<std::vector<ArchivedSnapshot>, Error> list_snapshots(const std::string& path) {
  const auto names = list_file_names(path);
  if (!names) return std::unexpected(names.error());
  std::vector<ArchivedSnapshot> snapshots;
  for (const std::string& name : *names) {
    if (SnapshotId id; parse_snapshot_name(name, id)) snapshots.push_back({id, path + "/" + name});
  }
  std::ranges::sort(snapshots, {}, [](const ArchivedSnapshot& one) { return one.id.index; });
  return snapshots;
}

std::expected<Archive, Error> list_archive(const std::string& path) {
  auto cluster_id = cluster_of_archive(path);
  if (!cluster_id) return std::unexpected(cluster_id.error());
  auto snapshots = list_snapshots(path);
  if (!snapshots) return std::unexpected(snapshots.error());
  const auto names = list_file_names(path);
  if (!names) return std::unexpected(names.error());
  Archive archive{path, *std::move(cluster_id), *std::move(snapshots), {}};
  for (const std::string& name : *names) {
    auto segment = parse_segment_name(path, name);
    if (!segment) continue;
    if (segment->open) {
      raft::Index last = segment->first - 1;
      segment->last = kReadToEndOfFile;
      const auto read = read_archived_segment(archive, *segment, [&last](const raft::Entry& entry) {
        last = entry.index;
        return true;
      });
      segment->last = last;
      if (!read) segment->damage = read.error().text;
    }
    archive.segments.push_back(*std::move(segment));
  }
  std::ranges::sort(archive.segments, {}, &Segment::first);
  return archive;
}

std::expected<void, Error> read_archived_segment(const Archive& archive, const Segment& segment,
                                                 const VisitEntry& visit) {
  std::string path = segment.path;
  if (std::error_code ignored; segment.open && !fs::exists(path, ignored)) {
    const auto names = list_file_names(archive.path);
    if (!names) return std::unexpected(names.error());
    for (const std::string& name : *names) {
      const auto closed = parse_segment_name(archive.path, name);
      if (closed && closed->first == segment.first) path = closed->path;
    }
  }
  return read_segment(path, archive.cluster_id, segment.first, segment.last, visit);
}

std::expected<SnapshotHeader, Error> read_snapshot_header(const std::string& path) {
  auto file = RdbFile::open(path);
  if (!file) return unusable_file_error(path, file.error());
  RdbReader reader(*file, {.own = true});
  SnapshotHeaderReader fields;
  // The header comes before the parts and the keys.
  while (fields.take_parts().empty()) {
    const auto item = reader.next();
    if (!item) return unusable_file_error(path, item.error());
    if (*item != RdbReader::Item::kAux) break;
    const auto taken = fields.take(reader.name(), reader.value());
    if (!taken) return unusable_file_error(path, taken.error());
  }
  auto header = fields.finish();
  if (!header) return unusable_file_error(path, header.error());
  return header;
}

std::expected<SnapshotHeader, Error> verify_archived(const ArchivedSnapshot& snapshot,
                                                     std::string_view cluster_id) {
  const auto file = open_snapshot_file(snapshot.path);
  if (!file) return std::unexpected(file.error());
  auto header = verify_snapshot(**file, snapshot.id, cluster_id);
  if (!header) return unusable_file_error(snapshot.path, header.error());
  return header;
}

}  // namespace raftkv::storage
