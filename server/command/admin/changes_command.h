// RAFT.CHANGES: the commands that manage change streams (docs/using/change-streams.md).
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "base/error.h"
#include "base/shard/change_rule.h"
#include "server/command/core/command.h"
#include "server/stats/change_stream_status.h"

namespace raftkv::server {

inline constexpr size_t kChangeStreamAt = 2;  // the index of the key argument

// The rule of RAFT.CHANGES SET. The error is a reply.
Result<ChangeRule> parse_change_rule(Args args, uint32_t database);
// True if a valid RAFT.CHANGES SET has the option DRYRUN. Such a call is never logged.
bool is_rule_dry_run(Args args);
// Returns a valid RAFT.CHANGES SET as it is logged: UPDATE is replaced by the options of `old`, the
// stream's current rule or null, which every release can replay. The error is a reply.
Result<std::vector<std::string>> change_rule_for_log(Args args, const ChangeRule* old);
// The reply to RAFT.CHANGES LIST.
void reply_change_streams(std::span<const ChangeStreamStatus> streams, resp::ReplyWriter& reply);

std::span<const CommandSpec> changes_commands();

}  // namespace raftkv::server
