#include "client/cli/flags/local_node.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdlib>
#include <filesystem>
#include <sstream>
#include <vector>

#include "base/shard/topology.h"
#include "base/text/settings_text.h"
#include "client/address.h"

namespace raftkv::client {
namespace {

constexpr char kPackagedSettings[] = "/etc/raftkv/raftkv.conf";
constexpr char kPackagedData[] = "/var/lib/raftkv";  // made when raftkv.service first starts

using SettingLines = std::vector<settings_text::Line>;

std::string setting_in(const SettingLines& lines, std::string_view name,
                       const std::string& fallback = "") {
  const auto found = std::ranges::find(lines, name, &settings_text::Line::name);
  return found == lines.end() || found->value.empty() ? fallback : found->value;
}

// Returns the path in the setting `name`, or "" if this user can't read that file. That is no error
// here, so that commands which ask no node still work.
std::string readable_file_in(const SettingLines& lines, std::string_view name) {
  const std::string path = setting_in(lines, name);
  return access(path.c_str(), R_OK) == 0 ? path : "";
}

// Turns a listen address, which may be a wildcard, into one to connect to.
std::string connect_address(const std::string& listen, const std::string& announce) {
  auto address = parse_address(listen);
  if (!address) return listen;
  if (announce.starts_with('[')) return fmt::format("{}:{}", announce, address->port);
  if (!announce.empty()) address->host = announce;
  if (address->host == "0.0.0.0" || address->host == "*") address->host = "127.0.0.1";
  if (address->host == "::") address->host = "::1";
  return address->to_string();
}

// Returns the nodes' client addresses, this node's first. The settings `cluster` and `announce` are
// preferred to `listen`, because they have the host names that are in the TLS certificates.
std::string addresses_in(const SettingLines& lines) {
  const std::string own_id = setting_in(lines, "node_id", "1");
  std::vector<std::string> addresses;
  std::istringstream members(setting_in(lines, "cluster"));
  for (std::string member; std::getline(members, member, ',');) {
    std::istringstream fields(member);  // id@client@peer
    std::string id;
    std::string client;
    std::getline(std::getline(fields, id, '@'), client, '@');
    addresses.insert(id == own_id ? addresses.begin() : addresses.end(), client);
  }
  if (!addresses.empty()) return fmt::format("{}", fmt::join(addresses, ","));
  return connect_address(setting_in(lines, "listen", "127.0.0.1:7001"),
                         setting_in(lines, "announce"));
}

LocalNode local_node_of(const SettingLines& lines) {
  LocalNode node{.nodes = addresses_in(lines),
                 .password = setting_in(lines, "requirepass"),
                 .password_file = readable_file_in(lines, "requirepass_file"),
                 // With `allow`, other nodes may not have TLS yet.
                 .tls = setting_in(lines, "tls") == "require"};
  if (!node.tls) return node;
  node.cacert = readable_file_in(lines, "tls_ca_cert_file");
  if (setting_in(lines, "tls_auth_clients", "yes") == "yes") {
    node.key = readable_file_in(lines, "tls_key_file");
    if (!node.key.empty()) node.cert = setting_in(lines, "tls_cert_file");
  }
  return node;
}

// The package always installs raftkv.conf, also on a machine that runs only raftkv@N.service.
std::string packaged_settings() {
  if (access(kPackagedData, F_OK) == 0) return kPackagedSettings;
  for (uint32_t shard = 1; shard <= kShardsMax; ++shard) {
    const std::string path = fmt::format("/etc/raftkv/shard-{}.conf", shard);
    if (access(path.c_str(), F_OK) == 0) return path;
  }
  return kPackagedSettings;
}

std::string named_settings() {
  const char* const variable = std::getenv("RAFTKV_CONFIG");
  return variable != nullptr ? variable : "";
}

Result<LocalNode> read_local_node(const std::string& path) {
  const auto text = settings_text::read(path);
  if (!text) return std::unexpected(fmt::format("{}: {}", path, text.error().text));
  const auto lines = RAFTKV_TRY(settings_text::parse(path, *text));
  LocalNode node = local_node_of(lines);
  if (const auto nodes = parse_addresses(node.nodes); !nodes) {
    return std::unexpected(fmt::format("{}: {}", path, nodes.error().text));
  }
  return node;
}

}  // namespace

Result<std::optional<LocalNode>> find_local_node() {
  const std::string named = named_settings();
  const std::string path = named.empty() ? packaged_settings() : named;
  if (named.empty() && access(path.c_str(), F_OK) != 0 && errno == ENOENT) return std::nullopt;
  return RAFTKV_TRY(read_local_node(path));
}

LocalNode with_local_tls(const std::string& nodes) {
  const auto given = parse_addresses(nodes);
  std::filesystem::path path = named_settings().empty() ? kPackagedSettings : named_settings();
  for (uint32_t shard = 0; given && shard <= kShardsMax; ++shard) {
    if (shard != 0) path.replace_filename(fmt::format("shard-{}.conf", shard));
    const auto local = read_local_node(path);
    if (!local ||
        std::ranges::find_first_of(*given, *parse_addresses(local->nodes)) == given->end())
      continue;
    return {.nodes = nodes,
            .tls = local->tls,
            .cacert = local->cacert,
            .cert = local->cert,
            .key = local->key};
  }
  return {.nodes = nodes};
}

}  // namespace raftkv::client
