// Arguments that many commands share, for COMMAND DOCS.
#pragma once

#include "server/command/core/command.h"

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

}  // namespace raftkv::server
