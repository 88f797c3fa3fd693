// RAFT.MEMBERS, RAFT.UPGRADE, RAFT.EVENTS, RAFT.FINDINGS and RAFT.TRANSFER. The handlers here only
// read, and any node runs them. Commands that change the group are handled by the session
// (server/session/admin.h), because their connection waits until the change is committed.
#include <algorithm>

#include "server/command/cluster/member_context.h"
#include "server/command/config/eviction.h"
#include "server/command/config/shared_setting.h"
#include "server/command/core/doc_args.h"
#include "server/command/core/host.h"
#include "server/command/core/local_text.h"
#include "server/stats/event_log.h"
#include "server/stats/finding.h"
#include "storage/data/cluster_version.h"

namespace raftkv::server {
namespace {

// Writes one member for RAFT.MEMBERS LIST. Only the leader knows "active", "match" and "lag"; other
// nodes write -1.
void write_member(const ClusterState& cluster, const raft::Status& status, const Member& member,
                  resp::ReplyWriter& reply) {
  const bool leads = status.role == raft::Role::kLeader;
  const bool self = member.id == cluster.self_id();
  const auto peer = std::ranges::find(status.peers, member.id, &raft::PeerStatus::id);
  int64_t match = -1;
  int64_t active = -1;
  if (leads && self) {
    match = static_cast<int64_t>(status.durable);
    active = 1;
  } else if (peer != status.peers.end()) {
    match = static_cast<int64_t>(peer->match);
    active = peer->active ? 1 : 0;
  }
  reply.map(11);
  number_field(reply, "id", member.id);
  text_field(reply, "name", cluster_node_name(cluster.shard_id(), member.id));
  text_field(reply, "node_name", name_of(member));
  text_field(reply, "role", member_role_text(member.role));
  text_field(reply, "client", client_endpoint(member).to_string());
  text_field(reply, "peer", peer_endpoint(member).to_string());
  number_field(reply, "leader", member.id == status.leader ? 1 : 0);
  number_field(reply, "promote", member.promote && member.role == MemberRole::kLearner ? 1 : 0);
  reply.bulk("active");
  reply.integer(active);
  reply.bulk("match");
  reply.integer(match);
  reply.bulk("lag");
  reply.integer(match < 0 ? -1
                          : static_cast<int64_t>(
                                status.last - std::min(status.last, static_cast<uint64_t>(match))));
}

void members_list(LocalContext& context) {
  const Host& host = context.host;
  const raft::Status status = host.cluster.raft_status();
  const MembershipStatus membership = host.cluster.membership();
  resp::ReplyWriter& reply = context.reply;
  reply.map(8);
  text_field(reply, "shard_id", host.cluster.shard_id());
  number_field(reply, "answered_by", host.cluster.self_id());
  number_field(reply, "leader", status.leader);
  number_field(reply, "term", status.term);
  number_field(reply, "index", membership.index);
  text_field(reply, "phase", membership_phase_text(membership));
  reply.bulk("members");
  reply.array(host.cluster.members().size());
  for (const Member& member : host.cluster.members())
    write_member(host.cluster, status, member, reply);
  number_field(reply, "supports", data::newest_cluster_version());
}

void upgrade_status(LocalContext& context) {
  const VersionStatus versions = context.host.cluster.versions();
  resp::ReplyWriter& reply = context.reply;
  reply.map(2);
  number_field(reply, "cluster_version", versions.cluster);
  reply.bulk("members");
  reply.array(versions.supported.size());
  for (const auto& [id, version] : versions.supported) {
    reply.map(2);
    number_field(reply, "id", id);
    number_field(reply, "supports", version);
  }
}

void events(LocalContext& context) {
  uint64_t since_us = 0;
  if (context.args.size() > 1) {
    if (context.args.size() != 3 || !same_word(context.args[1], "since")) {
      return context.reply.error(kSyntaxError);
    }
    const auto number = parse_integer(context.args[2]);
    if (!number || *number < 0) return context.reply.error(kNotAnInteger);
    since_us = static_cast<uint64_t>(*number);
  }
  const EventLog& log = context.host.node.events();
  const auto first = log.after(since_us);
  context.reply.array(static_cast<size_t>(log.all().end() - first));
  for (auto event = first; event != log.all().end(); ++event) {
    context.reply.map(4);
    number_field(context.reply, "time_us", event->time_us);
    text_field(context.reply, "severity", severity_name(event->severity));
    text_field(context.reply, "kind", event->kind);
    text_field(context.reply, "text", event->text);
  }
}

void findings(LocalContext& context) {
  const std::vector<Finding> all = context.host.node.cluster_findings();
  context.reply.array(all.size());
  for (const Finding& finding : all) {
    context.reply.map(finding.awaits.empty() ? 5 : 6);
    text_field(context.reply, "severity", severity_name(finding.severity));
    text_field(context.reply, "rule", rule_name(finding.rule));
    number_field(context.reply, "node", finding.node);
    text_field(context.reply, "what", finding.what);
    text_field(context.reply, "advice", finding.advice);
    if (!finding.awaits.empty()) text_field(context.reply, "awaits", finding.awaits);
  }
}

constexpr ArgDoc kSettingPair[] = {arg::string("setting"), arg::string("setting-value")};
constexpr ArgDoc kSettingArguments[] = {arg::block("data", kSettingPair).multiple()};
constexpr ArgDoc kEvictionScopes[] = {arg::token("allkeys", "ALLKEYS"),
                                      arg::token("volatile", "VOLATILE")};
constexpr ArgDoc kEvictArguments[] = {arg::one_of("scope", kEvictionScopes), arg::key("key")};
constexpr ArgDoc kEventsArguments[] = {arg::integer("time-us", "SINCE").optional()};
constexpr ArgDoc kAddArguments[] = {arg::integer("id"), arg::string("client-address"),
                                    arg::string("peer-address"),
                                    arg::token("nopromote", "NOPROMOTE").optional(),
                                    arg::integer("replaced-id", "DRYRUN").optional()};
constexpr ArgDoc kUpdateArguments[] = {arg::integer("id"), arg::string("client-address"),
                                       arg::string("peer-address"),
                                       arg::token("force", "FORCE").optional()};
constexpr ArgDoc kVoterArguments[] = {arg::integer("id"), arg::token("force", "FORCE").optional()};
constexpr ArgDoc kDryRunArgument = arg::token("dryrun", "DRYRUN").optional();
constexpr ArgDoc kRemoveArguments[] = {kVoterArguments[0], kVoterArguments[1], kDryRunArgument};
constexpr ArgDoc kTransferArguments[] = {arg::integer("id").optional()};
constexpr ArgDoc kResetClockArguments[] = {arg::token("confirm", "CONFIRM").optional()};

constexpr CommandFlags kClusterChangeFlags =
    kAdmin | kNoScript | kNoMulti | kBlocking | kLeaderOnly;

std::span<const CommandSpec> members_subcommands() {
  static constexpr CommandSpec kSubcommands[] = {
      {.name = "list",
       .arity = 2,
       .flags = kAdmin | kStale | kLoading,
       .keys = {},
       .local = members_list,
       .group = "raft",
       .summary = "Lists the members with their roles, addresses and replication progress.",
       .since = "7.0.0",
       .complexity = "O(N), where N is the number of members",
       .remark = "Can be sent to any node; the reply is based on that node's log. "
                 "Only the leader reports `active`, `match` and `lag`; on other nodes, "
                 "these fields are -1. `phase` is `stable`, `changing` or `joint`.",
       .tips = "nondeterministic_output"},
      {.name = "add",
       .arity = -5,
       .flags = kClusterChangeFlags,
       .keys = {},
       .session = SessionOperation::kAddMember,
       .group = "raft",
       .summary = "Adds a node as a learner, and promotes it to a voter once it has caught up.",
       .since = "7.0.0",
       .complexity = "O(N), where N is the number of members",
       .arguments = kAddArguments,
       .remark = "Returns `OK` once the change is committed. With `NOPROMOTE`, the node remains "
                 "a learner until you run `RAFT.MEMBERS PROMOTE`. Returns `MOVED` on a follower, "
                 "and `TRYAGAIN` while another membership change is in progress. `DRYRUN` only "
                 "runs the checks, as if the member `replaced-id` had been removed; it cannot be "
                 "combined with `NOPROMOTE`.",
       .audited = true},
      {.name = "remove",
       .arity = -3,
       .flags = kClusterChangeFlags,
       .keys = {},
       .session = SessionOperation::kRemoveMember,
       .group = "raft",
       .summary = "Removes a node from the cluster.",
       .since = "7.0.0",
       .complexity = "O(N), where N is the number of members",
       .arguments = kRemoveArguments,
       .remark = "A majority of the remaining voters must be reachable; "
                 "`FORCE` skips this check. `DRYRUN` only runs the checks. "
                 "If the node is the leader, it transfers leadership first.",
       .audited = true},
      {.name = "promote",
       .arity = -3,
       .flags = kClusterChangeFlags,
       .keys = {},
       .session = SessionOperation::kPromoteMember,
       .group = "raft",
       .summary = "Promotes a learner to a voter.",
       .since = "7.0.0",
       .complexity = "O(N), where N is the number of members",
       .arguments = kVoterArguments,
       .remark = "Needed only if the node was added with `NOPROMOTE`. A majority of the voters, "
                 "counting the new voter, must be reachable; `FORCE` skips this check.",
       .audited = true},
      {.name = "update",
       .arity = -5,
       .flags = kClusterChangeFlags,
       .keys = {},
       .session = SessionOperation::kUpdateMember,
       .group = "raft",
       .summary = "Changes the addresses of a member.",
       .since = "7.0.0",
       .complexity = "O(N), where N is the number of members",
       .arguments = kUpdateArguments,
       .remark = "Run this command before starting the node with its new addresses. "
                 "The other voters must be able to form a majority without that node; "
                 "`FORCE` skips this check. "
                 "If the node is the leader, it transfers leadership first.",
       .audited = true},
      help_subcommand("raft", "7.0.0"),
  };
  return kSubcommands;
}

std::span<const CommandSpec> upgrade_subcommands() {
  static constexpr CommandSpec kSubcommands[] = {
      {.name = "status",
       .arity = 2,
       .flags = kAdmin | kStale | kLoading,
       .keys = {},
       .local = upgrade_status,
       .group = "raft",
       .summary = "Returns the cluster version and the latest version that each member supports.",
       .since = "7.0.0",
       .complexity = "O(N), where N is the number of members",
       .remark = "Can be sent to any node. If that node has had no recent contact with a member, "
                 "the member's `supports` field is 0.",
       .tips = "nondeterministic_output"},
      {.name = "finish",
       .arity = -2,
       .flags = kClusterChangeFlags,
       .keys = {},
       .session = SessionOperation::kFinishUpgrade,
       .group = "raft",
       .summary = "Upgrades the cluster version to the latest version that all members support.",
       .since = "7.0.0",
       .complexity = "O(N), where N is the number of members",
       .arguments = {&kDryRunArgument, 1},
       .remark = "Afterwards, no node can be downgraded to an older release. "
                 "All members must be running, including learners. "
                 "Returns `OK` once the change is committed, or if there is nothing to do. "
                 "`DRYRUN` only runs the checks.",
       .audited = true},
      help_subcommand("raft", "7.0.0"),
  };
  return kSubcommands;
}

}  // namespace

std::span<const CommandSpec> raft_commands() {
  static const CommandSpec kCommands[] = {
      {.name = "raft.members",
       .arity = -2,
       .flags = 0,
       .keys = {},
       .group = "raft",
       .summary = "Manages the members of the cluster.",
       .since = "7.0.0",
       .complexity = "Depends on the subcommand.",
       .subcommands = members_subcommands()},
      {.name = "raft.upgrade",
       .arity = -2,
       .flags = 0,
       .keys = {},
       .group = "raft",
       .summary = "Shows or raises the cluster version.",
       .since = "7.0.0",
       .complexity = "Depends on the subcommand.",
       .subcommands = upgrade_subcommands(),
       .remark = "See [upgrades.md](../operating/upgrades.md)."},
      {.name = "raft.events",
       .arity = -1,
       .flags = kAdmin | kNoScript | kStale | kLoading,
       .keys = {},
       .local = events,
       .group = "raft",
       .summary = "Returns this node's recent events.",
       .since = "7.0.0",
       .complexity = "O(N), where N is the number of events (at most 1000)",
       .arguments = kEventsArguments,
       .remark = "Events include elections, membership changes, "
                 "snapshots and slow disk warnings. They are listed oldest first. "
                 "`SINCE` returns only the events after the specified `time_us`.",
       .tips = "nondeterministic_output"},
      {.name = "raft.findings",
       .arity = 1,
       .flags = kAdmin | kNoScript | kStale | kLoading,
       .keys = {},
       .local = findings,
       .group = "raft",
       .summary = "Reports the health of the cluster, with advice for each problem.",
       .since = "7.0.0",
       .complexity = "O(N), where N is the number of members",
       .remark = "Reports only the problems that this node can see, starting with the most severe. "
                 "`rule` is a stable identifier for the type of problem. "
                 "`node` is the ID of the affected member, or 0 if no single member is affected. "
                 "To check all nodes, run `raftkv-cli doctor`.",
       .tips = "nondeterministic_output"},
      {.name = "raft.setting",
       .arity = -3,
       .flags = kAdmin | kNoScript | kFast | kStateMachine | kHiddenWrite,
       .keys = {},
       .operation = StateOperation::kChangeSettings,
       .group = "raft",
       .summary = "Changes cluster-wide settings.",
       .since = "7.0.0",
       .complexity = "O(1)",
       .arguments = kSettingArguments,
       .remark = "This command is written to the log "
                 "when `CONFIG SET` changes a cluster-wide setting.",
       .validate = validate_setting,
       .audited = true,
       .internal = true},
      {.name = kEvictCommand,
       .arity = 3,
       .flags = kAdmin | kNoScript | kHiddenWrite,
       .keys = key_at(2, kKeyRm | kKeyDelete),
       .data = evict,
       .group = "raft",
       .summary = "Evicts a key to free memory.",
       .since = "7.0.0",
       .complexity = "O(1)",
       .arguments = kEvictArguments,
       .remark = "The leader writes this command to the log when it evicts a key under "
                 "`maxmemory-policy`. With `VOLATILE`, a key that has no TTL is not evicted.",
       .validate = validate_eviction,
       .internal = true},
      {.name = "raft.resetclock",
       .arity = -1,
       .flags = kClusterChangeFlags,
       .keys = {},
       .session = SessionOperation::kResetClock,
       .group = "raft",
       .summary = "Resets the cluster's clock to match the system clocks of the voters.",
       .since = "7.0.0",
       .complexity = "O(1)",
       .arguments = kResetClockArguments,
       .remark = "Remaining TTLs are preserved, and expired keys stay expired. "
                 "Without `CONFIRM`, "
                 "the command only returns an error that shows how much the clock would change. "
                 "The clocks of a majority of the voters must agree with the leader's clock.",
       .audited = true},
      {.name = "raft.transfer",
       .arity = -1,
       .flags = kClusterChangeFlags,
       .keys = {},
       .session = SessionOperation::kTransferLeadership,
       .group = "raft",
       .summary = "Transfers leadership to the specified node, or to the most suitable voter.",
       .since = "7.0.0",
       .complexity = "O(1)",
       .arguments = kTransferArguments,
       .remark = "Returns `OK` once another node is the leader. "
                 "Commands that arrive during the transfer are delayed until it completes, "
                 "and are then redirected with `MOVED`. Returns `MOVED` on a follower.",
       .audited = true},
  };
  return kCommands;
}

}  // namespace raftkv::server
