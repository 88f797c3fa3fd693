#include "server/replica/execute/only_reads.h"

#include "server/command/core/local_text.h"
#include "server/command/scripting/eval_command.h"
#include "server/lua/shebang.h"
#include "server/replica/state/state_machine.h"

namespace raftkv::server {
namespace {

// The flags that the called script or function declares; the defaults if it is not known.
lua::Shebang declared_flags(const CommandSpec& spec, const EvalCall& call,
                            const StateMachine& state) {
  if (calls_function(spec)) {
    const LibrarySet::Callee callee = state.libraries().find_function(call.script);
    if (callee.library == nullptr) return {};
    return {.no_writes = (callee.function->flags & lua::kNoWrites) != 0,
            .allow_oom = (callee.function->flags & lua::kAllowOom) != 0};
  }
  if (!call.by_sha) return lua::read_shebang(call.script).value_or(lua::Shebang());
  const ScriptTable::Source source = state.scripts().find(lower_word(call.script));
  return source != nullptr ? lua::read_shebang(*source).value_or(lua::Shebang()) : lua::Shebang();
}

}  // namespace

bool script_only_reads(const CommandSpec& spec, Args args, const StateMachine& state) {
  if (spec.is_write()) return !spec.concerns_libraries();  // SCRIPT LOAD changes neither
  const auto call = parse_eval_call(spec, args);
  return !call || call->read_only || declared_flags(spec, *call, state).no_writes;
}

bool script_needs_memory(const CommandSpec& spec, Args args, const StateMachine& state) {
  if (spec.is_write()) return false;
  const auto call = parse_eval_call(spec, args);
  if (!call) return false;
  const lua::Shebang flags = declared_flags(spec, *call, state);
  return !flags.allow_oom && !flags.no_writes;
}

bool script_is_read(const CommandSpec& spec, Args args, const StateMachine& state, bool queued) {
  if (spec.is_write()) return false;
  const auto call = parse_eval_call(spec, args);
  if (queued && call && calls_function(spec)) return call->read_only;
  return script_only_reads(spec, args, state);
}

}  // namespace raftkv::server
