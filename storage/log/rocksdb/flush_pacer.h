// Holds RocksDB's flushes and compactions to the limit that flush_rate.h computes.
#pragma once

#include <rocksdb/rate_limiter.h>

#include <cstdint>
#include <memory>

namespace raftkv::storage {

// Unlike RocksDB's own limiter, the result never waits for a wall-clock time. If the clock is set
// back during such a wait, the flush sleeps until the clock has caught up, and the log stalls.
// Thread-safe.
std::shared_ptr<rocksdb::RateLimiter> make_flush_pacer(int64_t bytes_per_second);

}  // namespace raftkv::storage
