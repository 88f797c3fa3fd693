// The interface of the Raft core: one member of a Raft group. The core is single-threaded. It does
// no I/O and has no clock and no global state. The host passes in messages, the time and completed
// disk writes. After each burst of inputs the host takes one Ready and carries it out.
//
//   node.tick(now); node.step(message); node.propose(...); ...   any number of inputs
//   Ready ready = node.take_ready();                              what to do about them
//
// Errors. The process aborts after a bug in the host, such as a log that contradicts itself. It
// also aborts when Raft's safety is violated: two leaders in one term, a leader that would replace
// committed entries, a disk that lost synced data. Replies from nodes outside of the membership and
// malformed messages are ignored and counted. (Leaders and candidates outside of the membership are
// accepted: their membership may be newer than this node's.)
#pragma once

#include <cstdint>
#include <expected>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "raft/fitness.h"
#include "raft/log_reader.h"
#include "raft/ready.h"
#include "raft/types.h"

namespace raftkv::raft {

// Microseconds on a clock that never jumps and that goes on while the machine is suspended. Its
// zero is arbitrary. The host reads the clock and passes the time to tick().
using MonotonicUs = uint64_t;

enum class Role : uint8_t { kFollower, kPreCandidate, kCandidate, kLeader };
const char* role_name(Role role);

struct Options {
  NodeId id = 0;
  // The members of a new group. Used only if neither the log nor a snapshot has a membership. Empty
  // for a node that is to be added to a running group: it waits for that group's leader.
  Membership bootstrap;

  uint64_t heartbeat_us = 50'000;
  // A follower campaigns if it hears no leader for a random time in [election, 2 * election).
  uint64_t election_timeout_us = 400'000;
  // A leader steps down if its disk has finished no write for this long. It can't serve clients
  // then, but its heartbeats would keep the others from electing another leader.
  uint64_t disk_stall_us = 2'000'000;
  // Another node's clock may be faster by this percentage. Leases are shortened by as much.
  uint32_t clock_drift_percent = 10;
  // As the leader, this node grants reads without a round for this time after a quorum has answered
  // a heartbeat (thesis 6.4.1). 0: never. At most the election timeout, because that is how long a
  // node waits which has forgotten its promise in a restart. A follower with a shorter timeout
  // shortens the lease.
  uint64_t lease_us = 0;
  // A round of heartbeats for reads goes only to the quorum that answered the last round first. If
  // it is not confirmed within this time, the other voters get it, too.
  uint64_t late_round_us = 2'000;

  // Flow control, for each follower: limits for the Appends in flight.
  size_t inflight_messages_max = 256;
  size_t inflight_bytes_max = size_t{16} << 20;
  size_t append_bytes_max = size_t{1} << 20;  // in one Append; a larger entry is sent alone
  // propose() returns kBusy while this many bytes are proposed but not committed.
  size_t uncommitted_bytes_max = size_t{64} << 20;
  // The newest entries stay in memory up to this size, so that followers and applying need no disk
  // reads. Entries that are not durable yet always stay.
  size_t cache_bytes_max = size_t{64} << 20;
  // The size of Ready::apply. A larger entry is handed out alone.
  size_t apply_bytes_max = size_t{4} << 20;

  // The payload of the no-op with which this node opens its terms as leader. Opaque, may be null.
  Payload noop_payload;

  // The initial value of set_fitness().
  Fitness fitness = Fitness::kFit;

  // Where nobody can restore an old copy of a disk, as in tests, Status::rolled_back is a bug.
  bool aborts_if_rolled_back = true;

  uint64_t random_seed = 1;

  // A bound for a round trip that waits for `syncs` consecutive syncs of the slowest usable disks.
  uint64_t timeout_with_syncs_us(unsigned syncs) const {
    return election_timeout_us + syncs * disk_stall_us;
  }
};

// Where a term begins in the log. A list of these gives the term of each entry.
struct TermStart {
  Term term = 0;
  Index first_index = 0;

  friend bool operator==(const TermStart&, const TermStart&) = default;
};

// A membership, and the index of the log entry that holds it.
struct MembershipAt {
  Index index = 0;
  Membership membership;

