// Declarations that many commands share: arguments for COMMAND DOCS, and the HELP subcommand.
#pragma once

#include "server/command/core/command.h"
#include "server/command/core/local_text.h"

namespace raftkv::server {

inline constexpr ArgDoc kKeyArgument[] = {{.name = "key", .type = "key"}};
inline constexpr ArgDoc kKeysArgument[] = {
    {.name = "key", .type = "key", .flags = ArgDoc::kMultiple}};
inline constexpr ArgDoc kKeyValueArguments[] = {{.name = "key", .type = "key"},
                                                {.name = "value", .type = "string"}};
// Of FLUSHALL, FLUSHDB, SCRIPT FLUSH and FUNCTION FLUSH.
inline constexpr ArgDoc kFlushModes[] = {{.name = "async", .type = "pure-token", .token = "ASYNC"},
                                         {.name = "sync", .type = "pure-token", .token = "SYNC"}};
inline constexpr ArgDoc kFlushArguments[] = {
    {.name = "async", .type = "oneof", .flags = ArgDoc::kOptional, .children = kFlushModes}};

constexpr CommandSpec help_subcommand(const char* group, const char* since,
                                      CommandFlags flags = 0) {
  return {.name = "help",
          .arity = 2,
          .flags = kLoading | kStale | flags,
          .keys = {},
          .local = reply_help,
          .group = group,
          .summary = "Prints this help.",
          .since = since,
          .complexity = "O(1)"};
}

}  // namespace raftkv::server
