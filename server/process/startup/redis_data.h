// The start of a node that replaces Redis: gathers the facts for decide_start(), and carries out
// its decision. These functions block. Their errors are for the operator.
#pragma once

#include <string>

#include "base/error.h"
#include "server/recovery/import_rdb.h"
#include "server/recovery/redis_files.h"
#include "server/settings/config.h"

namespace raftkv::server {

bool has_redis_style_directory(const Config& config);
// Call this before a new data directory gets its identity: see kRedisStyleMarker.
Result<> mark_redis_style(const Config& config);
// Logs why a single node, whose command line may have been meant for Redis, does not replace it.
void explain_native_start(const Config& config);
// A sentence to append to a message that rejects --import_rdb. Empty unless the node has already
// replaced Redis.
std::string advice_to_restore(const Config& config);

// The remaining functions are only for a node with RedisStart::keeps_files.
Result<RedisFiles> open_redis_files(const Config& config);

// Call this at each start, before the data directory is opened. Imports Redis's files if that is
// due. A refusal changes no file. After a crash, call it again.
Result<> adopt_redis_data(const Config& config, const ImportRdbOptions& options);
// Fails if adopt_redis_data() would refuse once Redis has stopped. Changes no file.
Result<> check_redis_data(const Config& config, const ImportRdbOptions& options);

}  // namespace raftkv::server
