// Declarations that many commands share: arguments for COMMAND DOCS, and the HELP subcommand.
#pragma once

#include "server/command/core/command.h"
#include "server/command/core/local_text.h"

namespace raftkv::server {

// Builds the description of an argument:
//
//   arg::key("key").multiple()                   key [key ...]
//   arg::integer("seconds", "EX").optional()     [EX seconds]
//   arg::token("nx", "NX")                       NX
namespace arg {

constexpr ArgDoc key(const char* name, const char* keyword = nullptr) {
  return {.name = name, .type = ArgType::kKey, .token = keyword};
}

constexpr ArgDoc string(const char* name, const char* keyword = nullptr) {
  return {.name = name, .type = ArgType::kString, .token = keyword};
}

constexpr ArgDoc integer(const char* name, const char* keyword = nullptr) {
  return {.name = name, .type = ArgType::kInteger, .token = keyword};
}

constexpr ArgDoc real(const char* name, const char* keyword = nullptr) {
  return {.name = name, .type = ArgType::kDouble, .token = keyword};
}

constexpr ArgDoc unix_time(const char* name, const char* keyword = nullptr) {
  return {.name = name, .type = ArgType::kUnixTime, .token = keyword};
}

constexpr ArgDoc pattern(const char* name, const char* keyword = nullptr) {
  return {.name = name, .type = ArgType::kPattern, .token = keyword};
}

constexpr ArgDoc token(const char* name, const char* keyword) {
  return {.name = name, .type = ArgType::kPureToken, .token = keyword};
}

constexpr ArgDoc one_of(const char* name, std::span<const ArgDoc> children,
                        const char* keyword = nullptr) {
  return {.name = name, .type = ArgType::kOneOf, .token = keyword, .children = children};
}

constexpr ArgDoc block(const char* name, std::span<const ArgDoc> children,
                       const char* keyword = nullptr) {
  return {.name = name, .type = ArgType::kBlock, .token = keyword, .children = children};
}

}  // namespace arg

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
