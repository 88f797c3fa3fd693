#include "server/command/config/config_command.h"

#include <fmt/format.h>

#include <algorithm>
#include <ranges>
#include <set>

#include "base/pattern/glob.h"
#include "server/command/config/one_node.h"
#include "server/command/config/save_points.h"
#include "server/command/config/shared_setting.h"
#include "server/command/core/doc_args.h"
#include "server/command/core/local_text.h"
#include "server/command/core/secrets.h"

namespace raftkv::server {
namespace {

// Settings of Redis that have the same, fixed value on every node.
struct FixedSetting {
  const char* name;
  const char* value;
};
constexpr FixedSetting kFixedSettings[] = {
    // A write is on the disks of a quorum before its reply: more than "always" means in Redis.
    {"appendonly", "yes"},
    {"appendfsync", "always"},
    {"save", ""},
    {"cluster-enabled", "yes"},
    {"cluster-require-full-coverage", "yes"},
    {"replica-read-only", "yes"},
    {"slave-read-only", "yes"},
    {"replicaof", ""},
    {"slaveof", ""},
    {"maxmemory", "0"},
    {"maxmemory-policy", "noeviction"},
    {"tls-port", "0"},
    {"acl-pubsub-default", "resetchannels"},
    {"daemonize", "no"},
    {"supervised", "no"},
    {"activedefrag", "yes"},
    {"timeout", "0"},
    {"maxclients", "10000"},
    {"proto-max-bulk-len", "536870912"},
    {"client-query-buffer-limit", "1073741824"},
};

// Differs between nodes on purpose. The standalone port would set it on the current leader instead
// of the node that the client means, so that port neither lists it nor sets it.
constexpr char kPerNodeSetting[] = "leader_priority";

// The `wanted` ones of the host's settings and of the fixed ones, sorted by name. If both have the
// same name, the host's value counts.
std::vector<Setting> settings_matching(const Host& host, const SettingFilter& wanted) {
  std::vector<Setting> settings = host.settings.matching(wanted);
  std::ranges::reverse(settings);  // of several with one name, the last counts
  const auto add = [&](std::string_view name, std::string value, bool writable = false) {
    settings.push_back({std::string(name), std::move(value), writable});
  };
  if (wanted(kNotifyEvents)) add(kNotifyEvents, host.dataset.notified_events().letters(), true);
  if (wanted("databases")) add("databases", std::to_string(host.dataset.database_count()));
  for (const Member& member : host.cluster.members()) {
    if (member.id != host.cluster.self_id()) continue;
    if (wanted("port")) add("port", std::to_string(member.client_port));
    if (wanted("bind")) add("bind", member.client_host);
  }
  for (const FixedSetting& fixed : kFixedSettings) {
    if (wanted(fixed.name)) add(fixed.name, fixed.value);
  }
  std::ranges::stable_sort(settings, {}, &Setting::name);
  const auto hidden = std::ranges::unique(settings, {}, &Setting::name);
  settings.erase(hidden.begin(), hidden.end());
  return settings;
}

// The value as `client` sees it, because the standalone port imitates a single Redis server.
std::string reported_value(const Host& host, const ClientState& client, const Setting& setting) {
  if (client.standalone && setting.name == "cluster-enabled") return "no";
  if (client.standalone && setting.name == "port") return reported_port(host, client);
  return setting.value;
}

// Programs turn durability or defragmentation off, to save time. That succeeds, but affects
// only Redis's files, on a node that has replaced Redis.
// Returns Redis's reason if `value` is not valid for such a setting, and nothing for any other one.
std::optional<std::string_view> check_ignored_setting(std::string_view name,
                                                      std::string_view value) {
  const auto is = [value](std::string_view word) { return same_word(value, word); };
  if (name == "appendonly" || name == "activedefrag") {
    return is("yes") || is("no") ? "" : "argument must be 'yes' or 'no'";
  }
  if (name == "appendfsync") {
    return is("everysec") || is("always") || is("no")
               ? ""
               : "argument(s) must be one of the following: everysec, always, no";
  }
  if (name != "save") return std::nullopt;
  return parse_save_points(value) ? "" : "Invalid save parameters";
}

// The changes that a CONFIG SET asks for, or the error. Nothing is changed before all is checked.
Result<std::vector<SettingChange>> plan_changes(const Host& host, const ClientState& client,
                                                Args pairs) {
  std::vector<SettingChange> changes;
  std::set<std::string> named;
  for (size_t i = 0; i + 1 < pairs.size(); i += 2) {
    const std::string name = lower_word(pairs[i]);
    const auto settings =
        settings_matching(host, [&](std::string_view each) { return each == name; });
    const auto setting = settings.begin();
    if (setting == settings.end()) {
      return std::unexpected(
          fmt::format("ERR Unknown option or number of arguments for CONFIG SET - '{}'", pairs[i]));
    }
    if (!named.insert(name).second) {
      return std::unexpected(config_set_failure(name, "duplicate parameter"));
    }
    if (const auto problem = check_ignored_setting(name, pairs[i + 1])) {
      if (!problem->empty()) return std::unexpected(config_set_failure(name, *problem));
      if (!setting->writable) continue;
    }
    // Tools set the values that they need. That succeeds if the setting has this value already.
    if (!setting->writable && !same_word(reported_value(host, client, *setting), pairs[i + 1])) {
      return std::unexpected(config_set_failure(name, "can't set immutable config"));
    }
    if (setting->writable) changes.push_back({name, pairs[i + 1]});
  }
  return changes;
}

void config_get(LocalContext& context) {
  // Bounds the time of a call, in which each pattern is matched against each setting.
  constexpr size_t kPatternsMax = 10'000;
  const Args patterns = context.args.subspan(2);
  if (patterns.size() > kPatternsMax) {
    return context.reply.error(
        fmt::format("ERR too many patterns; CONFIG GET accepts at most {} per call", kPatternsMax));
  }
  const auto globs = Glob::compile_all(patterns, Case::kIgnored);
  if (!globs) return context.reply.error(globs.error().text);
  // Most calls have one name, and a comparison takes a fraction of the time of a match.
  const bool is_name =
      patterns.size() == 1 && patterns[0].find_first_of("*?[\\") == std::string::npos;
  const std::string only_name = is_name ? lower_word(patterns[0]) : "";
  const bool standalone = context.client.standalone;
  auto found = settings_matching(context.host, [&](std::string_view name) {
    const auto matches = [name](const Glob& glob) { return glob.matches(name); };
    return (is_name ? name == only_name : std::ranges::any_of(*globs, matches)) &&
           !(standalone && name == kPerNodeSetting);
  });
  context.reply.map(found.size());
  for (const Setting& setting : found) {
    context.reply.bulk(setting.name);
    context.reply.bulk(reported_value(context.host, context.client, setting));
  }
}

void config_set(LocalContext& context) {
  const Args pairs = context.args.subspan(2);
  if (pairs.size() % 2 != 0) return context.reply.error(kSyntaxError);
  const auto is_per_node = [](std::string_view word) { return same_word(word, kPerNodeSetting); };
  if (std::ranges::any_of(pairs, is_per_node) &&
      refuse_at_standalone_port(context, kPerNodeSetting)) {
    return;
  }
  const std::string error = change_node_settings(context.host, context.client, pairs);
  if (!error.empty()) return context.reply.error(error);
  context.reply.ok();
}

void config_resetstat(LocalContext& context) {
  context.host.node.stats().reset();
  context.reply.ok();
}

void config_rewrite(LocalContext& context) {
  if (refuse_at_standalone_port(context, "CONFIG REWRITE")) return;
  const auto written = context.host.settings.rewrite();
  if (!written) return context.reply.error("ERR " + written.error().text);
  context.reply.ok();
}

constexpr ArgDoc kGetArguments[] = {arg::string("parameter").multiple()};
constexpr ArgDoc kSetPair[] = {arg::string("parameter"), arg::string("value")};
constexpr ArgDoc kConfigSetArguments[] = {arg::block("parameter_value", kSetPair).multiple()};

constexpr CommandFlags kConfigAdminFlags = kAdmin | kNoScript | kLoading | kStale;

}  // namespace

std::string config_set_failure(std::string_view name, std::string_view reason) {
  return fmt::format("ERR CONFIG SET failed (possibly related to argument '{}') - {}", name,
                     reason);
}

std::string change_node_settings(Host& host, const ClientState& client, Args pairs) {
  const auto changes = plan_changes(host, client, pairs);
  if (!changes) return changes.error().text;
  const auto changed = host.settings.change(*changes);
  return changed ? "" : config_set_failure(changed.error().name, changed.error().reason);
}

std::string reported_port(const Host& host, const ClientState& client) {
  const int64_t port = parse_integer(split_address(client.local_address).port).value_or(0);
  return std::to_string(client.standalone && port != 0 ? port
                                                       : host.settings.numbers().client_port);
}

std::string setting_value(const Host& host, std::string_view name) {
  const std::vector<Setting> found =
      settings_matching(host, [name](std::string_view each) { return each == name; });
  return found.empty() ? std::string() : found.front().value;
}

std::span<const CommandSpec> config_subcommands() {
  static const CommandSpec kSubcommands[] = {
      {.name = "get",
       .arity = -3,
       .flags = kConfigAdminFlags,
       .keys = {},
       .local = config_get,
       .group = "server",
       .summary = "Returns the settings whose names match any of the patterns.",
       .since = "2.0.0",
       .complexity = "O(N), where N is the number of settings",
       .arguments = kGetArguments},
      {.name = "set",
       .arity = -4,
       .flags = kConfigAdminFlags | kSetsConfig,
       .keys = {},
       .local = config_set,
       .group = "server",
       .summary = "Changes this node's settings at runtime. "
                  "Use CONFIG REWRITE to make the changes permanent.",
       .since = "2.0.0",
       .complexity = "O(N), where N is the number of settings",
       .arguments = kConfigSetArguments,
       .remark = "An immutable parameter can be set to its current value without an error. "
                 "`notify-keyspace-events`, `maxmemory-policy`, `maxmemory-evict-only`, "
                 "`maxmemory-no-evict`, `maxmemory-samples`, "
                 "`lfu-log-factor` and `lfu-decay-time` are cluster-wide and persistent. "
                 "Inside `MULTI`, they cannot be combined with other settings in one call. "
                 "`requirepass` must be set in a separate call, "
                 "which is equivalent to `ACL SETUSER default resetpass >password`.",
       .tips = "request_policy:all_nodes response_policy:all_succeeded",
       .validate = validate_shared_setting,
       .secret = is_secret_of_config_set,
       .audited = true},
      {.name = "resetstat",
       .arity = 2,
       .flags = kConfigAdminFlags,
       .keys = {},
       .local = config_resetstat,
       .group = "server",
       .summary = "Resets the counters reported by INFO.",
       .since = "2.0.0",
       .complexity = "O(1)",
       .audited = true},
      {.name = "rewrite",
       .arity = 2,
       .flags = kConfigAdminFlags,
       .keys = {},
       .local = config_rewrite,
       .group = "server",
       .summary = "Saves changes made with CONFIG SET to the configuration file.",
       .since = "2.8.0",
       .complexity = "O(1)",
       .remark =
           "The node must have been started with `--config`. "
           "Comments and the order of existing lines are preserved. Not allowed on the "
           "standalone port of a cluster with several nodes, because each node has its own file.",
       .audited = true},
      help_subcommand("server", "5.0.0"),
  };
  return kSubcommands;
}

}  // namespace raftkv::server
