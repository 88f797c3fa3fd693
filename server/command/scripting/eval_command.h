// The arguments of EVAL, EVALSHA and FCALL, and how the log records the script of an EVAL.
#pragma once

#include <array>
#include <string>
#include <string_view>

#include "base/error.h"
#include "server/command/core/command.h"

namespace raftkv::server {

// FCALL and FCALL_RO, which call a function by its name.
constexpr bool calls_function(const CommandSpec& spec) {
  return spec.scripting == Scripting::kCallFunction;
}

struct EvalCall {
  bool by_sha = false;
  bool read_only = false;
  std::string_view script;  // the source, or its SHA-1 in any case, or the name of a function
  Args keys;
  Args arguments;
};
// Parses the arguments of EVAL, EVALSHA or FCALL. The error is the reply for the client.
Result<EvalCall> parse_eval_call(const CommandSpec& spec, Args args);

// If a script is called through RAFT.ONCE, the log holds its outcome instead of the script: the
// word EVAL and the reply in RESP3. It lacks EVAL's number of keys, so it has no keys.
constexpr std::array<std::string_view, 2> outcome_of_eval(std::string_view reply) {
  return {"EVAL", reply};
}
constexpr std::string_view reply_of_outcome(Args args) {
  return args[1];
}

// How the log records a script that came with EVAL: as SCRIPT LOAD with one more argument.
constexpr std::array<std::string_view, 4> script_load_for_eval(std::string_view source) {
  return {"SCRIPT", "LOAD", source, "EVAL"};
}
constexpr bool came_by_eval(Args args) {
  return args.size() == 4;
}

}  // namespace raftkv::server
