// The declarations of the commands for scripts, which are carried out in server/replica.

#include "server/command/core/doc_args.h"
#include "server/command/core/host.h"
#include "server/command/core/local_text.h"
#include "server/command/scripting/function_commands.h"

namespace raftkv::server {
namespace {

constexpr ArgDoc kEvalArguments[] = {arg::string("script"), arg::integer("numkeys"),
                                     arg::key("key").optional().multiple(),
                                     arg::string("arg").optional().multiple()};
constexpr ArgDoc kEvalShaArguments[] = {arg::string("sha1"), arg::integer("numkeys"),
                                        arg::key("key").optional().multiple(),
                                        arg::string("arg").optional().multiple()};
constexpr ArgDoc kFcallArguments[] = {arg::string("function"), arg::integer("numkeys"),
                                      arg::key("key").optional().multiple(),
                                      arg::string("arg").optional().multiple()};
constexpr ArgDoc kSha1Arguments[] = {arg::string("sha1").multiple()};
constexpr ArgDoc kShowArguments[] = {arg::string("sha1")};
constexpr ArgDoc kScriptArguments[] = {arg::string("script")};
constexpr ArgDoc kDebuggerModes[] = {arg::token("yes", "YES"), arg::token("sync", "SYNC"),
                                     arg::token("no", "NO")};
constexpr ArgDoc kDebuggerArguments[] = {arg::one_of("mode", kDebuggerModes)};

constexpr CommandFlags kScriptCallFlags = kNoScript | kStale | kSkipMonitor | kNoMandatoryKeys |
                                          kMovableKeys | kStateMachine | kRunsScript;
constexpr char kRunsOnLeaderRemark[] =
    "Scripts that may write run on the leader, and their effects are replicated. If a script is "
    "killed, or exceeds `--script_memory` or `--main_thread_busy_ms`, its writes are rolled back.";

constexpr CommandSpec script_call_spec(const char* name, Scripting scripting, CommandFlags flags,
                                       uint32_t access, const char* summary, const char* since,
                                       std::span<const ArgDoc> arguments) {
  return {.name = name,
          .arity = -3,
          .flags = kScriptCallFlags | flags,
          .keys = counted_keys(2, access),
          .scripting = scripting,
          .group = "scripting",
          .summary = summary,
          .since = since,
          .complexity = "Depends on the script.",
          .arguments = arguments,
          .remark = kRunsOnLeaderRemark};
}
constexpr uint32_t kAnyAccess = kKeyRw | kKeyAccess | kKeyUpdate;
constexpr uint32_t kReadAccess = kKeyRo | kKeyAccess;

std::string validate_flush_mode(Args args) {
  if (args.size() == 2 ||
      (args.size() == 3 && (same_word(args[2], "sync") || same_word(args[2], "async")))) {
    return {};
  }
  return "ERR SCRIPT FLUSH only support SYNC|ASYNC option";
}

void script_debug(LocalContext& context) {
  const std::string_view mode = context.args[2];
  if (same_word(mode, "no")) return context.reply.ok();
  if (!same_word(mode, "yes") && !same_word(mode, "sync")) {
    return context.reply.error("ERR Use SCRIPT DEBUG YES/SYNC/NO");
  }
  context.reply.error("ERR the script debugger is not supported; use redis.log() or MONITOR");
}

constexpr CommandSpec kScriptSubcommands[] = {
    {.name = "debug",
     .arity = 3,
     .flags = kNoScript,
     .keys = {},
     .local = script_debug,
     .group = "scripting",
     .summary = "Turns script debugging off.",
     .since = "3.2.0",
     .complexity = "O(1)",
     .arguments = kDebuggerArguments,
     .remark = "RaftKV has no script debugger, so `YES` and `SYNC` are refused."},
    {.name = "exists",
     .arity = -3,
     .flags = kNoScript | kStateMachine,
     .keys = {},
     .group = "scripting",
     .summary = "Checks whether scripts are in the script cache.",
     .since = "2.6.0",
     .complexity = "O(N), where N is the number of scripts to check",
     .arguments = kSha1Arguments,
     .tips = "request_policy:all_shards response_policy:agg_logical_and"},
    {.name = "flush",
     .arity = -2,
     .flags = kNoScript | kStateMachine | kHiddenWrite,
     .keys = {},
     .scripting = Scripting::kFlushScripts,
     .group = "scripting",
     .summary = "Empties the script cache.",
     .since = "2.6.0",
     .complexity = "O(N), where N is the number of cached scripts",
     .arguments = kFlushArguments,
     .tips = "request_policy:all_nodes response_policy:all_succeeded",
     .validate = validate_flush_mode},
    help_subcommand("scripting", "5.0.0"),
    {.name = "kill",
     .arity = 2,
     .flags = kNoScript | kAllowBusy | kOvertakes,
     .keys = {},
     .local = [](LocalContext& context) { kill_script(context, /*function=*/false); },
     .group = "scripting",
     .summary = "Stops the running script, even if it has performed writes.",
     .since = "2.6.0",
     .complexity = "O(1)",
     .remark = "Send this command to the leader. The script's writes are rolled back.",
     .tips = "request_policy:all_shards response_policy:one_succeeded"},
    {.name = "load",
     .arity = 3,
     .flags = kNoScript | kStale | kStateMachine | kHiddenWrite | kRunsScript,
     .keys = {},
     .group = "scripting",
     .summary = "Adds a script to the script cache for use with EVALSHA.",
     .since = "2.6.0",
     .complexity = "O(N), where N is the size of the script in bytes",
     .arguments = kScriptArguments,
     .remark = "The script is stored on all nodes and survives restarts. "
               "It remains cached until you run `SCRIPT FLUSH`.",
     .tips = "request_policy:all_nodes response_policy:all_succeeded"},
    {.name = "show",
     .arity = 3,
     .flags = kNoScript | kStateMachine,
     .keys = {},
     .scripting = Scripting::kShowScript,
     .group = "scripting",
     .summary = "Returns the source code of a cached script.",
     .since = "8.0.0",
     .complexity = "O(N), where N is the size of the script in bytes",
     .arguments = kShowArguments,
     .remark = "A Valkey command."},
};

}  // namespace

void kill_script(LocalContext& context, bool function) {
  const RunningScript* running = context.host.services.running_script();
  if (running == nullptr) {
    return context.reply.error("NOTBUSY No scripts in execution right now.");
  }
  if (running->function != function) {
    return context.reply.error(busy_error(*running));
  }
  context.host.services.kill_script();
  context.reply.ok();
}

std::span<const CommandSpec> scripting_commands() {
  static const CommandSpec kCommands[] = {
      script_call_spec("eval", Scripting::kRunSource, 0, kAnyAccess, "Runs a Lua script.", "2.6.0",
                       kEvalArguments),
      script_call_spec("evalsha", Scripting::kRunBySha, 0, kAnyAccess,
                       "Runs a cached Lua script by its SHA1 digest.", "2.6.0", kEvalShaArguments),
      script_call_spec("eval_ro", Scripting::kRunSource, kReadonly, kReadAccess,
                       "Runs a read-only Lua script.", "7.0.0", kEvalArguments),
      script_call_spec("evalsha_ro", Scripting::kRunBySha, kReadonly, kReadAccess,
                       "Runs a cached, read-only Lua script by its SHA1 digest.", "7.0.0",
                       kEvalShaArguments),
      script_call_spec("fcall", Scripting::kCallFunction, 0, kAnyAccess, "Calls a function.",
                       "7.0.0", kFcallArguments),
      script_call_spec("fcall_ro", Scripting::kCallFunction, kReadonly, kReadAccess,
                       "Calls a read-only function.", "7.0.0", kFcallArguments),
      {.name = "function",
       .arity = -2,
       .flags = 0,
       .keys = {},
       .group = "scripting",
       .summary = "Manages function libraries.",
       .since = "7.0.0",
       .complexity = "Depends on the subcommand.",
       .subcommands = function_subcommands()},
      {.name = "script",
       .arity = -2,
       .flags = 0,
       .keys = {},
       .group = "scripting",
       .summary = "Manages Lua scripts.",
       .since = "2.6.0",
       .complexity = "Depends on the subcommand.",
       .subcommands = kScriptSubcommands},
  };
  return kCommands;
}

}  // namespace raftkv::server
