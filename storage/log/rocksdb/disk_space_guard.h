// Monitors the free space on the log's disk, so that writes stop before the disk is full. RocksDB
// must still be able to flush what it has accepted, or it refuses to continue.
#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <string>

namespace rocksdb {
class Env;
}

namespace raftkv::storage {

struct DiskRoomLimits {
  // Writes wait while the disk has less than this. Very small writes (a vote, a leader's first
  // entry) may use half of it.
  uint64_t reserve_bytes = 0;
  // is_low_on_space() is true below reserve_bytes + slack_bytes of free space, so that entries that
  // were already accepted can still be written.
  uint64_t slack_bytes = 0;

  uint64_t small_write_bytes() const { return reserve_bytes / 2; }
  // is_low_on_space() becomes true below low_bytes(), and false again at enough_bytes().
  uint64_t low_bytes() const { return reserve_bytes + slack_bytes; }
  uint64_t enough_bytes() const { return low_bytes() + slack_bytes / 4; }
};

class DiskSpaceGuard {
 public:
  // `env` must outlive this.
  DiskSpaceGuard(rocksdb::Env* env, std::string path, const DiskRoomLimits& limits);

  // True if `bytes` may be written now. Mostly uses a cached value. For the writing thread.
  bool allows(size_t bytes);
  // True if a log compaction may be recorded now. It may use the reserve, because it is tiny, frees
  // space, and SAVE waits for it. Any thread.
  bool allows_compaction() const;
  // Queries the free space. Any thread.
  void refresh();
  // True if free space is so low that no new entries should be accepted. Any thread.
  bool is_low_on_space() const { return low_on_space_.load(std::memory_order_relaxed); }
  // True if allows() would accept a small write, by the cached value. Any thread.
  bool has_room_for_small_write() const;
  // The free space that clears is_low_on_space(), and suffices for the last write if allows() has
  // refused it. Any thread.
  uint64_t free_bytes_needed() const;

 private:
  uint64_t free_bytes() const;

  rocksdb::Env* const env_;
  const std::string path_;
  const DiskRoomLimits limits_;

  std::atomic<uint64_t> free_ = 0;
  std::atomic<bool> low_on_space_ = false;
  std::atomic<uint64_t> needed_by_refused_write_ = 0;

  // For the writing thread only.
  uint64_t written_since_refresh_ = 0;
  uint64_t refreshed_at_ms_ = 0;
  bool refreshed_ = false;
};

}  // namespace raftkv::storage
