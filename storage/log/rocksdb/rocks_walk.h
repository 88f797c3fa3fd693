// Reads the whole log of a database once, and tells damage from errors that lose no entries.
#pragma once

#include <expected>
#include <functional>
#include <string>

#include "storage/log/log_extent.h"
#include "storage/log/log_state.h"
#include "storage/log/rocksdb/rocks_database.h"

namespace raftkv::storage {

struct WalkFault {
  // True: entries are lost. False: they may still be there, but can't be read or understood now (a
  // disk that does not answer, a record of another release).
  bool is_damage = false;
  std::string text;
};

// Verifies the checksum of every entry of `extent` and adds the entry to `log`. `progress`, which
// may be empty, is called now and then with the index that was reached.
std::expected<void, WalkFault> walk_log(const RocksDatabase& database, const LogExtent& extent,
                                        const std::function<void(raft::Index)>& progress,
                                        RestoredLog& log);

// Whether a status of RocksDB means that bytes are damaged or missing, and not just out of reach.
bool means_damage(const rocksdb::Status& status);

}  // namespace raftkv::storage
