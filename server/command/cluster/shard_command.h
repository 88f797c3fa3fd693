// RAFT.SHARD: the commands with which raftkv-cli joins shards and moves slots between them
// (docs/internals/shards.md).
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/shard/change_rule.h"
#include "base/shard/topology.h"
#include "server/command/core/command.h"

namespace raftkv::server {

inline constexpr std::string_view kCrossSlotError =
    "CROSSSLOT Keys in request don't hash to the same slot";

// The arguments of a validated call. Each subcommand has only some of them.
struct ShardCall {
  uint32_t shard = 0;  // JOIN: this one. HANDOFF: the target
  Topology topology{};
  uint64_t shared_version = 0;
  uint64_t definitions_version = 0;
  bool definitions_settled = false;
  bool is_probe = false;     // OFFER: only tests the link
  uint64_t grant_token = 0;  // HANDOFF: of the target
  SlotSet slots{};
  uint64_t epoch = 0;
  std::string_view token{};
  std::string_view replication_id{};
  uint64_t offset = 0;
  std::string_view suspension{};    // REPLACED: see ShardRecord
  std::vector<ChangeRule> rules{};  // IMPORT, HANDOFF: the change stream rules of `slots`
};
ShardCall parse_shard_call(StateOperation operation, Args args);
// The arguments of a validated OFFER or VERIFY.
ShardCall parse_offer(Args args);
// The duration of a validated RAFT.SHARD PAUSE.
uint64_t handoff_pause_us(Args args);

// True for the writes that all shards must have: of users, libraries and cluster-wide settings.
inline bool changes_shared_state(const CommandSpec& spec) {
  return spec.operation == StateOperation::kChangeSettings ||
         spec.operation == StateOperation::kChangeUsers ||
         (spec.concerns_libraries() && spec.is_write());
}
// True for the commands that change which shards exist or which slots they own, or that prepare
// such a change. JOIN is not among them: it has no effect on the others without their grant.
inline bool changes_topology(const CommandSpec& spec) {
  return spec.operation > StateOperation::kJoinShard ||
         spec.session == SessionOperation::kPauseForHandoff;
}
inline constexpr std::string_view kSharedChangeInMultiError =
    "ERR users, functions and cluster-wide settings are shared by all shards and cannot be "
    "changed in a transaction; send this command outside MULTI";

std::span<const CommandSpec> shard_commands();

}  // namespace raftkv::server
