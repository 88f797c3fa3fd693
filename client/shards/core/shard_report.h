// What a shard says about itself (RAFT.SHARD STATE; docs/internals/shards.md).
#pragma once

#include <chrono>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/address.h"
#include "base/error.h"
#include "base/shard/change_rule.h"
#include "base/shard/topology.h"
#include "client/reply.h"

namespace raftkv::client {

// A shard has no command that waits for its gossip or its cleanup, so clients poll.
inline constexpr std::chrono::milliseconds kShardPollInterval{10};

struct ShardReport {
  uint32_t number = 0;
  ShardPhase phase = ShardPhase::kSingle;
  ShardRecord record{};  // committed; its number is 0 if the group has never joined
  ShardInfo self{};      // its present shard ID and members; grant and revision are 0
  std::vector<ChangeRule> change_rules{};  // of the slots that it owns
  int64_t import_idle_ms = 0;
  int64_t keys = 0;  // with hidden ones
  int64_t used_memory = 0;
  int64_t protected_memory = 0;    // the part that the eviction lists protect
  int64_t maxmemory = 0;           // 0: no limit
  bool refuses_imports = false;    // a member has little disk space
  bool has_slot_conflict = false;  // its leader sees slots with no owner or with two
  int64_t time_ms = 0;             // the shard's Unix time
  int64_t cluster_version = 0;
  // Of the node that has answered.
  int64_t supported_version = 0;  // 0: its release is older than 1.2
  int64_t cross_slot_calls = 0;
  int64_t plain_clients = 0;    // at its standalone or Sentinel port
  bool refuses_copies = false;  // it has too little disk space for the snapshot of a move
  bool is_disputed = false;     // other shards expect another Raft group at its address
  bool requires_password = false;
  bool has_own_password = false;  // from its settings, so other shards do not get it
  // On the reader's monotonic clock. The shard has read `time_ms` between the two.
  std::chrono::milliseconds asked_at{0};
  std::chrono::milliseconds answered_at{0};

  bool has_joined() const { return phase == ShardPhase::kJoining || phase == ShardPhase::kServing; }
  // True if it was restored or recovered, or is outdated.
  bool is_detached() const { return phase == ShardPhase::kDetached; }
  // True if it exchanges messages with the other shards of its topology.
  bool is_connected() const {
    return record.number != 0 && !is_detached() && phase != ShardPhase::kWaiting;
  }
  // The client address of its last known leader.
  std::string address() const;
  // True if all `slots` have this epoch in its map.
  bool has_epoch(const SlotSet& slots, uint64_t epoch) const;
  // "shard 2 (10.0.0.4:7001) " and `predicate`.
  std::unexpected<Error> error(std::string_view predicate) const;
};

Result<ShardReport> parse_shard_report(const Reply& reply, std::chrono::milliseconds asked_at,
                                       std::chrono::milliseconds answered_at);

// The client addresses of a shard's nodes, the last known leader first.
std::vector<Address> client_addresses(const ShardInfo& shard);

// The slots as messages show them: a long list is cut.
std::string slots_text(const SlotSet& slots);
// "1.5 GiB"
std::string memory_text(int64_t bytes);

}  // namespace raftkv::client
