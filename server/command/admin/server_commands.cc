// Commands about the node as a server: its state, settings and shutdown.

#include <fmt/format.h>

#include <algorithm>

#include "server/command/args/arg_reader.h"
#include "server/command/cluster/cluster_view.h"
#include "server/command/config/config_command.h"
#include "server/command/config/one_node.h"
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
                          ? "ERR REPLICAOF not allowed. The members elect their leader themselves."
                          : "ERR REPLICAOF not allowed in cluster mode. The members elect their "
                            "leader themselves.");
}

// SHUTDOWN. On success there is no reply: the connection closes. Acknowledged writes are on disk
// already, so SAVE, NOW and FORCE make no difference.
void shutdown(LocalContext& context) {
  bool save = false;
  bool nosave = false;
  bool abort = false;
  ArgReader in(context.args, 1);
  while (in.flag("SAVE", save) || in.flag("NOSAVE", nosave) || in.flag("ABORT", abort) ||
         in.option("NOW") || in.option("FORCE")) {
  }
  if (in.more() || (save && nosave) || (abort && context.args.size() > 2)) in.fail(kSyntaxError);
  if (abort) in.fail("ERR No shutdown in progress.");
  if (in.failed()) return context.reply.error(in.error());
  if (refuse_at_standalone_port(context, "SHUTDOWN")) return;
  context.client.close_after_reply = true;
  context.host.node.request_shutdown(/*may_save=*/!nosave);
}

constexpr ArgDoc kInfoArguments[] = {
    {.name = "section", .type = "string", .flags = ArgDoc::kOptional | ArgDoc::kMultiple}};
constexpr ArgDoc kSaveChoice[] = {{.name = "nosave", .type = "pure-token", .token = "NOSAVE"},
                                  {.name = "save", .type = "pure-token", .token = "SAVE"}};
constexpr ArgDoc kShutdownArguments[] = {
    {.name = "nosave_save", .type = "oneof", .flags = ArgDoc::kOptional, .children = kSaveChoice},
    {.name = "now", .type = "pure-token", .token = "NOW", .flags = ArgDoc::kOptional},
    {.name = "force", .type = "pure-token", .token = "FORCE", .flags = ArgDoc::kOptional},
    {.name = "abort", .type = "pure-token", .token = "ABORT", .flags = ArgDoc::kOptional}};
constexpr ArgDoc kMasterAddress[] = {{.name = "host", .type = "string"},
                                     {.name = "port", .type = "integer"}};
constexpr ArgDoc kNoOne[] = {{.name = "no", .type = "pure-token", .token = "NO"},
                             {.name = "one", .type = "pure-token", .token = "ONE"}};
constexpr ArgDoc kReplicaofForms[] = {
    {.name = "host-port", .type = "block", .children = kMasterAddress},
    {.name = "no-one", .type = "block", .children = kNoOne}};
constexpr ArgDoc kReplicaofArguments[] = {
    {.name = "args", .type = "oneof", .children = kReplicaofForms}};

}  // namespace

