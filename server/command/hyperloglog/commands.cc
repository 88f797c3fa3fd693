// The declarations of the HyperLogLog commands.

#include "server/command/core/doc_args.h"
#include "server/command/core/families.h"
#include "server/command/hyperloglog/handlers.h"

namespace raftkv::server::hyperloglog {
namespace {

constexpr ArgDoc kPfaddArguments[] = {arg::key("key"),
                                      arg::string("element").optional().multiple()};
constexpr ArgDoc kPfmergeArguments[] = {arg::key("destkey"), arg::key("sourcekey").multiple()};
constexpr ArgDoc kPfdebugArguments[] = {arg::string("subcommand"), arg::key("key")};

}  // namespace

std::span<const CommandSpec> commands() {
  static constexpr CommandSpec kCommands[] = {
      {.name = "pfadd",
       .arity = -2,
       .flags = kWrite | kDenyOom | kFast,
       .keys = one_key(kKeyRw | kKeyInsert),
       .data = hyperloglog::pfadd,
       .propagation = Propagation::kVerbatim,
       .group = "hyperloglog",
       .summary =
           "Adds elements to a HyperLogLog, which estimates the number of distinct elements.",
       .since = "2.8.9",
       .complexity = "O(N), where N is the number of elements",
       .arguments = kPfaddArguments},
      {.name = "pfcount",
       .arity = -2,
       .flags = kReadonly,
       .keys = keys_from(1, kKeyRw | kKeyAccess),
       .data = hyperloglog::pfcount,
       .group = "hyperloglog",
       .summary =
           "Estimates the number of distinct elements in the union of the given HyperLogLogs.",
       .since = "2.8.9",
       .complexity = "O(N), where N is the number of keys",
       .arguments = kKeysArgument,
       .remark = "Unlike Redis, RaftKV does not cache the count in the value, "
                 "so the key is never modified."},
      {.name = "pfmerge",
       .arity = -2,
       .flags = kWrite | kDenyOom,
       .keys = {key_at(1, kKeyRw | kKeyAccess | kKeyInsert), keys_from(2, kKeyRo | kKeyAccess)},
       .data = hyperloglog::pfmerge,
       .group = "hyperloglog",
       .summary = "Merges HyperLogLogs into the destination key.",
       .since = "2.8.9",
       .complexity = "O(N), where N is the number of keys",
       .arguments = kPfmergeArguments},
      {.name = "pfdebug",
       .arity = 3,
       .flags = kWrite | kDenyOom | kAdmin,
       .keys = key_at(2, kKeyRw | kKeyAccess),
       .data = hyperloglog::pfdebug,
       .propagation = Propagation::kVerbatim,  // it changes the encoding without a key event
       .group = "hyperloglog",
       .summary = "Inspects the internal representation of a HyperLogLog. "
                  "The subcommands are `ENCODING`, `DECODE`, `GETREG` and `TODENSE`.",
       .since = "2.8.9",
       .complexity = "O(1)",
       .arguments = kPfdebugArguments},
      {.name = "pfselftest",
       .arity = 1,
       .flags = kAdmin,
       .keys = {},
       .local = hyperloglog::pfselftest,
       .group = "hyperloglog",
       .summary = "Checks that the sparse and dense HyperLogLog encodings produce the same result.",
       .since = "2.8.9",
       .complexity = "O(1)"},
  };
  return kCommands;
}

}  // namespace raftkv::server::hyperloglog
