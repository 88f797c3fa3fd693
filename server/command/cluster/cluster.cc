// CLUSTER and the commands of cluster clients.

#define XXH_INLINE_ALL
#include <fmt/format.h>
#include <xxhash.h>

#include <algorithm>

#include "server/command/args/args.h"
#include "server/command/cluster/cluster_keys.h"
#include "server/command/cluster/cluster_view.h"
#include "server/command/core/host.h"
#include "server/command/core/local_text.h"
#include "server/stats/shard_status.h"

namespace raftkv::server {
namespace {

// CLUSTER LEADER: host, port, node name, id and term. The address comes first, for shell scripts.
void cluster_leader(LocalContext& context) {
  const ClusterView view = view_cluster(context.host, context.client);
  if (!view.has_leader) {
    return context.reply.error("CLUSTERDOWN no leader is known, an election may be running");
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
    reply.bulk(cluster_node_name(host.cluster.cluster_id(), link.member));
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
    return context.reply.error("CLUSTERDOWN this shard has not joined; see raftkv-cli shards");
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
      cluster_node_name(context.host.cluster.cluster_id(), context.host.cluster.self_id()));
}

// The name of a shard is made with the id 0, which no member has.
void cluster_myshardid(LocalContext& context) {
  context.reply.bulk(cluster_node_name(context.host.cluster.cluster_id(), 0));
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
      "ERR use RAFT.MEMBERS REMOVE id (or raftkv-cli members remove): the members agree on it");
}

void cluster_meet(LocalContext& context) {
  context.reply.error(
      "ERR use RAFT.MEMBERS ADD id client_host:port peer_host:port (or raftkv-cli members add)");
}

void cluster_replicate(LocalContext& context) {
  context.reply.error(
      "ERR every member replicates the leader: RAFT.MEMBERS ADD adds one, RAFT.MEMBERS PROMOTE "
      "lets it vote");
}

// In Redis the replica that gets this command takes over. Here, the client must ask the leader to
// transfer leadership.
void cluster_failover(LocalContext& context) {
  const ClusterView view = view_cluster(context.host, context.client);
  if (!view.has_leader) {
    return context.reply.error("CLUSTERDOWN no leader is known, an election may be running");
  }
  context.reply.error(fmt::format(
      "ERR send RAFT.TRANSFER{} to the leader, {} (or raftkv-cli transfer{})",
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
      "ERR use RAFT.MEMBERS REMOVE id (or raftkv-cli members remove) to remove a node from its "
      "cluster. To use the node again, start it with an empty data directory");
}

void cluster_slot_change(LocalContext& context) {
  context.reply.error(
      "ERR each slot always has an owner; raftkv-cli shards moves slots together with their keys");
}

void cluster_epoch_change(LocalContext& context) {
  context.reply.error("ERR the epoch is Raft's term, which only elections change");
}

constexpr ArgDoc kSlotsArguments[] = {
    {.name = "slot", .type = "integer", .flags = ArgDoc::kMultiple}};
constexpr ArgDoc kSlotRange[] = {{.name = "start-slot", .type = "integer"},
                                 {.name = "end-slot", .type = "integer"}};
constexpr ArgDoc kSlotRangesArguments[] = {{.name = "start-slot_end-slot",
                                            .type = "block",
                                            .flags = ArgDoc::kMultiple,
                                            .children = kSlotRange}};
constexpr ArgDoc kSetslotChoice[] = {{.name = "node-id", .type = "string", .token = "IMPORTING"},
                                     {.name = "node-id", .type = "string", .token = "MIGRATING"},
                                     {.name = "node-id", .type = "string", .token = "NODE"},
                                     {.name = "stable", .type = "pure-token", .token = "STABLE"}};
constexpr ArgDoc kSetslotArguments[] = {
    {.name = "slot", .type = "integer"},
    {.name = "subcommand", .type = "oneof", .children = kSetslotChoice}};
constexpr ArgDoc kEpochArguments[] = {{.name = "config-epoch", .type = "integer"}};
constexpr ArgDoc kResetChoice[] = {{.name = "hard", .type = "pure-token", .token = "HARD"},
                                   {.name = "soft", .type = "pure-token", .token = "SOFT"}};
constexpr ArgDoc kResetArguments[] = {
    {.name = "hard_soft", .type = "oneof", .flags = ArgDoc::kOptional, .children = kResetChoice}};

// A command that changes a Redis cluster and always fails here.
CommandSpec always_failing_spec(const char* name, int arity, LocalHandler why, const char* since,
                                std::span<const ArgDoc> arguments = {}) {
  return {.name = name,
          .arity = arity,
          .flags = kAdmin | kStale | kNoAsyncLoading,
          .keys = {},
          .local = why,
          .group = "cluster",
          .summary = "Would change which node serves which slots, or since when.",
          .since = since,
          .complexity = "O(1)",
          .arguments = arguments,
          .remark = "Always an error that says why."};
}

constexpr ArgDoc kKeyArguments[] = {{.name = "key", .type = "string"}};
constexpr ArgDoc kSlotArguments[] = {{.name = "slot", .type = "integer"}};
constexpr ArgDoc kNodeArguments[] = {{.name = "node-id", .type = "string"}};
constexpr ArgDoc kMeetArguments[] = {
    {.name = "ip", .type = "string"},
    {.name = "port", .type = "integer"},
    {.name = "cluster-bus-port", .type = "integer", .flags = ArgDoc::kOptional}};
constexpr ArgDoc kFailoverChoice[] = {
    {.name = "force", .type = "pure-token", .token = "FORCE"},
    {.name = "takeover", .type = "pure-token", .token = "TAKEOVER"}};
constexpr ArgDoc kClusterFailoverArguments[] = {
    {.name = "options", .type = "oneof", .flags = ArgDoc::kOptional, .children = kFailoverChoice}};
constexpr ArgDoc kSlotCountArguments[] = {{.name = "slot", .type = "integer"},
                                          {.name = "count", .type = "integer"}};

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
       .summary = "Returns host, port, name and number of the leader, and its term.",
       .since = "7.0.0",
       .complexity = "O(N) where N is the number of members",
       .remark = "RaftKV's own. `CLUSTERDOWN` if no leader is known."},
      {.name = "info",
       .arity = 2,
       .flags = kAlwaysAvailableFlags,
       .keys = {},
       .local = cluster_info,
       .group = "cluster",
       .summary = "Describes the state of the cluster.",
       .since = "3.0.0",
       .complexity = "O(N) where N is the number of members",
       .remark = "`cluster_state` is `ok` while this node knows a leader; epochs are Raft's term.",
       .tips = "nondeterministic_output"},
      {.name = "slots",
       .arity = 2,
       .flags = kAlwaysAvailableFlags,
       .keys = {},
       .local = cluster_slots,
       .group = "cluster",
       .summary = "Returns which nodes serve which slots.",
       .since = "3.0.0",
       .complexity = "O(N) where N is the number of members",
       .remark = "The leader comes first, or this node if it knows none.",
       .tips = "nondeterministic_output"},
      {.name = "shards",
       .arity = 2,
       .flags = kAlwaysAvailableFlags,
       .keys = {},
       .local = cluster_shards,
       .group = "cluster",
       .summary = "Returns the shards with their slots and nodes.",
       .since = "7.0.0",
       .complexity = "O(N) where N is the number of members",
       .remark = "Lists all slots, also while no leader is known.",
       .tips = "nondeterministic_output"},
      {.name = "nodes",
       .arity = 2,
       .flags = kAlwaysAvailableFlags,
       .keys = {},
       .local = cluster_nodes,
       .group = "cluster",
       .summary = "Describes the members, one a line.",
       .since = "3.0.0",
       .complexity = "O(N) where N is the number of members",
       .remark = "`fail`: its leader does not hear it. `fail?`: its whole shard is silent.",
       .tips = "nondeterministic_output"},
      {.name = "links",
       .arity = 2,
       .flags = kAlwaysAvailableFlags,
       .keys = {},
       .local = cluster_links,
       .group = "cluster",
       .summary = "Describes the connections between this node and the other members.",
       .since = "7.0.0",
       .complexity = "O(N) where N is the number of members",
       .tips = "nondeterministic_output"},
      {.name = "myid",
       .arity = 2,
       .flags = kAlwaysAvailableFlags,
       .keys = {},
       .local = cluster_myid,
       .group = "cluster",
       .summary = "Returns the name of this node.",
       .since = "3.0.0",
       .complexity = "O(1)"},
      {.name = "myshardid",
       .arity = 2,
       .flags = kAlwaysAvailableFlags,
       .keys = {},
       .local = cluster_myshardid,
       .group = "cluster",
       .summary = "Returns the name of the shard to which this node belongs: the same for all.",
       .since = "7.2.0",
       .complexity = "O(1)"},
      {.name = "keyslot",
       .arity = 3,
       .flags = kAlwaysAvailableFlags,
       .keys = {},
       .local = cluster_keyslot,
       .group = "cluster",
       .summary = "Returns the slot of a key.",
       .since = "3.0.0",
       .complexity = "O(N) where N is the number of bytes in the key",
       .arguments = kKeyArguments},
      {.name = "countkeysinslot",
       .arity = 3,
       .flags = kReadonly | kStale,
       .keys = {},
       .data = cluster::countkeysinslot,
       .group = "cluster",
       .summary = "Counts the keys of a slot.",
       .since = "3.0.0",
       .complexity = "O(N) where N is the number of all keys",
       .arguments = kSlotArguments,
       .remark = "Walks all keys: meant for tests and repairs."},
      {.name = "getkeysinslot",
       .arity = 4,
       .flags = kReadonly | kStale,
       .keys = {},
       .data = cluster::getkeysinslot,
       .group = "cluster",
       .summary = "Lists keys of a slot.",
       .since = "3.0.0",
       .complexity = "O(N) where N is the number of all keys",
       .arguments = kSlotCountArguments,
       .remark = "Walks all keys: meant for tests and repairs.",
       .tips = "nondeterministic_output"},
      {.name = "meet",
       .arity = -4,
       .flags = kAdmin | kStale,
       .keys = {},
       .local = cluster_meet,
       .group = "cluster",
       .summary = "Would make another node join the cluster.",
       .since = "3.0.0",
       .complexity = "O(1)",
       .arguments = kMeetArguments,
       .remark = "Always an error that names `RAFT.MEMBERS ADD`."},
      {.name = "forget",
       .arity = 3,
       .flags = kAdmin | kStale,
       .keys = {},
       .local = cluster_forget,
       .group = "cluster",
       .summary = "Would remove a node from the cluster.",
       .since = "3.0.0",
       .complexity = "O(1)",
       .arguments = kNodeArguments,
       .remark = "Always an error that names `RAFT.MEMBERS REMOVE`."},
      {.name = "replicate",
       .arity = 3,
       .flags = kAdmin | kStale,
       .keys = {},
       .local = cluster_replicate,
       .group = "cluster",
       .summary = "Would make the node a replica of another one.",
       .since = "3.0.0",
       .complexity = "O(1)",
       .arguments = kNodeArguments,
       .remark = "Always an error: every member replicates the leader."},
      {.name = "failover",
       .arity = -2,
       .flags = kAdmin | kStale,
       .keys = {},
       .local = cluster_failover,
       .group = "cluster",
       .summary = "Would make the node take over from its master.",
       .since = "3.0.0",
       .complexity = "O(1)",
       .arguments = kClusterFailoverArguments,
       .remark = "Always an error that names `RAFT.TRANSFER` and the leader to send it to."},
      {.name = "replicas",
       .arity = 3,
       .flags = kAdmin | kStale,
       .keys = {},
       .local = cluster_replicas,
       .group = "cluster",
       .summary = "Describes the members that follow the leader.",
       .since = "5.0.0",
       .complexity = "O(N) where N is the number of members",
       .arguments = kNodeArguments,
       .tips = "nondeterministic_output"},
      {.name = "slaves",
       .arity = 3,
       .flags = kAdmin | kStale,
       .keys = {},
       .local = cluster_replicas,
       .group = "cluster",
       .summary = "Describes the members that follow the leader.",
       .since = "3.0.0",
       .complexity = "O(N) where N is the number of members",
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
       .summary = "Returns whether the leader takes a member for dead.",
       .since = "3.0.0",
       .complexity = "O(N) where N is the number of members",
       .arguments = kNodeArguments,
       .remark = "1 if this node leads and has not heard from it; else 0.",
       .tips = "nondeterministic_output"},
      {.name = "saveconfig",
       .arity = 2,
       .flags = kAdmin | kStale | kNoAsyncLoading,
       .keys = {},
       .local = cluster_saveconfig,
       .group = "cluster",
       .summary = "Makes sure that the members are written down.",
       .since = "3.0.0",
       .complexity = "O(1)",
       .remark = "They always are: in the log."},
      {.name = "reset",
       .arity = -2,
       .flags = kAdmin | kStale | kNoScript,
       .keys = {},
       .local = cluster_reset,
       .group = "cluster",
       .summary = "Would make the node forget its cluster.",
       .since = "3.0.0",
       .complexity = "O(1)",
       .arguments = kResetArguments,
       .remark = "Always an error that names `RAFT.MEMBERS REMOVE`."},
      always_failing_spec("addslots", -3, cluster_slot_change, "3.0.0", kSlotsArguments),
      always_failing_spec("addslotsrange", -4, cluster_slot_change, "7.0.0", kSlotRangesArguments),
      always_failing_spec("delslots", -3, cluster_slot_change, "3.0.0", kSlotsArguments),
      always_failing_spec("delslotsrange", -4, cluster_slot_change, "7.0.0", kSlotRangesArguments),
      always_failing_spec("flushslots", 2, cluster_slot_change, "3.0.0"),
      always_failing_spec("setslot", -4, cluster_slot_change, "3.0.0", kSetslotArguments),
      always_failing_spec("bumpepoch", 2, cluster_epoch_change, "3.0.0"),
      always_failing_spec("set-config-epoch", 3, cluster_epoch_change, "3.0.0", kEpochArguments),
      {.name = "help",
       .arity = 2,
       .flags = kAlwaysAvailableFlags,
       .keys = {},
       .local = reply_help,
       .group = "cluster",
       .summary = "Prints this help.",
       .since = "5.0.0",
       .complexity = "O(1)"},
  };
  return kSubcommands;
}

}  // namespace

