#include "storage/archive/archive.h"

#include <fmt/chrono.h>
#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <fstream>

#include "base/parse_number.h"
#include "storage/disk/file_error.h"
#include "storage/disk/replace_file.h"
#include "storage/snapshot/rdb/rdb_file.h"
#include "storage/snapshot/rdb/rdb_reader.h"
#include "storage/snapshot/snapshot_directory.h"
#include "storage/snapshot/snapshot_loader.h"

namespace raftkv::storage {
namespace {

namespace fs = std::filesystem;

constexpr size_t kShardIdDigits = 40;
// More than a full segment and the largest entry. A larger file is not ours, and is not loaded.
constexpr uint64_t kSegmentFileBytesMax = uint64_t{2} << 30;

constexpr size_t kFolderTimeChars = std::string_view("20261226T140211Z-").size();
// More than the header of a snapshot and the first piece of a part.
constexpr size_t kSnapshotStartBytes = 4 * kPartPieceBytes;
constexpr std::string_view kStartSuffix = ".start";

// The shard ID in the name of an archive's folder; empty for any other name.
std::string shard_id_of_folder(std::string_view name) {
  const bool fits = name.size() == kFolderTimeChars + kShardIdDigits &&
                    name.substr(0, kFolderTimeChars).ends_with("Z-");
  return fits ? std::string(name.substr(kFolderTimeChars)) : "";
}

Result<std::string> shard_id_of_archive(const std::string& directory) {
  const std::string path = fmt::format("{}/{}", directory, kArchiveFile);
  std::ifstream file(path);
  if (!file) return file_operation_error("read", path);
  std::string line(kArchiveTitle.size() + kShardIdDigits + 1, '\0');
  file.read(line.data(), static_cast<std::streamsize>(line.size()));
  if (line.starts_with("raftkv-archive 1 ")) {  // commands in its log had other effects
    return make_error(ErrorCode::kUnsupportedFormat,
                      directory +
                          " was written by a pre-release build. Restore it by running 'raftkv-cli "
                          "restore' from that build, create a new cluster with --import_rdb, and "
                          "back up the new cluster to a different directory");
  }
  if (!line.starts_with(kArchiveTitle) || !line.ends_with('\n')) {
    return make_error(ErrorCode::kCorruption,
                      path + " is corrupt, or was written by a newer release");
  }
  return line.substr(kArchiveTitle.size(), kShardIdDigits);
}

std::unexpected<Error> unusable_file_error(const std::string& path, const Error& error) {
  return make_error(error.code, fmt::format("could not use {}: {}", path, error.text));
}

}  // namespace

std::string archive_marker(std::string_view shard_id) {
  return fmt::format("{}{}\n", kArchiveTitle, shard_id);
}

std::string archive_folder_name(int64_t first_unix_s, std::string_view shard_id) {
  return fmt::format("{:%Y%m%dT%H%M%S}Z-{}", fmt::gmtime(first_unix_s), shard_id);
}

std::vector<std::string> archive_folders(std::span<const StoredFile> listing) {
  std::vector<std::string> names;
  for (const StoredFile& file : listing) {
    const std::string name = file.name.substr(0, file.name.size() - 1);
    if (file.name.ends_with('/') && !shard_id_of_folder(name).empty()) names.push_back(name);
  }
  return names;
}

Result<std::shared_ptr<ArchiveFiles>> ArchiveFiles::open(Location location) {
  std::unique_ptr<ScratchDirectory> copies;
  if (location.is_remote()) copies = RAFTKV_TRY(ScratchDirectory::create());
  return std::shared_ptr<ArchiveFiles>(new ArchiveFiles(std::move(location), std::move(copies)));
}

Result<std::shared_ptr<ArchiveFiles>> ArchiveFiles::open_temporary() {
  auto scratch = RAFTKV_TRY(ScratchDirectory::create());
  const Location location = Location::directory(scratch->path());
  return std::shared_ptr<ArchiveFiles>(new ArchiveFiles(location, std::move(scratch)));
}

Result<> ArchiveFiles::fetch(std::span<const std::string> paths) const {
  if (!location_.is_remote()) return {};
  std::vector<std::string> names;
  for (const std::string& path : paths) {
    if (!exists(path)) names.push_back(fs::path(path).filename());
  }
  return download(names);
}

Result<> ArchiveFiles::download(std::span<const std::string> names) const {
  const auto downloaded = location_.download(names, scratch_->path());
  if (downloaded) return {};
  for (const std::string& name : names) ::unlink((directory() + "/" + name).c_str());
  if (downloaded.error().code != ErrorCode::kCorruption) return downloaded;
  // Find the first damaged file.
  if (names.size() == 1) {
    return make_error(ErrorCode::kCorruption, names.front() + ": " + downloaded.error().text);
  }
  RAFTKV_TRY(download(names.first(names.size() / 2)));
  return download(names.subspan(names.size() / 2));
}

void ArchiveFiles::release() const {
  if (!location_.is_remote()) return;
  std::error_code error;
  for (fs::directory_iterator it(scratch_->path(), error), end; !error && it != end;
       it.increment(error)) {
    ::unlink(it->path().c_str());
  }
}

std::string ArchiveFiles::with_stored_names(std::string text) const {
  if (!scratch_ || !location_.is_remote()) return text;
  for (size_t at = 0; (at = text.find(scratch_->path())) != std::string::npos;) {
    text.replace(at, scratch_->path().size(), location_.text());
  }
  if (const size_t at = text.find(fmt::format(".rdb{}", kStartSuffix)); at != std::string::npos)
    text.erase(at + std::string_view(".rdb").size(), kStartSuffix.size());
  return text;
}

bool ArchiveFiles::exists(const std::string& path) const {
  return ::access(path.c_str(), F_OK) == 0 || errno != ENOENT;
}

Result<std::string> ArchiveFiles::read(const std::string& path) const {
  auto file = RAFTKV_TRY(RdbFile::open(path));
  if (file.remaining() > kSegmentFileBytesMax) {
    return make_error(ErrorCode::kCorruption, "the file is too large");
  }
  std::string bytes(file.remaining().value_or(0), '\0');
  for (size_t done = 0; done < bytes.size();) {
    const auto count = RAFTKV_TRY(file.read(bytes.data() + done, bytes.size() - done));
    if (count == 0) bytes.resize(done);
    done += count;
  }
  return bytes;
}

Result<std::string> ArchiveFiles::fetch_start(const std::string& path) const {
  if (!location_.is_remote() || exists(path)) return path;
  std::string copy = path + std::string(kStartSuffix);
  if (exists(copy)) return copy;
  const auto start =
      RAFTKV_TRY(location_.read_start(fs::path(path).filename().string(), kSnapshotStartBytes));
  RAFTKV_TRY(replace_file(copy, start));
  return copy;
}

Result<SnapshotHeader> ArchiveFiles::read_header(const std::string& path) const {
  const std::string start = RAFTKV_TRY(fetch_start(path));
  return read_snapshot_header(start);
}

Result<SnapshotHeader> ArchiveFiles::verify(const ArchivedSnapshot& snapshot,
                                            std::string_view shard_id) const {
  return verify_archived(snapshot, shard_id);
}

bool is_archive(const Location& location, std::span<const StoredFile> listing) {
  return std::ranges::count(listing, kArchiveFile, &StoredFile::name) != 0 ||
         (!listing.empty() && !shard_id_of_folder(location.name()).empty());
}

Archive archive_of(std::shared_ptr<const ArchiveFiles> files, std::string shard_id,
                   std::span<const StoredFile> listing) {
  const std::string directory = files->directory();
  Archive archive{std::move(files), std::move(shard_id)};
  for (const StoredFile& file : listing) {
    if (SnapshotId id; parse_snapshot_name(file.name, id)) {
      archive.snapshots.push_back({id, directory + "/" + file.name});
    } else if (auto segment = parse_segment_name(directory, file.name)) {
      archive.segments.push_back(*std::move(segment));
    }
  }
  std::ranges::sort(archive.snapshots, {}, [](const auto& one) { return one.id.index; });
  std::ranges::stable_sort(archive.segments, {}, &Segment::first);
  return archive;
}

Result<std::vector<ArchivedSnapshot>> list_snapshots(const std::string& path) {
  const auto files = ArchiveFiles::open(Location::directory(path));
  const auto listing = RAFTKV_TRY((*files)->location().list());
  return archive_of(*files, "", listing).snapshots;
}

Result<Archive> read_archive(const std::shared_ptr<const ArchiveFiles>& files,
                             std::span<const StoredFile> listing) {
  // The name of the folder comes first: no restore should fail for the marker alone.
  Archive archive = archive_of(files, shard_id_of_folder(files->location().name()), listing);
  std::vector<std::string> paths;
  if (archive.shard_id.empty()) {
    paths.push_back(fmt::format("{}/{}", files->directory(), kArchiveFile));
  }
  for (const Segment& segment : archive.segments) {
    if (segment.open) paths.push_back(segment.path);
  }
  RAFTKV_TRY(files->fetch(paths));
  if (archive.shard_id.empty()) {
    auto id = shard_id_of_archive(files->directory());
    if (!id) return make_error(id.error().code, files->with_stored_names(id.error().text));
    archive.shard_id = *std::move(id);
  }
  for (Segment& segment : archive.segments) {
    if (!segment.open) continue;
    raft::Index last = segment.first - 1;
    const auto read = read_archived_segment(archive, segment, [&last](const raft::Entry& entry) {
      last = entry.index;
      return true;
    });
    segment.last = last;
    if (!read) segment.damage = files->with_stored_names(read.error().text);
  }
  return archive;
}

Result<Archive> list_archive(const std::string& directory) {
  const auto files = RAFTKV_TRY(ArchiveFiles::open(Location::directory(directory)));
  const auto listing = RAFTKV_TRY(files->list());
  return read_archive(files, listing);
}

Result<> read_archived_segment(const Archive& archive, const Segment& segment,
                               const VisitEntry& visit) {
  const ArchiveFiles& files = *archive.files;
  auto bytes = files.read(segment.path);
  if (!bytes && segment.open && !files.location().is_remote()) {
    const auto listing = RAFTKV_TRY(files.list());
    for (const Segment& closed : archive_of(archive.files, "", listing).segments) {
      if (closed.first == segment.first) bytes = files.read(closed.path);
    }
  }
  if (bytes) return read_segment(segment, *bytes, archive.shard_id, visit);
  return make_error(bytes.error().code,
                    fmt::format("could not read {}: {}", segment.path, bytes.error().text));
}

Result<SnapshotHeader> read_snapshot_header(const std::string& path) {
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

Result<SnapshotHeader> verify_archived(const ArchivedSnapshot& snapshot,
                                       std::string_view shard_id) {
  const auto file = RAFTKV_TRY(open_snapshot_file(snapshot.path));
  auto header = verify_snapshot(*file, snapshot.id, shard_id);
  if (!header) return unusable_file_error(snapshot.path, header.error());
  return header;
}

}  // namespace raftkv::storage
