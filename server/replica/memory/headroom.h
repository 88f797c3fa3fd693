// The memory that a node may use above `maxmemory`; see memory_budget.h. All sizes are in bytes.
#pragma once

#include <algorithm>
#include <cstddef>

namespace raftkv::server {

inline constexpr size_t kHeadroomMin = size_t{64} << 20;

constexpr size_t headroom_above(size_t maxmemory) {
  // Memory that the process needs besides the dataset: code, stacks, the log's cache and memtables,
  // and the copies of a large entry in flight.
  constexpr size_t kProcessBytes = size_t{512} << 20;
  if (maxmemory >= 2 * kProcessBytes) return maxmemory;
  const size_t unused = maxmemory + maxmemory / 2;  // of the memory, if `maxmemory` is 40 %
  return std::max({unused - std::min(unused, kProcessBytes), maxmemory / 4, kHeadroomMin});
}

}  // namespace raftkv::server
