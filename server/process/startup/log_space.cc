#include "server/process/startup/log_space.h"

#include <fmt/format.h>

#include <filesystem>

#include "server/command/info/info.h"
#include "server/settings/machine_memory.h"
#include "storage/log/identity.h"
#include "storage/log/rocksdb/directory_log.h"

namespace raftkv::server {

storage::RocksLogOptions log_options_for_machine() {
  storage::RocksLogOptions log;
  log.memtable_bytes /= small_machine_divisor(usable_memory());
  return log;
}

// A node that has a log may start with any amount of free space, because it can still serve reads.
Result<> check_room_for_new_log(const std::string& data_dir, uint64_t data_bytes) {
  RAFTKV_TRY(storage::check_log_is_not_lost(data_dir));
  std::error_code error;
  if (std::filesystem::exists(data_dir + "/log/CURRENT", error)) return {};
  return check_free_space(data_dir, data_bytes);
}

Result<> check_free_space(const std::string& data_dir, uint64_t data_bytes) {
  std::error_code error;
  const uint64_t free = std::filesystem::space(data_dir, error).available;
  // Unlike Redis, a snapshot skips compression that would save less than a fifth.
  const uint64_t snapshot_bytes = data_bytes + data_bytes / 4;
  const uint64_t needed =
      storage::free_bytes_for_new_log(log_options_for_machine()) + snapshot_bytes;
  if (error || free >= needed) return {};
  return make_error(
      ErrorCode::kDiskFull,
      fmt::format("the disk containing {} has {} of free space, but a new node needs at least {} "
                  "to accept writes; free up disk space, or use a larger disk",
                  data_dir, human_bytes(free), human_bytes(needed)));
}

}  // namespace raftkv::server
