#include "server/command/admin/import_command.h"

#include <fmt/format.h>

#include <algorithm>

#include "server/command/core/doc_args.h"
#include "server/command/core/host.h"
#include "server/command/core/local_text.h"

namespace raftkv::server {
namespace {

constexpr size_t kImportWordBytesMax = 300;
constexpr size_t kImportProgressBytesMax = size_t{1} << 20;

// Returns an error unless each word is short, printable and without spaces. An import's token and
// source appear in errors and in INFO, and snapshots store them as lines.
std::string validate_import_words(Args words) {
  const auto fits = [](std::string_view word) {
    return !word.empty() && word.size() <= kImportWordBytesMax &&
           std::ranges::all_of(word, [](char c) { return c > ' ' && c <= '~'; });
  };
  if (std::ranges::all_of(words, fits)) return "";
  return fmt::format(
      "ERR the token and the source must each consist of 1 to {} printable "
      "characters, with no spaces",
      kImportWordBytesMax);
}

std::string validate_import_begin(Args args) {
  if (args.size() > kImportPreviousAt + 1) return kSyntaxError;
  return validate_import_words(args.subspan(kImportTokenAt));
}

std::string validate_import_apply(Args args) {
  if (parse_integer(args[kImportSequenceAt]).value_or(0) < 1) {
    return "ERR batch sequence number must be a positive integer";
  }
  if (args[kImportProgressAt].size() <= kImportProgressBytesMax) return "";
  return fmt::format("ERR import progress must not exceed {} bytes", kImportProgressBytesMax);
}

constexpr ArgDoc kImportBeginArguments[] = {arg::string("token"), arg::string("source"),
                                            arg::string("previous-token").optional()};
constexpr ArgDoc kImportApplyArguments[] = {arg::string("token"), arg::integer("sequence"),
                                            arg::string("progress"), arg::string("commands")};
constexpr ArgDoc kImportEndArguments[] = {arg::string("token")};

constexpr CommandFlags kImportFlags = kAdmin | kNoScript | kNoMulti | kStateMachine;

constexpr CommandSpec kImportSubcommands[] = {
    {.name = "begin",
     .arity = -4,
     .flags = kImportFlags | kHiddenWrite,
     .keys = {},
     .operation = StateOperation::kBeginImport,
     .group = "raft",
     .summary = "Puts an empty cluster into import mode, or takes over an existing import.",
     .since = "7.0.0",
     .complexity = "O(1)",
     .arguments = kImportBeginArguments,
     .remark = "In import mode, only the import can modify keys; "
               "other writes fail with `READONLY`. Expiration and eviction are suspended.",
     .validate = validate_import_begin,
     .audited = true},
    {.name = "apply",
     .arity = 6,
     .flags = kImportFlags | kHiddenWrite | kSkipMonitor | kSkipSlowlog,
     .keys = {},
     .operation = StateOperation::kApplyImport,
     .group = "raft",
     .summary = "Applies an import batch atomically and exactly once, and records the progress.",
     .since = "7.0.0",
     .complexity = "Depends on the commands in the batch.",
     .arguments = kImportApplyArguments,
     .remark = "The `commands` argument is RESP-encoded. Returns `NOIMPORT` if the token does "
               "not match the current import, and `OUTOFORDER` if an earlier batch is missing. "
               "If any command fails, the batch has no effect, "
               "and the error lists the indexes of the failed commands, as in `REFUSED 0,7 ...`.",
     .validate = validate_import_apply},
    {.name = "end",
     .arity = 3,
     .flags = kImportFlags | kHiddenWrite,
     .keys = {},
     .operation = StateOperation::kEndImport,
     .group = "raft",
     .summary = "Ends import mode.",
     .since = "7.0.0",
     .complexity = "O(1)",
     .arguments = kImportEndArguments,
     .remark = "Returns 1 on success, or 0 if the cluster was not in import mode.",
     .audited = true},
    {.name = "state",
     .arity = 2,
     .flags = kImportFlags | kReadonly,
     .keys = {},
     .operation = StateOperation::kShowImport,
     .group = "raft",
     .summary = "Returns the token, source, progress and idle time (in milliseconds) of the "
                "current import, or null if there is no import.",
     .since = "7.0.0",
     .complexity = "O(1)",
     .tips = "nondeterministic_output"},
    help_subcommand("raft", "7.0.0"),
};

}  // namespace

std::span<const CommandSpec> import_commands() {
  static constexpr CommandSpec kCommands[] = {{.name = "raft.import",
                                               .arity = -2,
                                               .flags = 0,
                                               .keys = {},
                                               .group = "raft",
                                               .summary = "Imports data for raftkv-cli.",
                                               .since = "7.0.0",
                                               .complexity = "Depends on the subcommand.",
                                               .subcommands = kImportSubcommands,
                                               .internal = true}};
  return kCommands;
}

}  // namespace raftkv::server
