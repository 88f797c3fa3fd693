// FAILOVER, BGREWRITEAOF and LOLWUT. The first two do what comes closest in a Raft cluster: a
// leadership transfer and a snapshot.

#include <fmt/format.h>

#include <algorithm>

#include "server/command/args/arg_reader.h"
#include "server/command/core/doc_args.h"
#include "server/command/core/families.h"
#include "server/command/core/host.h"
#include "server/command/core/local_text.h"
#include "server/command/core/version.h"

namespace raftkv::server {
namespace {

struct FailoverOptions {
  std::string_view host{};  // empty: to the most caught-up follower
  std::string_view port{};
  bool abort = false;
  bool force = false;
};

FailoverOptions read_failover_options(ArgReader& in) {
  const size_t words = in.left();
  FailoverOptions call;
  while (in.more()) {
    if (in.option("TO", 2)) {
      call.host = in.word();
      call.port = in.word();
    } else if (in.option("TIMEOUT", 1)) {
      in.integer({.min = 1}, "ERR FAILOVER timeout must be greater than 0");
    } else if (!in.flag("ABORT", call.abort) && !in.flag("FORCE", call.force)) {
      in.fail(kSyntaxError);
    }
  }
  if (call.abort && words > 1) in.fail(kSyntaxError);
  return call;
}

// Returns the id of the member with this client host and port; 0 if there is none.
uint64_t member_id_at_address(const ClusterState& cluster, std::string_view address,
                              std::string_view port) {
  for (const Member& member : cluster.members()) {
    if (member.client_host == address && std::to_string(member.client_port) == port) {
      return member.id;
    }
  }
  return 0;
}

void failover(LocalContext& context) {
  ArgReader in(context.args, 1);
  const FailoverOptions call = read_failover_options(in);
  if (in.failed()) return context.reply.error(in.error());
  Host& host = context.host;
  if (call.abort) {
    return context.reply.error(
        host.cluster.transferring_leadership()
            ? "ERR a leadership transfer is in progress and cannot be aborted; "
              "it will complete or fail within one election timeout"
            : "ERR No failover in progress.");
  }
  if (host.cluster.transferring_leadership())
    return context.reply.error("ERR FAILOVER already in progress.");
  if (host.cluster.raft_status().role != raft::Role::kLeader) {
    return context.reply.error("ERR FAILOVER is not valid when server is a replica.");
  }
  if (call.force) {
    return context.reply.error(
        "ERR FAILOVER cannot be forced: a node that is missing acknowledged writes cannot become "
        "the leader");
  }
  const uint64_t target =
      call.host.empty() ? 0 : member_id_at_address(host.cluster, call.host, call.port);
  if (!call.host.empty() && (target == 0 || target == host.cluster.self_id())) {
    return context.reply.error("ERR FAILOVER target HOST and PORT is not a replica.");
  }
  if (!host.cluster.transfer_leadership(target)) {
    return context.reply.error("ERR FAILOVER requires connected replicas.");
  }
  context.reply.ok();
}

// BGREWRITEAOF requests a snapshot, which lets the Raft log (Redis's AOF here) be compacted.
void bgrewriteaof(LocalContext& context) {
  constexpr char kStarted[] = "Background append only file rewriting started";
  if (RedisDump* dump = context.host.persistence.dump(); dump && dump->is_append_only()) {
    // A backup job would go on to copy a file that contains no data.
    if (!dump->saves_beside_aof()) {
      return context.reply.error(
          "ERR with a single append-only file or an empty dbfilename, RaftKV writes append-only "
          "files only when it stops; for a backup, use BGSAVE and copy the dump");
    }
    dump->request();
    return context.reply.simple(kStarted);
  }
  const SnapshotStatus status = context.host.persistence.snapshot_status();
  if (status.in_progress || status.requested) {
    return context.reply.error("ERR Background append only file rewriting already in progress");
  }
  context.host.persistence.request_snapshot();
  context.reply.simple(kStarted);
}

void lolwut(LocalContext& context) {
  constexpr std::string_view kRaft =
      "              |\\\n"
      "              | \\\n"
      "              |  \\\n"
      "              |___\\\n"
      "       _______|_______\n"
      "      (_)(_)(_)(_)(_)(_)\n"
      " ~~~  ~~~~~  ~~~~~~  ~~~~~  ~~\n"
      "\n"
      "Three of five are enough.\n";
  context.reply.verbatim(
      "txt", fmt::format("{}\nRedis ver. {}, RaftKV {}\n", kRaft, kRedisVersion, kRaftkvVersion));
}

constexpr ArgDoc kFailoverTargetArguments[] = {arg::string("host"), arg::integer("port"),
                                               arg::token("force", "FORCE").optional()};
constexpr ArgDoc kFailoverArguments[] = {
    arg::block("target", kFailoverTargetArguments, "TO").optional(),
    arg::token("abort", "ABORT").optional(), arg::integer("milliseconds", "TIMEOUT").optional()};
constexpr ArgDoc kLolwutArguments[] = {arg::integer("version", "VERSION").optional()};

}  // namespace

std::span<const CommandSpec> compatibility_commands() {
  static const CommandSpec kCommands[] = {
      {.name = "failover",
       .arity = -1,
       .flags = kAdmin | kNoScript | kStale | kNoMulti,
       .keys = {},
       .local = failover,
       .group = "server",
       .summary = "Transfers leadership to another node.",
       .since = "6.2.0",
       .complexity = "O(1)",
       .arguments = kFailoverArguments,
       .remark = "Returns `OK` as soon as the transfer starts; "
                 "use `RAFT.TRANSFER` to wait for completion. "
                 "`FORCE` is not supported, because it could lose acknowledged writes. "
                 "`TIMEOUT` is ignored: the leader itself abandons a transfer that stalls.",
       .audited = true},
      {.name = "bgrewriteaof",
       .arity = 1,
       .flags = kAdmin | kNoScript | kNoAsyncLoading,
       .keys = {},
       .local = bgrewriteaof,
       .group = "server",
       .summary = "Takes a snapshot so that the log can be compacted.",
       .since = "1.0.0",
       .complexity = "O(1)",
       .remark = "Takes a snapshot, like `BGSAVE`. A node that has replaced a Redis with "
                 "`appendonly yes` also saves a dump in `appenddirname`, and fails if it has a "
                 "single append-only file instead."},
      {.name = "lolwut",
       .arity = -1,
       .flags = kReadonly | kFast,
       .keys = {},
       .local = lolwut,
       .group = "server",
       .summary = "Returns ASCII art and the server version.",
       .since = "5.0.0",
       .complexity = "O(1)",
       .arguments = kLolwutArguments,
       .remark = "`VERSION` is ignored."},
  };
  return kCommands;
}

}  // namespace raftkv::server
