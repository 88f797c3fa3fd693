// Decides when a leader's batches enter the log. Few entries are on their way at a time, so that
// under load batches become large and syncs few.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>

#include "server/replica/consensus.h"
#include "server/replica/dataset/dataset.h"
#include "server/replica/group/leadership.h"
#include "server/replica/scripts/script_batches.h"
#include "server/replica/write/write_batches.h"

namespace raftkv::server {

class Proposer {
 public:
  Proposer(Consensus& consensus, const StateMachine& state, const Dataset& dataset,
           Leadership& leadership, WriteBatches& batches, ScriptBatches& scripts)
      : consensus_(consensus),
        state_(state),
        dataset_(dataset),
        leadership_(leadership),
        batches_(batches),
        scripts_(scripts) {}

  // Proposes the batches for which there is room. Does nothing on a follower.
  void propose();
  // Each entry deletes the keys whose deadlines have passed at its time. Without other writes, this
  // asks for an entry only for that.
  void expire_keys();
  // If off, no entry is proposed only to delete expired keys. Other entries still delete them. In
  // both cases readers never see such a key.
  void set_active_expiry(bool on) { active_expiry_ = on; }
  raft::MonotonicUs next_deadline() const {
    return std::min(gathers_until_.value_or(UINT64_MAX), expiry_deadline());
  }

 private:
  bool close_open_batch();
  bool propose_first_queued();
  raft::MonotonicUs expiry_deadline() const;

  Consensus& consensus_;
  const StateMachine& state_;
  const Dataset& dataset_;
  Leadership& leadership_;
  WriteBatches& batches_;
  ScriptBatches& scripts_;
  std::optional<raft::MonotonicUs> gathers_until_;  // while the open batch waits for more writes
  raft::MonotonicUs last_expiry_us_ = 0;
  bool active_expiry_ = true;
};

}  // namespace raftkv::server
