#include "storage/log/rocksdb/disk_space_guard.h"

#include <rocksdb/env.h>

#include <algorithm>
#include <chrono>
#include <utility>

namespace raftkv::storage {
namespace {

constexpr uint64_t kRefreshAfterBytes = uint64_t{1} << 20;
constexpr uint64_t kRefreshAfterMs = 200;
constexpr size_t kSmallWriteBytes = size_t{64} << 10;
constexpr uint64_t kCompactionFreeBytesMin = uint64_t{1} << 20;
// Each byte is written to the write-ahead log and to a table file.
constexpr uint64_t kDiskCopiesPerByte = 2;

uint64_t now_ms() {
  const auto now = std::chrono::steady_clock::now().time_since_epoch();
  return static_cast<uint64_t>(std::chrono::duration_cast<std::chrono::milliseconds>(now).count());
}

}  // namespace

DiskSpaceGuard::DiskSpaceGuard(rocksdb::Env* env, std::string path, const DiskRoomLimits& limits)
    : env_(env), path_(std::move(path)), limits_(limits) {}

bool DiskSpaceGuard::allows(size_t bytes) {
  const uint64_t now = now_ms();
  written_since_refresh_ += kDiskCopiesPerByte * bytes;
  const bool small = bytes <= kSmallWriteBytes;
  const uint64_t floor = small ? limits_.small_write_bytes() : limits_.reserve_bytes;
  const bool look_again = !refreshed_ || written_since_refresh_ >= kRefreshAfterBytes ||
                          now - refreshed_at_ms_ >= kRefreshAfterMs || is_low_on_space();
  if (look_again) {
    refresh();
    refreshed_ = true;
    refreshed_at_ms_ = now;
    written_since_refresh_ = kDiskCopiesPerByte * bytes;
  }
  const uint64_t needed = floor + written_since_refresh_;
  const bool allowed = free_.load(std::memory_order_relaxed) >= needed;
  needed_by_refused_write_.store(allowed ? 0 : needed, std::memory_order_relaxed);
  return allowed;
}

uint64_t DiskSpaceGuard::free_bytes_needed() const {
  return std::max(limits_.enough_bytes(), needed_by_refused_write_.load(std::memory_order_relaxed));
}

bool DiskSpaceGuard::has_room_for_small_write() const {
  return free_.load(std::memory_order_relaxed) >= limits_.small_write_bytes() + kRefreshAfterBytes;
}

bool DiskSpaceGuard::allows_compaction() const {
  return free_bytes() >= kCompactionFreeBytesMin;
}

void DiskSpaceGuard::refresh() {
  const uint64_t free = free_bytes();
  free_.store(free, std::memory_order_relaxed);
  const uint64_t enough = is_low_on_space() ? limits_.enough_bytes() : limits_.low_bytes();
  low_on_space_.store(free < enough, std::memory_order_relaxed);
}

// Returns the disk's free space, or a huge value if the query fails: a full disk then shows as a
// failed write.
uint64_t DiskSpaceGuard::free_bytes() const {
  uint64_t free = 0;
  if (!env_->GetFreeSpace(path_, &free).ok()) return UINT64_MAX / 2;
  return free;
}

}  // namespace raftkv::storage
