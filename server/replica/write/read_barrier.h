// ReadIndex (Ongaro's thesis, 6.4), in rounds that all reads of a turn share. A round is confirmed
// when this node has applied all that was committed at a moment after the round was requested.
//
// A leader runs a read first, and holds its reply until the round is confirmed. A follower waits
// for the round first, and then runs the read. Main thread only.
#pragma once

#include <cstdint>
#include <deque>

#include "server/replica/core/consensus.h"
#include "server/replica/write/gates.h"

namespace raftkv::server {

class ReadBarrier {
 public:
  ReadBarrier(Consensus& consensus, Gates& gates) : consensus_(consensus), gates_(gates) {}

  // Returns the round for a read that has arrived by now.
  ReadRound request() {
    requested_us_ = consensus_.monotonic_us();
    return requested_round_ = last_started_round_ + 1;
  }
  // How long a follower's read waits for its round: longer than an election usually takes.
  uint64_t timeout_us() const { return 2 * consensus_.options().raft.election_timeout_us; }

  // Starts the requested round. A follower also repeats a request that the leader has not answered.
  void start_round();
  ReadRound last_started() const { return last_started_round_; }
  void on_grant(const raft::ReadGrant& grant);
  // Confirms the granted rounds whose index is applied.
  void on_applied(raft::Index applied);

  // When start_round() must be called even without input, on the monotonic clock.
  raft::MonotonicUs next_deadline() const;

 private:
  struct StartedRound {
    ReadRound round = 0;
    uint64_t number = 0;  // of the core's read
  };
  struct GrantedRound {
    ReadRound round = 0;
    raft::Index index = 0;
  };

  Consensus& consensus_;
  Gates& gates_;
  ReadRound requested_round_ = 0;
  ReadRound last_started_round_ = 0;
  raft::MonotonicUs requested_us_ = 0;
  raft::MonotonicUs started_us_ = 0;
  raft::Term started_in_term_ = 0;
  std::deque<StartedRound> in_flight_;
  std::deque<GrantedRound> granted_;
};

}  // namespace raftkv::server
