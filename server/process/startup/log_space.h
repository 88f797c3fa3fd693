// The size of a new log on this machine, and whether the disk has room for it. Any thread.
#pragma once

#include <cstdint>
#include <string>

#include "base/error.h"
#include "storage/log/rocksdb/rocks_log_store.h"

namespace raftkv::server {

// The defaults, scaled down if the machine has little memory.
storage::RocksLogOptions log_options_for_machine();

// Fails with kDiskFull if `data_dir` has no log yet, and its disk would be too full to accept
// writes once it holds a log and `data_bytes` of imported data.
Result<> check_room_for_new_log(const std::string& data_dir, uint64_t data_bytes);
// Likewise, but whether or not the directory has a log.
Result<> check_free_space(const std::string& data_dir, uint64_t data_bytes);

}  // namespace raftkv::server
