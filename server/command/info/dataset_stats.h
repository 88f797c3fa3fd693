// The sizes of the databases, for INFO and MEMORY STATS.
#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

#include "server/command/core/host.h"

namespace raftkv::server {

struct DatabaseStats {
  uint32_t number = 0;
  size_t keys = 0;
  size_t keys_with_expiry = 0;
  uint64_t average_ttl_ms = 0;    // of the keys with expiry
  size_t hashes_with_expiry = 0;  // hashes in which a field has a TTL
};

struct DatasetStats {
  size_t memory_used = 0;
  std::vector<DatabaseStats> databases;  // those that hold keys, in order
};

DatasetStats dataset_stats(const Host& host);

// INFO's used_memory, in bytes. Monitors compare it with maxmemory, so it excludes the log's cache
// and buffers.
uint64_t used_memory(const Host& host);

}  // namespace raftkv::server
