#include "server/sentinel/sentinel_replies.h"

#include <fmt/format.h>

#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include "base/pattern/glob.h"
#include "server/command/core/local_text.h"
#include "server/command/core/version.h"
#include "server/command/info/info.h"

namespace raftkv::server::sentinel_replies {
namespace {

constexpr char kNoSuchMaster[] = "ERR No such master with that name";
// The reply instead of a master that is down. An error makes client libraries ask their next
// Sentinel, whereas after the flag s_down some ask this one again.
constexpr char kMasterUnknownError[] =
    "NOQUORUM this node cannot reach a leader or is shutting down; try another Sentinel";

// Sentinel sends all values as strings.
using Fields = std::vector<std::pair<std::string_view, std::string>>;

std::string decimal_text(uint64_t number) {
  return std::to_string(number);
}

void reply_fields(resp::ReplyWriter& reply, const Fields& fields) {
  reply.map(fields.size());
  for (const auto& [name, value] : fields) {
    reply.bulk(name);
    reply.bulk(value);
  }
}

SentinelView view_for_client(const Sentinel& sentinel, const LocalContext& context) {
  return sentinel.view(split_address(context.client.local_address).host);
}

// Returns the view of the master that the command names. For an unknown name, replies with an error
// and returns nullopt.
std::optional<SentinelView> view_if_master_name_matches(const Sentinel& sentinel,
                                                        LocalContext& context) {
  if (context.args[2] == sentinel.options().name) return view_for_client(sentinel, context);
  context.reply.error(kNoSuchMaster);
  return std::nullopt;
}

struct Instance {
  std::string name;
  std::string_view role;
  const Address& address;
  const std::string& run_id;
};

Fields instance_fields(const Sentinel& sentinel, const SentinelNode& node, const Instance& instance,
                       const Fields& more) {
  Fields fields = {{"name", instance.name},
                   {"ip", instance.address.host},
                   {"port", decimal_text(instance.address.port)},
                   {"runid", instance.run_id},
                   {"flags", fmt::format(fmt::runtime(node.down ? "s_down,{},disconnected" : "{}"),
                                         instance.role)},
                   {"link-pending-commands", "0"},
                   {"link-refcount", "1"},
                   {"last-ping-sent", "0"},
                   {"last-ok-ping-reply", decimal_text(node.silent_ms)},
                   {"last-ping-reply", decimal_text(node.silent_ms)},
                   {"down-after-milliseconds", decimal_text(sentinel.options().down_after_ms)}};
  fields.insert(fields.end(), more.begin(), more.end());
  return fields;
}

// The fields of SENTINEL MASTER. num-other-sentinels counts all other members, even those never
// heard from, or a client that demands a minimum number of Sentinels would not trust this one.
Fields master_fields(const Sentinel& sentinel, const SentinelView& view) {
  const SentinelNode& node = view.master;
  return instance_fields(sentinel, node,
                         {sentinel.options().name, "master", node.standalone, node.run_id},
                         {{"info-refresh", decimal_text(node.silent_ms)},
                          {"role-reported", "master"},
                          {"role-reported-time", "0"},
                          {"config-epoch", decimal_text(view.term)},
                          {"num-slaves", decimal_text(view.replicas.size())},
                          {"num-other-sentinels", decimal_text(view.members - 1)},
                          {"quorum", decimal_text(view.quorum)},
                          {"failover-timeout", decimal_text(sentinel.options().down_after_ms)},
                          {"parallel-syncs", decimal_text(view.members - 1)}});
}

void write_server(const Sentinel&, const LocalContext& context, InfoText& text) {
  const Host& host = context.host;
  const uint64_t uptime_s =
      (host.node.monotonic_us() - host.node.started_monotonic_us()) / 1'000'000;
  text.field("redis_version", kRedisVersion);
  text.field("redis_mode", kSentinelMode);
  text.field("raftkv_version", kRaftkvVersion);
  text.field("run_id", host.node.run_id());
  text.field("tcp_port", split_address(context.client.local_address).port);
  text.field("uptime_in_seconds", uptime_s);
  text.field("uptime_in_days", uptime_s / 86'400);
}

void write_clients(const Sentinel&, const LocalContext& context, InfoText& text) {
  size_t clients = 0;
  context.host.clients.for_each([&](const ClientState& client) { clients += client.sentinel; });
  text.field("connected_clients", clients);
}

void write_sentinel(const Sentinel& sentinel, const LocalContext& context, InfoText& text) {
  const SentinelView view = view_for_client(sentinel, context);
  text.field("sentinel_masters", 1);
  text.field("sentinel_tilt", 0);
  text.field("sentinel_tilt_since_seconds", -1);
  text.field("sentinel_total_tilt", 0);
  text.field("sentinel_running_scripts", 0);
  text.field("sentinel_scripts_queue_length", 0);
  text.field("sentinel_simulate_failure_flags", 0);
  text.field("master0", fmt::format("name={},status={},address={}:{},slaves={},sentinels={}",
                                    sentinel.options().name, view.master.down ? "sdown" : "ok",
                                    view.master.standalone.host, view.master.standalone.port,
                                    view.replicas.size(), view.members));
}

}  // namespace

void masters(Sentinel& sentinel, LocalContext& context) {
  context.reply.array(1);
  reply_fields(context.reply, master_fields(sentinel, view_for_client(sentinel, context)));
}

void master(Sentinel& sentinel, LocalContext& context) {
  const auto view = view_if_master_name_matches(sentinel, context);
  if (!view) return;
  if (view->master.down) return context.reply.error(kMasterUnknownError);
  reply_fields(context.reply, master_fields(sentinel, *view));
}

void master_address(Sentinel& sentinel, LocalContext& context) {
  if (context.args[2] != sentinel.options().name) return context.reply.null_array();
  const SentinelNode master = view_for_client(sentinel, context).master;
  if (master.down) return context.reply.error(kMasterUnknownError);
  context.reply.array(2);
  context.reply.bulk(master.standalone.host);
  context.reply.bulk_integer(master.standalone.port);
}

// SENTINEL REPLICAS. No replica is shown as lagging, because each proxies all commands to the
// leader.
void replicas(Sentinel& sentinel, LocalContext& context) {
  const auto view = view_if_master_name_matches(sentinel, context);
  if (!view) return;
  context.reply.array(view->replicas.size());
  for (const SentinelNode& node : view->replicas) {
    const Instance instance{node.standalone.to_string(), "slave", node.standalone, node.run_id};
    const Fields more = {{"info-refresh", decimal_text(node.silent_ms)},
                         {"role-reported", "slave"},
                         {"role-reported-time", "0"},
                         {"master-link-down-time", "0"},
                         {"master-link-status", node.down || !view->has_leader ? "err" : "ok"},
                         {"master-host", view->master.standalone.host},
                         {"master-port", decimal_text(view->master.standalone.port)},
                         {"slave-priority", "100"},
                         {"slave-repl-offset", decimal_text(context.host.dataset.applied_index())},
                         {"replica-announced", "1"}};
    reply_fields(context.reply, instance_fields(sentinel, node, instance, more));
  }
}

void sentinels(Sentinel& sentinel, LocalContext& context) {
  const auto view = view_if_master_name_matches(sentinel, context);
  if (!view) return;
  context.reply.array(view->sentinels.size());
  for (const SentinelNode& node : view->sentinels) {
    const std::string id = cluster_node_name(context.host.cluster.shard_id(), node.id);
    const Fields more = {{"last-hello-message", decimal_text(node.silent_ms)},
                         {"voted-leader", "?"},
                         {"voted-leader-epoch", "0"}};
    reply_fields(context.reply,
                 instance_fields(sentinel, node, {id, "sentinel", node.sentinel, id}, more));
  }
}

void check_quorum(Sentinel& sentinel, LocalContext& context) {
  const auto view = view_if_master_name_matches(sentinel, context);
  if (!view) return;
  const auto usable = 1 + std::ranges::count(view->sentinels, false, &SentinelNode::down);
  if (view->has_leader) {
    return context.reply.simple(fmt::format(
        "OK {} usable Sentinels. Quorum and failover authorization can be reached", usable));
  }
  context.reply.error(
      fmt::format("NOQUORUM {} usable Sentinels. This node cannot reach a leader; an election "
                  "requires a quorum of {}",
                  usable, view->quorum));
}

void failover(Sentinel& sentinel, LocalContext& context) {
  // Valkey's COORDINATED option is accepted and ignored: every failover here is lossless.
  const Args options = context.args.subspan(3);
  if (options.size() > 1 || (options.size() == 1 && !same_word(options[0], "coordinated"))) {
    return context.reply.error("ERR wrong number of arguments for 'sentinel|failover' command");
  }
  if (!view_if_master_name_matches(sentinel, context)) return;
  const std::string_view error = sentinel.fail_over();
  if (!error.empty()) return context.reply.error(error);
  context.reply.ok();
}

// SENTINEL RESET only counts the matching masters: removed members disappear by themselves.
void reset(Sentinel& sentinel, LocalContext& context) {
  const auto pattern = Glob::compile(context.args[2]);
  if (!pattern) return context.reply.error(pattern.error().text);
  context.reply.integer(pattern->matches(sentinel.options().name) ? 1 : 0);
}

void role(Sentinel& sentinel, LocalContext& context) {
  context.reply.array(2);
  context.reply.bulk(kSentinelMode);
  context.reply.array(1);
  context.reply.bulk(sentinel.options().name);
}

// Less than INFO at the other ports, because the client may have no password.
void info(Sentinel& sentinel, LocalContext& context) {
  InfoText text;
  for (const auto& [title, write] :
       {std::pair{"Server", &write_server}, std::pair{"Clients", &write_clients},
        std::pair{"Sentinel", &write_sentinel}}) {
    if (!asks_for_section(context.args.subspan(1), {title, true, nullptr})) continue;
    text.title(title);
    write(sentinel, context, text);
  }
  context.reply.verbatim("txt", text.text());
}

}  // namespace raftkv::server::sentinel_replies
