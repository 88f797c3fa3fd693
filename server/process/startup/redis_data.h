// The data that Redis has left in the directory of a node that replaces it. These functions block,
// and do nothing for other nodes. Their errors are one line for the operator.
#pragma once

#include <string>

#include "base/error.h"
#include "server/settings/config.h"

namespace raftkv::server {

// Returns the RDB file that this start must import, or "". Fails if the node would otherwise serve
// without the latest data. Changes no file.
Result<std::string> find_redis_dump(const Config& config);

bool has_redis_style_directory(const Config& config);
// Call this before a new data directory gets its identity: see kRedisStyleMarker.
Result<> mark_redis_style(const Config& config);

// Call this at each start, after the import and before serving. Durably records a finished import
// beside the RDB file, and warns about a file that was not imported. Fails if Redis was still
// running at the first start, and has saved since.
Result<> record_redis_import(const Config& config);

}  // namespace raftkv::server
