// The leader's state for one term. It replicates the log, commits entries, changes the membership,
// confirms its leadership for reads, and transfers leadership.
#pragma once

#include <expected>
#include <vector>

#include "raft/core.h"
#include "raft/leadership_transfer.h"
#include "raft/progress.h"
#include "raft/reads.h"

namespace raftkv::raft {

class Leader {
 public:
  // Appends the no-op that opens the term. `voting_us`: how long the votes took to arrive.
  Leader(Core& core, uint64_t voting_us);

  // False if this node must step down. The reasons: no majority has replied for an election timeout
  // (check-quorum, thesis 6.2), our own disk hangs, or this node was removed and its transfer is
  // over.
  [[nodiscard]] bool tick();
  MonotonicUs next_deadline() const;

  void on_append_reply(const Message& message, const AppendReply& reply);
  void on_heartbeat_reply(const Message& message, const HeartbeatReply& reply);
  // Commits what a quorum has synced. Call this when our durable index or a match index grows.
  void advance_commit();
  void announce_commit();

  std::expected<Index, ProposeError> propose(Payload payload, uint64_t time_us, EntryKind kind);
  void add_read(uint64_t number) { reads_.add(number, core_.log.last_index()); }
  void add_remote_read(NodeId from, uint64_t number);
  std::expected<Index, ChangeError> change_members(const std::vector<MemberChange>& changes);
  // Implements Node::transfer(). `target` must be a voter, and not one that a joint phase removes.
  bool transfer(NodeId target);
  // The transfer's target `from` has refused TimeoutNow, for example because it still loads its
  // state.
  void on_transfer_declined(NodeId from) { transfer_.on_declined(from, peers_); }
  void snapshot_sent(NodeId to, Index index);
  // True if the leader sends the log to this node: a member, or one that was just removed.
  bool knows(NodeId id) const { return find(id) != nullptr; }

  // Sends entries as far as the windows allow, and starts a round of heartbeats for new reads.
  void send_pending();
  // Grants this node's own reads, and replies to the reads of followers.
  void take_grants(std::vector<ReadGrant>& grants);
  void take_snapshot_requests(std::vector<SnapshotRequest>& requests);
  bool has_ready() const;
  // The lowest match index among the followers whose next entry is in memory. The others are served
  // from the disk or by a snapshot, so keeping more entries in memory would not help them.
  Index replicated_from_memory() const;

  bool lease_valid() const;
  NodeId transfer_target() const { return transfer_.target(); }
  void append_peer_status(std::vector<PeerStatus>& status) const;
  std::string check_invariants() const;

 private:
  using Standing = Progress::Standing;

  // A removed member still gets the log until it has learned of its removal. The leader stops after
  // this many election timeouts even if it has not.
  static constexpr uint64_t kDepartureTimeouts = 10;
  struct Departure {
    NodeId id;
    Index index;         // of the membership without this node
    uint64_t round = 0;  // first heartbeat round that tells the node its removal is committed
    MonotonicUs deadline = kNever;  // set when the entry is committed
  };

  const Progress* find(NodeId id) const;
  Progress* find(NodeId id);
  Progress& peer(NodeId id);  // aborts unless knows(id)
  const Progress& peer(NodeId id) const;
  // Stops sending to a removed member.
  void forget(NodeId id);
  void append(EntryKind kind, Payload payload, uint64_t time_us);
  Index append_membership(const Membership& membership);
  // Updates peers_ and departures_ to match the membership in force.
  void update_peers();
  // If the newest membership is committed: ends a joint phase, or steps down if we were removed.
  void advance_membership();
  // Forgets the removed members that know of their removal.
  void drop_removed_peers();
  bool wants_snapshot(const Progress& peer) const;
  void send_appends(Progress& peer);
  bool may_send(const Progress& peer) const;
  bool used_disk_quota(const Progress& peer) const;
  void send_append(Progress& peer, Index last);
  void send_heartbeats();
  enum class Recipients : uint8_t { kAll, kReadQuorum };
  void start_round(Recipients recipients = Recipients::kAll);
  // The commit index as far as the follower is known to have the log.
  Index commit_for(const Progress& peer) const;
  void send_heartbeat(Progress& peer);
  // When the newest round must go to the voters outside of the read quorum.
  MonotonicUs late_round_deadline() const;
  void send_round_to_other_voters();
  void update_rounds();
  bool lease_needs_renewal() const;
  void record_reply(Progress& peer);
  MonotonicUs compute_quorum_deadline() const;
  std::string check_membership_invariants() const;

  Core& core_;
  std::vector<Progress> peers_;  // all members but this node, and those in departures_
  std::vector<Departure> departures_;
  std::vector<SnapshotRequest> snapshot_requests_;
  std::vector<NodeId> served_from_disk_;  // followers sent entries from disk since the last tick
  Index noop_index_;  // this term's no-op; until it is committed, the commit index may be too low
  Reads reads_;
  MonotonicUs round_started_at_ = 0;
  bool round_is_partial_ = false;  // the newest round has gone only to the read quorum
  // Check-quorum allows the first replies as much additional time as the votes needed.
  const MonotonicUs first_replies_due_;
  // Each tick needs this, but only a reply or a new membership changes it.
  MonotonicUs quorum_deadline_ = kNever;
  uint64_t lease_us_;  // Options::lease_us, or the least that a follower has promised in this term
  MonotonicUs next_heartbeat_;
  LeadershipTransfer transfer_;
};

}  // namespace raftkv::raft
