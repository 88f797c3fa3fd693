// RAFT.SNAPSHOT: lets clients read the file of the newest snapshot in parts, for backups and for
// moving the data to a Redis (raftkv-cli export).
#include <fmt/format.h>
#include <utility>

#include "server/command/cluster/backup_command.h"
#include "server/command/connection/access.h"
#include "server/command/core/doc_args.h"
#include "server/command/core/host.h"
#include "server/command/core/local_text.h"

namespace raftkv::server {
namespace {

void snapshot_info(LocalContext& context) {
  const auto file = context.host.persistence.snapshot_file();
  resp::ReplyWriter& reply = context.reply;
  if (!file) return reply.error("ERR " + file.error().text);
  reply.map(5);
  number_field(reply, "node", context.host.cluster.self_id());
  number_field(reply, "index", file->index);
  number_field(reply, "term", file->term);
  number_field(reply, "time_ms", file->time_us / 1000);
  number_field(reply, "bytes", file->bytes);
}

void snapshot_read(LocalContext& context) {
  uint64_t numbers[4] = {};
  for (size_t i = 0; i < 4; ++i) {
    const auto number = parse_integer(context.args[2 + i]);
    if (!number || *number < 0) return context.reply.error(kNotAnInteger);
    numbers[i] = static_cast<uint64_t>(*number);
  }
  const auto [index, term, offset, count] = numbers;
  // The file may have data from after a change of users that this node does not know yet.
  if (index > context.host.dataset.applied_index()) {
    return context.reply.error(
        context.host.dataset.loading()
            ? "LOADING this node has not finished loading the requested snapshot"
            : "NOSNAPSHOT this node has not reached the requested index; "
              "use RAFT.SNAPSHOT INFO to find its latest snapshot");
  }
  const auto bytes = context.host.persistence.read_snapshot(index, term, offset, count);
  if (!bytes) return context.reply.error(bytes.error().text);
  if (std::exchange(context.client.login.audited_snapshot_index, index) != index) {
    context.host.services.access().audit().record_read(context.client, context.args,
                                                       context.host.node.monotonic_us());
  }
  context.reply.bulk(*bytes);
}

constexpr ArgDoc kReadArguments[] = {arg::integer("index"), arg::integer("term"),
                                     arg::integer("offset"), arg::integer("count")};

std::span<const CommandSpec> snapshot_subcommands() {
  static constexpr CommandSpec kSubcommands[] = {
      {.name = "info",
       .arity = 2,
       .flags = kAdmin | kNoScript | kStale | kLoading,
       .keys = {},
       .local = snapshot_info,
       .group = "raft",
       .summary = "Returns information about this node's latest snapshot.",
       .since = "7.0.0",
       .complexity = "O(1)",
       .remark = "`index` is 0 if there is no snapshot yet. Use `SAVE` to take one.",
       .tips = "nondeterministic_output"},
      {.name = "read",
       .arity = 6,
       .flags = kAdmin | kNoScript | kNoMulti | kStale | kLoading,
       .keys = {},
       .local = snapshot_read,
       .group = "raft",
       .summary = "Reads part of a snapshot file, which is in Redis RDB format.",
       .since = "7.0.0",
       .complexity = "O(N), where N is the number of bytes",
       .arguments = kReadArguments,
       .remark = "Returns at most 1 MiB per call, and an empty string at the end of the file. "
                 "If a newer snapshot replaces the one being read, "
                 "the old snapshot remains available for one minute after the last read. "
                 "Later reads fail with `NOSNAPSHOT`. Requires permission to read all keys.",
       .tips = "nondeterministic_output",
       .reads_any_key = [](Args) { return ""; }},
      help_subcommand("raft", "7.0.0"),
  };
  return kSubcommands;
}

}  // namespace

std::span<const CommandSpec> snapshot_commands() {
  static const CommandSpec kCommands[] = {
      {.name = "raft.snapshot",
       .arity = -2,
       .flags = 0,
       .keys = {},
       .group = "raft",
       .summary = "Reads this node's snapshot files.",
       .since = "7.0.0",
       .complexity = "Depends on the subcommand.",
       .subcommands = snapshot_subcommands(),
       .internal = true},
      backup_command(),
  };
  return kCommands;
}

}  // namespace raftkv::server
