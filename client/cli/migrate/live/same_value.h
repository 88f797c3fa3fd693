// Compares a key of the source with the same key in the cluster.
#pragma once

#include <cstdint>
#include <string>

#include "client/cli/migrate/source/redis_source.h"

namespace raftkv::client {

// Describes the difference: "is missing here", "has another value" ... Empty if there is none.
//
// These are ignored, because they differ between a Redis and its own replica, too: encodings, the
// cached count of a HyperLogLog, idle consumers, and the times and counts of deliveries. Keys and
// fields count as absent if their expire time is `now_ms` or earlier.
std::string difference_of(const RedisSource::Dump& theirs, const RedisSource::Dump& ours,
                          int64_t now_ms, int64_t expiry_slack_ms);
// True if `difference`, from difference_of(), says only that the key expires later in the cluster.
bool is_late_ttl(std::string_view difference);

}  // namespace raftkv::client
