// An archive is a directory with snapshots and log segments of one cluster. With it, the state at
// any index that it covers can be restored (docs/reference/archive-format.md). These functions only
// read, also while an ArchiveWriter works. Errors name the file and say why.
#pragma once

#include <expected>
#include <string>
#include <vector>

#include "base/error.h"
#include "storage/archive/segment.h"
#include "storage/snapshot/snapshot_header.h"
#include "storage/snapshot/snapshot_store.h"

namespace raftkv::storage {

// The marker file that makes a directory an archive, and the text in it before the cluster id.
inline constexpr std::string_view kArchiveFile = "ARCHIVE";
inline constexpr std::string_view kArchiveTitle = "raftkv-archive 2 ";

struct ArchivedSnapshot {
  SnapshotId id;
  std::string path;
};

struct Segment {
  raft::Index first = 0;
  raft::Index last = 0;  // of an open segment: the last intact entry; first - 1 if it has none
  bool open = false;     // it is being written, or its writer has crashed
  std::string path;
  std::string damage{};  // of an open segment: why what follows `last` can't be read
};

struct Archive {
  std::string path;
  std::string cluster_id;
  std::vector<ArchivedSnapshot> snapshots;  // ascending by index
  std::vector<Segment> segments;            // ascending
};

// Returns a segment's file name. Pass 0 as `last` for a segment that is still open.
std::string segment_name(raft::Index first, raft::Index last);

bool is_archive(const std::string& path);
[[nodiscard]] std::expected<Archive, Error> list_archive(const std::string& path);
// The snapshots in any directory, ascending by index.
[[nodiscard]] std::expected<std::vector<ArchivedSnapshot>, Error> list_snapshots(
    const std::string& path);

// read_segment() for a segment of `archive`, which may have been closed since it was listed.
[[nodiscard]] std::expected<void, Error> read_archived_segment(const Archive& archive,
                                                               const Segment& segment,
                                                               const VisitEntry& visit);

// Reads only the beginning of the file, so it does not notice all damage.
[[nodiscard]] std::expected<SnapshotHeader, Error> read_snapshot_header(const std::string& path);
// Reads the whole file, and verifies its checksum, its index and term, and that it belongs to
// `cluster_id` (empty: to any cluster).
[[nodiscard]] std::expected<SnapshotHeader, Error> verify_archived(const ArchivedSnapshot& snapshot,
                                                                   std::string_view cluster_id);

}  // namespace raftkv::storage
