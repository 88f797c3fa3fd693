// Members exchange side messages (raft::SideMessage), which the Raft core does not see. They may be
// lost. The first byte is the type, and Replica::on_side_message() dispatches by it.
#pragma once

#include <cstdint>

namespace raftkv::server {

// The numbers are part of the peer protocol.
enum class SideMessageType : uint8_t {
  kDigestReport = 1,   // format/digest_codec.h
  kMemoryLimit = 2,    // memory/memory_limits.h
  kPoisonWaiting = 3,  // these three: dataset/poison_vote.h
  kPoisonApplied = 4,
  kPoisonResync = 5,
  kNodeReport = 7,   // server/health/node_report.h
  kBusFragment = 8,  // these two: observers/bus_messages.h
  kBusAck = 9,
  kVersion = 10,      // group/member_versions.h
  kReplayLag = 11,    // apply/replay_lag.h
  kMemorySize = 12,   // memory/memory_limits.h
  kWallClock = 20,    // clock/clock_sync.h
  kSentinel = 21,     // server/sentinel/sentinel_message.h
  kStopping = 22,     // no body; see ClientPorts::stop()
  kUserChanges = 30,  // these two: server/process/user_watch.h
  kUserChangesAck = 31,
  kSharedChange = 43,  // these two: shard/shared_changes.h
  kSharedChangeReply = 44,
  // Only between shards (group/shard_peers.h), which also exchange the last two and those of the
  // bus.
  kTopology = 40,  // these three: shard/gossip.h
  kSharedStateRequest = 41,
  kSharedState = 42,
  kSharedVersionRequest = 45,  // these two: shard/login_confirmation.h
  kSharedVersion = 46,
  kOffer = 47,  // these two: shard/grants.h
  kProbe = 48,
  kLogPosition = 49,  // shard/revert_check.h
  kRivalNotice = 50,  // shard/rival_clusters.h
  kLeaderHint = 51,   // shard/gossip.h
};

}  // namespace raftkv::server
