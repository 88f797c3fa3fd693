#include "server/settings/config.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdlib>
#include <optional>
#include <random>
#include <set>

#include "base/parse_number.h"
#include "base/shard/topology.h"
#include "base/text/split.h"
#include "raft/membership.h"
#include "server/command/cluster/member_context.h"
#include "server/lua/interpreter.h"
#include "server/net/loopback_name.h"
#include "server/replica/memory/memory_plan.h"
#include "server/settings/machine_memory.h"
#include "server/settings/name_settings.h"
#include "server/settings/setting_table.h"
#include "server/settings/stagger.h"

namespace raftkv::server {

namespace {

// Leaves room for the "/N" that PeerNetwork appends for shard N.
constexpr size_t kGivenClusterNameBytesMax = kClusterNameBytesMax - 3;
static_assert(kShardsMax < 100);

bool is_plain_character(char c) {
  return c > ' ' && c <= '~' && c != ',';
}

// The addresses of a node without --cluster, from --listen and --peer_listen.
ConfigResult<Member> addresses_from_listen(const Config& config) {
  const auto own =
      parse_address(config.unparsed.listen.empty() ? "127.0.0.1:7001" : config.unparsed.listen);
  if (!own) return bad_setting("listen", "--listen: " + own.error().text);
  if (config.unparsed.peer_listen.empty() && own->port > UINT16_MAX - kPeerPortOffset) {
    return bad_setting(
        "listen",
        fmt::format(
            "--listen={}: the default peer port (port + {}) exceeds 65535; specify --peer_listen",
            config.unparsed.listen, kPeerPortOffset));
  }
  Address peer{own->host, static_cast<uint16_t>(own->port + kPeerPortOffset)};
  if (!config.unparsed.peer_listen.empty()) {
    const auto given = parse_address(config.unparsed.peer_listen);
    if (!given) return bad_setting("peer_listen", "--peer_listen: " + given.error().text);
    peer = *given;
  }
  return Member{config.node_id, own->host, own->port, peer.host, peer.port};
}

ConfigResult<Member> addresses_from_cluster(Config& config) {
  auto members = parse_cluster(config.unparsed.cluster);
  if (!members) return bad_setting("cluster", "--cluster: " + members.error().text);
  config.members = std::move(*members);
  const auto self = std::ranges::find(config.members, config.node_id, &Member::id);
  if (self == config.members.end()) {
    return bad_setting(
        "node_id",
        fmt::format("--node_id={} is not listed in --cluster; specify the ID of a listed member, "
                    "or use --join instead of --cluster to add this node to a running cluster",
                    config.node_id));
  }
  Member own = *self;
  if (!config.unparsed.listen.empty()) {
    const auto listen = parse_address(config.unparsed.listen);
    if (!listen) return bad_setting("listen", "--listen: " + listen.error().text);
    own.client_host = listen->host;
    own.client_port = listen->port;
  }
  if (!config.unparsed.peer_listen.empty()) {
    const auto listen = parse_address(config.unparsed.peer_listen);
    if (!listen) return bad_setting("peer_listen", "--peer_listen: " + listen.error().text);
    own.peer_host = listen->host;
    own.peer_port = listen->port;
  }
  return own;
}

std::optional<std::string> join_error(const Config& config) {
  if (!config.join || config.named()) return std::nullopt;
  if (!config.unparsed.cluster.empty()) {
    return "--join and --cluster are mutually exclusive: a joining node learns the members from "
           "the leader";
  }
  if (config.unparsed.listen.empty()) {
    return "--join requires --listen, the address at which clients will reach this node";
  }
  if (config.shard_id.empty()) {
    return "--join requires --shard_id; to find the shard ID of a running cluster, run 'raftkv-cli "
           "members list'";
  }
  return std::nullopt;
}

ConfigResult<std::vector<CommandPosition>> parse_skip_command(std::string_view text) {
  std::vector<CommandPosition> commands;
  if (text.empty()) return commands;
  for (const std::string_view one : split_fields(text, ",")) {
    const std::vector<std::string_view> parts = split_fields(one, ":");
    CommandPosition& command = commands.emplace_back();
    if (parts.size() != 2 || !parse_number(parts[0], command.index) ||
        !parse_number(parts[1], command.ordinal) || command.index == 0 || command.ordinal == 0) {
      return bad_setting(
          "skip_command",
          fmt::format("--skip_command={} is invalid; expected INDEX:POSITION, two positive "
                      "integers as shown in the node's log",
                      one));
    }
  }
  if (commands.size() <= kSkippedCommandsMax) return commands;
  return bad_setting("skip_command",
                     fmt::format("--skip_command lists {} commands; the maximum is {}",
                                 commands.size(), kSkippedCommandsMax));
}

ConfigResult<> set_http(Config& config) {
  if (config.unparsed.http_listen == "off") return {};
  if (!config.unparsed.http_listen.empty()) {
    const auto given = parse_address(config.unparsed.http_listen);
    if (!given)
      return bad_setting("http_listen", "--http_listen: " + given.error().text +
                                            "; to disable HTTP, use --http_listen=off");
    config.http_host = given->host;
    config.http_port = given->port;
    config.http_required = true;
  } else if (config.listen_port <= UINT16_MAX - kHttpPortOffset) {
    config.http_host = "127.0.0.1";
    config.http_port = config.listen_port + kHttpPortOffset;
  }
  return {};
}

// Parses `text`, the value of `setting`; returns `default_value` if it is empty.
ConfigResult<Address> parse_endpoint_or_default(std::string_view setting, const std::string& text,
                                                const Address& default_value) {
  const auto given = text.empty() ? default_value : parse_address(text);
  if (!given) return bad_setting(setting, fmt::format("--{}: {}", setting, given.error().text));
  return *given;
}

ConfigResult<> set_sentinel(Config& config) {
  const UnparsedSettings& texts = config.unparsed;
  SentinelOptions& options = config.sentinel;
  if (texts.sentinel_listen.empty()) return {};
  if (config.standalone_host.empty()) {
    return bad_setting(
        "sentinel_listen",
        "--sentinel_listen requires --standalone_listen, the address to which Sentinel clients are "
        "directed");
  }
  if (options.name.empty() || !std::ranges::all_of(options.name, is_plain_character)) {
    return bad_setting("sentinel_name",
                       "--sentinel_name must be a single word without commas, such as mymaster");
  }
  const auto listen = parse_endpoint_or_default("sentinel_listen", texts.sentinel_listen, {});
  if (!listen) return std::unexpected(listen.error());
  const auto sentinel =
      parse_endpoint_or_default("sentinel_announce", texts.sentinel_announce, *listen);
  if (!sentinel) return std::unexpected(sentinel.error());
  const auto standalone =
      parse_endpoint_or_default("standalone_announce", texts.standalone_announce,
                                {config.standalone_host, config.standalone_port});
  if (!standalone) return std::unexpected(standalone.error());
  config.sentinel_host = listen->host;
  config.sentinel_port = listen->port;
  options.sentinel = *sentinel;
  options.standalone = *standalone;
  options.on_loopback = texts.standalone_announce.empty() && is_loopback_name(standalone->host);
  // Must be longer than an election takes. Connections to the standalone port wait for a leader for
  // the same time.
  options.down_after_ms =
      std::max<uint64_t>(2000, 5 * config.replica.raft.election_timeout_us / 1000);
  return {};
}

ConfigResult<> set_addresses(Config& config) {
  if (auto error = join_error(config)) return bad_setting("join", *error);
  const auto own = config.unparsed.cluster.empty() ? addresses_from_listen(config)
                                                   : addresses_from_cluster(config);
  if (!own) return std::unexpected(own.error());
  if (config.unparsed.cluster.empty() && !config.may_join()) config.members = {*own};
  config.listen_host = own->client_host;
  config.listen_port = own->client_port;
  config.peer_host = own->peer_host;
  config.peer_port = own->peer_port;
  if (config.unparsed.standalone_listen.empty()) return {};
  const auto standalone = parse_address(config.unparsed.standalone_listen);
  if (!standalone)
    return bad_setting("standalone_listen", "--standalone_listen: " + standalone.error().text);
  config.standalone_host = standalone->host;
  config.standalone_port = standalone->port;
  return {};
}

// Parses the settings one by one, and sets the fields that depend on one setting only.
ConfigResult<> parse_independent_settings(Config& config) {
  for (const SettingSpec& spec : setting_table()) {
    const std::string text = config.given.text(spec);
    const auto value = parse_setting(spec, text);
    if (!value)
      return bad_setting(spec.name,
                         fmt::format("--{}={}: {}", spec.name, text, value.error().text));
    if (!within_limits(spec, *value)) {
      return bad_setting(spec.name, fmt::format("--{}={} is out of range; specify a value {}",
                                                spec.name, text, limits_text(spec)));
    }
    set_setting(spec, *value, config);
  }
  return {};
}

std::optional<std::string> shard_id_error(const std::string& id) {
  if (id.empty()) return std::nullopt;
  if (id.size() == 40 && id.find_first_not_of("0123456789abcdef") == std::string::npos) {
    return std::nullopt;
  }
  if (id.size() <= 2 && id.find_first_not_of("0123456789") == std::string::npos) {
    return fmt::format(
        "--shard_id must be 40 hexadecimal digits; to set the shard number, use --shard={}", id);
  }
  return "--shard_id must be 40 hexadecimal digits (0-9, a-f), as shown by 'raftkv-cli members "
         "list'; it is required only with --join";
}

void fit_to_memory(Config& config) {
  ReplicaOptions& replica = config.replica;
  replica.usable_memory = usable_memory();
  const MemoryPlan plan = plan_memory(replica.usable_memory);
  if (replica.script_memory_bytes == 0) replica.script_memory_bytes = plan.script_bytes;
  replica.snapshots.job.backlog_bytes_max /= plan.buffer_divisor;
  replica.raft.uncommitted_bytes_max /= plan.buffer_divisor;
  replica.raft.inflight_bytes_max /= plan.buffer_divisor;
  config.peer_queue_bytes_max /= plan.buffer_divisor;
  replica.derives_entry_limit = !config.given.has("max_entry_bytes");
  const size_t entry_bytes =
      replica.derives_entry_limit ? plan.entry_bytes : replica.command_bytes_max;
  config.clients.request_bytes_min = entry_bytes + entry_bytes / 2;
}

// The default of io_threads leaves half of the cores to the log, snapshots and the kernel. For
// tests, the variable turns the threads on whatever the cores are, and moves even a lone client.
void choose_io_threads(ClientOptions& clients) {
  const bool always = std::getenv("RAFTKV_TEST_ALWAYS_IO_THREADS") != nullptr;
  if (always) clients.io_threads_clients_min = 1;
  if (clients.io_threads != 0) return;
  clients.io_threads = std::clamp<uint64_t>(usable_cores() / 2, always ? 3 : 1, 8);
}

// Sets the options that follow from several settings, and the random seeds.
void derive_options(Config& config) {
  std::random_device random;
  const auto draw = [&random] { return (uint64_t{random()} << 32) | random(); };
  ReplicaOptions& replica = config.replica;
  replica.raft.id = config.node_id;
  replica.raft.aborts_if_rolled_back = false;  // see Enrollment::leave_if_rolled_back()
  replica.raft.random_seed = draw();
  replica.hash_seed = draw();
  // An entry may have to wait for a follower's current sync before its own begins.
  replica.commit_stall_us = replica.raft.timeout_with_syncs_us(2);
  if (replica.cluster_version_max == 0 ||
      replica.cluster_version_max > data::newest_cluster_version()) {
    replica.cluster_version_max = data::newest_cluster_version();
  }
  fit_to_memory(config);
  SnapshotLimits& snapshots = replica.snapshots.limits;
  snapshots.first_log_bytes = per_node_offset(config.node_id, snapshots.log_bytes);
  replica.unread_push_bytes_max = config.clients.output_limits.pubsub->hard_bytes;
  replica.backlog_bytes_max = config.clients.output_limits.replica->hard_bytes;
  choose_io_threads(config.clients);
  config.clients.listens = !config.redis.only_standalone;
  config.clients.listen_host = config.listen_host;
  config.clients.listen_port = config.listen_port;
}

}  // namespace

std::optional<ConfigError> find_conflict(const Config& config) {
  const raft::Options& raft = config.replica.raft;
  if (raft.election_timeout_us < 3 * raft.heartbeat_us) {
    return ConfigError{
        "heartbeat_ms",
        fmt::format("--heartbeat_ms={} is too high for --election_timeout_ms={}: the timeout must "
                    "be at least "
                    "3 times the heartbeat interval; decrease --heartbeat_ms, or increase "
                    "--election_timeout_ms to at least {}",
                    raft.heartbeat_us / 1000, raft.election_timeout_us / 1000,
                    3 * raft.heartbeat_us / 1000)};
  }
  if (config.replica.read_mode == ReadMode::kLease &&
      config.replica.lease_us > raft.election_timeout_us) {
    return ConfigError{
        "lease_ms",
        fmt::format(
            "--lease_ms={} exceeds --election_timeout_ms={}; decrease --lease_ms or increase "
            "--election_timeout_ms",
            config.replica.lease_us / 1000, raft.election_timeout_us / 1000)};
  }
  if (config.tls.mode == TlsMode::kOff) return std::nullopt;
  if (config.tls.cert_file.empty() || config.tls.key_file.empty()) {
    return ConfigError{"tls", "--tls requires --tls_cert_file and --tls_key_file"};
  }
  if (config.tls.auth_clients != tls::Verify::kNo && config.tls.ca_cert_file.empty()) {
    return ConfigError{"tls_auth_clients",
                       "--tls_auth_clients requires a CA to verify client certificates; specify "
                       "--tls_ca_cert_file, or use --tls_auth_clients=no"};
  }
  return std::nullopt;
}

Result<std::vector<Member>> parse_cluster(std::string_view text) {
  std::vector<Member> members;
  std::set<uint64_t> ids;
  std::set<std::string> addresses;
  for (std::string_view part : split_fields(text, ",")) {
    const std::vector<std::string_view> fields = split_fields(part, "@");
    uint64_t id = 0;
    if (fields.size() != 3 || !parse_number(fields[0], id) || id == 0) {
      return wrong(
          fmt::format("invalid member '{}'; expected id@client_host:port@peer_host:port", part));
    }
    const auto client = parse_address(fields[1]);
    if (!client) return wrong(fmt::format("member {}: {}", id, client.error().text));
    const auto peer = parse_address(fields[2]);
    if (!peer) return wrong(fmt::format("member {}: {}", id, peer.error().text));
    if (!ids.insert(id).second) return wrong(fmt::format("member {} is listed twice", id));
    for (const auto& address : {*client, *peer}) {
      if (!addresses.insert(fmt::format("{}:{}", address.host, address.port)).second) {
        return wrong(
            fmt::format("{}:{} is listed twice; every client and peer address must be unique",
                        address.host, address.port));
      }
    }
    members.push_back({id, client->host, client->port, peer->host, peer->port});
  }
  if (members.size() > raft::Configuration::kVotersMax) {
    return wrong(fmt::format("{} members are listed; the maximum is {}", members.size(),
                             raft::Configuration::kVotersMax));
  }
  std::sort(members.begin(), members.end(),
            [](const Member& a, const Member& b) { return a.id < b.id; });
  return members;
}

ConfigResult<Config> make_config(GivenSettings given, const RedisSurroundings* surroundings) {
  Config config;
  config.given = std::move(given);
  RAFTKV_TRY(parse_independent_settings(config));
  RAFTKV_TRY(plan_redis_start(
      config, surroundings != nullptr ? *surroundings : survey_redis_surroundings(config)));
  if (auto conflict = find_conflict(config)) return std::unexpected(*conflict);
  if (config.data_dir.empty())
    return bad_setting("data_dir", "--data_dir is empty; specify a directory");
  RAFTKV_TRY(set_addresses(config));
  RAFTKV_TRY(set_name(config));
  RAFTKV_TRY(set_sentinel(config));
  RAFTKV_TRY(set_http(config));
  if (auto error = shard_id_error(config.shard_id)) return bad_setting("shard_id", *error);
  if (config.cluster_name.size() > kGivenClusterNameBytesMax ||
      !std::ranges::all_of(config.cluster_name, is_plain_character)) {
    return bad_setting(
        "cluster_name",
        fmt::format("--cluster_name must be a single word of at most {} characters, without commas",
                    kGivenClusterNameBytesMax));
  }
  const auto skip_command = parse_skip_command(config.unparsed.skip_command);
  if (!skip_command) return std::unexpected(skip_command.error());
  config.replica.skip_commands = *skip_command;
  derive_options(config);
  return config;
}

}  // namespace raftkv::server