std::span<const CommandSpec> server_commands() {
  static const CommandSpec kCommands[] = {
      {.name = "info",
       .arity = -1,
       .flags = kLoading | kStale | kDangerousCategory,
       .keys = {},
       .local = info,
       .group = "server",
       .summary = "Describes the node and what it does, in sections.",
       .since = "1.0.0",
       .complexity = "O(N) where N is the number of clients and members",
       .arguments = kInfoArguments,
       .remark = "A section `Raft` of its own. Snapshots stand for RDB files, the log for the AOF.",
       .tips = "nondeterministic_output request_policy:all_shards response_policy:special"},
      {.name = "time",
       .arity = 1,
       .flags = kLoading | kStale | kFast | kReturnsTime,
       .keys = {},
       .local = time,
       .group = "server",
       .summary = "Returns the time by this node's clock.",
       .since = "2.6.0",
       .complexity = "O(1)",
       .tips = "nondeterministic_output"},
      {.name = "role",
       .arity = 1,
       .flags = kNoScript | kLoading | kStale | kFast | kAdminCategory | kDangerousCategory,
       .keys = {},
       .local = role,
       .group = "server",
       .summary = "Returns whether the node leads, and lists its followers or its leader.",
       .since = "2.8.12",
       .complexity = "O(N) where N is the number of members",
       .remark = "The leader is `master`; offsets are log indexes."},
      {.name = "replicaof",
       .arity = 3,
       .flags = kAdmin | kNoScript | kNoAsyncLoading | kStale,
       .keys = {},
       .local = replicaof,
       .group = "server",
       .summary = "Would make the node follow another one.",
       .since = "5.0.0",
       .complexity = "O(1)",
       .arguments = kReplicaofArguments,
       .remark = "Always an error: the members elect their leader themselves."},
      {.name = "slaveof",
       .arity = 3,
       .flags = kAdmin | kNoScript | kNoAsyncLoading | kStale,
       .keys = {},
       .local = replicaof,
       .group = "server",
       .summary = "Would make the node follow another one.",
       .since = "1.0.0",
       .complexity = "O(1)",
       .arguments = kReplicaofArguments,
       .remark = "Always an error: the members elect their leader themselves.",
       .deprecated_since = "5.0.0",
       .replaced_by = "`REPLICAOF`"},
      {.name = "shutdown",
       .arity = -1,
       .flags = kAdmin | kNoScript | kLoading | kStale | kNoMulti | kAllowBusy,
       .keys = {},
       .local = shutdown,
       .group = "server",
       .summary = "Ends the node.",
       .since = "1.0.0",
       .complexity = "O(1)",
       .arguments = kShutdownArguments,
       .remark = "What was acknowledged is on disk already. A snapshot is taken only if it "
                 "shortens the next start, and never with `NOSAVE`. "
                 "Refused at `--standalone_listen`, where no client chooses the node.",
       .audited = true},
      {.name = "monitor",
       .arity = 1,
       .flags = kAdmin | kNoScript | kLoading | kStale,
       .keys = {},
       .local = monitor,
       .group = "server",
       .summary = "Shows the commands of this node's clients as they come.",
       .since = "1.0.0",
       .complexity = "O(N) for each command, where N is the number of clients that monitor",
       .remark = "Of the node that answers them: the leader, but for reads of followers.",
       .audited = true},
      {.name = "config",
       .arity = -2,
       .flags = 0,
       .keys = {},
       .group = "server",
       .summary = "A container for commands about settings.",
       .since = "2.0.0",
       .complexity = "Depends on subcommand.",
       .subcommands = config_subcommands()},
      {.name = "latency",
       .arity = -2,
       .flags = 0,
       .keys = {},
       .group = "server",
       .summary = "A container for commands about latency.",
       .since = "2.8.13",
       .complexity = "Depends on subcommand.",
       .subcommands = latency_subcommands()},
      {.name = "slowlog",
       .arity = -2,
       .flags = 0,
       .keys = {},
       .group = "server",
       .summary = "A container for commands about slow commands.",
       .since = "2.2.12",
       .complexity = "Depends on subcommand.",
       .subcommands = slowlog_subcommands()},
      {.name = "module",
       .arity = -2,
       .flags = 0,
       .keys = {},
       .group = "server",
       .summary = "A container for commands about modules.",
       .since = "4.0.0",
       .complexity = "Depends on subcommand.",
       .subcommands = module_subcommands()},
      {.name = "memory",
       .arity = -2,
       .flags = 0,
       .keys = {},
       .group = "server",
       .summary = "A container for commands about memory.",
       .since = "4.0.0",
       .complexity = "Depends on subcommand.",
       .subcommands = memory_subcommands()},
      {.name = "acl",
       .arity = -2,
       .flags = 0,
       .keys = {},
       .group = "server",
       .summary = "A container for commands about users and what they may do.",
       .since = "6.0.0",
       .complexity = "Depends on subcommand.",
       .subcommands = acl_subcommands()},
  };
  return kCommands;
}

}  // namespace raftkv::server
