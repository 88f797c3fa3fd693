// Adds to an archive (archive.h). It overwrites no file, and only remove_before() removes any that
// has data. A crash at any moment leaves a usable archive. Files can be read only by their owner,
// because they have all data and the hashes of the passwords.
//
// The calls wait for the disk. One thread at a time. Errors name the file and say why; after one,
// the writer must not be used any more.
#pragma once

#include <cstdint>
#include <expected>
#include <string>
#include <string_view>

#include "base/descriptor.h"
#include "base/error.h"
#include "storage/archive/archive.h"

namespace raftkv::storage {

class ArchiveWriter {
 public:
  using Done = std::expected<void, Error>;

  // A segment is closed when it has this size.
  static constexpr uint64_t kSegmentBytes = uint64_t{64} << 20;

  // Makes a new archive if `path` is missing or empty. Fails if it has other files, the archive of
  // another cluster, or another writer. Closes the segment that the last writer has left open.
  [[nodiscard]] static std::expected<ArchiveWriter, Error> open(const std::string& path,
                                                                const std::string& cluster_id);

  const Archive& archive() const { return archive_; }

  // Appends the encoded log entries `first` to `last`, which must come after all archived entries.
  // They are durable after sync() or close_segment().
  [[nodiscard]] Done append(std::string_view records, raft::Index first, raft::Index last);
  [[nodiscard]] Done sync();
  // Gives the open segment, if any, its final name. It never changes afterwards.
  [[nodiscard]] Done close_segment();

  // Where a snapshot is put before add_snapshot(). The next open() removes the files whose paths
  // begin like this.
  std::string incoming_path() const { return archive_.path + "/.incoming"; }
  // Moves the complete, synced snapshot at incoming_path() into the archive. If the archive has
  // that snapshot already, verifies the archived copy and deletes the incoming one.
  [[nodiscard]] std::expected<SnapshotHeader, Error> add_snapshot();
  // Removes what is not needed to restore the state at `time_us` of the log's clock, or any later
  // one. The snapshot that is needed for this is verified first. Returns the number of files.
  [[nodiscard]] std::expected<size_t, Error> remove_before(uint64_t time_us);

 private:
  ArchiveWriter(Archive archive, Descriptor lock)
      : archive_(std::move(archive)), lock_(std::move(lock)) {}

  Done close_abandoned_segments();
  Done begin_segment(raft::Index first);
  Done rename_to_closed(Segment& segment) const;
  Done write(std::string_view bytes);

  Archive archive_;
  Descriptor lock_;
  Descriptor file_;  // of the last segment, while that is open
  uint64_t file_bytes_ = 0;
  bool unsynced_ = false;
};

}  // namespace raftkv::storage
