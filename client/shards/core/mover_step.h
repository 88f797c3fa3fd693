// What the state machines of a slot move (Mover, MoveAttempt, ImportAbort) exchange with the
// loop that drives them. They have no clock, socket or thread. Each has one function, next(): it
// gets what the loop has observed, and returns the loop's next action. An error or kDone ends the
// machine. The loops are client/shards/mover_loop.h and the simulator.
#pragma once

#include <chrono>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "base/error.h"
#include "client/shards/core/move_plan.h"
#include "client/shards/core/shard_report.h"

namespace raftkv::client {

struct MoverAction {
  enum class Kind : uint8_t {
    kDone,     // the machine has succeeded
    kRead,     // the report of `shard`. The error names the shard
    kFind,     // as kRead, but fails unless the shard is listed, and serves
    kReadAll,  // the reports of all shards that answer
    kCall,     // sends `command` to `shard`, also again after a failover or TRYAGAIN
    // Opens a link for `move` to the source's last known leader, and commits the keys of its
    // snapshot to the import `token`. The actions below use that link.
    kCopySnapshot,
    kCatchUp,     // commits the writes that have arrived, or some megabytes of them
    kCallLeader,  // sends `command` to the link's node, and never again
    kFinalBatch,  // waits for the writes up to `offset`, and commits them as the last ones
    kCloseLink,   // also follows a kCopySnapshot that has failed
  };

  Kind kind = Kind::kDone;
  uint32_t shard = 0;
  std::vector<std::string> command{};
  SlotMove move{};
  std::string token{};
  uint64_t offset = 0;
  std::chrono::milliseconds pause{0};  // kCallLeader: the reply may take this much longer
  // The loop first waits for `delay`, and then shows those of the texts that are not empty.
  std::chrono::milliseconds delay{0};
  std::string progress{};
  std::string warning{};
};

struct MoverObservation {
  // On the loop's monotonic clock: when the last action began, after its delay, and when it ended.
  std::chrono::milliseconds began_at{0};
  std::chrono::milliseconds now{0};
  // Of the last action. The value is a command's reply, if that is an integer. An error reply has
  // the code kErrorReply.
  Result<int64_t> result{0};
  std::map<uint32_t, ShardReport> reports{};  // the latest of each shard, by its number
  struct Link {
    uint64_t keys = 0;             // of the snapshot
    bool caught_up = false;        // kCatchUp has committed all writes that had arrived before it
    uint64_t behind_bytes = 0;     // of the writes that have arrived, and wait
    std::string replication_id{};  // of the source's feed
    uint64_t offset = 0;           // in that feed, up to which the target has all writes
    bool out_of_room = false;  // the target has refused a batch for lack of memory or disk space
  } link{};

  // Requires that the shard has been read.
  const ShardReport& report(uint32_t shard) const;
  const ShardRecord& record(uint32_t shard) const { return report(shard).record; }
  // `result` of RAFT.SHARD `subcommand`, with an error that names the shard.
  Result<int64_t> reply_to(uint32_t shard, std::string_view subcommand) const;
};

MoverAction read_shard(uint32_t shard);
// `args` follow RAFT.SHARD.
MoverAction call_shard(uint32_t shard, std::vector<std::string> args);

// How long a condition of a shard may take, and what completes "shard 2 ..." if it takes longer.
struct ShardWait {
  std::chrono::milliseconds limit;
  std::string_view missing;
};
// The limit counts from when the shard's number of keys last reached a new low.
inline constexpr ShardWait kCleanupWait{std::chrono::hours(1),
                                        "is still cleaning up keys in slots that it does not own"};

// Reads the shard again after a moment, or fails if the wait has lasted for its limit.
Result<MoverAction> poll_shard(const MoverObservation& seen, uint32_t shard,
                               std::chrono::milliseconds since, const ShardWait& wait);

}  // namespace raftkv::client
