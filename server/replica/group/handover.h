// Hands over leadership so that clients do not notice it. First the commands in the log are
// answered, while new ones wait. Then the core is told to transfer leadership (thesis 3.10).
// Without the first step this node would step down with entries whose outcome it could not tell its
// clients.
#pragma once

#include <cstdint>

#include "server/replica/core_handle.h"

namespace raftkv::server {

class Handover {
 public:
  // Begins a handover to `target`, or to the voter with the most recent log if that is 0. False if
  // no such voter answers, or if a handover to another node is under way. The handover is given up
  // if the commands in the log are not answered within `patience_us`.
  bool begin(const CoreHandle& node, raft::NodeId target, raft::MonotonicUs now,
             uint64_t patience_us);
  // While a handover is under way, this node executes no write.
  bool active() const { return active_; }
  // Call this once a turn while this node leads. `drained`: all its entries are applied.
  void advance(CoreHandle& node, bool drained, raft::MonotonicUs now);
  // When advance() must be called even if nothing else happens (0: now). UINT64_MAX: never.
  raft::MonotonicUs deadline(bool drained) const {
    if (!active_ || told_) return UINT64_MAX;
    return drained ? 0 : deadline_;
  }

  // This node does not lead any more.
  void end(raft::MonotonicUs now);
  // From a transfer until a new leader is known: the node that will most likely lead. Else 0.
  raft::NodeId successor(raft::MonotonicUs now) const {
    return (active_ && told_) || now < successor_until_ ? successor_ : 0;
  }

 private:
  bool active_ = false;
  bool told_ = false;  // whether the core was told to transfer
  raft::NodeId target_ = 0;
  uint64_t patience_us_ = 0;
  raft::MonotonicUs deadline_ = 0;
  raft::NodeId successor_ = 0;
  raft::MonotonicUs successor_until_ = 0;
};

}  // namespace raftkv::server