  friend bool operator==(const MembershipAt&, const MembershipAt&) = default;
};

// What the disk held when the process started.
struct RecoveredState {
  HardState hard_state;
  SnapshotMeta snapshot;  // the newest one, to start from; index 0: none
  // Not 0: the file of the newest snapshot, at this index, is lost, and `snapshot` is an older one.
  // No other snapshot before this index may be recorded.
  Index lost_snapshot = 0;
  // The log's first entry, 1 if it was never compacted. first_index <= snapshot.index + 1.
  Index first_index = 1;
  Term base_term = 0;                     // of the entry before first_index, 0 if there is none
  Index last_index = 0;                   // first_index - 1 if the log is empty
  uint64_t last_time_us = 0;              // of the last entry, or of the snapshot
  std::vector<TermStart> term_starts;     // ascending, covers [first_index, last_index]
  std::vector<MembershipAt> memberships;  // those in [first_index, last_index], ascending
  // Not 0: the log was damaged. Entries up to here, which this node may have acknowledged, are
  // lost. The log is then empty, or begins after `snapshot` if that one is intact. Until the log is
  // as recent as the lost one, the node does not campaign, and it votes as if it still had the lost
  // entries. Otherwise an election could discard entries that a majority has acknowledged.
  Index repair_until = 0;
  Term lost_term = 0;  // of the entry at repair_until

  // Of the entry at last_index.
  Term last_term() const { return term_starts.empty() ? base_term : term_starts.back().term; }
};

// One requested change of the membership. change_members() takes several at once.
struct MemberChange {
  enum class Kind : uint8_t { kAddLearner, kPromote, kRemove, kUpdateContext };
  Kind kind = Kind::kAddLearner;
  NodeId id = 0;
  std::string context{};  // for kAddLearner and kUpdateContext
};

enum class ChangeError : uint8_t {
  kNotLeader,
  kInProgress,  // an earlier change is not finished, or no entry of this term is committed yet
  kTransferring,
  kNotMember,      // no node with this id to promote, remove or update
  kAlreadyMember,  // kAddLearner of a member, kPromote of a voter
  kLastVoter,      // no voter would be left
  kTooMany,        // more members than Configuration allows
};
const char* change_error_text(ChangeError error);

enum class ProposeError : uint8_t {
  kNotLeader,
  kTransferring,  // a leadership transfer is in progress: nothing was appended
  kBusy,          // uncommitted_bytes_max is reached: nothing was appended
};

// What the leader knows about one follower.
struct PeerStatus {
  NodeId id = 0;
  Index match = 0;
  Index next = 0;
  bool learner = false;
  bool snapshotting = false;  // the leader waits for a snapshot transfer to it
  bool active = false;        // it has replied within an election timeout
  uint64_t silent_us = 0;     // since its last reply
  uint64_t round = 0;         // the newest round of heartbeats of this term that it has answered
  size_t inflight_messages = 0;
  Fitness rating = Fitness::kFit;  // see Node::set_ratings()
};

struct Status {
  NodeId id = 0;
  Role role = Role::kFollower;
  Term term = 0;
  NodeId leader = 0;  // 0: not known
  NodeId vote = 0;
  Index commit = 0;
  Index applied = 0;  // handed out for applying
  Index durable = 0;  // the last entry that this node has synced
  Index last = 0;
  Term last_term = 0;        // of the entry at `last`
  Index first = 1;           // of the log
  Index snapshot_index = 0;  // of the newest snapshot
  bool repairing = false;    // the entries up to RecoveredState::repair_until are still missing
  // The log lacks entries that this node has acknowledged, so its disk went back in time. Its votes
  // may be lost too, so it ignores all messages from now on.
  bool rolled_back = false;
  // The worse of what the host has set and what the core knows. Ratings are not included.
  Fitness fitness = Fitness::kFit;
  // The election timeout plus the latency of this node's last disk write: the time to allow for a
  // reply that waits for a similar disk.
  uint64_t synced_reply_timeout_us = 0;
  uint64_t disk_wait_us = 0;  // for how long writes have been pending without a completion
  NodeId transfer_target = 0;
  // No leader is known, but the election that replaces the last one has just begun.
  bool awaits_successor = false;
  uint64_t elections_started = 0;
  uint64_t leader_changes = 0;
  uint64_t messages_ignored = 0;    // from nodes outside of the membership, or malformed
  std::vector<PeerStatus> peers{};  // filled on the leader only
};

class Node {
 public:
  // `reader` must outlive the node. `now` starts the election timer. A node that has just started
  // grants no vote for one election timeout, because it may have promised that to a leader before
  // the restart. (The only voter of a group campaigns at once.)
  Node(Options options, const RecoveredState& recovered, const LogReader& reader, MonotonicUs now);
  ~Node();
  Node(const Node&) = delete;
  Node& operator=(const Node&) = delete;

