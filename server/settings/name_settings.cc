#include "server/settings/name_settings.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <sstream>

#include "base/parse_number.h"
#include "server/cluster/join_request.h"
#include "server/settings/setting_table.h"
#include "storage/log/identity.h"

namespace raftkv::server {
namespace {

ConfigResult<> set_peers(Config& config) {
  std::istringstream list(config.unparsed.peers);
  for (std::string text; std::getline(list, text, ',');) {
    const auto peer = parse_address(text);
    if (!peer) return bad_setting("peers", "--peers: " + peer.error().text);
    if (std::ranges::count(config.peers, *peer) != 0) {
      return bad_setting("peers", fmt::format("--peers lists {} twice", text));
    }
    config.peers.push_back(*peer);
  }
  if (!config.peers.empty() && config.peers.size() <= kPeersMax) return {};
  return bad_setting(
      "node_name",
      fmt::format(
          "--node_name requires --peers, which must list the peer addresses of 1 to {} nodes",
          kPeersMax));
}

ConfigResult<> set_announced(Config& config) {
  if (config.unparsed.listen.empty())
    return bad_setting("node_name", "--node_name requires --listen");
  if (const std::string& host = config.unparsed.announce; !host.empty()) {
    // Only an IPv6 address has colons, and it has two at least.
    const auto parsed = parse_address(host + ":1");
    if (!parsed || std::ranges::count(host, ':') == 1) {
      return bad_setting(
          "announce",
          fmt::format("--announce={} is invalid; expected a host name or IP address without a port",
                      host));
    }
    config.announced.client_host = config.announced.peer_host = parsed->host;
  }
  const std::string conflict = address_conflict({}, config.announced);
  if (conflict.empty()) return {};
  return bad_setting("listen", fmt::format("--listen: {}; use --announce to specify the host that "
                                           "clients and other nodes connect to",
                                           conflict));
}

}  // namespace

ConfigResult<> set_name(Config& config) {
  const UnparsedSettings& texts = config.unparsed;
  config.announced = {config.node_id, config.listen_host, config.listen_port, config.peer_host,
                      config.peer_port};
  if (!config.named()) {
    if (config.no_promote) {
      return bad_setting(
          "no_promote",
          "--no_promote requires --node_name; if you are using --join, run 'raftkv-cli members add "
          "--no_promote' instead");
    }
    if (texts.peers.empty() && texts.announce.empty() && config.bootstrap.empty()) return {};
    return bad_setting("", "--peers, --announce and --bootstrap require --node_name");
  }
  if (!is_node_name(config.node_name)) {
    return bad_setting(
        "node_name",
        fmt::format("--node_name must consist of 1 to {} letters, digits, '.', '-' or '_'",
                    kNodeNameBytesMax));
  }
  if (config.join || config.node_id != 1 || !texts.cluster.empty() || !config.shard_id.empty()) {
    return bad_setting(
        "node_name",
        "--node_name cannot be combined with --node_id, --cluster, --join or --shard_id: the node "
        "gets these values from its peers");
  }
  uint64_t deadline_s = 0;
  if (!config.bootstrap.empty() && !config.bootstrap.starts_with('/') &&
      !parse_number(config.bootstrap, deadline_s)) {
    return bad_setting(
        "bootstrap",
        fmt::format("--bootstrap={} is neither a Unix time in seconds nor an absolute path",
                    config.bootstrap));
  }
  RAFTKV_TRY(set_peers(config));
  RAFTKV_TRY(set_announced(config));
  // An unreadable identity file is ignored here: opening the data directory reports it later.
  const auto identity = storage::peek_identity(config.data_dir);
  config.announced.id = config.node_id =
      identity && *identity ? (*identity)->node_id : kProvisionalId;
  return {};
}

std::string why_bootstrap_is_denied(const std::string& bootstrap, uint64_t now_s) {
  if (bootstrap.empty()) return "--bootstrap is not set";
  if (uint64_t deadline_s = 0; parse_number(bootstrap, deadline_s)) {
    return now_s < deadline_s ? "" : "the --bootstrap deadline has passed";
  }
  return ::access(bootstrap.c_str(), F_OK) == 0 ? "" : "the --bootstrap file does not exist";
}

void delete_bootstrap_file(const std::string& bootstrap) {
  if (bootstrap.starts_with('/')) ::unlink(bootstrap.c_str());
}

}  // namespace raftkv::server
