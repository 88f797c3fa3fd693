#include "server/replica/execute/only_reads.h"

#include <algorithm>
#include <initializer_list>

#include "server/command/args/local_text.h"
#include "server/command/bitmap/handlers.h"
#include "server/command/geo/handlers.h"
#include "server/command/scripting/eval_command.h"
#include "server/command/sort/handlers.h"
#include "server/command/strings/handlers.h"
#include "server/lua/shebang.h"
#include "server/replica/state/state_machine.h"

namespace raftkv::server {

// Without certain words, these commands can't write. If such a word is the name of a key or a
// pattern, the call gets an entry that it does not need, which does no harm.
bool only_reads(const CommandSpec& spec, Args args) {
  const auto has_none_of = [args](std::initializer_list<const char*> words) {
    return std::ranges::none_of(args.subspan(2), [&](std::string_view argument) {
      return std::ranges::any_of(words,
                                 [&](const char* word) { return same_word(argument, word); });
    });
  };
  if (spec.data == sort::sort) return has_none_of({"STORE"});
  if (spec.data == bitmap::bitfield) return has_none_of({"SET", "INCRBY"});
  if (spec.data == geo::georadius || spec.data == geo::georadiusbymember) {
    return has_none_of({"STORE", "STOREDIST"});
  }
  return spec.data == strings::getex && args.size() == 2;
}

bool script_only_reads(const CommandSpec& spec, Args args, const StateMachine& state) {
  if (spec.is_write()) return !spec.concerns_libraries();  // SCRIPT LOAD changes neither
  const auto call = read_eval(spec, args);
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

}  // namespace raftkv::server
