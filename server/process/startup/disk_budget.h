// How much disk space the log and the copies of the data need (docs/internals/redis-files.md). The
// functions block, and fail with kDiskFull. Any thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "base/error.h"
#include "server/recovery/redis_files.h"
#include "storage/log/rocksdb/rocks_log_store.h"

namespace raftkv::server {

// The defaults, scaled down if the machine has little memory.
storage::RocksLogOptions log_options_for_machine();

// Fails if `data_dir` has no log yet, and its disk would be too full to accept writes once it holds
// a log and `data_bytes` of imported data.
Result<> check_room_for_new_log(const std::string& data_dir, uint64_t data_bytes);
// Likewise, but whether or not the directory has a log.
Result<> check_free_space(const std::string& data_dir, uint64_t data_bytes);

// Fails if the node could not save Redis's files again and again while it accepts writes.
// `import_bytes`: the size of the data that a new log begins with; nothing if the node has a log.
Result<> check_room_for_saves(const RedisFiles& files, bool append_only,
                              std::optional<uint64_t> import_bytes);

// What a save must leave free on the log's disk.
enum class LogReserve : uint8_t { kForWrites, kForRestart };
// Fails if adding `bytes` to the file `path` would use that reserve.
Result<> check_room(const std::string& path, uint64_t bytes, const std::string& data_dir,
                    LogReserve reserve);
// Likewise, but waits as long as the free space is growing, because old snapshots and log files are
// deleted in the background.
Result<> await_room(const std::string& path, uint64_t bytes, const std::string& data_dir,
                    LogReserve reserve);

}  // namespace raftkv::server
