// RAFT.CHANGES: the commands that manage change streams (docs/using/change-streams.md).
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>

#include "base/error.h"
#include "base/shard/change_rule.h"
#include "server/command/core/command.h"
#include "server/stats/change_stream_status.h"

namespace raftkv::server {

inline constexpr size_t kChangeStreamAt = 2;  // the index of the key argument

// The rule of RAFT.CHANGES SET. The error is a reply.
Result<ChangeRule> parse_change_rule(Args args, uint32_t database);
// The reply to RAFT.CHANGES LIST.
void reply_change_streams(std::span<const ChangeStreamStatus> streams, resp::ReplyWriter& reply);

std::span<const CommandSpec> changes_commands();

}  // namespace raftkv::server
