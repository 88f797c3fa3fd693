// Transfers leadership without errors for clients. First the connections that the transfer will
// close reach a safe point. Then the writes in flight drain, while new ones wait; otherwise this
// node would step down with writes whose outcome it could not report. Then the core starts the
// transfer (Ongaro's thesis, 3.10). Main thread only.
#pragma once

#include <cstdint>

#include "server/replica/core/consensus.h"

namespace raftkv::server {

class LeadershipTransfer {
 public:
  // Begins a transfer to `target`, or to the fittest voter if that is 0. False if
  // no such voter answers, or if a transfer to another node is in progress. The transfer is
  // abandoned if the writes do not drain within two of the slowest syncs.
  bool begin(const Consensus& consensus, raft::NodeId target, raft::MonotonicUs now);
  bool active() const { return phase_ != Phase::kNone; }
  bool awaits_clients() const { return phase_ == Phase::kAwaitingClients; }
  bool holds_writes() const { return phase_ >= Phase::kDraining; }
  // Ends the wait for the clients, if there is one.
  void begin_draining(const Consensus& consensus, raft::MonotonicUs now);
  // Call this once a turn while this node leads. `drained`: all its entries are applied.
  void advance(Consensus& consensus, bool drained, raft::MonotonicUs now);
  // When advance() must be called even if nothing else happens (0: now). UINT64_MAX: never.
  raft::MonotonicUs deadline(bool drained) const {
    if (phase_ != Phase::kDraining) return UINT64_MAX;
    return drained ? 0 : deadline_;
  }

  // Call this when the node has stepped down.
  void end(raft::MonotonicUs now);
  // From a transfer until a new leader is known: the node that will most likely lead. Else 0.
  raft::NodeId successor(raft::MonotonicUs now) const {
    return phase_ == Phase::kInCore || now < successor_until_ ? successor_ : 0;
  }

 private:
  enum class Phase : uint8_t { kNone, kAwaitingClients, kDraining, kInCore };

  Phase phase_ = Phase::kNone;
  raft::NodeId target_ = 0;
  uint64_t timeout_us_ = 0;
  raft::MonotonicUs deadline_ = 0;
  raft::NodeId successor_ = 0;
  raft::MonotonicUs successor_until_ = 0;
};

}  // namespace raftkv::server
