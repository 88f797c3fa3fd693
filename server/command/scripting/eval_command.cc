#include "server/command/scripting/eval_command.h"

#include "server/command/core/local_text.h"

namespace raftkv::server {

Result<EvalCall> parse_eval_call(const CommandSpec& spec, Args args) {
  const std::optional<int64_t> count = parse_integer(args[2]);
  if (!count) {
    return std::unexpected(
        std::string(calls_function(spec) ? "ERR Bad number of keys provided" : kNotAnInteger));
  }
  const Args rest = args.subspan(3);
  if (*count > static_cast<int64_t>(rest.size())) {
    return std::unexpected(std::string("ERR Number of keys can't be greater than number of args"));
  }
  if (*count < 0) return std::unexpected(std::string("ERR Number of keys can't be negative"));
  const auto keys = static_cast<size_t>(*count);
  return EvalCall{.by_sha = spec.scripting == Scripting::kRunBySha,
                  .read_only = (spec.flags & kReadonly) != 0,
                  .script = args[1],
                  .keys = rest.first(keys),
                  .arguments = rest.subspan(keys)};
}

}  // namespace raftkv::server
