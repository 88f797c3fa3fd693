// Linearizable reads by ReadIndex (thesis 6.4). Reads are collected into batches. A batch is
// granted when a majority has answered a round of heartbeats that was sent after the reads were
// registered. It is also granted when an entry that was appended after the reads is committed. Both
// prove that no other node was leader when the reads were registered. The lease is counted from the
// same rounds.
#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <vector>

#include "raft/node.h"
#include "raft/ready.h"
#include "raft/types.h"

namespace raftkv::raft {

// All reads of a follower up to `number`. The follower gets the read index and answers them itself.
struct RemoteRead {
  NodeId from = 0;
  uint64_t number = 0;
};

class Reads {
 public:
  // New reads start a heartbeat round only while fewer rounds than this are unanswered. More rounds
  // would only split the reads into smaller batches.
  static constexpr uint64_t kRoundsInFlightMax = 2;

  // `noop_index` is this term's no-op. Until it is committed, the commit index may be too low.
  explicit Reads(Index noop_index) : noop_index_(noop_index) {}

  // Registers a read. The log ends at `last`.
  void add(uint64_t number, Index last);
  // Registers a read of a follower. A batch keeps only the newest one of each follower, because the
  // reply to it covers the earlier ones.
  void add_remote(RemoteRead read, Index last);

  // Starts a round, which covers all reads so far.
  void start_round(MonotonicUs now, Index commit);
  bool empty() const { return open_batch_.empty() && waiting_.empty(); }
  // True if there are reads that no round covers, and another round may start.
  bool wants_round() const;
  // A majority has answered this round or later ones.
  void round_answered(uint64_t round);
  uint64_t last_started_round() const { return last_started_round_; }
  uint64_t last_answered_round() const { return round_answered_; }

  struct GrantedBatch {
    std::optional<ReadGrant> own;
    std::vector<RemoteRead> remote;
    Index index = 0;
  };
  // The oldest batch that may be granted, if there is one.
  std::optional<GrantedBatch> take_granted(Index commit, bool lease_valid);
  bool has_grants(Index commit, bool lease_valid) const;

  // When the oldest round that no majority has answered was sent.
  std::optional<MonotonicUs> unanswered_since() const {
    return unanswered_.empty() ? std::nullopt : std::optional(unanswered_.front().sent_at);
  }
  // When the newest round that a majority has answered was sent; 0 if there is none.
  MonotonicUs confirmed_at() const { return confirmed_at_; }

  // The first broken invariant, see invariants.h; empty if there is none.
  std::string check_invariants() const;

 private:
  struct Batch {
    uint64_t first = 0;  // 0: no reads of our own
    uint64_t last = 0;
    std::vector<RemoteRead> remote;  // at most one of each follower
    Index log_end_at_last_read =
        0;            // the end of the log when the last of these reads was registered
    Index index = 0;  // the reads need the state at this index or a later one
    uint64_t round = 0;

    bool empty() const { return first == 0 && remote.empty(); }
  };
  struct Round {
    uint64_t number;
    MonotonicUs sent_at;
  };

  bool may_grant(const Batch& batch, Index commit) const;

  Index noop_index_;
  Batch open_batch_;           // no round covers these reads yet
  std::deque<Batch> waiting_;  // oldest first
  uint64_t last_started_round_ = 0;
  uint64_t round_answered_ = 0;
  std::deque<Round> unanswered_;  // oldest first
  MonotonicUs confirmed_at_ = 0;
};

}  // namespace raftkv::raft
