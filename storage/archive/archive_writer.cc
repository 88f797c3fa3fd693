#include "storage/archive/archive_writer.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <filesystem>

#include "base/check.h"
#include "storage/disk/file_error.h"
#include "storage/disk/sync_directory.h"
#include "storage/disk/write_all.h"

namespace raftkv::storage {
namespace {

namespace fs = std::filesystem;

constexpr mode_t kOwnerOnly = 0600;

Result<> make_private_directories(const fs::path& path) {
  if (std::error_code ignored; path.empty() || fs::exists(path, ignored)) return {};
  RAFTKV_TRY(make_private_directories(path.parent_path()));
  if (::mkdir(path.c_str(), S_IRWXU) != 0 && errno != EEXIST) {
    return file_operation_error("create", path);
  }
  const Result<> synced = sync_directory(path / "..");
  if (!synced) ::rmdir(path.c_str());  // or the next attempt would take it for durable
  return synced;
}

Result<Descriptor> lock_archive(const std::string& path) {
  RAFTKV_TRY(make_private_directories(path));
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

// Makes all that can be read from a file durable. A sync alone would not: if an earlier one has
// failed, the kernel has marked the pages as clean without storing them.
Result<> rewrite_and_sync(const std::string& path) {
  const Descriptor file(::open(path.c_str(), O_RDWR | O_CLOEXEC));
  if (!file.valid()) return file_operation_error("open", path);
  std::string part(size_t{1} << 20, '\0');
  for (off_t offset = 0;;) {
    ssize_t count = ::pread(file.get(), part.data(), part.size(), offset);
    if (count == 0) break;
    if (count > 0) count = ::pwrite(file.get(), part.data(), static_cast<size_t>(count), offset);
    if (count < 0 && errno == EINTR) continue;
    if (count < 0) return file_operation_error("write", path);
    offset += count;
  }
  if (::fdatasync(file.get()) != 0) return file_operation_error("sync", path);
  return {};
}

}  // namespace

Result<ArchiveWriter> ArchiveWriter::open(const std::string& path, const std::string& shard_id) {
  auto lock = RAFTKV_TRY(lock_archive(path));
  if (std::error_code ignored; !fs::exists(fs::path(path) / kArchiveFile, ignored)) {
    RAFTKV_TRY(Location::directory(path).write(kArchiveFile, archive_marker(shard_id)));
  }
  ArchiveWriter writer(path, shard_id, std::move(lock));
  remove_incoming(path, fs::path(writer.incoming_path()).filename());
  RAFTKV_TRY(writer.close_abandoned_segments());
  return writer;
}

// Closes the segments that an earlier writer left open. A torn record at the end stays in the file:
// the final file name says which entry is the last.
Result<> ArchiveWriter::close_abandoned_segments() const {
  const auto files = RAFTKV_TRY(Location::directory(path_).list());
  for (const StoredFile& file : files) {
    const auto segment = parse_segment_name(path_, file.name);
    if (segment && segment->open) RAFTKV_TRY(rewrite_and_sync(segment->path));
  }
  const auto archive = RAFTKV_TRY(list_archive(path_));
  for (const Segment& segment : archive.segments) {
    if (!segment.open) continue;
    if (segment.last >= segment.first) {
      RAFTKV_TRY(rename_to_closed(segment));
    } else if (!segment.damage.empty()) {
      if (::rename(segment.path.c_str(), (segment.path + std::string(kDamagedSuffix)).c_str()) != 0)
        return file_operation_error("rename", segment.path);
    } else if (::unlink(segment.path.c_str()) != 0) {
      return file_operation_error("remove", segment.path);
    }
  }
  return {};
}

Result<> ArchiveWriter::append(std::string_view records, raft::Index first, raft::Index last) {
  if (file_.valid() && segment_.last + 1 != first) {
    RAFTKV_TRY(close_segment());
  }
  if (!file_.valid()) {
    RAFTKV_TRY(begin_segment(first));
  }
  RAFTKV_TRY(write(records));
  segment_.last = last;
  return file_bytes_ >= kSegmentBytes ? close_segment() : Result<>();
}

Result<> ArchiveWriter::begin_segment(raft::Index first) {
  RAFTKV_CHECK(!file_.valid(), "a segment was started while the previous segment is open");
  const std::string path = path_ + "/" + segment_name(first, 0);
  file_ = Descriptor(::open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, kOwnerOnly));
  if (!file_.valid()) return file_operation_error("create", path);
  segment_ = {.first = first, .last = first - 1, .open = true, .path = path};
  file_bytes_ = 0;
  RAFTKV_TRY(write(segment_header(shard_id_)));
  return sync_directory(path_);
}

Result<> ArchiveWriter::write(std::string_view bytes) {
  RAFTKV_CHECK(file_.valid(), "records were written while no segment is open");
  file_bytes_ += bytes.size();
  unsynced_ = true;
  if (!write_all(file_.get(), bytes)) return file_operation_error("write", segment_.path);
  return {};
}

Result<> ArchiveWriter::sync() {
  if (std::exchange(unsynced_, false) && ::fdatasync(file_.get()) != 0) {
    return file_operation_error("sync", segment_.path);
  }
  return {};
}

Result<> ArchiveWriter::close_segment() {
  if (!file_.valid()) return {};
  RAFTKV_TRY(sync());
  RAFTKV_CHECK(!unsynced_, "a segment would be closed before it is synced");
  file_.close();
  return rename_to_closed(segment_);
}

Result<> ArchiveWriter::rename_to_closed(const Segment& segment) const {
  const std::string path = path_ + "/" + segment_name(segment.first, segment.last);
  if (::rename(segment.path.c_str(), path.c_str()) != 0)
    return file_operation_error("rename", segment.path);
  return sync_directory(path_);
}

Result<ArchivedSnapshot> ArchiveWriter::add_snapshot() const {
  const std::string incoming = incoming_path();
  const auto header = RAFTKV_TRY(read_snapshot_header(incoming));
  const SnapshotId id{.term = header.meta.term, .index = header.meta.index};
  const std::string path = path_ + "/" + snapshot_name(id);
  if (::rename(incoming.c_str(), path.c_str()) != 0)
    return file_operation_error("rename", incoming);
  RAFTKV_TRY(sync_directory(path_));
  return ArchivedSnapshot{id, path};
}

}  // namespace raftkv::storage
