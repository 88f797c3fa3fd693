#include "server/command/cluster/backup_command.h"

#include "server/command/core/host.h"
#include "server/command/core/local_text.h"

namespace raftkv::server {
namespace {

constexpr int64_t kBackupAgeMsMax = int64_t{365} * 86'400'000;

void backup_log(LocalContext& context) {
  const auto index = parse_integer(context.args[2]);
  const auto bytes = parse_integer(context.args[3]);
  if (!index || !bytes || *index < 0 || *bytes < 0) return context.reply.error(kNotAnInteger);
  const LogPart part = context.host.persistence.read_log(
      context.client, static_cast<uint64_t>(*index), static_cast<uint64_t>(*bytes));
  context.reply.array(4);
  context.reply.bulk(context.host.cluster.cluster_id());
  context.reply.integer(static_cast<int64_t>(part.first));
  context.reply.integer(static_cast<int64_t>(part.last));
  context.reply.bulk(part.records);
}

std::string validate_backup_done(Args args) {
  const auto age_ms = parse_integer(args[2]);
  return age_ms && *age_ms >= 0 && *age_ms <= kBackupAgeMsMax ? "" : kNotAnInteger;
}

constexpr ArgDoc kBackupLogArguments[] = {{.name = "index", .type = "integer"},
                                          {.name = "bytes", .type = "integer"}};
constexpr ArgDoc kBackupDoneArguments[] = {{.name = "age-ms", .type = "integer"}};

constexpr CommandSpec kBackupSubcommands[] = {
    {.name = "log",
     .arity = 4,
     .flags = kAdmin | kNoScript | kNoMulti | kStale | kLoading,
     .keys = {},
     .local = backup_log,
     .group = "raft",
     .summary = "Returns committed entries of the node's log.",
     .since = "7.0.0",
     .complexity = "O(N) where N is the number of bytes",
     .arguments = kBackupLogArguments,
     .remark = "The cluster's id, the first and last index that the node has, and "
               "[records](archive-format.md#records) from `index` on: at most 1 MiB, or one "
               "entry. Its user must be allowed to read all keys.",
     .tips = "nondeterministic_output",
     .reads_any_key = [](Args) { return ""; }},
    {.name = "done",
     .arity = 3,
     .flags = kAdmin | kNoScript | kNoMulti | kFast | kStateMachine | kHiddenWrite,
     .keys = {},
     .operation = StateOperation::kRecordBackup,
     .group = "raft",
     .summary = "Records that a backup has all writes up to age-ms milliseconds ago.",
     .since = "7.0.0",
     .complexity = "O(1)",
     .arguments = kBackupDoneArguments,
     .remark = "For `raft_backup_age_seconds` in `INFO`.",
     .validate = validate_backup_done},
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

}  // namespace

CommandSpec backup_command() {
  return {.name = "raft.backup",
          .arity = -2,
          .flags = 0,
          .keys = {},
          .group = "raft",
          .summary = "A container for the commands of `raftkv-cli backup`.",
          .since = "7.0.0",
          .complexity = "Depends on subcommand.",
          .subcommands = kBackupSubcommands,
          .remark = "RaftKV's own."};
}

uint64_t backup_done_age_us(Args args) {
  return static_cast<uint64_t>(parse_integer(args[2]).value_or(0)) * 1000;
}

}  // namespace raftkv::server
