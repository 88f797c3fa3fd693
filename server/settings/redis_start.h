// Decides whether a node stands in for redis-server, and where it then listens. The rules are in
// docs/operating/replacing-redis.md.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "server/command/config/save_points.h"
#include "server/net/sockets.h"
#include "server/settings/config_error.h"

namespace raftkv::server {

struct Config;

// A file in each data directory that a Redis-style start has created. Other directories, such as
// those of releases 1.0 and 1.1, do not get port 6379 by default. It contains
// RedisOptions::instance_name(), or nothing if release 1.2 has written it.
// A directory with RedisStart::is_confined has only kRedisFileRecord, because this file would make
// release 1.3 open port 6379 on all interfaces.
inline constexpr char kRedisStyleMarker[] = "/.redis-style";

struct RedisStart {
  std::vector<ListenRequest> listeners;          // further sockets of the standalone port
  std::vector<ListenRequest> default_listeners;  // those on 6379 if `port` is not given
  bool only_standalone = false;                  // the client port and the peer port are closed
  bool is_confined = false;  // without `port` or `bind`, port 6379 is only on 127.0.0.1
  bool adopts_data = false;  // the node looks for the data files of Redis
  bool keeps_files = false;  // the node keeps those files current
  // These two concern only those files. CONFIG SET changes them.
  std::vector<SavePoint> save_points;
  bool appendonly = false;
  unsigned umask = 077;  // with which the process was started
};

// What plan_redis_start() needs to know about this machine.
struct RedisSurroundings {
  struct Directory {
    bool is_empty = false;
    std::optional<std::string> owner{};  // the instance, if a Redis-style start has created it
    bool is_confined = false;
    bool has_identity = false;
    bool was_imported = false;
    bool has_file_record = false;  // kRedisFileRecord

    bool is_native() const { return has_identity && !owner; }
  };

  std::map<std::string, Directory> directories{};  // the possible data directories that exist
  std::string writable_working_directory{};        // empty if it cannot keep the data
  bool has_files_to_import = false;
  bool has_import_marker = false;        // of this instance
  bool has_any_import_marker = false;    // of any instance in `dir`
  bool own_port_is_busy = false;         // RaftKV's default client port or peer port
  std::set<std::string> absent_hosts{};  // optional addresses of `bind` that this machine lacks
};

// Blocks, but changes no file.
RedisSurroundings survey_redis_surroundings(const Config& config);

// Sets `config.redis`, the data directory and the addresses that depend on them. It does no I/O.
// Call this before the addresses are parsed.
ConfigResult<> plan_redis_start(Config& config, const RedisSurroundings& surroundings);

}  // namespace raftkv::server
