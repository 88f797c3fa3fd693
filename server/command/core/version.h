// What a node reports about itself. Redis's version decides which commands and reply forms clients
// expect.
#pragma once

#include "resp/redis_version.h"

namespace raftkv::server {

using resp::kRedisVersion;
inline constexpr char kRaftkvVersion[] = "1.3.0";
// Whether the server was optimized by a profile (docs/reference/platforms.md).
#ifdef RAFTKV_PGO
constexpr char kRaftkvBuild[] = "pgo";
#else
constexpr char kRaftkvBuild[] = "ordinary";
#endif

// Cluster clients follow MOVED only if the node reports this mode.
inline constexpr char kClusterMode[] = "cluster";
// The mode that clients of --standalone_listen see.
inline constexpr char kStandaloneMode[] = "standalone";
inline constexpr char kSentinelMode[] = "sentinel";

}  // namespace raftkv::server
