// Leadership transfer (thesis 3.10): the leader stops taking proposals, waits until the target has
// the whole log, and tells the target to campaign at once.
#pragma once

#include <span>
#include <vector>

#include "raft/core.h"
#include "raft/progress.h"

namespace raftkv::raft {

// Lives as long as one leadership, which may try several transfers. `peers` are always the
// leader's followers.
class LeadershipTransfer {
 public:
  explicit LeadershipTransfer(Core& core) : core_(core) {}

  // Starts a transfer to `target`; if that is 0, to the best active voter. False if
  // there is no such voter, or if a transfer to another node is in progress.
  bool start(NodeId target, std::span<const Progress> peers);
  // Starts the transfer of a leader that was removed from the voters. That leader steps down even
  // if the transfer fails.
  void start_after_removal(std::span<const Progress> peers);
  // Sends TimeoutNow if the target has the whole log. Call this when a follower's log has grown.
  void advance(std::span<const Progress> peers);
  // Holds TimeoutNow back until a majority has answered this round of heartbeats.
  void await_round(uint64_t round) { awaited_round_ = round; }
  void on_round_answered(uint64_t round, std::span<const Progress> peers);
  // The target `from` has refused to campaign. Tries another voter if start() was called with
  // target 0, and otherwise ends the transfer.
  void on_declined(NodeId from, std::span<const Progress> peers);
  // Abandons a transfer that has timed out (Node::transfer). False if the leader must step down.
  [[nodiscard]] bool tick(std::span<const Progress> peers);

  NodeId target() const { return target_; }  // 0: none is in progress
  MonotonicUs deadline() const { return deadline_; }
  bool is_after_removal() const { return leader_removed_; }
  bool blocks_proposals() const { return target_ != 0 || leader_removed_; }
  // True once TimeoutNow was sent: its receiver gets votes at once, so the read lease is void.
  // Stays true if the transfer is abandoned, because the message may still arrive.
  bool lease_revoked() const { return lease_revoked_; }

 private:
  bool choose_target(NodeId wanted, std::span<const Progress> peers);
  bool target_needs_more_time(std::span<const Progress> peers) const;

  Core& core_;
  NodeId target_ = 0;
  MonotonicUs deadline_ = kNever;
  MonotonicUs last_deadline_ = 0;  // deadline_ is never extended beyond this
  uint64_t round_before_timeout_now_ = 0;
  uint64_t awaited_round_ = 0;
  bool timeout_now_sent_ = false;  // to target_
  bool any_target_ = false;        // start() got target 0, so any voter will do
  std::vector<NodeId> declined_;   // targets of this transfer that could not campaign
  bool leader_removed_ = false;
  bool lease_revoked_ = false;
};

}  // namespace raftkv::raft
