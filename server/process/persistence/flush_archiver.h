// Keeps the state before a FLUSHALL or FLUSHDB on this node's disk, so that a mistake can be undone
// without a backup.
//
// Until the next snapshot, the newest snapshot and the log have that state anyway. So nothing is
// done before a snapshot is due. That snapshot then waits until an archive is complete: a hard link
// to the newest snapshot, and a copy of the log up to the last flush. After a crash in between, the
// replay finds the flush again. Simply not compacting the log would need no copy, but the log would
// grow with all later writes. If the disk has no room for the copy, the snapshot fails.
//
// Main thread only. The disk is written on the thread pool.
#pragma once

#include <uv.h>

#include <cstdint>
#include <expected>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/error.h"
#include "raft/log_reader.h"
#include "server/replica/format/flush.h"
#include "server/replica/replica.h"
#include "server/stats/event_log.h"
#include "storage/disk/file_remover.h"

namespace raftkv::server {

// The directory in a data directory that has these archives.
inline constexpr std::string_view kFlushesDirectory = "flushes";

// Describes the FLUSHALL and FLUSHDB commands between two snapshots, which share one archive. Times
// are on the log's clock.
struct FlushArchiveInfo {
  // The flush that has deleted the most keys: its log index, number of keys and time.
  raft::Index index = 0;
  uint64_t keys = 0;
  uint64_t time_us = 0;
  // The log index and time of the latest flush.
  raft::Index last_index = 0;
  uint64_t last_time_us = 0;
};

class FlushArchiver {
 public:
  // Beyond this number of archives, those with the most deleted keys stay. So an application that
  // flushes again and again does not displace the flush that has deleted the real data.
  static constexpr size_t kArchivesMax = 3;

  struct Callbacks {
    std::function<void(Severity, const std::string&)> report;
    std::function<void()> wake;  // asks for a turn
  };

  // Finds the archives in `data_dir`, and removes unfinished ones. The references must outlive this
  // object, and so must the work that it has given to the loop.
  FlushArchiver(uv_loop_t* loop, Replica& replica, const raft::LogReader& log, std::string data_dir,
                Callbacks callbacks);

  // Sets the retention time. 0: keep nothing.
  void set_keep_us(uint64_t keep_us) { keep_us_ = keep_us; }
  // Call this when a flush has been applied.
  void on_flush(const Flush& flush);
  // Call this after each turn. True if a snapshot may begin now.
  bool advance(const std::string& shard_id);
  // Call this periodically. Looks in the background for archives whose files were deleted.
  void check_archives();
  // Returns the undoable flush that deleted the most keys.
  std::optional<FlushArchiveInfo> largest() const;
  // After this, Callbacks::wake is not called any more.
  void stop() { stopped_ = true; }

 private:
  struct ArchiveJob;

  // How often archiving has delayed the next snapshot after the one at index `base`, and the most
  // keys that one of those flushes has deleted.
  struct SnapshotDelays {
    raft::Index base = 0;
    size_t count = 0;
    uint64_t keys_max = 0;
  };

  bool would_starve_snapshot(const Flush& flush) const;
  void count_snapshot_delay();
  std::string path_of(const FlushArchiveInfo& flushes) const;
  bool has_expired(const FlushArchiveInfo& flushes) const;
  bool is_worth_keeping(const FlushArchiveInfo& flushes) const;
  void add_pending(const FlushArchiveInfo& flushes);
  void on_archive_incomplete(raft::Index index);
  void refuse_snapshot();
  void begin_copy(const std::string& shard_id);
  void continue_copy();
  void end_copy();
  void run_step(std::function<Result<>(ArchiveJob&)> step);
  void remove(const std::string& path);

  uv_loop_t* const loop_;
  Replica& replica_;
  const raft::LogReader& log_;
  const std::string data_dir_;
  const Callbacks callbacks_;
  uint64_t keep_us_ = 0;
  std::optional<FlushArchiveInfo>
      pending_;  // flushes since the newest snapshot, not yet being copied
  std::shared_ptr<ArchiveJob> copy_;
  // An archive that has lost files has 0 keys. It is not offered, and is the first to be displaced.
  std::vector<FlushArchiveInfo> archives_;
  SnapshotDelays delays_;
  storage::FileRemover remover_;
  bool step_in_flight_ = false;  // the pool uses copy_
  bool checking_ = false;        // check_archives() is on the pool
  bool stopped_ = false;
};

}  // namespace raftkv::server
