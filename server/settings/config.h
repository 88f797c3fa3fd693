// The server's configuration. make_config() checks the given settings and turns them into plain
// values.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "server/auth/certificates.h"
#include "server/command/cluster/member_context.h"
#include "server/command/core/host.h"
#include "server/net/client_options.h"
#include "server/peer/peer_options.h"
#include "server/replica/replica.h"
#include "server/sentinel/sentinel_options.h"
#include "server/settings/config_error.h"
#include "server/settings/given_settings.h"
#include "server/settings/redis_start.h"
#include "server/settings/setting_table.h"

namespace raftkv::server {

// The raw text of settings that depend on each other. make_config() derives fields of Config from
// them.
struct UnparsedSettings {
  std::string cluster;
  std::string peers;
  std::string announce;
  std::string listen;
  std::string peer_listen;
  std::string standalone_listen;
  std::string standalone_announce;
  std::string sentinel_listen;
  std::string sentinel_announce;
  std::string http_listen;
  std::string skip_command;
};

// The clients that may send DEBUG.
enum class DebugClients : uint8_t { kNone, kLocal, kAll };

enum class LogLevel : uint8_t { kDebug, kVerbose, kNotice, kWarning, kNothing };
enum class LogFormat : uint8_t { kText, kJson };

struct Config {
  UnparsedSettings unparsed;
  uint64_t node_id = 1;
  // Those in --cluster, or only this node, sorted by id. Empty with --join. They found a cluster if
  // the data directory has none; otherwise they are only hints for addresses.
  std::vector<Member> members;
  bool join = false;         // waits to be added to a running group
  std::string shard_id;      // 40 hexadecimal characters; empty: not given
  std::string cluster_name;  // empty: none
  std::string node_name;     // empty: none. With a name, `members` is empty
  std::vector<Address> peers;
  std::string bootstrap;  // see name_settings.h
  bool no_promote = false;
  Member announced;  // the addresses to listen on, with the host of --announce if that is given
  std::string listen_host;
  uint16_t listen_port = 0;
  std::string peer_host;
  uint16_t peer_port = 0;
  std::string standalone_host;  // empty: there is no standalone port
  uint16_t standalone_port = 0;
  std::string unix_socket;        // its path; empty: there is none
  uint32_t unix_socket_mode = 0;  // 0: only the server's user
  std::string sentinel_host;      // empty: there is no Sentinel port
  uint16_t sentinel_port = 0;
  SentinelOptions sentinel;
  std::string http_host;
  uint16_t http_port = 0;      // 0: no HTTP
  bool http_required = false;  // --http_listen is given: startup fails if the port is in use
  std::string data_dir;
  std::string cluster_secret_file;  // empty: none
  std::string import_rdb;           // the file that a new cluster begins with; empty: none
  std::string requirepass_file;     // empty: none
  std::string acl_file;             // empty: none
  size_t acl_log_length = 0;
  size_t leader_priority = 0;
  bool slow_leader_transfer = true;
  std::string requirepass;  // a password in the settings file; empty: none
  TlsSettings tls;
  PeerTls peer_tls = PeerTls::kRequire;
  DebugClients debug_clients = DebugClients::kNone;
  LogLevel log_level = LogLevel::kNotice;
  LogFormat log_format = LogFormat::kText;
  bool latency_tracking = true;
  std::string latency_percentiles;
  uint64_t shutdown_grace_ms = 0;
  size_t peer_queue_bytes_max = 64 * kMiB;  // for one peer
  uint64_t snapshot_rate_bytes = 0;
  uint64_t flush_keep_us = 0;
  ReplicaOptions replica;
  ClientOptions clients;
  RedisStart redis;
  GivenSettings given;  // the settings that this configuration was made from

  bool named() const { return !node_name.empty(); }
  // True if this node may join a cluster whose founding members it does not know.
  bool may_join() const { return join || named(); }
};

// By default the peer port is the client port plus this.
inline constexpr uint16_t kPeerPortOffset = 10'000;
// By default the HTTP port is the client port plus this. With 20'000 it could be the port of a
// Redis Sentinel (26379), or one that the kernel uses for outgoing connections.
inline constexpr uint16_t kHttpPortOffset = 1'000;

// The error is one line: which setting, what is wrong with it and what would be right. Without
// `surroundings`, it examines this machine.
ConfigResult<Config> make_config(GivenSettings given,
                                 const RedisSurroundings* surroundings = nullptr);

// Parses "1@127.0.0.1:7001@127.0.0.1:17001,2@..." into members, sorted by id.
Result<std::vector<Member>> parse_cluster(std::string_view text);

// Returns an error if two settings contradict each other.
std::optional<ConfigError> find_conflict(const Config& config);

}  // namespace raftkv::server
