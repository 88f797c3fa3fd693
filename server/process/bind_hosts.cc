#include "server/process/bind_hosts.h"

#include <fmt/format.h>
#include <glog/logging.h>

#include <algorithm>
#include <future>
#include <map>
#include <vector>

#include "server/net/loopback_name.h"
#include "server/net/sockets.h"

namespace raftkv::server {
namespace {

constexpr char kLoopbackAdvice[] =
    "Set --listen and --peer_listen to an address that they can reach (0.0.0.0 means all "
    "interfaces)";

// Resolves `hosts` in parallel. Those that can't be resolved are left out.
std::map<std::string, std::vector<sockaddr_storage>> look_up_all(
    const std::vector<std::string>& hosts) {
  std::map<std::string, std::future<LookupResult>> lookups;
  for (const std::string& host : hosts) {
    if (host.empty() || host == "*" || lookups.contains(host)) continue;
    const auto policy = numeric_address(host, 0) ? std::launch::deferred : std::launch::async;
    lookups.emplace(host, std::async(policy, look_up, host));
  }
  std::map<std::string, std::vector<sockaddr_storage>> found;
  for (auto& [host, lookup] : lookups) {
    if (LookupResult addresses = lookup.get()) found.emplace(host, std::move(*addresses));
  }
  return found;
}

// Returns a member whose peer host resolves to another machine; null if there is none.
const Member* find_remote_member(uint64_t self_id, const std::vector<Member>& members) {
  std::vector<std::string> hosts;
  for (const Member& member : members) {
    if (member.id != self_id) hosts.push_back(member.peer_host);
  }
  for (const auto& [host, addresses] : look_up_all(hosts)) {
    if (std::ranges::any_of(addresses, is_loopback)) continue;
    if (std::ranges::any_of(addresses, is_local)) continue;
    return &*std::ranges::find(members, host, &Member::peer_host);
  }
  return nullptr;
}

// "10.0.0.1:7001", or "10.0.0.1:7001 (kv1)".
std::string describe(const std::string& given, const std::string& bound, uint16_t port) {
  return format_host_port(bound, port) + (given == bound ? "" : fmt::format(" ({})", given));
}

// Advice for a listen host that resolves to loopback. The cause may be /etc/hosts: Debian, for one,
// writes "127.0.1.1 NAME" there on a machine called NAME.
std::string loopback_bind_advice(const std::string& given) {
  if (is_loopback_name(given)) return kLoopbackAdvice;
  return fmt::format("{}, or fix the entry for {} in /etc/hosts", kLoopbackAdvice, given);
}

}  // namespace

Result<BindHosts> find_bind_hosts(const Config& config) {
  BindHosts hosts{.client = config.listen_host,
                  .standalone = config.standalone_host,
                  .sentinel = config.sentinel_host,
                  .peer = config.peer_host,
                  .http = config.http_host};
  const auto found =
      look_up_all({hosts.client, hosts.standalone, hosts.sentinel, hosts.peer, hosts.http});
  for (std::string* host :
       {&hosts.client, &hosts.standalone, &hosts.sentinel, &hosts.peer, &hosts.http}) {
    if (found.contains(*host)) *host = numeric_host(found.at(*host).front());
  }
  RAFTKV_TRY(check_members_can_connect(config, hosts, config.members));
  return hosts;
}

Result<> check_members_can_connect(const Config& config, const BindHosts& bound,
                                   const std::vector<Member>& members) {
  if (!is_loopback_name(bound.peer)) return {};
  const Member* const remote = find_remote_member(config.node_id, members);
  if (remote == nullptr) return {};
  return std::unexpected(
      fmt::format("the peer port would listen on the loopback address {}, but node {} at {} is on "
                  "another machine. Other machines cannot connect to a loopback address. {}",
                  describe(config.peer_host, bound.peer, config.peer_port), remote->id,
                  remote->peer_host, loopback_bind_advice(config.peer_host)));
}

void log_bind_hosts(const Config& config, const BindHosts& bound, size_t members) {
  LOG_IF(INFO, !config.redis.only_standalone)
      << "node " << config.node_id << " of " << members << " serves clients on "
      << describe(config.listen_host, bound.client, config.listen_port) << " and peers on "
      << describe(config.peer_host, bound.peer, config.peer_port);
  if (!bound.standalone.empty()) {
    LOG(INFO) << "the standalone port is listening on "
              << describe(config.standalone_host, bound.standalone, config.standalone_port);
  }
  if (!bound.sentinel.empty()) {
    LOG(INFO) << "the Sentinel port for master " << config.sentinel.name << " is listening on "
              << describe(config.sentinel_host, bound.sentinel, config.sentinel_port);
  }
  if (!config.unix_socket.empty()) {
    LOG(INFO) << "listening on Unix socket " << config.unix_socket;
  }
  const std::map<std::string, std::string> by_name = {{config.listen_host, bound.client},
                                                      {config.standalone_host, bound.standalone},
                                                      {config.sentinel_host, bound.sentinel},
                                                      {config.peer_host, bound.peer}};
  for (const auto& [name, address] : by_name) {
    if (is_loopback_name(name) || !is_loopback_name(address)) continue;
    LOG(WARNING) << name << " resolves to the loopback address " << address
                 << " on this machine. Other machines cannot connect to a loopback address. "
                 << loopback_bind_advice(name);
  }
}

}  // namespace raftkv::server
