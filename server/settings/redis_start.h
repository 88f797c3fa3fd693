// Decides whether a node stands in for redis-server, and where it then listens. The rules are in
// docs/operating/replacing-redis.md.
#pragma once

#include <vector>

#include "base/error.h"
#include "server/command/config/save_points.h"
#include "server/net/sockets.h"
#include "server/settings/config_error.h"

namespace raftkv::server {

struct Config;

// A file in each data directory that a Redis-style start has created. Other directories, such as
// those of releases 1.0 and 1.1, do not get port 6379 by default. It contains
// RedisOptions::instance_name(), or nothing if release 1.2 has written it.
inline constexpr char kRedisStyleMarker[] = "/.redis-style";

struct RedisStart {
  std::vector<ListenRequest> listeners;          // further sockets of the standalone port
  std::vector<ListenRequest> default_listeners;  // those on 6379 if `port` is not given
  bool only_standalone = false;                  // the client port and the peer port are closed
  bool adopts_data = false;                      // the node looks for the data files of Redis
  bool keeps_files = false;                      // the node keeps those files current
  // These two concern only those files. CONFIG SET changes them.
  std::vector<SavePoint> save_points;
  bool appendonly = false;
  unsigned umask = 077;  // with which the process was started
};

// Sets `config.redis`, and adjusts the settings that depend on it. Call this before the addresses
// are parsed. It reads the data directory, but changes no file.
ConfigResult<> plan_redis_start(Config& config);

// Records in kRedisStyleMarker which instance a directory of release 1.2 belongs to. Blocks.
Result<> claim_data_directory(const Config& config);

}  // namespace raftkv::server
