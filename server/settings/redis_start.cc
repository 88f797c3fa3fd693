#include "server/settings/redis_start.h"

#include <algorithm>

#include <fmt/format.h>
#include <glog/logging.h>
#include <sys/socket.h>
#include <cerrno>
#include <filesystem>
#include "base/descriptor.h"
#include "base/settings_text.h"
#include "server/net/loopback_name.h"
#include "server/recovery/redis_files.h"
#include "server/settings/config.h"
#include "storage/disk/replace_file.h"
#include "storage/log/identity.h"

namespace raftkv::server {
namespace {

constexpr uint16_t kDefaultRedisPort = 6379;

// The hosts of `bind`, without the optional ones ("-::1") that this machine does not have.
std::vector<std::string> redis_bind_hosts(const Config& config) {
  const RedisOptions& redis = config.given.redis();
  std::vector<std::string> addresses = redis.bind;
  if (addresses.empty()) addresses = {"*", "-::*"};
  if (redis.bind.empty() && !redis.port && redis.tls_port == 0) {
    // A node that --listen confines to one interface must not appear on all the others unasked.
    const auto listen = parse_address(config.unparsed.listen);
    if (listen && is_loopback_name(listen->host)) addresses = {listen->host};
    if (listen && !listens_on_loopback(listen->host)) addresses = {listen->host, "127.0.0.1"};
  }
  std::vector<std::string> hosts;
  for (const std::string& address : addresses) {
    const bool optional = address.starts_with('-');
    std::string host = address.substr(optional ? 1 : 0);
    if (host == "*") host = "0.0.0.0";
    if (host == "::*") host = "::";
    const auto numeric = numeric_address(host, 0);
    if (!optional || !numeric || is_local(*numeric)) hosts.push_back(std::move(host));
  }
  return hosts;
}

void plan_redis_listeners(Config& config, bool opens_default_port) {
  const RedisOptions& redis = config.given.redis();
  const auto add = [&](std::vector<ListenRequest>& listeners, uint16_t port, bool is_tls_port) {
    if (port == 0) return;
    for (const std::string& host : redis_bind_hosts(config)) {
      listeners.push_back({.host = host,
                           .port = port,
                           .purpose = "clients",
                           .flag = is_tls_port ? "--tls-port or --bind" : "--port or --bind",
                           .ipv6_only = true,
                           .plaintext = !is_tls_port && redis.tls_port != 0});
    }
  };
  add(config.redis.listeners, redis.tls_port, true);
  add(config.redis.listeners, redis.port.value_or(0), false);
  if (opens_default_port && !redis.port && redis.tls_port != kDefaultRedisPort) {
    add(config.redis.default_listeners, kDefaultRedisPort, false);
  }
  if (redis.tls_port != 0) config.tls.mode = TlsMode::kRequire;
}

// Closes the ports that the user has not asked for. They would bypass `bind` and `port 0`, and
// collide with those of other instances.
ConfigResult<> close_default_ports(Config& config) {
  const GivenSettings& given = config.given;
  UnparsedSettings& texts = config.unparsed;
  RedisStart& start = config.redis;
  if (given.has("standalone_listen")) {
    return bad_setting(
        "standalone_listen",
        "--standalone_listen cannot be combined with port, tls-port or bind; remove it");
  }
  if (!given.has("http_listen")) texts.http_listen = "off";
  if (!given.has("peer_listen")) texts.peer_listen.clear();
  if (!given.has("listen")) texts.listen.clear();
  if (given.has("listen") || given.has("cluster")) return {};
  if (given.has("cluster_secret_file") || given.has("peer_listen")) {
    return bad_setting(
        "",
        "with port, tls-port or bind, a node opens no other ports by default; to let it have "
        "peers, add --listen=HOST:7001");
  }
  start.only_standalone = true;
  const auto& listeners = start.listeners.empty() ? start.default_listeners : start.listeners;
  if (!listeners.empty()) {
    // These become the member's addresses, at which raftkv-cli looks for the node.
    texts.listen = format_host_port(listeners.front().host, listeners.front().port);
    texts.peer_listen = "127.0.0.1:17001";
  } else if (config.unix_socket.empty()) {
    return bad_setting("", "the node would not listen anywhere; set port, tls-port or unixsocket");
  }
  return {};
}

bool is_any_port_busy(const std::vector<ListenRequest>& listeners) {
  return std::ranges::any_of(listeners, [](const ListenRequest& request) {
    const auto address = listen_address(request);
    if (!address) return false;
    const Descriptor probe(::socket(address->ss_family, SOCK_STREAM | SOCK_CLOEXEC, 0));
    const int on = 1;
    ::setsockopt(probe.get(), SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    return ::bind(probe.get(), reinterpret_cast<const sockaddr*>(&*address), sizeof *address) !=
               0 &&
           errno == EADDRINUSE;
  });
}

// A port that the user has not asked for must not keep a replacement for Redis from starting.
bool has_busy_default_port(const Config& config) {
  for (const char* name : {"listen", "peer_listen", "standalone_listen", "cluster_secret_file"}) {
    if (config.given.has(name)) return false;
  }
  const auto is_busy = [](const std::string& given, const char* usual) {
    const auto address = parse_address(given.empty() ? usual : given);
    if (!address) return false;
    return is_any_port_busy(
        {{.host = address->host, .port = address->port, .purpose = "", .flag = ""}});
  };
  return config.given.redis().used && config.redis.adopts_data &&
         (is_busy(config.unparsed.listen, "127.0.0.1:7001") ||
          is_busy(config.unparsed.peer_listen, "127.0.0.1:17001"));
}

std::string owner_of(const std::string& data_dir) {
  return settings_text::read(data_dir + kRedisStyleMarker).value_or("");
}

bool has_import_marker(const RedisOptions& redis) {
  return may_exist(redis.in_dir(redis.dbfilename) + kImportMarkerSuffix);
}

bool has_any_import_marker(const RedisOptions& redis) {
  std::error_code error;
  for (std::filesystem::directory_iterator it(redis.in_dir("."), error), end; !error && it != end;
       it.increment(error)) {
    if (it->path().extension() == kImportMarkerSuffix) return true;
  }
  return false;
}

bool was_imported(const std::string& data_dir) {
  const auto identity = storage::peek_identity(data_dir);
  return identity && identity->has_value() && !(*identity)->import_digest.empty();
}

bool has_files_to_import(const RedisOptions& redis) {
  const std::string manifest = redis.appenddirname + "/" + redis.appendfilename + ".manifest";
  return (!redis.dbfilename.empty() && may_exist(redis.in_dir(redis.dbfilename))) ||
         (redis.appendonly.value_or(false) &&
          (may_exist(redis.in_dir(manifest)) || may_exist(redis.in_dir(redis.appendfilename))));
}

// Gives each instance in `dir` its own data directory. Release 1.2 used the same name for all.
void choose_data_directory(Config& config) {
  const RedisOptions& redis = config.given.redis();
  const std::string name = redis.instance_name();
  const std::string usual = config.data_dir;
  const std::string own = usual + "-" + name;
  const std::string owner = owner_of(usual);
  bool uses_own = false;
  if (may_exist(own) || !owner.empty()) {
    uses_own = owner != name;
  } else if (std::error_code unused;
             !may_exist(usual) || std::filesystem::is_empty(usual, unused)) {
    uses_own = name != RedisOptions().instance_name();
  } else if (may_exist(usual + kRedisStyleMarker) && !has_import_marker(redis) &&
             has_any_import_marker(redis) && was_imported(usual)) {
    // Release 1.2 has imported another dump, and would have marked this one at any later start.
    // Without files, this may be the same instance with a new dbfilename, which 1.2 has served.
    uses_own = has_files_to_import(redis);
  }
  if (uses_own) config.data_dir = own;
}

void plan_redis_files(Config& config, bool is_redis_style_directory) {
  const RedisOptions& redis = config.given.redis();
  RedisStart& start = config.redis;
  const std::string owner = owner_of(config.data_dir);
  // A node that has replaced Redis, and was given --join or --data_dir later, must not leave its
  // dump to grow old.
  const bool has_adopted =
      has_import_marker(redis) && config.import_rdb.empty() &&
      (!config.given.has("data_dir") || may_exist(config.data_dir + kRedisFileRecord));
  start.keeps_files = is_redis_style_directory && (start.adopts_data || has_adopted) &&
                      (owner.empty() || owner == redis.instance_name());
  start.appendonly = redis.appendonly.value_or(false);
  const std::vector<SavePoint> defaults{{3600, 1}, {300, 100}, {60, 10000}};
  if (!redis.dbfilename.empty()) start.save_points = redis.save_points.value_or(defaults);
}

}  // namespace

ConfigResult<> plan_redis_start(Config& config) {
  const GivenSettings& given = config.given;
  const RedisOptions& redis = given.redis();
  if (!redis.users.empty() && !config.acl_file.empty()) {
    return bad_setting(
        "aclfile", "--aclfile cannot be combined with 'user' directives; move them into that file");
  }
  if (!given.has("data_dir") && given.is_redis_style()) choose_data_directory(config);
  const bool marked = may_exist(config.data_dir + kRedisStyleMarker);
  const bool managed = given.has("data_dir") || given.has("cluster") || config.may_join() ||
                       config.replica.shard != 1;
  config.redis.adopts_data = !managed && (marked || given.is_redis_style());
  if (!redis.used && !config.redis.adopts_data) return {};

  const auto identity = storage::peek_identity(config.data_dir);
  const bool keeps_its_ports = identity && identity->has_value() && !marked;
  plan_redis_files(config, !keeps_its_ports);
  const bool restricted = !redis.bind.empty() || redis.tls_port != 0 || redis.port == 0;
  const bool by_default = (redis.used || config.redis.adopts_data) && !keeps_its_ports &&
                          !given.has("standalone_listen");
  plan_redis_listeners(config, by_default || !redis.bind.empty());
  if (restricted || (!keeps_its_ports && (redis.port || has_busy_default_port(config))))
    return close_default_ports(config);
  return {};
}

Result<> claim_data_directory(const Config& config) {
  if (!owner_of(config.data_dir).empty() || !config.given.is_redis_style()) return {};
  const RedisOptions& redis = config.given.redis();
  LOG_IF(WARNING, !has_import_marker(redis)) << fmt::format(
      "{} was created by release 1.2, and now belongs to the instance with dbfilename '{}'. If it "
      "has another instance's data, stop this node, and see \"Existing data\" in "
      "docs/operating/replacing-redis.md",
      config.data_dir, redis.dbfilename);
  return storage::replace_file(config.data_dir + kRedisStyleMarker, redis.instance_name());
}

}  // namespace raftkv::server