  // --- inputs -------------------------------------------------------------------------------

  // Sets the time, which must never go backwards. Call this before the other inputs of a
  // turn, because they are handled as of this time. If a leader may have a lease, also call it
  // before each message. A follower's promise not to vote begins at this time, and the lease counts
  // on that. If the process was stopped since the last tick, the promise would end too early.
  void tick(MonotonicUs now);
  // When to call tick() if there is no other input; UINT64_MAX: never. Any input may change this.
  MonotonicUs next_deadline() const;

  // Takes a message from another node. The sender may be unknown, and the term may be old.
  void step(Message message);

  // A part of a message from `peer` has arrived. A large Append takes long, and the heartbeats wait
  // behind it. So data from the leader count as a heartbeat, and once a heartbeat interval the node
  // tells the leader that it is alive.
  void receiving_from(NodeId peer);

  // The process of `peer` seems to have exited or crashed. If it is this follower's leader, the
  // node grants votes once that leader's lease is over, and starts a pre-vote within a fraction of
  // the election timeout after that. Any message of a leader cancels this. A false report is safe,
  // and causes an election only if a quorum gets one.
  void peer_down(NodeId peer);

  // Appends an entry to the log if this node is the leader, and returns its index. `time_us` is the
  // host's clock; the entry gets max(time_us, time of the entry before). `kind`: kCommands or
  // kInternal.
  std::expected<Index, ProposeError> propose(Payload payload, uint64_t time_us,
                                             EntryKind kind = EntryKind::kCommands);

  // Registers a linearizable read (thesis 6.4) and returns its number; numbers grow by one. A later
  // Ready grants the read, unless the leadership ends first: the host drops all waiting reads when
  // the role or the term changes. Returns 0 if this node is not the leader.
  //
  // Under a lease, the next take_ready() grants all reads, as of the last tick(). The process
  // may have been stopped between that tick and a read. So with a lease, the host calls tick()
  // once more between its last read() and take_ready().
  uint64_t read();

  // Registers a linearizable read on a follower (or learner). The node asks the leader for a read
  // index. When the leader has replied, a later Ready grants the read, as for read(). Reads of one
  // turn share one request. The request or its reply may be lost, so the host gives up a read that
  // waits too long, and all reads when the leader or the term changes. Returns 0 if no leader is
  // known. On the leader this is read().
  uint64_t read_from_leader();

  // Proposes another membership and returns the index of its entry. A change of voters needs a
  // second entry (joint consensus). The leader at that time appends it when the first one is
  // committed. A leader that is not a voter in the final membership transfers leadership when that
  // is committed, and steps down. The change may be lost if the leader changes. To turn a voter
  // into a learner, remove it, and add it again when that is finished.
  std::expected<Index, ChangeError> change_members(const std::vector<MemberChange>& changes);

  // --- snapshots ----------------------------------------------------------------------------

  // The host has a synced snapshot of its own state at `index`, which is applied and not before the
  // newest snapshot. The next DiskWrite records the snapshot and drops the log entries before
  // `first_index` (at most index + 1). Entries that are not durable yet are kept. If the log begins
  // after `first_index` already, nothing is dropped.
  void compact(Index index, Index first_index);
  // Describes a snapshot at `index`: at least that of the newest snapshot, and applied.
  SnapshotMeta snapshot_meta(Index index) const;

