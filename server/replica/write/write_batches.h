// The writes that a leader has executed, and that are not committed yet. They enter the log in
// batches (group commit): few entries are in flight at a time, so that under load batches become
// large and syncs few. Each batch knows its part of the undo log. Main thread only.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "server/replica/core/consensus.h"
#include "server/replica/format/flush.h"
#include "server/replica/format/payload.h"
#include "server/replica/write/gates.h"
#include "server/replica/write/group_commit.h"
#include "server/replica/write/read_barrier.h"
#include "storage/data/undo_log.h"

namespace raftkv::server {

// What the batches remember of a client that writes.
struct Writer {
  BatchNumber last_batch = 0;
  bool prompt = false;  // see GroupCommit
};

class WriteBatches {
 public:
  // While commits are slow, up to this multiple of entries_inflight_max may be in flight.
  static constexpr size_t kSlowCommitInflightFactor = 16;

  // No batch is proposed while `is_held` returns true.
  WriteBatches(Consensus& consensus, data::UndoLog& undo, Gates& gates, ReadBarrier& barrier,
               std::function<bool()> is_held);

  // Adds the log records of a command, transaction or script that has just run at `replay_inputs`,
  // and whose undo records start at `begin`. `writer` is null for expiry and eviction. Returns the
  // batch. Records that fill a batch are moved out of `records` instead of being copied.
  BatchNumber add(const ReplayInputs& replay_inputs, std::string& records,
                  data::UndoLog::Position begin, Writer* writer);
  // Call this before add() for FLUSHALL or FLUSHDB. It begins a new batch, so that the state before
  // that log entry has every earlier write.
  void begin_flush(Flush flush, data::UndoLog::Position begin);
  // Call this after add() for an item that has logged a message. The followers' subscribers wait
  // for that batch, so its commit is announced immediately.
  void mark_message() { batches_.back().has_message = true; }
  // Returns a batch whose commit moves the log's time to that of `replay_inputs`.
  BatchNumber add_time(const ReplayInputs& replay_inputs);

  // The batch that has the change at this position of the undo log; 0 if that is committed.
  BatchNumber batch_of(data::UndoLog::Position position) const;
  // The newest batch, committed or not.
  BatchNumber newest() const { return newest_; }
  bool empty() const { return batches_.empty(); }
  size_t in_flight() const { return in_flight_; }
  // True if the newest batch takes more writes.
  bool has_open() const { return !batches_.empty() && batches_.back().sealed_payload == nullptr; }
  size_t unproposed_bytes() const { return unproposed_bytes_; }

  // Proposes the batches for which there is room, unless the open one should wait for more writes.
  void propose();
  // Proposes all batches. False if they are held, or the log has no room for some.
  bool propose_all();
  // When propose() must be called even without input, on the monotonic clock.
  raft::MonotonicUs next_deadline() const { return delay_until_.value_or(UINT64_MAX); }

  // True if the committed `entry` is the oldest batch.
  bool is_oldest(const raft::Entry& entry) const;
  // Commits the oldest batch: drops its undo records, and lets its replies be sent. Returns its
  // FLUSHALL or FLUSHDB, if any.
  std::optional<Flush> commit_oldest();
  // True if the oldest batch is at most `last`, and has been in flight for far too long.
  bool is_stalled(BatchNumber last) const;
  // Undoes all batches, also those that may still commit.
  void roll_back();

 private:
  struct Batch {
    BatchNumber number = 0;
    data::UndoLog::Position begin = 0;
    data::UndoLog::Position end = 0;
    uint64_t time_us = 0;  // of its last stamp
    std::string payload{};
    raft::Payload sealed_payload{};  // the payload, once the batch is sealed
    uint64_t first_time_us = 0;      // of its first stamp
    size_t client_writes = 0;
    size_t prompt_writers = 0;
    std::optional<Flush> flush{};
    bool has_message = false;
    // Set when it is proposed.
    raft::Index index = 0;
    raft::MonotonicUs proposed_us = 0;
    raft::MonotonicUs synced_us = 0;  // on this node; 0: not yet
    ReadRound round = 0;  // its commit proves that this node led after this round was requested
  };

  Batch& open_batch(data::UndoLog::Position begin);
  void seal(Batch& batch);
  void record_writer(Writer& writer, Batch& batch);
  void record_syncs();
  bool delay(Batch& open);
  bool propose_next();

  Consensus& consensus_;
  data::UndoLog& undo_;
  Gates& gates_;
  ReadBarrier& barrier_;
  const std::function<bool()> is_held_;
  GroupCommit group_commit_;
  std::deque<Batch> batches_;  // the first `in_flight_` are in the log
  size_t in_flight_ = 0;
  BatchNumber newest_ = 0;
  raft::MonotonicUs committed_us_ = 0;  // of the last commit
  size_t unproposed_bytes_ = 0;
  // Of the last batch that was sealed.
  size_t last_sealed_bytes_ = 0;
  size_t last_sealed_writes_ = 0;
  std::optional<raft::MonotonicUs> delay_until_;
};

}  // namespace raftkv::server
