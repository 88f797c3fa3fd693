// Begins, transfers and ends this node's leadership, and redirects clients while it does not lead.
// Main thread only.
#pragma once

#include <cstdint>
#include <expected>
#include <string>
#include <vector>

#include "server/replica/core/consensus.h"
#include "server/replica/group/leadership_transfer.h"
#include "server/replica/group/members.h"

namespace raftkv::server {

class Leadership {
 public:
  Leadership(Consensus& consensus, Members& members, Stats& stats)
      : consensus_(consensus), members_(members), stats_(stats) {}

  void begin(raft::Term term);
  void end();

  // Begins to transfer leadership to `target`, or to the fittest voter if that is 0.
  // False if that is not possible now.
  bool transfer(raft::NodeId target);
  bool transferring() const { return transfer_.active(); }
  // A transfer first waits for ReplicaPorts::clients_at_safe_point(), and then holds all writes.
  bool transfer_awaits_clients() const { return transfer_.awaits_clients(); }
  bool transfer_holds_writes() const { return transfer_.holds_writes(); }
  // `drained`: all writes of this leader are committed.
  void advance_transfer(bool drained) {
    transfer_.advance(consensus_, drained, consensus_.monotonic_us());
  }
  raft::MonotonicUs next_deadline(bool drained) const { return transfer_.deadline(drained); }
  void transfer_if_disk_full();
  // Call this in each turn while this leader serves no clients because of a long replay.
  void transfer_to_ready_voter();

  // Proposes one change. Returns the index of its first entry.
  std::expected<raft::Index, raft::ChangeError> change_members(const raft::MemberChange& change);
  // See Members::change_all(). False if that is not possible now.
  bool change_all_members(const std::vector<raft::MemberChange>& changes);

  // Returns the redirect for a client: "MOVED 16287 127.0.0.1:7002", or "CLUSTERDOWN ..." if no
  // leader is known.
  std::string redirect(uint16_t slot);
  // The other node that leads, or to which this node has just transferred leadership; or null.
  const Member* other_leader() const;

 private:
  Consensus& consensus_;
  Members& members_;
  Stats& stats_;
  LeadershipTransfer transfer_;
  raft::MonotonicUs next_disk_transfer_us_ = 0;    // when a full disk may next cause a transfer
  raft::MonotonicUs next_replay_transfer_us_ = 0;  // the same for a long replay
};

}  // namespace raftkv::server
