#include "tests/sim/backup/restorable.h"

#include <algorithm>
#include <cstring>

namespace raftkv::sim::backup {
namespace {

Result<raft::Entry> consume_any_record(std::string_view& bytes) {
  raft::Index index = 0;  // it follows the checksum
  if (bytes.size() >= 2 * sizeof index) std::memcpy(&index, &bytes[sizeof index], sizeof index);
  return storage::consume_archive_record(bytes, index);
}

}  // namespace

std::string encode_snapshot(const LogCluster& cluster, raft::Index index) {
  raft::Entry record = cluster.entry(index);
  std::string bytes;
  storage::append_archive_record(record, bytes);
  record.payload = std::make_shared<const std::string>(std::to_string(cluster.digest(index)));
  storage::append_archive_record(record, bytes);
  return bytes;
}

Result<storage::SnapshotHeader> snapshot_header_of(std::string_view bytes) {
  const auto record = RAFTKV_TRY(consume_any_record(bytes));
  storage::SnapshotHeader header;
  header.meta.index = record.index;
  header.meta.term = record.term;
  header.meta.time_us = record.time_us;
  return header;
}

Result<uint64_t> snapshot_digest_of(std::string_view bytes) {
  RAFTKV_TRY(consume_any_record(bytes));
  const auto record = RAFTKV_TRY(consume_any_record(bytes));
  return std::stoull(*record.payload);
}

std::pair<raft::Index, bool> scan_segment(const storage::Segment& segment, std::string_view bytes) {
  raft::Index last = segment.first - 1;
  const auto read = storage::read_segment(segment, bytes, kShardId, [&last](const auto& entry) {
    last = entry.index;
    return true;
  });
  return {last, read.has_value()};
}

bool is_damaged(const std::string& name, std::string_view bytes) {
  if (const auto segment = storage::parse_segment_name("", name))
    return !scan_segment(*segment, bytes).second;
  if (name == storage::kArchiveFile) return bytes != storage::archive_marker(kShardId);
  return name.ends_with(".rdb") && !snapshot_digest_of(bytes);
}

Restorable::Restorable(const LogCluster& cluster, const FileViews& files, Judged judged)
    : states_(cluster.last() + 1) {
  std::vector<uint64_t> digests(states_.size());
  std::vector<raft::Entry> entries(states_.size());
  const bool by_name = judged == Judged::kByName;
  for (const auto& [name, bytes] : files) {
    if (storage::SnapshotId id; storage::parse_snapshot_name(name, id)) {
      const auto digest = by_name ? cluster.digest(id.index) : snapshot_digest_of(bytes);
      if (!digest) continue;
      digests.at(id.index) = *digest;
      newest_snapshot_ = std::max(newest_snapshot_, id.index);
    }
    const auto segment = storage::parse_segment_name("", name);
    if (segment && by_name && !segment->open) {
      for (raft::Index i = segment->first; i <= segment->last; ++i)
        entries.at(i) = cluster.entry(i);
    } else if (segment) {
      // The entries before any damage count.
      std::ignore = storage::read_segment(*segment, bytes, kShardId, [&](const auto& entry) {
        entries.at(entry.index) = entry;
        return true;
      });
    }
  }
  for (raft::Index i = 1; i < states_.size(); ++i) {
    if (digests[i] == 0 && digests[i - 1] != 0 && entries[i].index != 0)
      digests[i] = digest_after(digests[i - 1], entries[i]);
    states_[i] = digests[i] == cluster.digest(i);
  }
}

bool Restorable::has(raft::Index first, raft::Index last) const {
  while (first <= last && states_.at(first)) ++first;
  return first > last;
}

raft::Index Restorable::newest() const {
  raft::Index index = states_.size() - 1;
  while (index != 0 && !states_[index]) --index;
  return index;
}

IndexWindow Restorable::window() const {
  IndexWindow window;
  raft::Index previous = 0;
  for (raft::Index i = 1; i < states_.size(); ++i) {
    if (!states_[i]) continue;
    if (previous == 0) window.oldest = window.continuous = i;
    if (previous != 0 && previous + 1 != i)
      window.gaps.emplace_back(previous, window.continuous = i);
    previous = i;
  }
  return window;
}

}  // namespace raftkv::sim::backup
