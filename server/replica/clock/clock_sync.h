// Keeps the log's clock in step with the wall clocks of a quorum (docs/internals/consensus.md,
// "Time"). Followers report their wall clocks. The leader starts the log's clock after all nodes
// were down, steers it, and resets it after a large step or when an operator asks. Main thread
// only.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "server/replica/clock/wall_clocks.h"
#include "server/replica/core/consensus.h"
#include "server/replica/state/state_machine.h"

namespace raftkv::server {

class ClockSync {
 public:
  ClockSync(Consensus& consensus, const StateMachine& state)
      : consensus_(consensus), state_(state) {}

  // Call this when the node has begun to lead, and its term's first entry is in the log.
  void begin_leading();
  // Call this in each turn, after entries were applied.
  void advance();
  // After advance(): the entry that the leader should propose now, because the wall clocks have
  // stepped. If it does not, a later turn offers another.
  const std::optional<ClockReset>& due_reset() const { return due_reset_; }
  // Records another member's report of its wall clock time.
  void on_side_message(raft::NodeId from, std::string_view message, raft::MonotonicUs arrived_us);

  // How far the cluster's Unix time is ahead of this node's wall clock; 0 while it is unknown.
  int64_t skew_us() const;
  // Returns the entry that sets the cluster's Unix time to this node's wall clock, or nothing
  // unless a quorum of the voters agrees with that clock.
  std::optional<ClockReset> reset() const;

 private:
  void report();
  void steer();
  void correct(int64_t behind_us, bool confirmed);
  int64_t step_for(int64_t behind_us, bool confirmed) const;
  std::optional<WallClocks::Verdict> estimate() const;

  Consensus& consensus_;
  const StateMachine& state_;
  WallClocks clocks_;
  raft::Term reported_in_term_ = 0;
  raft::MonotonicUs next_us_ = 0;  // of the next report or correction
  raft::Index first_index_ = 0;    // the first entry of the term that this node leads
  raft::MonotonicUs leads_since_us_ = 0;
  int64_t step_us_ = 0;  // the step that the wall clocks have called for since step_since_us_
  raft::MonotonicUs step_since_us_ = 0;
  std::optional<ClockReset> due_reset_;
};

}  // namespace raftkv::server
