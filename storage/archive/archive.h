// An archive is a folder with snapshots and log segments of one shard. With it, the state at any
// index that it covers can be restored (docs/reference/archive-format.md). These functions only
// read, even while an ArchiveWriter works. Errors name the file and say why.
#pragma once

#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "base/error.h"
#include "storage/archive/location.h"
#include "storage/archive/segment.h"
#include "storage/disk/scratch_directory.h"
#include "storage/snapshot/snapshot_header.h"
#include "storage/snapshot/snapshot_store.h"

namespace raftkv::storage {

// The marker file that makes a directory an archive, and the text in it before the shard ID.
inline constexpr std::string_view kArchiveFile = "ARCHIVE";
inline constexpr std::string_view kArchiveTitle = "raftkv-archive 2 ";
// Ends the name of a file that is set aside.
inline constexpr std::string_view kDamagedSuffix = ".damaged";

struct ArchivedSnapshot {
  SnapshotId id;
  std::string path;
};

// All access to the files of one archive; the simulator overrides it. Reads take local paths. Those
// of a remote archive are copies, which exist from fetch() until release(), for one thread at a
// time.
class ArchiveFiles {
 public:
  [[nodiscard]] static Result<std::shared_ptr<ArchiveFiles>> open(Location location);
  // An empty directory that is removed with the object.
  [[nodiscard]] static Result<std::shared_ptr<ArchiveFiles>> open_temporary();
  virtual ~ArchiveFiles() = default;

  const Location& location() const { return location_; }
  std::string directory() const { return scratch_ ? scratch_->path() : location_.argument(); }
  // Lets a message name the files of the archive instead of their copies.
  std::string with_stored_names(std::string text) const;

  // See Location. Any thread.
  virtual Result<std::vector<StoredFile>> list() const { return location_.list(); }
  virtual Result<> upload(const std::string& path) const { return location_.upload(path); }
  virtual Result<> write(std::string_view name, std::string_view content) const {
    return location_.write(name, content);
  }
  virtual Result<> rename(std::string_view from, std::string_view to) const {
    return location_.rename(from, to);
  }
  virtual Result<> remove(std::span<const std::string> names) const {
    return location_.remove(names);
  }

  // Skips files that do not exist. kCorruption: one file is damaged; those before it are fetched.
  virtual Result<> fetch(std::span<const std::string> paths) const;
  virtual void release() const;
  virtual bool exists(const std::string& path) const;
  // A whole segment or marker.
  virtual Result<std::string> read(const std::string& path) const;
  // The path of a file with at least the start of this snapshot, until release().
  Result<std::string> fetch_start(const std::string& path) const;
  // read_snapshot_header(), which needs no fetch().
  virtual Result<SnapshotHeader> read_header(const std::string& path) const;
  // verify_archived().
  virtual Result<SnapshotHeader> verify(const ArchivedSnapshot& snapshot,
                                        std::string_view shard_id) const;

 protected:
  explicit ArchiveFiles(Location location, std::unique_ptr<ScratchDirectory> scratch = nullptr)
      : location_(std::move(location)), scratch_(std::move(scratch)) {}

 private:
  Result<> download(std::span<const std::string> names) const;

  const Location location_;
  const std::unique_ptr<ScratchDirectory> scratch_;
};

struct Archive {
  std::shared_ptr<const ArchiveFiles> files;
  std::string shard_id;
  std::vector<ArchivedSnapshot> snapshots{};  // ascending by index
  std::vector<Segment> segments{};            // ascending
};

// The folder of a shard's archive in a backup location: "20261226T140211Z-" and the shard ID.
// The time is that of the shard's first backup. It distinguishes Raft groups that have the same ID.
std::string archive_folder_name(int64_t first_unix_s, std::string_view shard_id);
// The folders with such names, the oldest first.
std::vector<std::string> archive_folders(std::span<const StoredFile> listing);

std::string archive_marker(std::string_view shard_id);

// `listing` is that of `location`.
bool is_archive(const Location& location, std::span<const StoredFile> listing);
// Goes only by the names: `last` of an open segment is kReadToEndOfFile.
Archive archive_of(std::shared_ptr<const ArchiveFiles> files, std::string shard_id,
                   std::span<const StoredFile> listing);
// Also reads the marker and the open segments.
[[nodiscard]] Result<Archive> read_archive(const std::shared_ptr<const ArchiveFiles>& files,
                                           std::span<const StoredFile> listing);
[[nodiscard]] Result<Archive> list_archive(const std::string& directory);
// The snapshots in any directory, ascending by index.
[[nodiscard]] Result<std::vector<ArchivedSnapshot>> list_snapshots(const std::string& path);

// read_segment() for a segment of `archive`, which may have been closed since it was listed. The
// whole file is in memory meanwhile.
[[nodiscard]] Result<> read_archived_segment(const Archive& archive, const Segment& segment,
                                             const VisitEntry& visit);

// Reads only the beginning of the file, so it does not notice all damage.
[[nodiscard]] Result<SnapshotHeader> read_snapshot_header(const std::string& path);
// Reads the whole file, and verifies its checksum, its index and term, and that it belongs to
// `shard_id` (empty: to any shard).
[[nodiscard]] Result<SnapshotHeader> verify_archived(const ArchivedSnapshot& snapshot,
                                                     std::string_view shard_id);

}  // namespace raftkv::storage
