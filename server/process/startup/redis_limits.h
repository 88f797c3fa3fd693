// Checks memory limits that were sized for Redis, which needs less memory besides its data.
#pragma once

#include <cstdint>

#include "base/error.h"
#include "server/settings/config.h"

namespace raftkv::server {

// The most data that may be imported without exceeding a limit that the user has not chosen.
struct ImportLimit {
  uint64_t bytes = UINT64_MAX;
  Error exceeded{};
};
ImportLimit import_limit(const Config& config);

// Fails if the data directory is on a tmpfs that the memory limit cannot hold.
Result<> check_tmpfs(const Config& config);

// True if the node has imported keys, and only the default maxmemory. Redis never evicts without a
// maxmemory. Blocks.
bool has_import_under_default_limit(const Config& config);

// Warns about limits that may not work. With `may_lower`, lowers the maxmemory of a cache to what
// fits.
void fit_memory_limit(Config& config, bool may_lower);

}  // namespace raftkv::server
