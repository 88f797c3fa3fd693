#include "storage/log/rocksdb/directory_log.h"

#include <filesystem>
#include <system_error>

#include "storage/log/identity.h"

namespace raftkv::storage {

Result<std::unique_ptr<RocksLogStore>> open_log(const std::string& data_dir,
                                                const RocksLogOptions& options) {
  RAFTKV_TRY(check_log_is_not_lost(data_dir));
  std::error_code ignored;
  const bool existed = std::filesystem::exists(data_dir + "/log/CURRENT", ignored);
  RocksLogOptions with_identity = options;
  with_identity.data_dir = data_dir;
  auto store = RocksLogStore::open(data_dir + "/log", with_identity);
  if (!store) return store;
  // Failing to record in IDENTITY that a log exists (a full disk) is an error only for a new log.
  // For an existing log the next start tries again.
  if (auto marked = mark_log_created(data_dir); !marked && !existed) {
    return std::unexpected(marked.error());
  }
  return store;
}

}  // namespace raftkv::storage
