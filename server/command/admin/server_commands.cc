// Commands about the node as a server: its state, settings and shutdown.

#include <fmt/format.h>

#include <algorithm>

#include "server/command/args/arg_reader.h"
#include "server/command/cluster/cluster_view.h"
#include "server/command/config/config_command.h"
#include "server/command/config/one_node.h"
#include "server/command/core/doc_args.h"
#include "server/command/core/host.h"
#include "server/command/core/local_text.h"
#include "server/command/info/info.h"
#include "server/command/inspection/introspection_command.h"
#include "server/command/inspection/monitors.h"

namespace raftkv::server {
namespace {

void time(LocalContext& context) {
  const uint64_t now_us = context.host.node.wall_us();
  context.reply.array(2);
  context.reply.bulk_integer(static_cast<int64_t>(now_us / 1'000'000));
  context.reply.bulk_integer(static_cast<int64_t>(now_us % 1'000'000));
}

void role_of_leader(const ClusterView& view, resp::ReplyWriter& reply) {
  std::vector<const ClusterViewNode*> replicas;
  for (const ClusterViewNode& node : view.nodes) {
    if (!node.self && node.is_reachable()) replicas.push_back(&node);
  }
  reply.array(3);
  reply.bulk("master");
  reply.integer(static_cast<int64_t>(view.commit));
  reply.array(replicas.size());
  for (const ClusterViewNode* node : replicas) {
    reply.array(3);
    reply.bulk(node->host);
    reply.bulk_integer(node->port);
    reply.bulk_integer(static_cast<int64_t>(node->offset));
  }
}

void role(LocalContext& context) {
  resp::ReplyWriter& reply = context.reply;
  const std::optional<Address> master = shown_master(context.host, context.client);
  if (!master) return role_of_leader(view_cluster(context.host, context.client), reply);
  reply.array(5);
  reply.bulk("slave");
  reply.bulk(master->host);
  reply.integer(master->port);
  reply.bulk(master->host.empty() ? "connect" : "connected");
  reply.integer(static_cast<int64_t>(context.host.dataset.applied_index()));
}

void replicaof(LocalContext& context) {
  context.reply.error(context.client.standalone
                          ? "ERR REPLICAOF not allowed. The leader is elected automatically."
                          : "ERR REPLICAOF not allowed in cluster mode. "
                            "The leader is elected automatically.");
}

void shutdown(LocalContext& context) {
  bool save = false;
  bool nosave = false;
  bool abort = false;
  bool force = false;
  ArgReader in(context.args, 1);
  while (in.flag("SAVE", save) || in.flag("NOSAVE", nosave) || in.flag("ABORT", abort) ||
         in.option("NOW") || in.flag("FORCE", force)) {
  }
  if (in.more() || (save && nosave) || (abort && context.args.size() > 2)) in.fail(kSyntaxError);
  if (abort) in.fail("ERR No shutdown in progress.");
  if (in.failed()) return context.reply.error(in.error());
  if (refuse_at_standalone_port(context, "SHUTDOWN")) return;
  using enum ShutdownRequest::Save;
  ShutdownRequest request{.force = force || nosave, .client = context.client.id};
  if (save || nosave) request.save = save ? kAlways : kNever;
  context.host.node.request_shutdown(request);
}

constexpr ArgDoc kInfoArguments[] = {arg::string("section").optional().multiple()};
constexpr ArgDoc kSaveChoice[] = {arg::token("nosave", "NOSAVE"), arg::token("save", "SAVE")};
constexpr ArgDoc kShutdownArguments[] = {
    arg::one_of("nosave_save", kSaveChoice).optional(), arg::token("now", "NOW").optional(),
    arg::token("force", "FORCE").optional(), arg::token("abort", "ABORT").optional()};
constexpr ArgDoc kMasterAddress[] = {arg::string("host"), arg::integer("port")};
constexpr ArgDoc kNoOne[] = {arg::token("no", "NO"), arg::token("one", "ONE")};
constexpr ArgDoc kReplicaofForms[] = {arg::block("host-port", kMasterAddress),
                                      arg::block("no-one", kNoOne)};
constexpr ArgDoc kReplicaofArguments[] = {arg::one_of("args", kReplicaofForms)};

}  // namespace

std::span<const CommandSpec> server_commands() {
  static const CommandSpec kCommands[] = {
      {.name = "info",
       .arity = -1,
       .flags = kLoading | kStale | kDangerousCategory,
       .keys = {},
       .local = info,
       .group = "server",
       .summary = "Returns this node's status and statistics, grouped into sections.",
       .since = "1.0.0",
       .complexity = "O(N), where N is the number of clients plus the number of members",
       .arguments = kInfoArguments,
       .remark = "Includes an additional `Raft` section. "
                 "RDB fields describe snapshots, and AOF fields describe the Raft log.",
       .tips = "nondeterministic_output request_policy:all_shards response_policy:special"},
      {.name = "time",
       .arity = 1,
       .flags = kLoading | kStale | kFast | kReturnsTime,
       .keys = {},
       .local = time,
       .group = "server",
       .summary = "Returns the current time according to this node's clock.",
       .since = "2.6.0",
       .complexity = "O(1)",
       .tips = "nondeterministic_output"},
      {.name = "role",
       .arity = 1,
       .flags = kNoScript | kLoading | kStale | kFast | kAdminCategory | kDangerousCategory,
       .keys = {},
       .local = role,
       .group = "server",
       .summary = "Returns this node's role, along with its followers or its leader.",
       .since = "2.8.12",
       .complexity = "O(N), where N is the number of members",
       .remark = "The leader is reported as `master`. Offsets are log indexes."},
      {.name = "replicaof",
       .arity = 3,
       .flags = kAdmin | kNoScript | kNoAsyncLoading | kStale,
       .keys = {},
       .local = replicaof,
       .group = "server",
       .summary = "Not supported. In Redis, makes the server a replica of another server.",
       .since = "5.0.0",
       .complexity = "O(1)",
       .arguments = kReplicaofArguments,
       .remark = "Always returns an error, because the leader is elected automatically."},
      {.name = "slaveof",
       .arity = 3,
       .flags = kAdmin | kNoScript | kNoAsyncLoading | kStale,
       .keys = {},
       .local = replicaof,
       .group = "server",
       .summary = "Not supported. In Redis, makes the server a replica of another server.",
       .since = "1.0.0",
       .complexity = "O(1)",
       .arguments = kReplicaofArguments,
       .remark = "Always returns an error, because the leader is elected automatically.",
       .deprecated_since = "5.0.0",
       .replaced_by = "`REPLICAOF`"},
      {.name = "shutdown",
       .arity = -1,
       .flags = kAdmin | kNoScript | kLoading | kStale | kNoMulti | kAllowBusy | kShutsDown,
       .keys = {},
       .local = shutdown,
       .group = "server",
       .summary = "Shuts down this node.",
       .since = "1.0.0",
       .complexity = "O(1)",
       .arguments = kShutdownArguments,
       .remark = "Acknowledged writes are already on disk. A snapshot is taken only "
                 "if it would speed up the next startup, and never with `NOSAVE`. "
                 "The connection closes when the process exits. Without `NOSAVE` or `FORCE`, "
                 "fails if a node that has replaced Redis cannot write Redis's files. "
                 "Not allowed on the standalone port of a cluster with several nodes, "
                 "because clients of that port cannot choose which node they reach.",
       .audited = true},
      {.name = "monitor",
       .arity = 1,
       .flags = kAdmin | kNoScript | kLoading | kStale,
       .keys = {},
       .local = monitor,
       .group = "server",
       .summary = "Streams the commands that clients send to this node, in real time.",
       .since = "1.0.0",
       .complexity = "O(N) per command, where N is the number of monitoring clients",
       .remark = "Each command is shown only on the node that executes it. "
                 "This is the leader, except for follower reads.",
       .audited = true},
      {.name = "config",
       .arity = -2,
       .flags = 0,
       .keys = {},
       .group = "server",
       .summary = "Reads and changes settings.",
       .since = "2.0.0",
       .complexity = "Depends on the subcommand.",
       .subcommands = config_subcommands()},
      {.name = "latency",
       .arity = -2,
       .flags = 0,
       .keys = {},
       .group = "server",
       .summary = "Reports latency spikes and distributions.",
       .since = "2.8.13",
       .complexity = "Depends on the subcommand.",
       .subcommands = latency_subcommands()},
      {.name = "slowlog",
       .arity = -2,
       .flags = 0,
       .keys = {},
       .group = "server",
       .summary = "Manages the slow log.",
       .since = "2.2.12",
       .complexity = "Depends on the subcommand.",
       .subcommands = slowlog_subcommands()},
      {.name = "module",
       .arity = -2,
       .flags = 0,
       .keys = {},
       .group = "server",
       .summary = "Manages modules.",
       .since = "4.0.0",
       .complexity = "Depends on the subcommand.",
       .subcommands = module_subcommands()},
      {.name = "memory",
       .arity = -2,
       .flags = 0,
       .keys = {},
       .group = "server",
       .summary = "Reports how memory is used.",
       .since = "4.0.0",
       .complexity = "Depends on the subcommand.",
       .subcommands = memory_subcommands()},
      {.name = "acl",
       .arity = -2,
       .flags = 0,
       .keys = {},
       .group = "server",
       .summary = "Manages users and permissions.",
       .since = "6.0.0",
       .complexity = "Depends on the subcommand.",
       .subcommands = acl_subcommands()},
  };
  return kCommands;
}

}  // namespace raftkv::server
