#include "server/settings/redis_start.h"

#include <filesystem>

#include "server/net/loopback_name.h"
#include "server/settings/config.h"

namespace raftkv::server {
namespace {

using Directory = RedisSurroundings::Directory;

constexpr uint16_t kDefaultRedisPort = 6379;

// The hosts of `bind`, without the optional ones ("-::1") that this machine does not have.
std::vector<std::string> redis_bind_hosts(const Config& config,
                                          const RedisSurroundings& surroundings) {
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
    if (!optional || !surroundings.absent_hosts.contains(host)) hosts.push_back(std::move(host));
  }
  return hosts;
}

void plan_redis_listeners(Config& config, const std::vector<std::string>& hosts,
                          bool opens_default_port) {
  const RedisOptions& redis = config.given.redis();
  const auto add = [&](std::vector<ListenRequest>& listeners, const std::vector<std::string>& on,
                       uint16_t port, bool is_tls_port) {
    if (port == 0) return;
    for (const std::string& host : on) {
      listeners.push_back({.host = host,
                           .port = port,
                           .purpose = "clients",
                           .flag = is_tls_port ? "--tls-port or --bind" : "--port or --bind",
                           .ipv6_only = true,
                           .plaintext = !is_tls_port && redis.tls_port != 0});
    }
  };
  add(config.redis.listeners, hosts, redis.tls_port, true);
  add(config.redis.listeners, hosts, redis.port.value_or(0), false);
  if (opens_default_port && !redis.port && redis.tls_port != kDefaultRedisPort) {
    const std::vector<std::string> loopback = {"127.0.0.1"};
    add(config.redis.default_listeners, config.redis.is_confined ? loopback : hosts,
        kDefaultRedisPort, false);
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

bool names_directory_or_cluster(const Config& config) {
  return config.given.has("data_dir") || config.given.has("cluster") || config.may_join() ||
         config.replica.shard != 1;
}

// Release 1.3 kept such a command line on the loopback interface. Protected mode is no substitute,
// because a later start or a client may turn it off, or add a user without a password.
bool implies_loopback(const GivenSettings& given) {
  return given.has_own_flags() && !given.redis().implies_replacement && !given.is_in_image();
}

// Gives each instance in `dir` its own data directory. Release 1.2 used `usual` for all.
std::string instance_directory(const std::string& usual, const std::string& name,
                               const RedisSurroundings& surroundings) {
  const std::string own = usual + "-" + name;
  const auto found = surroundings.directories.find(usual);
  const Directory shared =
      found != surroundings.directories.end() ? found->second : Directory{.is_empty = true};
  const std::string owner = shared.owner.value_or("");
  if (surroundings.directories.contains(own) || !owner.empty()) return owner == name ? usual : own;
  if (shared.is_empty) return name == RedisOptions().instance_name() ? usual : own;
  // Release 1.2 has imported another dump, and would have marked this one at any later start.
  // Without files, this may be the same instance with a new dbfilename, which 1.2 has served.
  const bool belongs_to_another = shared.owner && shared.was_imported &&
                                  surroundings.has_any_import_marker &&
                                  !surroundings.has_import_marker;
  return belongs_to_another && surroundings.has_files_to_import ? own : usual;
}

std::string choose_data_directory(const Config& config, const RedisSurroundings& surroundings) {
  const GivenSettings& given = config.given;
  const bool is_redis_style = !names_directory_or_cluster(config);
  if (given.has("data_dir") || !(is_redis_style || given.redis().used || given.is_in_image()))
    return config.data_dir;
  const std::string name = given.redis().instance_name();
  std::string chosen = instance_directory(config.data_dir, name, surroundings);
  const std::filesystem::path working = surroundings.writable_working_directory;
  if (!given.is_in_image() || !given.redis().dir.empty() || working.empty() ||
      surroundings.directories.contains(chosen))
    return chosen;
  // The image's data directory is absolute, but Redis's volume is at the working directory.
  std::string local = instance_directory(
      working / std::filesystem::path(config.data_dir).filename(), name, surroundings);
  return is_redis_style || surroundings.directories.contains(local) ? local : chosen;
}

void plan_redis_files(Config& config, const Directory& directory,
                      const RedisSurroundings& surroundings) {
  const RedisOptions& redis = config.given.redis();
  RedisStart& start = config.redis;
  const std::string owner = directory.owner.value_or("");
  // A node that has replaced Redis, and was given --join or --data_dir later, must not leave its
  // dump to grow old.
  const bool has_adopted = surroundings.has_import_marker && config.import_rdb.empty() &&
                           (!config.given.has("data_dir") || directory.has_file_record);
  start.keeps_files = !directory.is_native() && (start.adopts_data || has_adopted) &&
                      (owner.empty() || owner == redis.instance_name());
  start.appendonly = redis.appendonly.value_or(false);
  const std::vector<SavePoint> defaults(std::begin(kDefaultSavePoints),
                                        std::end(kDefaultSavePoints));
  if (!redis.dbfilename.empty()) start.save_points = redis.save_points.value_or(defaults);
}

}  // namespace

ConfigResult<> plan_redis_start(Config& config, const RedisSurroundings& surroundings) {
  const GivenSettings& given = config.given;
  const RedisOptions& redis = given.redis();
  if (!redis.users.empty() && !config.acl_file.empty()) {
    return bad_setting(
        "aclfile", "--aclfile cannot be combined with 'user' directives; move them into that file");
  }
  config.data_dir = choose_data_directory(config, surroundings);
  const auto found = surroundings.directories.find(config.data_dir);
  const Directory directory = found != surroundings.directories.end() ? found->second : Directory();
  // An existing directory keeps its mode and its ports.
  config.redis.adopts_data = !directory.is_native() && !names_directory_or_cluster(config);
  const bool has_redis_ports =
      config.redis.adopts_data || (directory.owner ? redis.used : redis.implies_replacement);
  if (has_redis_ports || directory.owner) plan_redis_files(config, directory, surroundings);
  if (!has_redis_ports) return {};

  config.redis.is_confined =
      redis.bind.empty() && (directory.owner ? directory.is_confined : implies_loopback(given));
  const bool by_default = !directory.is_native() && !given.has("standalone_listen");
  plan_redis_listeners(config, redis_bind_hosts(config, surroundings),
                       by_default || !redis.bind.empty());
  const bool restricted = !redis.bind.empty() || redis.tls_port != 0 || redis.port == 0;
  // A port that the user has not asked for must not keep a replacement for Redis from starting.
  const bool avoids_own_ports =
      redis.port || (config.redis.adopts_data && surroundings.own_port_is_busy);
  if (restricted || (!directory.is_native() && avoids_own_ports))
    return close_default_ports(config);
  return {};
}

}  // namespace raftkv::server
