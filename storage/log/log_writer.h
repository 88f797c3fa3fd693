// The thread that writes the log to the disk. It takes its whole queue for one write and one sync
// (group commit). The next group gathers in the meantime.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "raft/ready.h"
#include "storage/log/log_store.h"

namespace raftkv::storage {

struct LogWriterOptions {
  // A group takes no further DiskWrite once it has this size (Entry::bytes). That limits the memory
  // of a batch, and the time until its first DiskWrite is durable. A larger DiskWrite is a group
  // alone.
  size_t group_bytes_max = size_t{16} << 20;
  // Called on the writer's thread with the newest compaction while a write waits for disk space,
  // because that compaction may free the space (RocksLogStore::compact_ahead). May be empty.
  std::function<Result<>(const raft::LogCompaction&)> compact_ahead = {};
};

struct LogWriterStats {
  uint64_t syncs = 0;         // groups written
  uint64_t persists = 0;      // DiskWrites in them
  uint64_t bytes = 0;         // payload bytes in them
  uint64_t last_sync_us = 0;  // how long the last group took
  uint64_t sync_us = 0;       // of all groups together
  // Counts by power of two of 100 us: [<100us, <200us, <400us ...]; the last one is open-ended.
  std::vector<uint64_t> sync_histogram;
};

class LogWriter {
 public:
  // `store` must outlive the writer. Both functions are called on the writer's thread. `on_durable`
  // is called after each group, and when disk_full() changes, to wake the owner (uv_async_send).
  // `on_failure` is called after a failed write. It must terminate the process, and not return.
  LogWriter(LogStore& store, std::function<void()> on_durable,
            std::function<void(const std::string& error)> on_failure,
            const LogWriterOptions& options = {});
  // Writes what is queued, and then joins the thread. What does not fit on a full disk is dropped:
  // no node was told that it is durable.
  ~LogWriter();
  LogWriter(const LogWriter&) = delete;
  LogWriter& operator=(const LogWriter&) = delete;

  // Queues a write; owner's thread only. The queue is bounded because the Raft core refuses
  // proposals at uncommitted_bytes_max.
  void submit(raft::DiskWrite persist);

  // Owner's thread. Returns the DiskWrites that became durable since the last call, in order. The
  // owner must send their `send_after_sync` messages. Their `entries` were freed and are empty.
  std::vector<raft::DiskWrite> take_durable();

  // Any thread: the disk is full or nearly so. The owner should refuse new work. What was submitted
  // is not lost: it waits, and is written once there is room.
  bool disk_full() const;

  // Any thread. A consistent copy; take_durable() can see all groups that it counts.
  LogWriterStats stats() const;
  // Any thread. How long the slowest group since the last call took, 0 if there was none.
  uint64_t take_longest_sync_us();

 private:
  class Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace raftkv::storage
