// RAFT.MEMBERS, RAFT.UPGRADE, RAFT.EVENTS, RAFT.FINDINGS and RAFT.TRANSFER. The handlers here only
// read, and any node runs them. Commands that change the group are handled by the session
// (server/session/admin.h), because their connection waits until the change is committed.
#include <algorithm>

#include "server/command/cluster/member_context.h"
#include "server/command/config/eviction.h"
#include "server/command/config/shared_setting.h"
#include "server/command/core/host.h"
#include "server/command/core/local_text.h"
#include "server/stats/event_log.h"
#include "server/stats/finding.h"

namespace raftkv::server {
namespace {

void text_field(resp::ReplyWriter& reply, std::string_view name, std::string_view value) {
  reply.bulk(name);
  reply.bulk(value);
}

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
  text_field(reply, "name", cluster_node_name(cluster.cluster_id(), member.id));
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
  reply.map(7);
  text_field(reply, "cluster_id", host.cluster.cluster_id());
  number_field(reply, "answered_by", host.cluster.self_id());
  number_field(reply, "leader", status.leader);
  number_field(reply, "term", status.term);
  number_field(reply, "index", membership.index);
  text_field(reply, "phase", membership_phase_text(membership));
  reply.bulk("members");
  reply.array(host.cluster.members().size());
  for (const Member& member : host.cluster.members())
    write_member(host.cluster, status, member, reply);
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

constexpr ArgDoc kSettingPair[] = {{.name = "setting", .type = "string"},
                                   {.name = "setting-value", .type = "string"}};
constexpr ArgDoc kSettingArguments[] = {
    {.name = "data", .type = "block", .flags = ArgDoc::kMultiple, .children = kSettingPair}};
constexpr ArgDoc kEvictionScopes[] = {
    {.name = "allkeys", .type = "pure-token", .token = "ALLKEYS"},
    {.name = "volatile", .type = "pure-token", .token = "VOLATILE"}};
constexpr ArgDoc kEvictArguments[] = {
    {.name = "scope", .type = "oneof", .children = kEvictionScopes},
    {.name = "key", .type = "key"}};
constexpr ArgDoc kEventsArguments[] = {
    {.name = "time-us", .type = "integer", .token = "SINCE", .flags = ArgDoc::kOptional}};
constexpr ArgDoc kAddArguments[] = {
    {.name = "id", .type = "integer"},
    {.name = "client-address", .type = "string"},
    {.name = "peer-address", .type = "string"},
    {.name = "nopromote", .type = "pure-token", .token = "NOPROMOTE", .flags = ArgDoc::kOptional}};
constexpr ArgDoc kUpdateArguments[] = {
    {.name = "id", .type = "integer"},
    {.name = "client-address", .type = "string"},
    {.name = "peer-address", .type = "string"},
    {.name = "force", .type = "pure-token", .token = "FORCE", .flags = ArgDoc::kOptional}};
constexpr ArgDoc kVoterArguments[] = {
    {.name = "id", .type = "integer"},
    {.name = "force", .type = "pure-token", .token = "FORCE", .flags = ArgDoc::kOptional}};
constexpr ArgDoc kTransferArguments[] = {
    {.name = "id", .type = "integer", .flags = ArgDoc::kOptional}};
constexpr ArgDoc kResetClockArguments[] = {
    {.name = "confirm", .type = "pure-token", .token = "CONFIRM", .flags = ArgDoc::kOptional}};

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
       .complexity = "O(N) where N is the number of members",
       .remark = "Any node answers, by its own log. `active`, `match` and `lag` are known to the "
                 "leader only, and -1 elsewhere. `phase`: `stable`, `changing` or `joint`.",
       .tips = "nondeterministic_output"},
      {.name = "add",
       .arity = -5,
       .flags = kClusterChangeFlags,
       .keys = {},
       .session = SessionOperation::kAddMember,
       .group = "raft",
       .summary = "Adds a node, which gets the log, and votes once it has caught up.",
       .since = "7.0.0",
       .complexity = "O(N) where N is the number of members",
       .arguments = kAddArguments,
       .remark = "`OK` when the change is committed; with `NOPROMOTE` it stays a learner until "
                 "`RAFT.MEMBERS PROMOTE`. `MOVED` on a follower. One change at a time: "
                 "`TRYAGAIN`.",
       .audited = true},
      {.name = "remove",
       .arity = -3,
       .flags = kClusterChangeFlags,
       .keys = {},
       .session = SessionOperation::kRemoveMember,
       .group = "raft",
       .summary = "Removes a node.",
       .since = "7.0.0",
       .complexity = "O(N) where N is the number of members",
       .arguments = kVoterArguments,
       .remark = "Refused if a majority of the remaining voters does not answer, unless `FORCE`. A "
                 "leader that removes itself transfers leadership first.",
       .audited = true},
      {.name = "promote",
       .arity = -3,
       .flags = kClusterChangeFlags,
       .keys = {},
       .session = SessionOperation::kPromoteMember,
       .group = "raft",
       .summary = "Lets a learner vote.",
       .since = "7.0.0",
       .complexity = "O(N) where N is the number of members",
       .arguments = kVoterArguments,
       .remark = "Needed only after `NOPROMOTE`. Refused if a majority of the voters with it does "
                 "not answer, unless `FORCE`.",
       .audited = true},
      {.name = "update",
       .arity = -5,
       .flags = kClusterChangeFlags,
       .keys = {},
       .session = SessionOperation::kUpdateMember,
       .group = "raft",
       .summary = "Changes the addresses of a member.",
       .since = "7.0.0",
       .complexity = "O(N) where N is the number of members",
       .arguments = kUpdateArguments,
       .remark = "Before the node is started there. Refused if the others are no majority without "
                 "it, unless `FORCE`. A leader that moves transfers leadership first.",
       .audited = true},
      {.name = "help",
       .arity = 2,
       .flags = kStale | kLoading,
       .keys = {},
       .local = reply_help,
       .group = "raft",
       .summary = "Prints this help.",
       .since = "7.0.0",
       .complexity = "O(1)"},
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
       .summary = "Returns the cluster version, and the newest one that each member supports.",
       .since = "7.0.0",
       .complexity = "O(N) where N is the number of members",
       .remark = "Any node answers. `supports` is 0 for a member that it has not heard lately.",
       .tips = "nondeterministic_output"},
      {.name = "finish",
       .arity = 2,
       .flags = kClusterChangeFlags,
       .keys = {},
       .session = SessionOperation::kFinishUpgrade,
       .group = "raft",
       .summary = "Raises the cluster version to the newest one that all members support.",
       .since = "7.0.0",
       .complexity = "O(N) where N is the number of members",
       .remark = "After that no node can go back to an older release. All members must run, "
                 "learners too. `OK` when the change is committed, or if there is nothing to do.",
       .audited = true},
      {.name = "help",
       .arity = 2,
       .flags = kStale | kLoading,
       .keys = {},
       .local = reply_help,
       .group = "raft",
       .summary = "Prints this help.",
       .since = "7.0.0",
       .complexity = "O(1)"},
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
       .summary = "A container for commands about the members of the group.",
       .since = "7.0.0",
       .complexity = "Depends on subcommand.",
       .subcommands = members_subcommands(),
       .remark = "RaftKV's own."},
      {.name = "raft.upgrade",
       .arity = -2,
       .flags = 0,
       .keys = {},
       .group = "raft",
       .summary = "A container for commands about the cluster version.",
       .since = "7.0.0",
       .complexity = "Depends on subcommand.",
       .subcommands = upgrade_subcommands(),
       .remark = "RaftKV's own. See [upgrades.md](../operating/upgrades.md)."},
      {.name = "raft.events",
       .arity = -1,
       .flags = kAdmin | kNoScript | kStale | kLoading,
       .keys = {},
       .local = events,
       .group = "raft",
       .summary = "Returns the recent events of the node.",
       .since = "7.0.0",
       .complexity = "O(N) where N is the number of events, 1000 at most",
       .arguments = kEventsArguments,
       .remark = "RaftKV's own. Elections, members, snapshots, slow disks and the like, the oldest "
                 "first; with `SINCE` only those after that `time_us`.",
       .tips = "nondeterministic_output"},
      {.name = "raft.findings",
       .arity = 1,
       .flags = kAdmin | kNoScript | kStale | kLoading,
       .keys = {},
       .local = findings,
       .group = "raft",
       .summary = "Reports the health of the cluster, with advice for each problem.",
       .since = "7.0.0",
       .complexity = "O(N) where N is the number of members",
       .remark =
           "RaftKV's own. As this node sees it, the gravest first. `rule` is a word that stays "
           "the same, `node` the member that it is about, or 0. `raftkv-cli doctor` asks all "
           "nodes.",
       .tips = "nondeterministic_output"},
      {.name = "raft.setting",
       .arity = -3,
       .flags = kAdmin | kNoScript | kFast | kStateMachine | kHiddenWrite,
       .keys = {},
       .operation = StateOperation::kChangeSettings,
       .group = "raft",
       .summary = "Changes settings that the nodes have in common.",
       .since = "7.0.0",
       .complexity = "O(1)",
       .arguments = kSettingArguments,
       .remark = "RaftKV's own. What `CONFIG SET` of such a setting becomes in the log.",
       .validate = validate_setting,
       .audited = true},
      {.name = kEvictCommand,
       .arity = 3,
       .flags = kAdmin | kNoScript | kHiddenWrite,
       .keys = key_at(2, kKeyRm | kKeyDelete),
       .data = evict,
       .group = "raft",
       .summary = "Deletes a key because memory is short.",
       .since = "7.0.0",
       .complexity = "O(1)",
       .arguments = kEvictArguments,
       .remark = "RaftKV's own. What a leader writes into the log by `maxmemory-policy`. "
                 "`VOLATILE` spares a key without a time to live.",
       .validate = validate_eviction},
      {.name = "raft.resetclock",
       .arity = -1,
       .flags = kClusterChangeFlags,
       .keys = {},
       .session = SessionOperation::kResetClock,
       .group = "raft",
       .summary = "Sets the cluster's time to the wall clocks of the voters.",
       .since = "7.0.0",
       .complexity = "O(1)",
       .arguments = kResetClockArguments,
       .remark = "RaftKV's own. Remaining TTLs are kept, and expired keys stay expired. Without "
                 "`CONFIRM` the error says how far the time would move. Refused unless a quorum "
                 "of the voters' clocks agrees with the leader's.",
       .audited = true},
      {.name = "raft.transfer",
       .arity = -1,
       .flags = kClusterChangeFlags,
       .keys = {},
       .session = SessionOperation::kTransferLeadership,
       .group = "raft",
       .summary = "Transfers leadership to a node, or to the most caught-up voter.",
       .since = "7.0.0",
       .complexity = "O(1)",
       .arguments = kTransferArguments,
       .remark = "RaftKV's own. `OK` once another node leads; commands that come meanwhile wait, "
                 "and are answered `MOVED`. `MOVED` on a follower.",
       .audited = true},
  };
  return kCommands;
}

}  // namespace raftkv::server
