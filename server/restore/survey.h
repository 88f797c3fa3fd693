// Finds out which moments a History can restore, and which entry belongs to a time.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "base/error.h"
#include "server/restore/history.h"

namespace raftkv::server {

// The state after an entry.
struct Moment {
  raft::Index index = 0;
  int64_t unix_us = 0;
};

// Every moment from `first` to `last` can be restored, and time does not jump between them.
struct RestorablePeriod {
  Moment first;
  Moment last;
  int64_t epoch_us = 0;  // the log's time minus Unix time
};

struct ListedFlush {
  Moment moment;
  std::string command;  // "FLUSHALL", "FLUSHDB of database 3"
};

struct Survey {
  static constexpr size_t kFlushesMax = 1000;

  std::vector<RestorablePeriod> periods;  // ascending by index
  std::vector<ListedFlush> flushes;       // the first kFlushesMax / 2 of them, and the last ones
  uint64_t flush_count = 0;
  std::vector<std::string> problems;  // damaged files
};

// If the entry resets the cluster's clock, the log's time minus Unix time from then on.
std::optional<int64_t> new_epoch_us(const raft::Entry& entry);

enum class SurveyDepth : uint8_t {
  kTimes,       // reads only what it needs for the periods, so it misses damage and flushes
  kEverything,  // verifies all snapshots, and all entries that follow one
};
Survey survey(const History& history, SurveyDepth depth);

// Unix times; both belong to it.
struct TimeRange {
  int64_t first_us = 0;
  int64_t last_us = 0;
};
// The times for which each shard has a period, ascending.
std::vector<TimeRange> common_times(
    const std::map<uint32_t, std::vector<RestorablePeriod>>& shards);

// The last entry at or before that time. The error says what can be restored instead.
// `shard` is only for the error: see before_index_flags().
Result<raft::Index> last_index_at_time(const History& history, int64_t unix_us, uint32_t shard);

}  // namespace raftkv::server
