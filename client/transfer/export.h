// Writes the data of a running node to an RDB file: has the node take a snapshot and downloads it.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "base/error.h"
#include "base/shard/topology.h"
#include "client/admin/snapshot.h"

namespace raftkv::client {

struct ExportPlan {
  SnapshotPlan snapshot;
  std::string file;
  bool replace = false;  // overwrite the file if it exists
  // Write Valkey's RDB format, not Redis's. Matters only if Redis 7.0's format can't hold the data.
  bool for_valkey = false;
  // The download fails if no byte arrives for this long. After a shorter outage it resumes.
  std::chrono::milliseconds stall_timeout{10'000};
};

struct KeyList {
  static constexpr uint64_t kNamesMax = 10;
  void add(std::string_view key);
  std::string text() const;  // "2 streams ('a', 'b')"

  std::string_view noun;
  uint64_t count = 0;
  std::string names{};
};

struct ExportOutcome {
  TakenSnapshot snapshot;
  ShardRecord shard;
  uint64_t keys = 0;                     // without hidden ones
  uint64_t hidden_keys = 0;              // of slots that the shard does not own
  uint64_t bytes = 0;                    // of the file
  bool needs_newer_server = false;       // Redis 7.0 can't load it
  KeyList newer_streams{"stream"};       // with state that only Redis 8 has
  KeyList released_streams{"stream"};    // see storage::Feature::kReleasedEntries
  KeyList unportable_streams{"stream"};  // see storage::Feature::kBoundaryText
  KeyList documents{"JSON document"};
  KeyList bloom_filters{"Bloom filter"};
};

struct ExportProgress {
  SaveProgress saving;
  std::function<void(uint64_t, uint64_t)> loading;  // bytes received, and bytes in total
};

// The file has a temporary name until it is read back, checked and synced. So a file with the final
// name is always complete. After an error the temporary file is removed.
Result<ExportOutcome> run_export(const ExportPlan& plan, const ExportProgress& progress);

}  // namespace raftkv::client
