// What can still be read of a damaged log. For one flipped bit, RocksDB gives up a block or the
// rest of the log. Entries have checksums of their own (record.h), which tell exactly which ones
// are lost.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "raft/types.h"
#include "storage/log/log_extent.h"
#include "storage/log/log_store.h"
#include "storage/log/rocksdb/rocks_database.h"

namespace raftkv::storage {

// A range of consecutive entries.
struct LostEntries {
  raft::Index first = 0;
  raft::Index last = 0;

  friend bool operator==(const LostEntries&, const LostEntries&) = default;
};

struct Survey {
  std::vector<LostEntries> lost;
  raft::Index of_another_release = 0;  // an entry that is intact, but not understood; 0: none
};

// Calls `visit` with each entry of `extent` that is intact, in order. Only table files are read:
// they have all entries of a DamagedDatabase, and of a database that was just opened for writing.
Survey survey_log(const RocksDatabase& database, const LogExtent& extent,
                  const std::function<void(const raft::Entry&)>& visit);

// "entry 3, entries 7 to 9"; long lists are abbreviated.
std::string describe(const std::vector<LostEntries>& lost);

// Scans a damaged log for its lost entries and its newest readable membership. The result's text is
// the error `what`, followed by the lost ranges.
LogDamage assess_damage(const RocksDatabase& database, const LogExtent& extent,
                        const std::string& what);

}  // namespace raftkv::storage
