// Reads parts of snapshot files for clients. A file stays open between the reads. So a client can
// read it to its end, even if a newer snapshot has replaced it and its name is gone. A file that
// nobody reads for long is closed, because only then its disk space is free.
//
// Reads block the calling thread, which is the loop's, so their size is limited to kReadBytesMax.
// Such a read takes well under a millisecond from the page cache, where files are that were just
// written. From a disk it takes some ten milliseconds, a small part of an election timeout.
// Single-threaded.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "base/error.h"
#include "storage/snapshot/snapshot_store.h"

namespace raftkv::server {

class SnapshotReads {
 public:
  static constexpr uint64_t kReadBytesMax = uint64_t{1} << 20;
  static constexpr size_t kFilesMax = 4;  // that are open at the same time
  static constexpr uint64_t kIdleUs = 60'000'000;

  // `store` must outlive this object.
  explicit SnapshotReads(const storage::SnapshotStore& store) : store_(store) {}

  // Reads `count` bytes from `offset` on. It reads at most kReadBytesMax, and fewer at the end of
  // the file. The error is an error reply: NOSNAPSHOT if there is no such file (any more), TRYAGAIN
  // if too many others are being read, or ERR. `now_us` is monotonic.
  Result<std::string> read(storage::SnapshotId id, uint64_t offset, uint64_t count,
                           uint64_t now_us);
  // Call this periodically. Closes the files that nobody has read for kIdleUs.
  void close_idle(uint64_t now_us);

  size_t open_files() const { return files_.size(); }

 private:
  struct OpenFile {
    storage::SnapshotId id;
    std::shared_ptr<const storage::SnapshotFile> file;
    uint64_t last_read_us = 0;
    bool read_to_end = false;  // the last read reached the end, so the file may be closed early
  };

  Result<OpenFile*> find(storage::SnapshotId id);

  const storage::SnapshotStore& store_;
  std::vector<OpenFile> files_;
};

}  // namespace raftkv::server
