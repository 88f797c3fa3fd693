// The declarations of transactions and WAIT. The session itself executes these commands, because
// they affect the commands before and after them.

#include "server/command/core/command.h"
#include "server/command/core/doc_args.h"

namespace raftkv::server {
namespace {

constexpr CommandFlags kTransactionFlags = kNoScript | kLoading | kStale | kFast | kAllowBusy;
constexpr ArgDoc kWaitArguments[] = {{.name = "numreplicas", .type = "integer"},
                                     {.name = "timeout", .type = "integer"}};
constexpr ArgDoc kWaitaofArguments[] = {{.name = "numlocal", .type = "integer"},
                                        {.name = "numreplicas", .type = "integer"},
                                        {.name = "timeout", .type = "integer"}};

}  // namespace

std::span<const CommandSpec> transaction_commands() {
  static constexpr CommandSpec kCommands[] = {
      {.name = "multi",
       .arity = 1,
       .flags = kTransactionFlags | kNotQueuedInMulti | kKeepsClientCaching,
       .keys = {},
       .session = SessionOperation::kMulti,
       .group = "transactions",
       .summary = "Begins a transaction: what follows is queued until EXEC.",
       .since = "1.2.0",
       .complexity = "O(1)"},
      {.name = "exec",
       .arity = 1,
       .flags = kNoScript | kLoading | kStale | kSkipSlowlog | kNotQueuedInMulti | kEndsMulti,
       .keys = {},
       .session = SessionOperation::kExec,
       .group = "transactions",
       .summary = "Executes the queued commands as one, unless a watched key has changed.",
       .since = "1.2.0",
       .complexity = "Depends on the queued commands.",
       .remark = "A transaction that needs too much memory is undone as a whole. A change of "
                 "leaders counts as a change of all watched keys."},
      {.name = "discard",
       .arity = 1,
       .flags = kTransactionFlags | kNotQueuedInMulti,
       .keys = {},
       .session = SessionOperation::kDiscard,
       .group = "transactions",
       .summary = "Ends a transaction without executing it.",
       .since = "2.0.0",
       .complexity = "O(N) with N queued commands"},
      {.name = "watch",
       .arity = -2,
       .flags = kTransactionFlags | kNotQueuedInMulti | kLeaderOnly,
       .keys = keys_from(1, kKeyRo),
       .session = SessionOperation::kWatch,
       .group = "transactions",
       .summary = "Lets the next EXEC fail if one of the keys changes before it.",
       .since = "2.2.0",
       .complexity = "O(N) with N keys",
       .arguments = kKeysArgument},
      {.name = "unwatch",
       .arity = 1,
       .flags = kTransactionFlags,
       .keys = {},
       .session = SessionOperation::kUnwatch,
       .group = "transactions",
       .summary = "Forgets all watched keys.",
       .since = "2.2.0",
       .complexity = "O(1)"},
      {.name = "wait",
       .arity = 3,
       .flags = kBlocking | kLeaderOnly | kConnectionCategory,
       .keys = {},
       .session = SessionOperation::kWait,
       .group = "generic",
       .summary = "Waits until the writes of the connection have reached a number of replicas.",
       .since = "3.0.0",
       .complexity = "O(1)",
       .arguments = kWaitArguments,
       .remark = "A write is on a majority of the members before it is answered.",
       .tips = "request_policy:all_shards response_policy:agg_min"},
      {.name = "waitaof",
       .arity = 4,
       .flags = kBlocking | kLeaderOnly | kConnectionCategory,
       .keys = {},
       .session = SessionOperation::kWait,
       .group = "generic",
       .summary = "Waits until the writes of the connection are on the disks of a number of nodes.",
       .since = "7.2.0",
       .complexity = "O(1)",
       .arguments = kWaitaofArguments,
       .remark = "A write is on the disks of a majority of the members before it is answered.",
       .tips = "request_policy:all_shards response_policy:agg_min"},
  };
  return kCommands;
}

}  // namespace raftkv::server
