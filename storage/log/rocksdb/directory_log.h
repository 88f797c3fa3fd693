// The log of a data directory (identity.h).
#pragma once

#include <memory>
#include <string>

#include "base/error.h"
#include "storage/log/rocksdb/rocks_log_store.h"

namespace raftkv::storage {

// Opens the log of a directory whose lock the caller holds, or creates it if there never was one.
// Fails if there was a log and it is missing now, because this node's vote was in it. The error is
// one line: what is wrong and what to do.
Result<std::unique_ptr<RocksLogStore>> open_log(const std::string& data_dir,
                                                const RocksLogOptions& options = {});

}  // namespace raftkv::storage