  // True if a snapshot that another node offers would help this node: it must reach beyond the
  // commit index. A snapshot holds only committed entries, so any node may offer it whose term is
  // not higher than this node's. That is true for a leader that got a SnapshotRequest for this
  // node.
  bool wants_snapshot(const SnapshotMeta& meta) const;
  // Call this when the host has synced that snapshot's file and loaded its state beside its own.
  // True: the host must switch to the loaded state before the next Ready. Entries up to meta.index
  // count as applied, and log entries after the snapshot stay. False: this node has caught up by
  // itself in the meantime, and the host keeps its own state.
  bool restore(const SnapshotMeta& meta);
  // The transfer that a SnapshotRequest asked for has ended. `index`: the snapshot that the
  // follower installed; 0 if the transfer failed, and another one may be requested.
  void snapshot_sent(NodeId to, Index index);

  // The log write of `token` and all writes before it are durable. If several became durable
  // together, reporting the newest is enough. Reporting a token twice does no harm.
  void persisted(const PersistToken& token);

  // Asks for an empty, synced write, so that a slow or hung disk is noticed on an idle node. Does
  // nothing if a write is in flight, or before the first term.
  void probe_disk();

  // Sends the commit index to the followers now. Otherwise they learn it from the next entry or
  // heartbeat. Does nothing unless this node leads.
  void announce_commit();

  // Transfers leadership to the voter `target` (thesis 3.10); 0: to the best-rated voter, and among
  // equals to the one with the most recent log. Proposals are refused until the attempt ends: after
  // one election timeout, or timeout_with_syncs_us(3) per step for a slow but responsive target.
  // False if it is not possible now.
  bool transfer(NodeId target);

  // What the host knows about this node's fitness. A leader stays leader.
  void set_fitness(Fitness fitness);
  // The result of comparing the members, including this node; missing members count as fit. Ratings
  // may be out of date, so they only rank the nodes, and exclude none.
  void set_ratings(std::map<NodeId, Fitness> ratings);

  // --- outputs ------------------------------------------------------------------------------

  // What the host must do now. Committed entries are handed out in slices, so that a turn stays
  // short; has_ready() stays true until the last one. Entries for followers that are far behind are
  // read from the disk in slices, too. The next slice is due at the next tick(), see
  // next_deadline(). Without `with_apply` no entries are handed out for applying, for a host that
  // can't take more now.
  Ready take_ready(bool with_apply = true);
  bool has_ready(bool with_apply = true) const;

  // --- queries ------------------------------------------------------------------------------

  Role role() const;
  Term term() const;
  NodeId leader() const;
  bool is_leader() const { return role() == Role::kLeader; }
  Index commit_index() const;
  Index last_index() const;
  Index durable_index() const;
  // The term of the entry at `index`. Nothing if the log does not have that entry.
  std::optional<Term> term_at(Index index) const;
  // The time of the last entry in the log, committed or not.
  uint64_t last_time_us() const;
  Index first_index() const;     // of the log; last_index() + 1 if it is empty
  Index snapshot_index() const;  // of the newest snapshot, 0 if there is none
  // The membership in force: the newest in the log, committed or not. It has no voters while this
  // node does not know its group. The index is that of its entry, or 0 for the bootstrap
  // membership. If the entry was compacted, the index may be that of the snapshot. Another entry
  // can replace the one at the same index, so compare the whole value to notice a change.
  //
  // The log of a node that catches up passes through old memberships. So a node that is not in the
  // membership was removed only if it was in an earlier one.
  const MembershipAt& membership() const;
  // True if the newest membership is committed and the group is not in a joint phase. False while
  // this node does not know its group.
  bool membership_settled() const;
  // Whether a read may be answered now without asking other nodes.
  bool lease_valid() const;
  Status status() const;
  // The same without an allocation, for a caller that keeps a copy.
  void copy_status(Status& status) const;

  // The first broken invariant (raft/invariants.h); empty if there is none. For tests and the
  // simulator.
  std::string check_invariants() const;

 private:
  class Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace raftkv::raft
