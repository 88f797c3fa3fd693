#include "server/command/scripting/function_commands.h"

#include "server/command/core/doc_args.h"
#include "server/command/core/host.h"
#include "server/command/core/local_text.h"

namespace raftkv::server {
namespace {

constexpr ArgDoc kDeleteArguments[] = {arg::string("library-name")};
constexpr ArgDoc kFunctionListArguments[] = {
    arg::string("library-name-pattern", "LIBRARYNAME").optional(),
    arg::token("withcode", "WITHCODE").optional()};
constexpr ArgDoc kFunctionLoadArguments[] = {arg::token("replace", "REPLACE").optional(),
                                             arg::string("function-code")};
constexpr ArgDoc kRestorePolicies[] = {arg::token("flush", "FLUSH"), arg::token("append", "APPEND"),
                                       arg::token("replace", "REPLACE")};
constexpr ArgDoc kFunctionRestoreArguments[] = {arg::string("serialized-value"),
                                                arg::one_of("policy", kRestorePolicies).optional()};

constexpr CommandFlags kFunctionReadFlags = kNoScript | kStateMachine;
constexpr CommandFlags kFunctionWriteFlags = kWrite | kNoScript | kStateMachine;
constexpr char kAllShardsTips[] = "request_policy:all_shards response_policy:all_succeeded";

void reply_running_script(const RunningScript& running, uint64_t now_us, resp::ReplyWriter& reply) {
  reply.map(3);
  reply.bulk("name");
  reply.bulk(running.command[1]);
  reply.bulk("command");
  reply.array(running.command.size());
  for (const std::string& word : running.command) reply.bulk(word);
  reply.bulk("duration_ms");
  reply.integer(static_cast<int64_t>((now_us - running.since_us) / 1000));
}

// Answers FUNCTION STATS while a long script is running, and the state machine can't answer.
void function_stats_while_busy(LocalContext& context) {
  reply_function_stats(context.host.dataset.script_stats(), context.host.services.running_script(),
                       context.host.node.monotonic_us(), context.reply);
}

constexpr CommandSpec kFunctionSubcommands[] = {
    {.name = "delete",
     .arity = 3,
     .flags = kFunctionWriteFlags,
     .keys = {},
     .scripting = Scripting::kDeleteLibrary,
     .propagation = Propagation::kVerbatim,
     .group = "scripting",
     .summary = "Unloads a library, so that FCALL no longer finds its functions.",
     .since = "7.0.0",
     .complexity = "O(N), where N is the number of functions",
     .arguments = kDeleteArguments,
     .tips = kAllShardsTips},
    {.name = "dump",
     .arity = 2,
     .flags = kFunctionReadFlags,
     .keys = {},
     .scripting = Scripting::kDumpLibraries,
     .group = "scripting",
     .summary = "Serializes all libraries for use with FUNCTION RESTORE.",
     .since = "7.0.0",
     .complexity = "O(N), where N is the size of the libraries in bytes"},
    {.name = "flush",
     .arity = -2,
     .flags = kFunctionWriteFlags,
     .keys = {},
     .scripting = Scripting::kFlushLibraries,
     .propagation = Propagation::kVerbatim,
     .group = "scripting",
     .summary = "Deletes all libraries.",
     .since = "7.0.0",
     .complexity = "O(N), where N is the number of functions",
     .arguments = kFlushArguments,
     .tips = kAllShardsTips},
    help_subcommand("scripting", "7.0.0"),
    {.name = "kill",
     .arity = 2,
     .flags = kNoScript | kAllowBusy | kOvertakes,
     .keys = {},
     .local = [](LocalContext& context) { kill_script(context, /*function=*/true); },
     .group = "scripting",
     .summary = "Stops the running function, even if it has performed writes.",
     .since = "7.0.0",
     .complexity = "O(1)",
     .remark = "Send this command to the leader. The function's writes are rolled back.",
     .tips = "request_policy:all_shards response_policy:one_succeeded"},
    {.name = "list",
     .arity = -2,
     .flags = kFunctionReadFlags,
     .keys = {},
     .scripting = Scripting::kListLibraries,
     .group = "scripting",
     .summary = "Lists the libraries and their functions.",
     .since = "7.0.0",
     .complexity = "O(N), where N is the number of functions",
     .arguments = kFunctionListArguments,
     .tips = "nondeterministic_output_order"},
    {.name = "load",
     .arity = -3,
     .flags = kFunctionWriteFlags | kDenyOom | kRunsScript,
     .keys = {},
     .scripting = Scripting::kLoadLibrary,
     .propagation = Propagation::kLibrary,
     .group = "scripting",
     .summary = "Loads a function library.",
     .since = "7.0.0",
     .complexity = "Depends on the library's code.",
     .arguments = kFunctionLoadArguments,
     .remark = "Only the leader runs the code. The limits are 1 MB of code per library, "
               "1000 libraries, and 16 MB for all libraries combined.",
     .tips = kAllShardsTips},
    {.name = "restore",
     .arity = -3,
     .flags = kFunctionWriteFlags | kDenyOom | kRunsScript,
     .keys = {},
     .scripting = Scripting::kRestoreLibraries,
     .propagation = Propagation::kVerbatim,
     .group = "scripting",
     .summary = "Restores libraries from the output of FUNCTION DUMP.",
     .since = "7.0.0",
     .complexity = "Depends on the code in the libraries.",
     .arguments = kFunctionRestoreArguments,
     .remark = "All libraries must load within a total of 2 seconds.",
     .tips = kAllShardsTips},
    {.name = "stats",
     .arity = 2,
     .flags = kFunctionReadFlags | kAllowBusy,
     .keys = {},
     .local = function_stats_while_busy,
     .scripting = Scripting::kCountLibraries,
     .group = "scripting",
     .summary = "Returns the number of libraries and functions.",
     .since = "7.0.0",
     .complexity = "O(1)",
     .remark = "A running function is reported only if it has been running for a long time.",
     .tips = "nondeterministic_output request_policy:all_shards response_policy:special"},
};

}  // namespace

void reply_function_stats(const ScriptStats& stats, const RunningScript* running, uint64_t now_us,
                          resp::ReplyWriter& reply) {
  reply.map(2);
  reply.bulk("running_script");
  if (running != nullptr && running->function) {
    reply_running_script(*running, now_us, reply);
  } else {
    reply.null();
  }
  reply.bulk("engines");
  reply.map(1);
  reply.bulk("LUA");
  reply.map(2);
  reply.bulk("libraries_count");
  reply.integer(static_cast<int64_t>(stats.libraries));
  reply.bulk("functions_count");
  reply.integer(static_cast<int64_t>(stats.functions));
}

std::span<const CommandSpec> function_subcommands() {
  return kFunctionSubcommands;
}

}  // namespace raftkv::server
