// Tracks which disk writes are in flight, and what is durable. A crash takes the disk back to the
// state after some completed write, so this node may promise no more than that to others.
#pragma once

#include <algorithm>
#include <cstdint>
#include <deque>
#include <optional>

#include "raft/node.h"
#include "raft/ready.h"
#include "raft/types.h"

namespace raftkv::raft {

class Durability {
 public:
  Durability(const HardState& recovered, Index last_index)
      : submitted_state_(recovered),
        durable_state_(recovered),
        submitted_index_(last_index),
        durable_index_(last_index) {}

  // What was submitted to the host for writing, completed or not.
  const HardState& submitted_state() const { return submitted_state_; }
  Index submitted_index() const { return submitted_index_; }
  // What survives a crash: this state, and our log up to this index.
  const HardState& durable_state() const { return durable_state_; }
  Index durable_index() const { return durable_index_; }

  // Records a write that is submitted to the host. It brings the disk to `state`, and to a log that
  // ends with this last entry. `carries_entries`: the write has entries, and the token names the
  // last one.
  PersistToken submit(const HardState& state, Term last_term, Index last_index,
                      bool carries_entries, MonotonicUs now);

  // The log was truncated: entries from `index` on will be replaced. A pending write may still
  // bring the old entries to the disk. It must not count for the new ones, not even if the same
  // entry returns to the same index later, because the disk drops the entry in between (the ABA
  // race).
  void truncated_from(Index index);

  // The log was replaced by a snapshot at `snapshot`, which the next write brings to the disk.
  // Until then the disk has the old log, which agrees with the group only up to `agreed`. Pending
  // writes of the old log count only up to there.
  void replaced(Index agreed, Index snapshot);
  // Entries up to `index` need not be written any more: the snapshot of the next write covers them.
  void covered_up_to(Index index) { submitted_index_ = std::max(submitted_index_, index); }

  // This write and all writes before it are durable.
  void complete(const PersistToken& token, MonotonicUs now);

  bool idle() const { return pending_.empty(); }
  uint64_t submitted_sequence() const { return submitted_sequence_; }
  uint64_t completed_sequence() const { return completed_sequence_; }
  // From the submission of the last completed write to its completion.
  uint64_t last_latency_us() const { return last_latency_us_; }
  // Returns since when writes are pending without a completion; nullopt if no write is pending.
  std::optional<MonotonicUs> busy_since() const {
    if (pending_.empty()) return std::nullopt;
    return std::max(pending_.front().submitted_at, completed_at_);
  }

 private:
  struct Pending {
    PersistToken token;
    HardState state;
    Index valid_index;  // after this write, the log on the disk is valid up to here
    MonotonicUs submitted_at;
  };

  HardState submitted_state_;
  HardState durable_state_;
  Index submitted_index_;
  Index durable_index_;
  uint64_t submitted_sequence_ = 0;
  uint64_t completed_sequence_ = 0;
  MonotonicUs completed_at_ = 0;
  uint64_t last_latency_us_ = 0;
  std::deque<Pending> pending_;
};

}  // namespace raftkv::raft
