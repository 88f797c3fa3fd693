#include "server/settings/redis_start.h"

#include <unistd.h>

#include <algorithm>

#include "server/net/loopback_name.h"
#include "server/settings/config.h"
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

}  // namespace

ConfigResult<> plan_redis_start(Config& config) {
  const GivenSettings& given = config.given;
  const RedisOptions& redis = given.redis();
  if (!redis.users.empty() && !config.acl_file.empty()) {
    return bad_setting(
        "aclfile", "--aclfile cannot be combined with 'user' directives; move them into that file");
  }
  const bool marked = ::access((config.data_dir + kRedisStyleMarker).c_str(), F_OK) == 0;
  const bool managed = given.has("data_dir") || given.has("cluster") || config.may_join() ||
                       config.replica.shard != 1;
  config.redis.adopts_data = !managed && (marked || given.is_redis_style());
  if (!redis.used && !config.redis.adopts_data) return {};

  const auto identity = storage::peek_identity(config.data_dir);
  const bool keeps_its_ports = identity && identity->has_value() && !marked;
  const bool restricted = !redis.bind.empty() || redis.tls_port != 0 || redis.port == 0;
  const bool by_default = (redis.used || config.redis.adopts_data) && !keeps_its_ports &&
                          !given.has("standalone_listen");
  plan_redis_listeners(config, by_default || !redis.bind.empty());
  if (restricted || (redis.port && !keeps_its_ports)) return close_default_ports(config);
  return {};
}

}  // namespace raftkv::server