std::string cluster_node_name(const std::string& cluster_id, uint64_t member_id) {
  const std::string seed = fmt::format("{}/{}", cluster_id, member_id);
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
       .summary = "A container for commands about the cluster.",
       .since = "3.0.0",
       .complexity = "Depends on subcommand.",
       .subcommands = cluster_subcommands()},
      {.name = "readonly",
       .arity = 1,
       .flags = kLoading | kStale | kFast | kConnectionCategory,
       .keys = {},
       .local = readonly,
       .group = "cluster",
       .summary = "Lets a follower answer the reads of the connection.",
       .since = "3.0.0",
       .complexity = "O(1)",
       .remark = "With `--follower_reads=stale` what a follower answers may lag behind the leader; "
                 "with `linearizable` it asks the leader first; with `off` it answers `MOVED` as "
                 "before."},
      {.name = "readwrite",
       .arity = 1,
       .flags = kLoading | kStale | kFast | kConnectionCategory,
       .keys = {},
       .local = readwrite,
       .group = "cluster",
       .summary = "Takes back READONLY.",
       .since = "3.0.0",
       .complexity = "O(1)"},
      {.name = "asking",
       .arity = 1,
       .flags = kFast | kConnectionCategory | kOvertakes,
       .keys = {},
       .local = asking,
       .group = "cluster",
       .summary = "Announces a command that follows an ASK redirection.",
       .since = "3.0.0",
       .complexity = "O(1)",
       .remark = "No client is sent `ASK`, so it has no effect."},
  };
  return kCommands;
}

}  // namespace raftkv::server
