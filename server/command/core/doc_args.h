// Declarations that many commands share: arguments for COMMAND DOCS, and the HELP subcommand.
#pragma once

#include "server/command/core/command.h"
#include "server/command/core/local_text.h"

namespace raftkv::server {

inline constexpr ArgDoc kKeyArgument[] = {arg::key("key")};
inline constexpr ArgDoc kKeysArgument[] = {arg::key("key").multiple()};
inline constexpr ArgDoc kKeyValueArguments[] = {arg::key("key"), arg::string("value")};
// Of FLUSHALL, FLUSHDB, SCRIPT FLUSH and FUNCTION FLUSH.
inline constexpr ArgDoc kFlushModes[] = {arg::token("async", "ASYNC"), arg::token("sync", "SYNC")};
inline constexpr ArgDoc kFlushArguments[] = {arg::one_of("async", kFlushModes).optional()};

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
