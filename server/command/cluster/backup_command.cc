#include "server/command/cluster/backup_command.h"

#include <algorithm>
#include <ranges>
#include <utility>

#include "server/command/args/args.h"
#include "server/command/connection/access.h"
#include "server/command/core/doc_args.h"
#include "server/command/core/host.h"
#include "server/command/core/local_text.h"

namespace raftkv::server {
namespace {

constexpr size_t kBackupTextBytesMax = 512;

void backup_log(LocalContext& context) {
  const auto index = parse_integer(context.args[2]);
  const auto bytes = parse_integer(context.args[3]);
  if (!index || !bytes || *index < 0 || *bytes < 0) return context.reply.error(kNotAnInteger);
  const LogPart part = context.host.persistence.read_log(
      context.client, static_cast<uint64_t>(*index), static_cast<uint64_t>(*bytes));
  if (!part.records.empty() && !std::exchange(context.client.login.audited_log_read, true)) {
    context.host.services.access().audit().record_read(context.client, context.args,
                                                       context.host.node.monotonic_us());
  }
  context.reply.array(4);
  context.reply.bulk(context.host.cluster.shard_id());
  context.reply.integer(static_cast<int64_t>(part.first));
  context.reply.integer(static_cast<int64_t>(part.last));
  context.reply.bulk(part.records);
}

void backup_digest(LocalContext& context) {
  context.host.persistence.request_digest();
  context.reply.ok();
}

// For a location, then `Numbers` numbers, then perhaps a text. Texts go into INFO and findings.
template <size_t Numbers, int64_t Min = 0>
std::string validate_backup_record(Args args) {
  for (size_t i = 2; i < args.size(); ++i) {
    if (i > 2 && i - 2 <= Numbers) {
      if (parse_integer(args[i]).value_or(Min - 1) < Min) return kNotAnInteger;
    } else if (args[i].size() > kBackupTextBytesMax ||
               std::ranges::any_of(args[i], [](unsigned char c) { return c < ' '; })) {
      return "ERR the location and problem arguments must be at most 512 bytes long "
             "and must not contain control characters";
    }
  }
  return "";
}

std::string validate_backup_window(Args window) {
  constexpr size_t kArchiveAt = 3;
  if (window.size() < kArchiveAt + 3 || window.size() % 2 != 0)
    return wrong_number_of_arguments("raft.backup|done");
  if (window[kArchiveAt].size() > kBackupTextBytesMax) return kSyntaxError;
  const auto number = [](std::string_view word) { return parse_integer(word).value_or(-1); };
  if (std::ranges::min(window.first(kArchiveAt) | std::views::transform(number)) < 0)
    return kNotAnInteger;
  int64_t previous = 0;
  for (size_t i = kArchiveAt + 1; i < window.size(); i += 2) {
    const int64_t first = number(window[i]);
    const int64_t last = number(window[i + 1]);
    if (first <= std::exchange(previous, last) || last < first)
      return "ERR each period must be a range of log indexes, "
             "and the periods must be in ascending order";
  }
  return "";
}

std::string validate_backup_done(Args args) {
  constexpr size_t kWindowAt = 5;
  const std::string error = validate_backup_record<1, -1>(args.first(kWindowAt));
  return error.empty() && args.size() > kWindowAt ? validate_backup_window(args.subspan(kWindowAt))
                                                  : error;
}

constexpr CommandFlags kBackupRecordFlags =
    kAdmin | kNoScript | kNoMulti | kFast | kStateMachine | kHiddenWrite;

constexpr ArgDoc kBackupLogArguments[] = {arg::integer("index"), arg::integer("bytes")};
constexpr ArgDoc kBackupExpectArguments[] = {arg::string("location"),
                                             arg::integer("max-age-seconds")};
constexpr ArgDoc kBackupPeriodArguments[] = {arg::integer("first-index"),
                                             arg::integer("last-index")};
constexpr ArgDoc kBackupWindowArguments[] = {
    arg::integer("oldest-us"), arg::integer("continuous-us"), arg::integer("keep-seconds"),
    arg::string("archive"), arg::block("period", kBackupPeriodArguments).multiple()};
constexpr ArgDoc kBackupDoneArguments[] = {arg::string("location"), arg::integer("time-us"),
                                           arg::string("problem"),
                                           arg::block("window", kBackupWindowArguments).optional()};
constexpr ArgDoc kBackupVerifiedArguments[] = {arg::string("location"), arg::integer("elapsed-ms"),
                                               arg::integer("time-us"), arg::string("problem")};
constexpr ArgDoc kBackupEndArguments[] = {arg::string("location")};

constexpr CommandSpec kBackupSubcommands[] = {
    {.name = "log",
     .arity = 4,
     .flags = kAdmin | kNoScript | kNoMulti | kStale | kLoading,
     .keys = {},
     .local = backup_log,
     .group = "raft",
     .summary = "Returns committed entries from this node's log.",
     .since = "7.0.0",
     .complexity = "O(N), where N is the number of bytes",
     .arguments = kBackupLogArguments,
     .remark = "Returns the shard ID, the first and last log indexes available on this node, "
               "and the [records](archive-format.md#records) starting at `index`. "
               "Each call returns at most 1 MiB, unless a single entry is larger. "
               "Requires permission to read all keys.",
     .tips = "nondeterministic_output",
     .reads_any_key = [](Args) { return ""; }},
    {.name = "digest",
     .arity = 2,
     .flags = kAdmin | kNoScript | kNoMulti | kFast,
     .keys = {},
     .local = backup_digest,
     .group = "raft",
     .summary = "Asks the leader to write a digest of the dataset to the log.",
     .since = "7.0.0",
     .complexity = "O(1). Computing the digest is O(N) and runs in the background.",
     .remark = "The digest is used to verify restored data."},
    {.name = "expect",
     .arity = 4,
     .flags = kBackupRecordFlags,
     .keys = {},
     .operation = StateOperation::kExpectBackup,
     .group = "raft",
     .summary = "Sets the maximum allowed age of the backup at the specified location.",
     .since = "7.0.0",
     .complexity = "O(1)",
     .arguments = kBackupExpectArguments,
     .remark = "A warning is reported if the backup exceeds this age. "
               "A value of 0 means no limit.",
     .validate = validate_backup_record<1>,
     .audited = true},
    {.name = "done",
     .arity = -5,
     .flags = kBackupRecordFlags,
     .keys = {},
     .operation = StateOperation::kRecordBackup,
     .group = "raft",
     .summary = "Records the points in time that can be restored from a backup.",
     .since = "7.0.0",
     .complexity = "O(1)",
     .arguments = kBackupDoneArguments,
     .remark = "`time-us` is the timestamp of the latest restorable log entry. "
               "Specify 0 if there is no such entry, or -1 to keep the previous value. "
               "Returns the time at which backup verification started failing, "
               "or 0 if it is not failing.",
     .validate = validate_backup_done},
    {.name = "verified",
     .arity = 6,
     .flags = kBackupRecordFlags,
     .keys = {},
     .operation = StateOperation::kRecordVerification,
     .group = "raft",
     .summary = "Records the result of a test restore.",
     .since = "7.0.0",
     .complexity = "O(1)",
     .arguments = kBackupVerifiedArguments,
     .remark = "Returns an empty string if the backup passed verification, "
               "or the reason for the failure otherwise.",
     .validate = validate_backup_record<2>},
    {.name = "end",
     .arity = 3,
     .flags = kBackupRecordFlags,
     .keys = {},
     .operation = StateOperation::kEndBackup,
     .group = "raft",
     .summary = "Stops monitoring the backup at the specified location.",
     .since = "7.0.0",
     .complexity = "O(1)",
     .arguments = kBackupEndArguments,
     .remark = "Returns 1 on success, or 0 if the location is unknown.",
     .validate = validate_backup_record<0>,
     .audited = true},
    help_subcommand("raft", "7.0.0"),
};

}  // namespace

CommandSpec backup_command() {
  return {.name = "raft.backup",
          .arity = -2,
          .flags = 0,
          .keys = {},
          .group = "raft",
          .summary = "Controls backups for raftkv-cli.",
          .since = "7.0.0",
          .complexity = "Depends on the subcommand.",
          .subcommands = kBackupSubcommands,
          .internal = true};
}

}  // namespace raftkv::server
