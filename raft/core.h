// What all roles of a node share: log, term, vote, clock, and the output that waits for the host.
// Election, Leader and the follower's functions change it. It does not depend on them.
#pragma once

#include <algorithm>
#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "raft/durability.h"
#include "raft/log.h"
#include "raft/membership_history.h"
#include "raft/node.h"
#include "raft/ready.h"
#include "raft/types.h"

namespace raftkv::raft {

using Body = decltype(Message::body);

class Core {
 public:
  Core(Options options_in, const RecoveredState& recovered, const LogReader& reader,
       MonotonicUs now_in);

  NodeId self() const { return options.id; }
  Term term() const { return hard.term; }
  Index commit() const { return hard.commit; }
  // The membership in force: the newest one in the log.
  const Configuration& config() const { return members.config(); }
  const SnapshotMeta& snapshot() const { return snapshot_; }

  // --- messages -------------------------------------------------------------------------------

  // Sends the message with the next Ready.
  void send(NodeId to, Term term, Body body);
  // Sends the message once the present term, vote and log are durable. If no write
  // is pending, that is the next Ready.
  void send_after_sync(NodeId to, Term term, Body body);
  // Sends a reply that depends only on our term, once that is durable.
  void reply(NodeId to, Body body);

  // --- the log --------------------------------------------------------------------------------

  // Appends `entries`, after truncating the log from the first new index on. A membership among
  // them is in force at once (thesis 4.1).
  void append(std::span<Entry> entries);
  // Moves the commit index forward, never back. `index` must be in the log.
  void commit_to(Index index);
  // True if there are committed entries that no Ready has returned yet.
  bool has_apply() const { return applied < hard.commit; }
  std::vector<Entry> take_apply();
  // Drops old entries from memory. They can be read back from the host. No follower waits for the
  // entries in memory up to `replicated`.
  void trim_log(Index replicated);

  // --- snapshots ------------------------------------------------------------------------------

  // These three implement the Node functions of the same names.
  void compact(Index index, Index first_index);
  SnapshotMeta snapshot_meta(Index index) const;
  bool wants_snapshot(const SnapshotMeta& meta) const;
  // Replaces the state by a snapshot for which wants_snapshot() is true. If the log contradicts the
  // snapshot or does not reach it, the log is replaced, too. Otherwise the entries after the
  // snapshot stay, because this node may have acknowledged them.
  void restore(const SnapshotMeta& meta);

  // --- the disk -------------------------------------------------------------------------------

  bool term_is_durable() const { return disk.durable_state().term == hard.term; }
  bool vote_is_syncing() const {
    return hard.vote != 0 && (!term_is_durable() || disk.durable_state().vote != hard.vote);
  }
  // See Status.
  uint64_t synced_reply_timeout_us() const {
    return options.election_timeout_us + std::min(disk.last_latency_us(), options.disk_stall_us);
  }
  void probe_disk() { probe_is_due_ = disk.idle() && term() != 0; }
  bool needs_persist() const;
  DiskWrite take_persist();
  void persisted(const PersistToken& token);
  // True if no write has finished by disk_stall_deadline(). Then this node must not lead.
  bool disk_stalled() const { return now >= disk_stall_deadline(); }
  MonotonicUs disk_stall_deadline() const;
  // True if entries that this node may have acknowledged were lost, and its durable log is not yet
  // as recent as the lost one.
  bool repairing() const { return lost_log_end_.index != 0; }
  // Returns the least recent log end that a candidate needs for this node's vote: the later of our
  // own log's end and the end of a log that we lost to disk damage.
  LogEnd min_candidate_log() const { return std::max(log.end(), lost_log_end_); }

  // --- fitness to lead ------------------------------------------------------------------------

  Fitness fitness() const {
    return repairing() || rolled_back || disk_stalled() ? Fitness::kUnfit : host_fitness;
  }
  Fitness rating_of(NodeId id) const {
    const auto rating = ratings.find(id);
    return rating == ratings.end() ? Fitness::kFit : rating->second;
  }

  // --- state ----------------------------------------------------------------------------------

  const Options options;
  Log log;
  MembershipHistory members;
  Durability disk;
  HardState hard;  // the present state; `disk` knows what of it is durable
  Role role = Role::kFollower;
  NodeId leader = 0;
  MonotonicUs successor_due = 0;           // when the election that replaces our leader should end
  Fitness host_fitness = options.fitness;  // see Node::set_fitness
  std::map<NodeId, Fitness> ratings;       // see Node::set_ratings
  Index applied = 0;                       // returned in Ready::apply
  bool rolled_back = false;                // see Status
  MonotonicUs now;

  std::vector<Message> outgoing;
  uint64_t elections_started = 0;
  uint64_t leader_changes = 0;
  uint64_t messages_ignored = 0;

 private:
  void end_repair_when_done();

  SnapshotMeta snapshot_;  // the newest one; the disk may not have recorded it yet
  LogEnd lost_log_end_;
  bool probe_is_due_ = false;
  std::optional<LogCompaction> compaction_;  // for the next DiskWrite
  std::vector<Message> after_next_write_;    // for the next DiskWrite
  // Messages that wait for a DiskWrite that is in flight: its sequence, and the message.
  std::deque<std::pair<uint64_t, Message>> awaiting_sync_;
};

// A time that never comes.
inline constexpr MonotonicUs kNever = UINT64_MAX;

}  // namespace raftkv::raft
