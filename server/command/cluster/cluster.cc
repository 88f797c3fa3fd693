// CLUSTER and the commands of cluster clients.

#define XXH_INLINE_ALL
#include <fmt/format.h>
#include <xxhash.h>

#include <algorithm>

#include "server/command/args/args.h"
#include "server/command/cluster/cluster_keys.h"
#include "server/command/cluster/cluster_view.h"
#include "server/command/core/doc_args.h"
#include "server/command/core/host.h"
#include "server/command/core/local_text.h"
#include "server/stats/shard_status.h"

namespace raftkv::server {
namespace {

// CLUSTER LEADER: host, port, node name, id and term. The address comes first, for shell scripts.
void cluster_leader(LocalContext& context) {
  const ClusterView view = view_cluster(context.host, context.client);
  if (!view.has_leader) {
    return context.reply.error("CLUSTERDOWN no leader is known; an election may be in progress");
  }
  const ClusterViewNode& leader = *view.leader();
  context.reply.array(5);
  context.reply.bulk(leader.host);
  context.reply.integer(leader.port);
  context.reply.bulk(leader.name);
  context.reply.integer(static_cast<int64_t>(leader.id));
  context.reply.integer(static_cast<int64_t>(view.term));
}

void cluster_info(LocalContext& context) {
  const ShardPhase phase = context.host.dataset.shard().phase;
  std::string text = cluster_info_text(
      view_cluster(context.host, context.client), view_shards(context.host, context.client),
      phase == ShardPhase::kSingle || phase == ShardPhase::kServing);
  if (const std::optional<PeerTraffic> traffic = context.host.cluster.peer_traffic()) {
    text += fmt::format("cluster_stats_messages_sent:{}\r\ncluster_stats_messages_received:{}\r\n",
                        traffic->messages_sent, traffic->messages_received);
  }
  text += "total_cluster_links_buffer_limit_exceeded:0\r\n";
  context.reply.verbatim("txt", text);
}

void cluster_links(LocalContext& context) {
  const Host& host = context.host;
  resp::ReplyWriter& reply = context.reply;
  const std::vector<LinkInfo> links = host.cluster.links();
  reply.array(links.size());
  for (const LinkInfo& link : links) {
    reply.map(6);
    reply.bulk("direction");
    reply.bulk(link.outbound ? "to" : "from");
    reply.bulk("node");
    reply.bulk(cluster_node_name(host.cluster.shard_id(), link.member));
    number_field(reply, "create-time", host.node.wall_us() / 1000 - link.age_ms);
    reply.bulk("events");
    reply.bulk(link.unsent_bytes == 0 ? "r" : "rw");
    number_field(reply, "send-buffer-allocated", link.unsent_bytes);
    number_field(reply, "send-buffer-used", link.unsent_bytes);
  }
}

void cluster_slots(LocalContext& context) {
  const std::vector<ClusterView> shards = view_shards(context.host, context.client);
  // Clients try their next address after an error, but some never recover from an empty table.
  if (shards.size() == 1 && shards.front().slots.empty())
    return context.reply.error(
        "CLUSTERDOWN this shard has not joined a cluster; "
        "use 'raftkv-cli shards' to add it to one");
  reply_slots(shards, context.reply);
}

void cluster_shards(LocalContext& context) {
  reply_shards(view_shards(context.host, context.client), context.reply);
}

void cluster_nodes(LocalContext& context) {
  context.reply.verbatim("txt", nodes_text(view_shards(context.host, context.client)));
}

void cluster_myid(LocalContext& context) {
  context.reply.bulk(
      cluster_node_name(context.host.cluster.shard_id(), context.host.cluster.self_id()));
}

// Clients expect 40 digits, also from a node that is still waiting for bootstrap.
void cluster_myshardid(LocalContext& context) {
  const std::string& id = context.host.cluster.shard_id();
  context.reply.bulk(id.empty() ? std::string(40, '0') : id);
}

void cluster_keyslot(LocalContext& context) {
  context.reply.integer(key_slot(context.args[2]));
}

// --- commands that need the data ----------------------------------------------------------------

bool is_slot(int64_t number) {
  return number >= 0 && number < kSlotCount;
}

// Walks the whole keyspace: an index by slot would cost each key memory. But repair tools ask each
// shard about all slots of the others, which must be cheap.
void for_each_key_in_slot(DataContext& context, uint16_t slot,
                          const std::function<void(std::string_view)>& visit) {
  if (context.owned_slots != nullptr && !context.owned_slots->contains(slot)) return;
  context.keyspace.for_each([&](const data::Entry& entry) {
    const std::string_view key = data::key_of(entry);
    if (key_slot(key) == slot && is_live(entry, context.clock)) visit(key);
  });
}

}  // namespace

void cluster::countkeysinslot(DataContext& context) {
  const std::optional<int64_t> slot = integer_or_reply(context, context.args[2]);
  if (!slot) return;
  if (!is_slot(*slot)) return context.reply.error("ERR Invalid slot");
  int64_t count = 0;
  for_each_key_in_slot(context, static_cast<uint16_t>(*slot), [&](std::string_view) { ++count; });
  context.reply.integer(count);
}

void cluster::getkeysinslot(DataContext& context) {
  const std::optional<int64_t> slot = integer_or_reply(context, context.args[2]);
  if (!slot) return;
  const std::optional<int64_t> limit = integer_or_reply(context, context.args[3]);
  if (!limit) return;
  if (!is_slot(*slot) || *limit < 0) {
    return context.reply.error("ERR Invalid slot or number of keys");
  }
  std::vector<std::string_view> keys;
  for_each_key_in_slot(context, static_cast<uint16_t>(*slot), [&](std::string_view key) {
    if (keys.size() < static_cast<size_t>(*limit)) keys.push_back(key);
  });
  context.reply.array(keys.size());
  for (const std::string_view key : keys) context.reply.bulk(key);
}

namespace {

// --- the connection's mode ----------------------------------------------------------------------

void readonly(LocalContext& context) {
  context.client.readonly = true;
  context.reply.ok();
}

void readwrite(LocalContext& context) {
  context.client.readonly = false;
  context.reply.ok();
}

// A slot moves in one step, so no client gets an ASK redirection. ASKING does nothing.
void asking(LocalContext& context) {
  context.reply.ok();
}

// --- commands that change a Redis cluster -------------------------------------------------------

void cluster_forget(LocalContext& context) {
  context.reply.error(
      "ERR to remove a node, use RAFT.MEMBERS REMOVE <id> or run 'raftkv-cli members remove'");
}

void cluster_meet(LocalContext& context) {
  context.reply.error(
      "ERR to add a node, use RAFT.MEMBERS ADD <id> <client_host:port> <peer_host:port> "
      "or run 'raftkv-cli members add'");
}

void cluster_replicate(LocalContext& context) {
  context.reply.error(
      "ERR all members replicate from the leader; "
      "use RAFT.MEMBERS ADD to add a member, and RAFT.MEMBERS PROMOTE to make it a voter");
}

// In Redis the replica that gets this command takes over. Here, the client must ask the leader to
// transfer leadership.
void cluster_failover(LocalContext& context) {
  const ClusterView view = view_cluster(context.host, context.client);
  if (!view.has_leader) {
    return context.reply.error("CLUSTERDOWN no leader is known; an election may be in progress");
  }
  context.reply.error(fmt::format(
      "ERR to fail over, send RAFT.TRANSFER{} to the leader at {} or run 'raftkv-cli transfer{}'",
      view.leader()->self ? " [id]" : fmt::format(" {}", context.host.cluster.self_id()),
      client_address(*view.leader()),
      view.leader()->self ? "" : fmt::format(" --to {}", context.host.cluster.self_id())));
}

// --- the members, one by one --------------------------------------------------------------------

// Calls answer(shard, node) for the node that args[2] names, or replies with an error.
template <typename Answer>
void with_named_node(LocalContext& context, Answer answer) {
  const std::string_view name = context.args[2];
  for (const ClusterView& view : view_shards(context.host, context.client)) {
    const auto found = std::ranges::find(view.nodes, name, &ClusterViewNode::name);
    if (found != view.nodes.end()) return answer(view, *found);
  }
  context.reply.error(fmt::format("ERR Unknown node {}", name));
}

void cluster_replicas(LocalContext& context) {
  with_named_node(context, [&](const ClusterView& view, const ClusterViewNode& node) {
    if (!node.master) return context.reply.error("ERR The specified node is not a master");
    context.reply.array(view.nodes.size() - 1);
    for (const ClusterViewNode& other : view.nodes) {
      if (!other.master) context.reply.bulk(node_text(view, other));
    }
  });
}

// Replies 1 if the named member's leader has not heard from it lately; else 0. Unlike in Redis, no
// other member reports failures.
void cluster_count_failure_reports(LocalContext& context) {
  with_named_node(context, [&](const ClusterView&, const ClusterViewNode& node) {
    context.reply.integer(node.is_reachable() ? 0 : 1);
  });
}

// CLUSTER SAVECONFIG has nothing to do: the membership is in the Raft log, which is on disk.
void cluster_saveconfig(LocalContext& context) {
  context.reply.ok();
}

void cluster_reset(LocalContext& context) {
  context.reply.error(
      "ERR to remove a node from its cluster, "
      "use RAFT.MEMBERS REMOVE <id> or run 'raftkv-cli members remove'. "
      "To reuse the node, start it with an empty data directory");
}

void cluster_slot_change(LocalContext& context) {
  context.reply.error(
      "ERR slots cannot be assigned or unassigned directly; "
      "use 'raftkv-cli shards' to move slots together with their keys");
}

void cluster_epoch_change(LocalContext& context) {
  context.reply.error(
      "ERR the epoch cannot be set: it changes only through elections and slot moves");
}

constexpr ArgDoc kSlotsArguments[] = {arg::integer("slot").multiple()};
constexpr ArgDoc kSlotRange[] = {arg::integer("start-slot"), arg::integer("end-slot")};
constexpr ArgDoc kSlotRangesArguments[] = {
    arg::block("start-slot_end-slot", kSlotRange).multiple()};
constexpr ArgDoc kSetslotChoice[] = {
    arg::string("node-id", "IMPORTING"), arg::string("node-id", "MIGRATING"),
    arg::string("node-id", "NODE"), arg::token("stable", "STABLE")};
constexpr ArgDoc kSetslotArguments[] = {arg::integer("slot"),
                                        arg::one_of("subcommand", kSetslotChoice)};
constexpr ArgDoc kEpochArguments[] = {arg::integer("config-epoch")};
constexpr ArgDoc kResetChoice[] = {arg::token("hard", "HARD"), arg::token("soft", "SOFT")};
constexpr ArgDoc kResetArguments[] = {arg::one_of("hard_soft", kResetChoice).optional()};

// A command that changes a Redis cluster and always fails here.
CommandSpec always_failing_spec(const char* name, int arity, LocalHandler why, const char* since,
                                std::span<const ArgDoc> arguments = {}) {
  return {
      .name = name,
      .arity = arity,
      .flags = kAdmin | kStale | kNoAsyncLoading,
      .keys = {},
      .local = why,
      .group = "cluster",
      .summary = "Not supported. In Redis, changes slot assignments or the configuration epoch.",
      .since = since,
      .complexity = "O(1)",
      .arguments = arguments,
      .remark = "Always returns an error that explains why the command is not supported."};
}

constexpr ArgDoc kKeyArguments[] = {arg::string("key")};
constexpr ArgDoc kSlotArguments[] = {arg::integer("slot")};
constexpr ArgDoc kNodeArguments[] = {arg::string("node-id")};
constexpr ArgDoc kMeetArguments[] = {arg::string("ip"), arg::integer("port"),
                                     arg::integer("cluster-bus-port").optional()};
constexpr ArgDoc kFailoverChoice[] = {arg::token("force", "FORCE"),
                                      arg::token("takeover", "TAKEOVER")};
constexpr ArgDoc kClusterFailoverArguments[] = {arg::one_of("options", kFailoverChoice).optional()};
constexpr ArgDoc kSlotCountArguments[] = {arg::integer("slot"), arg::integer("count")};

// Flags of the subcommands that any node answers at any time, also while it loads: clients use them
// to find the leader.
constexpr CommandFlags kAlwaysAvailableFlags = kStale | kLoading;

std::span<const CommandSpec> cluster_subcommands() {
  static const CommandSpec kSubcommands[] = {
      {.name = "leader",
       .arity = 2,
       .flags = kAlwaysAvailableFlags,
       .keys = {},
       .local = cluster_leader,
       .group = "cluster",
       .summary = "Returns the leader's host, port, name, node ID and term.",
       .since = "7.0.0",
       .complexity = "O(N), where N is the number of members",
       .remark = "Specific to RaftKV. Returns `CLUSTERDOWN` if there is no known leader."},
      {.name = "info",
       .arity = 2,
       .flags = kAlwaysAvailableFlags,
       .keys = {},
       .local = cluster_info,
       .group = "cluster",
       .summary = "Returns the status of the cluster.",
       .since = "3.0.0",
       .complexity = "O(N), where N is the number of members",
       .remark = "`cluster_state` is `ok` as long as this node knows which node is the leader. "
                 "Epochs grow with each election and slot move.",
       .tips = "nondeterministic_output"},
      {.name = "slots",
       .arity = 2,
       .flags = kAlwaysAvailableFlags,
       .keys = {},
       .local = cluster_slots,
       .group = "cluster",
       .summary = "Returns the slot ranges and the nodes that serve them.",
       .since = "3.0.0",
       .complexity = "O(N), where N is the number of members",
       .remark = "The leader is listed first. If there is no known leader, "
                 "this node is listed first.",
       .tips = "nondeterministic_output"},
      {.name = "shards",
       .arity = 2,
       .flags = kAlwaysAvailableFlags,
       .keys = {},
       .local = cluster_shards,
       .group = "cluster",
       .summary = "Returns the shards with their slots and nodes.",
       .since = "7.0.0",
       .complexity = "O(N), where N is the number of members",
       .remark = "Lists all slots, even when there is no known leader.",
       .tips = "nondeterministic_output"},
      {.name = "nodes",
       .arity = 2,
       .flags = kAlwaysAvailableFlags,
       .keys = {},
       .local = cluster_nodes,
       .group = "cluster",
       .summary = "Lists the nodes of the cluster, one per line.",
       .since = "3.0.0",
       .complexity = "O(N), where N is the number of members",
       .remark = "A node is flagged `fail` if the leader of its shard cannot reach it, "
                 "and `fail?` if its entire shard is unresponsive.",
       .tips = "nondeterministic_output"},
      {.name = "links",
       .arity = 2,
       .flags = kAlwaysAvailableFlags,
       .keys = {},
       .local = cluster_links,
       .group = "cluster",
       .summary = "Lists the connections between this node and the other members.",
       .since = "7.0.0",
       .complexity = "O(N), where N is the number of members",
       .tips = "nondeterministic_output"},
      {.name = "myid",
       .arity = 2,
       .flags = kAlwaysAvailableFlags,
       .keys = {},
       .local = cluster_myid,
       .group = "cluster",
       .summary = "Returns this node's 40-character name, as shown by CLUSTER NODES.",
       .since = "3.0.0",
       .complexity = "O(1)"},
      {.name = "myshardid",
       .arity = 2,
       .flags = kAlwaysAvailableFlags,
       .keys = {},
       .local = cluster_myshardid,
       .group = "cluster",
       .summary =
           "Returns the ID of this node's shard, which is also shown as raft_shard_id in INFO.",
       .since = "7.2.0",
       .complexity = "O(1)"},
      {.name = "keyslot",
       .arity = 3,
       .flags = kAlwaysAvailableFlags,
       .keys = {},
       .local = cluster_keyslot,
       .group = "cluster",
       .summary = "Computes the hash slot of a key.",
       .since = "3.0.0",
       .complexity = "O(N), where N is the number of bytes in the key",
       .arguments = kKeyArguments},
      {.name = "countkeysinslot",
       .arity = 3,
       .flags = kReadonly | kStale,
       .keys = {},
       .data = cluster::countkeysinslot,
       .group = "cluster",
       .summary = "Counts the keys in a hash slot.",
       .since = "3.0.0",
       .complexity = "O(N), where N is the total number of keys",
       .arguments = kSlotArguments,
       .remark = "Scans the entire keyspace. Intended for testing and repair."},
      {.name = "getkeysinslot",
       .arity = 4,
       .flags = kReadonly | kStale,
       .keys = {},
       .data = cluster::getkeysinslot,
       .group = "cluster",
       .summary = "Lists the keys in a hash slot, up to the specified count.",
       .since = "3.0.0",
       .complexity = "O(N), where N is the total number of keys",
       .arguments = kSlotCountArguments,
       .remark = "Scans the entire keyspace. Intended for testing and repair.",
       .tips = "nondeterministic_output"},
      {.name = "meet",
       .arity = -4,
       .flags = kAdmin | kStale,
       .keys = {},
       .local = cluster_meet,
       .group = "cluster",
       .summary = "Not supported. In Redis, adds a node to the cluster.",
       .since = "3.0.0",
       .complexity = "O(1)",
       .arguments = kMeetArguments,
       .remark = "Always returns an error. Use `RAFT.MEMBERS ADD` instead."},
      {.name = "forget",
       .arity = 3,
       .flags = kAdmin | kStale,
       .keys = {},
       .local = cluster_forget,
       .group = "cluster",
       .summary = "Not supported. In Redis, removes a node from the cluster.",
       .since = "3.0.0",
       .complexity = "O(1)",
       .arguments = kNodeArguments,
       .remark = "Always returns an error. Use `RAFT.MEMBERS REMOVE` instead."},
      {.name = "replicate",
       .arity = 3,
       .flags = kAdmin | kStale,
       .keys = {},
       .local = cluster_replicate,
       .group = "cluster",
       .summary = "Not supported. In Redis, makes the node a replica of another node.",
       .since = "3.0.0",
       .complexity = "O(1)",
       .arguments = kNodeArguments,
       .remark = "Always returns an error, because all members replicate from the leader."},
      {.name = "failover",
       .arity = -2,
       .flags = kAdmin | kStale,
       .keys = {},
       .local = cluster_failover,
       .group = "cluster",
       .summary = "Not supported. In Redis, promotes a replica to master.",
       .since = "3.0.0",
       .complexity = "O(1)",
       .arguments = kClusterFailoverArguments,
       .remark = "Always returns an error with the leader's address. "
                 "Send `RAFT.TRANSFER` to the leader instead."},
      {.name = "replicas",
       .arity = 3,
       .flags = kAdmin | kStale,
       .keys = {},
       .local = cluster_replicas,
       .group = "cluster",
       .summary = "Lists the followers of the specified leader.",
       .since = "5.0.0",
       .complexity = "O(N), where N is the number of members",
       .arguments = kNodeArguments,
       .tips = "nondeterministic_output"},
      {.name = "slaves",
       .arity = 3,
       .flags = kAdmin | kStale,
       .keys = {},
       .local = cluster_replicas,
       .group = "cluster",
       .summary = "Lists the followers of the specified leader.",
       .since = "3.0.0",
       .complexity = "O(N), where N is the number of members",
       .arguments = kNodeArguments,
       .tips = "nondeterministic_output",
       .deprecated_since = "5.0.0",
       .replaced_by = "`CLUSTER REPLICAS`"},
      {.name = "count-failure-reports",
       .arity = 3,
       .flags = kAdmin | kStale,
       .keys = {},
       .local = cluster_count_failure_reports,
       .group = "cluster",
       .summary = "Reports whether the leader considers a member to be down.",
       .since = "3.0.0",
       .complexity = "O(N), where N is the number of members",
       .arguments = kNodeArguments,
       .remark = "Returns 1 if the leader of the member's shard cannot reach the member, "
                 "and 0 otherwise.",
       .tips = "nondeterministic_output"},
      {.name = "saveconfig",
       .arity = 2,
       .flags = kAdmin | kStale | kNoAsyncLoading,
       .keys = {},
       .local = cluster_saveconfig,
       .group = "cluster",
       .summary = "Has no effect, because the cluster membership is always persisted to disk.",
       .since = "3.0.0",
       .complexity = "O(1)",
       .remark = "The membership is stored in the Raft log."},
      {.name = "reset",
       .arity = -2,
       .flags = kAdmin | kStale | kNoScript,
       .keys = {},
       .local = cluster_reset,
       .group = "cluster",
       .summary = "Not supported. In Redis, clears the node's cluster state.",
       .since = "3.0.0",
       .complexity = "O(1)",
       .arguments = kResetArguments,
       .remark = "Always returns an error. Use `RAFT.MEMBERS REMOVE` instead."},
      always_failing_spec("addslots", -3, cluster_slot_change, "3.0.0", kSlotsArguments),
      always_failing_spec("addslotsrange", -4, cluster_slot_change, "7.0.0", kSlotRangesArguments),
      always_failing_spec("delslots", -3, cluster_slot_change, "3.0.0", kSlotsArguments),
      always_failing_spec("delslotsrange", -4, cluster_slot_change, "7.0.0", kSlotRangesArguments),
      always_failing_spec("flushslots", 2, cluster_slot_change, "3.0.0"),
      always_failing_spec("setslot", -4, cluster_slot_change, "3.0.0", kSetslotArguments),
      always_failing_spec("bumpepoch", 2, cluster_epoch_change, "3.0.0"),
      always_failing_spec("set-config-epoch", 3, cluster_epoch_change, "3.0.0", kEpochArguments),
      help_subcommand("cluster", "5.0.0"),
  };
  return kSubcommands;
}

}  // namespace

std::string cluster_node_name(const std::string& shard_id, uint64_t member_id) {
  const std::string seed = fmt::format("{}/{}", shard_id, member_id);
  const XXH128_hash_t first = XXH3_128bits_withSeed(seed.data(), seed.size(), 0);
  const XXH128_hash_t second = XXH3_128bits_withSeed(seed.data(), seed.size(), 1);
  return fmt::format("{:016x}{:016x}{:08x}", first.high64, first.low64,
                     static_cast<uint32_t>(second.low64));
}

std::span<const CommandSpec> cluster_commands() {
  static const CommandSpec kCommands[] = {
      {.name = "cluster",
       .arity = -2,
       .flags = 0,
       .keys = {},
       .group = "cluster",
       .summary = "Describes nodes, shards and hash slots.",
       .since = "3.0.0",
       .complexity = "Depends on the subcommand.",
       .subcommands = cluster_subcommands()},
      {.name = "readonly",
       .arity = 1,
       .flags = kLoading | kStale | kFast | kConnectionCategory,
       .keys = {},
       .local = readonly,
       .group = "cluster",
       .summary = "Allows a follower to serve reads on this connection.",
       .since = "3.0.0",
       .complexity = "O(1)",
       .remark = "The behavior depends on `--follower_reads`. "
                 "With `stale`, the follower may return stale data. With `linearizable`, "
                 "the follower first checks with the leader that it is up to date. "
                 "With `off`, reads are still redirected with `MOVED`."},
      {.name = "readwrite",
       .arity = 1,
       .flags = kLoading | kStale | kFast | kConnectionCategory,
       .keys = {},
       .local = readwrite,
       .group = "cluster",
       .summary = "Turns off READONLY mode for this connection.",
       .since = "3.0.0",
       .complexity = "O(1)"},
      {.name = "asking",
       .arity = 1,
       .flags = kFast | kConnectionCategory | kOvertakes,
       .keys = {},
       .local = asking,
       .group = "cluster",
       .summary = "Indicates that the next command follows an ASK redirection.",
       .since = "3.0.0",
       .complexity = "O(1)",
       .remark = "Has no effect, because RaftKV never returns `ASK`."},
  };
  return kCommands;
}

}  // namespace raftkv::server
