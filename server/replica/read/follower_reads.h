// Linearizable reads on a node that does not lead. This node asks the leader for its commit index,
// and the leader replies once it has confirmed that it still leads. The reads run here when that
// index is applied. They wait in the same queue as the reads of a leader.
//
// Only the leader can settle whether a key is gone whose deadline has passed. A read that meets
// such a key here waits for the next entry. The leader proposes one as soon as the deadline has
// passed by its own clock. If none comes (this node's clock may be ahead), the client is redirected
// to the leader.
#pragma once

#include <cstdint>

#include "server/replica/consensus.h"
#include "server/replica/group/leadership.h"
#include "server/replica/read/read_queue.h"
#include "server/replica/state/state_machine.h"

namespace raftkv::server {

class FollowerReader {
 public:
  FollowerReader(Consensus& consensus, const StateMachine& state, Leadership& leadership,
                 ReadQueue& queue)
      : consensus_(consensus), state_(state), leadership_(leadership), queue_(queue) {}

  // Asks about new reads, repeats questions without a reply, and redirects reads that are too old.
  void ask_leader();
  // Lets reads that wait for an entry try again, or redirects them.
  void retry_postponed();
  raft::MonotonicUs next_deadline() const;

 private:
  Consensus& consensus_;
  const StateMachine& state_;
  Leadership& leadership_;
  ReadQueue& queue_;
  raft::MonotonicUs asked_leader_us_ = 0;
  raft::Term asked_leader_in_ = 0;
  uint64_t retried_at_log_us_ = 0;  // when postponed reads were last tried, on the log's clock
};

}  // namespace raftkv::server
