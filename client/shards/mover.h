// Moves slots between the shards of a deployment, and ends migrations. It stores nothing, and may
// die at any moment.
#pragma once

#include <cstdint>
#include <string>

#include "base/error.h"
#include "client/admin/reporter.h"
#include "client/shards/migration_attempt.h"
#include "client/shards/move_plan.h"

namespace raftkv::client {

// "shard 1 -> 4  slots 4096-5460"
std::string move_text(const SlotMove& move);

class Mover {
 public:
  Mover(DeploymentAdmin& deployment, const MoverOptions& options, Reporter& reporter)
      : deployment_(deployment), options_(options), reporter_(reporter) {}

  // Fails if a move of the plan would. Changes nothing.
  Result<> check(const MovePlan& plan);
  // Begins again after a failover. Returns when the target serves the slots. After an error, the
  // target keeps none of their keys, unless a shard can't be reached.
  Result<MoveOutcome> move(const SlotMove& move);
  // Returns when all shards that answer have the same slot map, and no hidden keys.
  Result<> settle();
  // Ends all migrations that have not handed their slots off. Returns their slots.
  Result<SlotSet> abort_all();
  // Waits until all shards know of the slots that this one has handed off. Changes nothing.
  Result<> check_last_handoffs(uint32_t number);
  // After that check, takes a shard without slots out of the deployment, and tells all others.
  Result<> retire(uint32_t number);

 private:
  Result<> check_room(ShardAdmin& target, int64_t bytes) const;
  Result<> check_no_other_mover(const SlotSet& own);
  Result<> revoke(uint32_t number);
  Result<> abort_import(ShardAdmin& target);
  Result<> prepare(ShardAdmin& source, ShardAdmin& target, const SlotSet& own);
  Result<> refresh_patiently(ShardAdmin& shard) const;
  Result<> hand_over(const SlotMove& move, ShardAdmin& source, ShardAdmin& target,
                     MoveOutcome& outcome);

  DeploymentAdmin& deployment_;
  const MoverOptions& options_;
  Reporter& reporter_;
};

}  // namespace raftkv::client
