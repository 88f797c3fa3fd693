#include "server/replica/execute/only_reads.h"

#include "server/command/core/local_text.h"
#include "server/command/scripting/eval_command.h"
#include "server/lua/shebang.h"
#include "server/replica/state/state_machine.h"

namespace raftkv::server {

bool script_only_reads(const CommandSpec& spec, Args args, const StateMachine& state) {
  if (spec.is_write()) return !spec.concerns_libraries();  // SCRIPT LOAD changes neither
  const auto call = parse_eval_call(spec, args);
  if (!call || call->read_only) return true;
  if (calls_function(spec)) {
    const LibrarySet::Callee callee = state.libraries().find_function(call->script);
    return callee.library != nullptr && (callee.function->flags & lua::kNoWrites) != 0;
  }
  const auto has_flag = [](std::string_view source) {
    const auto shebang = lua::read_shebang(source);
    return shebang && shebang->no_writes;
  };
  if (!call->by_sha) return has_flag(call->script);
  const ScriptTable::Source source = state.scripts().find(lower_word(call->script));
  return source != nullptr && has_flag(*source);
}

bool script_is_read(const CommandSpec& spec, Args args, const StateMachine& state, bool queued) {
  if (spec.is_write()) return false;
  const auto call = parse_eval_call(spec, args);
  if (queued && call && calls_function(spec)) return call->read_only;
  return script_only_reads(spec, args, state);
}

}  // namespace raftkv::server
