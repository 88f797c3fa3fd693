// Salvages the readable entries of a corrupt log that no other node can repair. For
// --force_new_cluster.
#pragma once

#include <memory>
#include <string>

#include "base/error.h"
#include "raft/node.h"
#include "storage/log/rocksdb/rocks_log_store.h"

namespace raftkv::server {

// The log with which the new cluster begins.
struct LogToKeep {
  std::unique_ptr<storage::RocksLogStore> log;
  raft::RecoveredState recovered;
  // If not empty: what is wrong with the directory. Then `log` is a new one, without the
  // entries that `lost` names, if any.
  std::string damage{};
  std::string lost{};
};

// Opens the log of a directory, which must be locked. If a node could not start from it without
// the help of others, writes a new log beside it. The error is one line for the operator.
Result<LogToKeep> open_or_salvage(const std::string& data_dir);

// Closes `kept.log`. If it was salvaged and `keep` is true, it replaces the damaged log, which is
// renamed to `old_name` in `data_dir`. If `keep` is false, the salvaged log is deleted.
Result<> finish_salvage(LogToKeep kept, const std::string& data_dir, bool keep,
                        const std::string& old_name);

}  // namespace raftkv::server
