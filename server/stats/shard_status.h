// This shard's place among the others, as plain structs.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/shard/topology.h"
#include "server/stats/member.h"
#include "server/stats/shard_link.h"

namespace raftkv::server {

// What a leader has last heard from another shard.
struct ShardContact {
  uint32_t shard = 0;
  uint64_t silent_us = 0;  // at most since it leads
  uint64_t shared_version = 0;
  std::optional<ShardSummary> summary{};
};

// Why another Raft group has made this one stop serving.
struct Suspension {
  enum class Cause : uint8_t { kUnknown, kReplaced, kRemoved, kSuperseded, kReverted, kDisputed };

  Cause cause = Cause::kUnknown;
  std::string text{};  // a clause that names the other group
};

// This shard, as far as this node has executed or applied the log.
struct ShardStatus {
  ShardPhase phase = ShardPhase::kSingle;
  uint32_t number = 1;
  ShardRecord record{};
  uint64_t import_idle_ms = 0;           // since the last batch, while it imports slots
  std::vector<ShardContact> contacts{};  // only a leader has them
  std::string slot_conflict{};           // Gossip::slot_conflict()
  Suspension suspension{};               // Gossip::suspension()
  bool disputed = false;                 // Gossip::is_disputed()
};

inline ShardNode shard_node_of(const Member& member) {
  return {member.id, member.client_host, member.client_port, member.peer_host, member.peer_port};
}

}  // namespace raftkv::server
