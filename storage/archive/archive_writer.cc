#include "storage/archive/archive_writer.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <vector>

#include "storage/disk/file_error.h"
#include "storage/disk/rename_new.h"
#include "storage/disk/replace_file.h"
#include "storage/disk/sync_directory.h"

namespace raftkv::storage {
namespace {

namespace fs = std::filesystem;

constexpr mode_t kOwnerOnly = 0600;

// True if the directory has files other than hidden ones, lost+found, and the ARCHIVE marker or its
// temporary file.
bool has_other_files(const std::string& path) {
  std::error_code error;
  for (fs::directory_iterator it(path, error), end; !error && it != end; it.increment(error)) {
    const std::string name = it->path().filename();
    if (!name.starts_with('.') && !name.starts_with(kArchiveFile) && name != "lost+found") {
      return true;
    }
  }
  return false;
}

std::expected<Descriptor, Error> lock_archive(const std::string& path) {
  if (::mkdir(path.c_str(), S_IRWXU) == 0) {
    if (auto synced = sync_directory(path + "/.."); !synced) return std::unexpected(synced.error());
  } else if (errno != EEXIST) {
    return file_operation_error("create", path);
  }
  if (!is_archive(path) && has_other_files(path)) {
    return make_error(ErrorCode::kRefused,
                      path + " is neither an archive nor empty: name a new directory");
  }
  const std::string name = path + "/.lock";
  Descriptor lock(::open(name.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, kOwnerOnly));
  if (!lock.valid()) return file_operation_error("create", name);
  if (::flock(lock.get(), LOCK_EX | LOCK_NB) == 0) return lock;
  if (errno != EWOULDBLOCK) return file_operation_error("lock", name);
  return make_error(ErrorCode::kRefused, fmt::format("another backup is writing to {}", path));
}

void remove_incoming(const std::string& directory, const std::string& prefix) {
  std::error_code error;
  for (fs::directory_iterator it(directory, error), end; !error && it != end; it.increment(error)) {
    if (it->path().filename().string().starts_with(prefix)) ::unlink(it->path().c_str());
  }
}

}  // namespace

std::expected<ArchiveWriter, Error> ArchiveWriter::open(const std::string& path,
                                                        const std::string& cluster_id) {
  auto lock = lock_archive(path);
  if (!lock) return std::unexpected(lock.error());
  if (!is_archive(path)) {
    const auto made = replace_file(fs::path(path) / kArchiveFile,
                                   fmt::format("{}{}\n", kArchiveTitle, cluster_id), kOwnerOnly);
    if (!made) return std::unexpected(made.error());
  }
  auto archive = list_archive(path);
  if (!archive) return std::unexpected(archive.error());
  if (archive->cluster_id != cluster_id) {
    return make_error(
        ErrorCode::kRefused,
        fmt::format(
            "{} is the archive of the cluster {}, but the nodes are of {}: name a new directory",
            path, archive->cluster_id, cluster_id));
  }
  ArchiveWriter writer(*std::move(archive), *std::move(lock));
  remove_incoming(path, fs::path(writer.incoming_path()).filename());
  if (auto closed = writer.close_abandoned_segments(); !closed) {
    return std::unexpected(closed.error());
  }
  return writer;
}

// Closes the segments that an earlier writer left open. A torn record at the end stays in the file:
// the final file name says which entry is the last.
ArchiveWriter::Done ArchiveWriter::close_abandoned_segments() {
  for (Segment& segment : archive_.segments) {
    if (!segment.open) continue;
    const Descriptor file(::open(segment.path.c_str(), O_RDWR | O_CLOEXEC));
    if (!file.valid() || ::fdatasync(file.get()) != 0)
      return file_operation_error("sync", segment.path);
    if (segment.last >= segment.first) {
      if (auto closed = rename_to_closed(segment); !closed) return closed;
    } else if (!segment.damage.empty()) {
      if (!rename_new(segment.path, segment.path + ".damaged"))
        return file_operation_error("rename", segment.path);
    } else if (::unlink(segment.path.c_str()) != 0) {
      return file_operation_error("remove", segment.path);
    }
  }
  std::erase_if(archive_.segments, [](const Segment& segment) { return segment.open; });
  return {};
}

ArchiveWriter::Done ArchiveWriter::append(std::string_view records, raft::Index first,
                                          raft::Index last) {
  if (file_.valid() && archive_.segments.back().last + 1 != first) {
    if (auto closed = close_segment(); !closed) return closed;
  }
  if (!file_.valid()) {
    if (auto begun = begin_segment(first); !begun) return begun;
  }
  if (auto written = write(records); !written) return written;
  archive_.segments.back().last = last;
  return file_bytes_ >= kSegmentBytes ? close_segment() : Done();
}

ArchiveWriter::Done ArchiveWriter::begin_segment(raft::Index first) {
  const std::string path = archive_.path + "/" + segment_name(first, 0);
  file_ = Descriptor(::open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, kOwnerOnly));
  if (!file_.valid()) return file_operation_error("create", path);
  archive_.segments.push_back({.first = first, .last = first - 1, .open = true, .path = path});
  file_bytes_ = 0;
  if (auto written = write(segment_header(archive_.cluster_id)); !written) return written;
  return sync_directory(archive_.path);
}

