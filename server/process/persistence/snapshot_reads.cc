#include "server/process/persistence/snapshot_reads.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace raftkv::server {

using Failure = std::unexpected<Error>;

Result<std::string> SnapshotReads::read(storage::SnapshotId id, uint64_t offset, uint64_t count,
                                        uint64_t now_us) {
  close_idle(now_us);
  const auto open = find(id);
  if (!open) return Failure(open.error());
  const storage::SnapshotFile& file = *(*open)->file;
  (*open)->last_read_us = now_us;
  if (offset > file.size()) {
    return Failure(fmt::format("ERR the snapshot is {} bytes long, so offset {} is out of range",
                               file.size(), offset));
  }
  std::string bytes(std::min({count, kReadBytesMax, file.size() - offset}), '\0');
  const auto read = file.read_at(offset, bytes.data(), bytes.size());
  if (!read) return Failure("ERR " + read.error().text);
  if (*read != bytes.size()) {
    return Failure(
        fmt::format("ERR the snapshot file is truncated: it ends at byte {} instead of {}",
                    offset + *read, file.size()));
  }
  (*open)->read_to_end = offset + bytes.size() == file.size();
  return bytes;
}

Result<SnapshotReads::OpenFile*> SnapshotReads::find(storage::SnapshotId id) {
  const auto known = std::ranges::find(files_, id, &OpenFile::id);
  if (known != files_.end()) return &*known;
  if (files_.size() >= kFilesMax) {
    const auto done = std::ranges::find(files_, true, &OpenFile::read_to_end);
    if (done != files_.end()) files_.erase(done);
  }
  if (files_.size() >= kFilesMax) {
    return Failure(fmt::format(
        "TRYAGAIN too many snapshots are being read from this node (the limit is {})", kFilesMax));
  }
  auto file = store_.open(id);
  if (!file) {
    return Failure(
        fmt::format("NOSNAPSHOT no snapshot exists at index {}, term {} ({}); use RAFT.SNAPSHOT "
                    "INFO to find the newest snapshot",
                    id.index, id.term, file.error().text));
  }
  files_.push_back({.id = id, .file = *std::move(file)});
  return &files_.back();
}

void SnapshotReads::close_idle(uint64_t now_us) {
  std::erase_if(files_, [now_us](const OpenFile& open) {
    return now_us - std::min(now_us, open.last_read_us) >= kIdleUs;
  });
}

}  // namespace raftkv::server
