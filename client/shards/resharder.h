// What raftkv-cli shards does with the slots of a cluster: checks, runs and aborts moves, and
// removes shards. It stores nothing, and may die at any moment.
#pragma once

#include <cstdint>

#include "base/error.h"
#include "client/admin/reporter.h"
#include "client/shards/core/move_attempt.h"
#include "client/shards/mover_loop.h"

namespace raftkv::client {

class Resharder {
 public:
  Resharder(ClusterAdmin& cluster, const MoverOptions& options, Reporter& reporter)
      : cluster_(cluster), options_(options), reporter_(reporter) {}

  // Fails if a move of the plan would. Changes nothing.
  Result<> check(const MovePlan& plan);
  // Runs a Mover (core/mover.h) to its end.
  Result<MoveOutcome> move(const SlotMove& move);
  // Returns when all shards that answer have the same slot map, and no hidden keys.
  Result<> settle();
  // Ends all moves that have not handed their slots off. Returns their slots.
  Result<SlotSet> abort_all();
  // Waits until all shards know of the slots that this one has handed off. Changes nothing.
  Result<> check_last_handoffs(uint32_t number);
  // Fails unless shard 1 serves and reaches the other serving shards, whose logins it confirms.
  Result<> check_logins();
  // After these checks, takes a shard without slots out of the cluster, and tells all others.
  Result<> retire(uint32_t number, bool dry_run);

 private:
  Result<> check_room(ShardAdmin& target, int64_t bytes) const;
  Result<> check_no_other_mover();
  Result<> revoke(uint32_t number, bool dry_run);
  Result<> abort_import(ShardAdmin& target);

  ClusterAdmin& cluster_;
  const MoverOptions& options_;
  Reporter& reporter_;
};

}  // namespace raftkv::client
