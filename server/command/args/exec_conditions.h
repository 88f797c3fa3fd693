// The conditions of EXEC, as in Valkey 9.2: IFEQ key value, IFNE key value, NX key and XX key.
#pragma once

#include <cstddef>
#include <optional>
#include <string_view>
#include <vector>

#include "server/command/core/key_spec.h"
#include "server/command/core/local_text.h"

namespace raftkv::server {

// Requires that the key exists and has `value`, or the opposite if `negated`. `value` points into
// the call.
struct ExecCondition {
  size_t key_index = 0;
  std::optional<std::string_view> value;  // nothing: any value of any type
  bool negated = false;
};
using ExecConditions = std::vector<ExecCondition>;

// `args` begins with EXEC. Returns nothing if a condition is malformed.
inline std::optional<ExecConditions> parse_exec_conditions(Args args) {
  ExecConditions conditions;
  for (size_t i = 1; i < args.size();) {
    const auto is = [word = args[i]](std::string_view name) { return same_word(word, name); };
    const bool compares = is("IFEQ") || is("IFNE");
    const size_t end = i + (compares ? 3 : 2);
    if (end > args.size() || (!compares && !is("NX") && !is("XX"))) return std::nullopt;
    conditions.push_back({.key_index = i + 1,
                          .value = compares ? std::optional(args[i + 2]) : std::nullopt,
                          .negated = is("IFNE") || is("NX")});
    i = end;
  }
  return conditions;
}

}  // namespace raftkv::server
