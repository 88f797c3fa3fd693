// Reads the whole log of a database once, and tells damage from errors that lose no entries.
#pragma once

#include <functional>

#include "base/error.h"
#include "storage/log/log_extent.h"
#include "storage/log/log_state.h"
#include "storage/log/rocksdb/rocks_database.h"

namespace raftkv::storage {

// Verifies the checksum of every entry of `extent` and adds the entry to `log`. `progress`, which
// may be empty, is as in RocksLogOptions. Only kCorruption means
// that entries are lost. After other errors they may still be there.
Result<> walk_log(const RocksDatabase& database, const LogExtent& extent,
                  const std::function<void(uint64_t, uint64_t)>& progress, LogRecovery& log);

}  // namespace raftkv::storage