ArchiveWriter::Done ArchiveWriter::write(std::string_view bytes) {
  file_bytes_ += bytes.size();
  unsynced_ = true;
  while (!bytes.empty()) {
    const ssize_t count = ::write(file_.get(), bytes.data(), bytes.size());
    if (count < 0 && errno == EINTR) continue;
    if (count < 0) return file_operation_error("write", archive_.segments.back().path);
    bytes.remove_prefix(static_cast<size_t>(count));
  }
  return {};
}

ArchiveWriter::Done ArchiveWriter::sync() {
  if (std::exchange(unsynced_, false) && ::fdatasync(file_.get()) != 0) {
    return file_operation_error("sync", archive_.segments.back().path);
  }
  return {};
}

ArchiveWriter::Done ArchiveWriter::close_segment() {
  if (!file_.valid()) return {};
  if (auto synced = sync(); !synced) return synced;
  file_.close();
  return rename_to_closed(archive_.segments.back());
}

ArchiveWriter::Done ArchiveWriter::rename_to_closed(Segment& segment) const {
  const std::string path = archive_.path + "/" + segment_name(segment.first, segment.last);
  if (::rename(segment.path.c_str(), path.c_str()) != 0)
    return file_operation_error("rename", segment.path);
  segment.path = path;
  segment.open = false;
  return sync_directory(archive_.path);
}

std::expected<SnapshotHeader, Error> ArchiveWriter::add_snapshot() {
  const std::string incoming = incoming_path();
  auto header = read_snapshot_header(incoming);
  if (!header) return header;
  const SnapshotId id{.term = header->meta.term, .index = header->meta.index};
  const std::string path = archive_.path + "/" + snapshot_name(id);
  auto& snapshots = archive_.snapshots;
  if (std::ranges::count(snapshots, id, &ArchivedSnapshot::id) != 0) {
    if (::unlink(incoming.c_str()) != 0) return file_operation_error("remove", incoming);
    return verify_archived({id, path}, archive_.cluster_id);
  }
  if (::rename(incoming.c_str(), path.c_str()) != 0)
    return file_operation_error("rename", incoming);
  if (auto synced = sync_directory(archive_.path); !synced) return std::unexpected(synced.error());
  snapshots.push_back({id, path});
  std::ranges::sort(snapshots, {}, [](const ArchivedSnapshot& one) { return one.id.index; });
  return header;
}

std::expected<size_t, Error> ArchiveWriter::remove_before(uint64_t time_us) {
  auto& snapshots = archive_.snapshots;
  auto& segments = archive_.segments;
  const auto base = std::find_if(snapshots.rbegin(), snapshots.rend(), [&](const auto& snapshot) {
    const auto header = read_snapshot_header(snapshot.path);
    return header && header->meta.time_us <= time_us &&
           verify_archived(snapshot, archive_.cluster_id).has_value();
  });
  if (base == snapshots.rend()) return 0;
  const raft::Index index = base->id.index;
  std::vector<std::string> paths;
  const auto drop = [&paths](bool needless, const std::string& path) {
    if (needless) paths.push_back(path);
    return needless;
  };
  std::erase_if(snapshots, [&](const auto& one) { return drop(one.id.index < index, one.path); });
  // Always keep the last segment: its last index tells the backup where to resume.
  const raft::Index end = segments.empty() ? 0 : std::min(index + 1, segments.back().last);
  std::erase_if(segments, [&](const Segment& one) { return drop(one.last < end, one.path); });
  for (const std::string& path : paths) {
    if (::unlink(path.c_str()) != 0 && errno != ENOENT) return file_operation_error("remove", path);
  }
  return paths.size();
}

}  // namespace raftkv::storage
