// Which states the files of an archive restore, by the rule of docs/reference/archive-format.md.
// Segments have their real format. A snapshot is two records: its header, and its digest.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "tests/sim/backup/log_cluster.h"

namespace raftkv::sim::backup {

std::string encode_snapshot(const LogCluster& cluster, raft::Index index);
Result<storage::SnapshotHeader> snapshot_header_of(std::string_view bytes);
Result<uint64_t> snapshot_digest_of(std::string_view bytes);

// The last entry of a segment before any damage, and whether there is none.
std::pair<raft::Index, bool> scan_segment(const storage::Segment& segment, std::string_view bytes);
bool is_damaged(const std::string& name, std::string_view bytes);

// Pairs of name and content.
using FileViews = std::vector<std::pair<std::string_view, std::string_view>>;

// RestoreWindow, with indexes.
struct IndexWindow {
  raft::Index oldest = 0;
  raft::Index continuous = 0;
  // The last state before each gap, and the first after it.
  std::vector<std::pair<raft::Index, raft::Index>> gaps{};

  friend bool operator==(const IndexWindow&, const IndexWindow&) = default;
};

class Restorable {
 public:
  enum class Judged : uint8_t { kByContent, kByName };
  Restorable(const LogCluster& cluster, const FileViews& files, Judged judged);

  // True if a replay up to each of these entries gives the cluster's digest.
  bool has(raft::Index first, raft::Index last) const;
  bool has(raft::Index index) const { return has(index, index); }
  // 0: none.
  raft::Index newest() const;
  raft::Index newest_snapshot() const { return newest_snapshot_; }
  IndexWindow window() const;

 private:
  std::vector<bool> states_;  // by index
  raft::Index newest_snapshot_ = 0;
};

}  // namespace raftkv::sim::backup
