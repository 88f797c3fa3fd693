// The declarations of transactions and WAIT. The session itself executes these commands, because
// they affect the commands before and after them.

#include "server/command/core/command.h"
#include "server/command/core/doc_args.h"

namespace raftkv::server {
namespace {

constexpr CommandFlags kTransactionFlags = kNoScript | kLoading | kStale | kFast | kAllowBusy;
constexpr ArgDoc kComparedKey[] = {arg::string("key"), arg::string("value")};
constexpr ArgDoc kExecConditions[] = {
    arg::block("ifeq", kComparedKey, "IFEQ"), arg::block("ifne", kComparedKey, "IFNE"),
    arg::string("absent-key", "NX"), arg::string("existing-key", "XX")};
constexpr ArgDoc kExecArguments[] = {
    arg::one_of("condition", kExecConditions).optional().multiple()};
constexpr ArgDoc kWaitArguments[] = {arg::integer("numreplicas"), arg::integer("timeout")};
constexpr ArgDoc kWaitaofArguments[] = {arg::integer("numlocal"), arg::integer("numreplicas"),
                                        arg::integer("timeout")};

}  // namespace

std::span<const CommandSpec> transaction_commands() {
  static constexpr CommandSpec kCommands[] = {
      {.name = "multi",
       .arity = 1,
       .flags = kTransactionFlags | kNotQueuedInMulti | kKeepsClientCaching,
       .keys = {},
       .session = SessionOperation::kMulti,
       .group = "transactions",
       .summary = "Starts a transaction. Subsequent commands are queued until EXEC.",
       .since = "1.2.0",
       .complexity = "O(1)"},
      {.name = "exec",
       .arity = -1,
       .flags = kNoScript | kLoading | kStale | kSkipSlowlog | kNotQueuedInMulti | kEndsMulti,
       .keys = {},
       .session = SessionOperation::kExec,
       .group = "transactions",
       .summary = "Executes the queued commands atomically, unless a watched key has changed.",
       .since = "1.2.0",
       .complexity = "Depends on the queued commands.",
       .arguments = kExecArguments,
       .remark =
           "If a transaction needs too much memory, all of its writes are rolled back. "
           "After a leader change, all watched keys are treated as modified. Accepts the "
           "conditions of Valkey 9.2: `IFEQ key value`, `IFNE key value`, `NX key` and `XX key`."},
      {.name = "discard",
       .arity = 1,
       .flags = kTransactionFlags | kNotQueuedInMulti,
       .keys = {},
       .session = SessionOperation::kDiscard,
       .group = "transactions",
       .summary = "Aborts a transaction and discards the queued commands.",
       .since = "2.0.0",
       .complexity = "O(N), where N is the number of queued commands"},
      {.name = "watch",
       .arity = -2,
       .flags = kTransactionFlags | kNotQueuedInMulti | kLeaderOnly,
       .keys = keys_from(1, kKeyRo),
       .session = SessionOperation::kWatch,
       .group = "transactions",
       .summary = "Watches keys, so that the next EXEC fails if any of them is modified.",
       .since = "2.2.0",
       .complexity = "O(N), where N is the number of keys",
       .arguments = kKeysArgument},
      {.name = "unwatch",
       .arity = 1,
       .flags = kTransactionFlags,
       .keys = {},
       .session = SessionOperation::kUnwatch,
       .group = "transactions",
       .summary = "Stops watching all keys.",
       .since = "2.2.0",
       .complexity = "O(1)"},
      {.name = "wait",
       .arity = 3,
       .flags = kBlocking | kLeaderOnly | kConnectionCategory,
       .keys = {},
       .session = SessionOperation::kWait,
       .group = "generic",
       .summary = "Waits until this connection's writes have reached a given number of replicas.",
       .since = "3.0.0",
       .complexity = "O(1)",
       .arguments = kWaitArguments,
       .remark = "Every write is replicated to a majority of the members before it is "
                 "acknowledged.",
       .tips = "request_policy:all_shards response_policy:agg_min"},
      {.name = "waitaof",
       .arity = 4,
       .flags = kBlocking | kLeaderOnly | kConnectionCategory,
       .keys = {},
       .session = SessionOperation::kWait,
       .group = "generic",
       .summary = "Waits until this connection's writes are on disk on a given number of nodes.",
       .since = "7.2.0",
       .complexity = "O(1)",
       .arguments = kWaitaofArguments,
       .remark = "Every write is synced to disk on a majority of the members before it "
                 "is acknowledged.",
       .tips = "request_policy:all_shards response_policy:agg_min"},
  };
  return kCommands;
}

}  // namespace raftkv::server
