// The leader's replication state for one follower: match and next index, the Appends in flight, and
// the time of its last reply.
//
// While the leader does not know where the logs agree, it probes: it sends one Append at a time
// until one is accepted. Then it replicates: it sends Appends without waiting for the replies, up
// to a window in messages and bytes. Lost messages show in one of three ways. Each of them leads to
// a probe or opens the window:
//   - the follower refuses an Append that comes after the gap;
//   - the follower answers a heartbeat, and its log lacks entries that were sent before the
//     heartbeat;
//   - nothing new was acknowledged for a heartbeat interval. Then the leader sends an empty Append
//     after all that was sent, and the follower accepts or refuses it.
// Late and repeated messages can have the same effect. That only costs a retransmission.
//
// A follower that needs entries which the leader's log no longer has gets a snapshot. It gets no
// Appends until it has installed the snapshot or the transfer has failed.
#pragma once

#include <cstdint>
#include <vector>

#include "raft/node.h"
#include "raft/types.h"

namespace raftkv::raft {

class Progress {
 public:
  enum class Mode : uint8_t { kProbe, kReplicate, kSnapshot };
  // In the membership that is in force. A removed member gets the log until it knows of that.
  enum class Standing : uint8_t { kVoter, kLearner, kRemoved };

  Progress(NodeId id, Index next, const Options& options, MonotonicUs now);

  NodeId id() const { return id_; }
  Standing standing() const { return standing_; }
  void set_standing(Standing standing) { standing_ = standing; }
  Mode mode() const { return mode_; }
  // The follower's log agrees with ours up to here, and is durable up to here.
  Index match() const { return match_; }
  Index next() const { return next_; }
  size_t inflight_messages() const { return inflight_count_; }
  size_t inflight_bytes() const { return inflight_bytes_; }

  // True if an Append may be sent now, for a log that ends at `last`.
  bool wants_append(Index last) const;
  // An Append was sent. Its entries end at `last` and have `bytes` in all. last = next() - 1 if
  // there were none.
  void append_sent(Index last, size_t bytes);

  // The follower has our log up to `match`. True if it had less before.
  bool accepted(Index match);
  // The follower's log does not match at `rejected_prev`. `agreeing` is the last index of our log
  // that the follower may have, according to its reply. Outdated refusals are ignored.
  void rejected(Index rejected_prev, Index agreeing);

  // The host was asked to send a snapshot to the follower.
  void snapshot_requested();
  // The follower has installed a snapshot at `index`, which is in our log. Appends follow after it.
  void snapshot_installed(Index index);
  // The transfer failed. retry_snapshot() allows another one at the next heartbeat.
  void snapshot_failed() { snapshot_failed_ = mode_ == Mode::kSnapshot; }
  // If the last transfer has failed, probes from the beginning of our log: perhaps the follower is
  // ahead of the snapshot. If it is not, its refusal leads to the next transfer.
  void retry_snapshot(Index first_index);
  // The follower has got the entries in another way, so the snapshot is not needed.
  void cancel_snapshot() { probe_from(match_ + 1); }

  // The commit index that the follower learns from the last Append or heartbeat.
  void commit_sent(Index commit) { sent_commit_ = commit; }
  Index sent_commit() const { return sent_commit_; }

  // A heartbeat of this round was sent.
  void heartbeat_sent(uint64_t round);
  // The follower answered this round, and its log ends at `last_index`. False if it had
  // acknowledged more before the heartbeat was sent: then its disk has lost entries, and nothing
  // counts as acknowledged.
  bool heartbeat_answered(uint64_t round, Index last_index);
  uint64_t sent_round() const { return sent_round_; }
  uint64_t answered_round() const { return answered_round_; }
  // Whether the follower gets the rounds for reads at once (Options::late_round_us).
  bool in_read_quorum() const { return in_read_quorum_; }
  void set_in_read_quorum(bool member) { in_read_quorum_ = member; }

  // Call this once a heartbeat interval. True if entries that were sent before the last interval
  // are still not acknowledged: then send an empty Append at next() - 1.
  bool needs_empty_append();

  void heard(MonotonicUs now) { last_heard_ = now; }
  MonotonicUs last_heard() const { return last_heard_; }
  // True if the follower has replied within the last election timeout.
  bool active(MonotonicUs now, const Options& options) const {
    return now < last_heard_ + options.election_timeout_us;
  }

  // The first broken invariant, see invariants.h; empty if there is none.
  std::string check_invariants(Index last) const;

 private:
  struct Inflight {
    Index last;
    size_t bytes;
  };

  void probe_from(Index next);
  void forget_inflight();

  NodeId id_;
  Standing standing_ = Standing::kLearner;
  Mode mode_ = Mode::kProbe;
  bool probe_outstanding_ = false;
  bool snapshot_failed_ = false;
  bool acknowledged_since_check_ = true;
  Index match_ = 0;
  Index next_;
  MonotonicUs last_heard_;

  size_t inflight_bytes_max_;
  size_t inflight_bytes_ = 0;
  // The unacknowledged Appends, in a ring buffer of Options::inflight_messages_max slots.
  std::vector<Inflight> inflight_;
  size_t inflight_head_ = 0;
  size_t inflight_count_ = 0;

  bool in_read_quorum_ = true;
  Index sent_commit_ = 0;
  uint64_t sent_round_ = 0;
  uint64_t answered_round_ = 0;
  // To detect lost entries: the round of one tracked heartbeat, and the last index sent and the
  // match index at the time when that heartbeat left.
  uint64_t checked_heartbeat_round_ = 0;
  Index last_sent_at_heartbeat_ = 0;
  Index match_at_heartbeat_ = 0;
};

}  // namespace raftkv::raft
