// Executes SCRIPT and FUNCTION with their subcommands, on every replica.

#include "server/command/core/local_text.h"
#include "server/command/scripting/eval_command.h"
#include "server/replica/state/library_commands.h"
#include "server/replica/state/state_machine.h"

namespace raftkv::server {

ScriptStats StateMachine::script_stats() const {
  const LibrarySet& libraries = libraries_.libraries();
  return {.scripts = scripts_.count(),
          .libraries = libraries.all().size(),
          .functions = libraries.functions_count(),
          .bytes = scripts_.bytes() + libraries.bytes()};
}

void StateMachine::run_script_table_command(const CommandSpec& spec, DataContext& context) {
  const Args args = context.args;
  if (spec.concerns_libraries()) {
    if (spec.is_write()) return change_libraries(libraries_, spec.scripting, args, context.reply);
    return reply_library_info(libraries_.libraries(), spec.scripting, args, context.reply);
  }
  if (spec.scripting == Scripting::kShowScript) {
    const ScriptTable::Source source = scripts_.find(lower_word(args[2]));
    if (source == nullptr) return context.reply.error("NOSCRIPT No matching script.");
    context.reply.bulk(*source);
  } else if (!spec.is_write()) {
    context.reply.array(args.size() - 2);
    for (const std::string_view sha : args.subspan(2)) {
      context.reply.integer(scripts_.find(lower_word(sha)) != nullptr ? 1 : 0);
    }
  } else if (spec.runs_script()) {
    const uint64_t evictions = scripts_.evictions();
    context.reply.bulk(scripts_.add(args[2], /*kept=*/!came_by_eval(args)));
    counter_.stats().evicted_scripts += scripts_.evictions() - evictions;
  } else {
    scripts_.clear();
    context.reply.ok();
  }
}

}  // namespace raftkv::server
