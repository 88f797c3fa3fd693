// The output commit rule: no output leaves a leader before everything it depends on is committed in
// this leader's term. A leader executes commands ahead of the log, so its replies, pushes and
// published messages wait behind gates. Main thread only.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

#include "raft/types.h"

namespace raftkv::server {

// Batches of writes are numbered from 1 in the order of execution, before the log gives them
// indexes. Rounds of ReadIndex are numbered likewise (read_barrier.h).
using BatchNumber = uint64_t;
using ReadRound = uint64_t;

// The condition for sending a reply or message. A gate is "open" once the batch of writes is
// committed and the ReadIndex round is confirmed. 0: there is no such condition.
struct Gate {
  BatchNumber batch = 0;
  ReadRound round = 0;

  // The gate that opens when both are open.
  friend Gate both(Gate one, Gate other) {
    return {std::max(one.batch, other.batch), std::max(one.round, other.round)};
  }
  friend bool operator==(const Gate&, const Gate&) = default;
};

// Replies or messages that are held back until their Gate opens: a commit or a ReadIndex round.
class GatedOutput {
 public:
  // Sends what is behind open gates. Returns the gate that must open before the next call, or
  // nothing if no output is left.
  virtual std::optional<Gate> release() = 0;
  // Called when the leader rolls back its writes, so closed gates will never open. Must drop or
  // replace all held output.
  virtual void roll_back() = 0;

  virtual ~GatedOutput() = default;

 private:
  friend class Gates;
  static constexpr size_t kNoSlot = SIZE_MAX;
  size_t slot_ = kNoSlot;  // in Gates::waiting_
};

class Gates {
 public:
  bool is_open(Gate gate) const { return gate.batch <= committed_ && gate.round <= confirmed_; }
  // True if the batch has entered the log, so that another leader may commit it.
  bool is_proposed(BatchNumber batch) const { return batch <= proposed_; }
  // The log index of the last committed batch.
  raft::Index committed_index() const { return committed_index_; }

  // Calls output.release() once `gate` opens. Does nothing if `output` waits for a gate already.
  void wait(GatedOutput& output, Gate gate);
  // Call this before `output` is destroyed.
  void forget(GatedOutput& output);

  void proposed(BatchNumber batch) { proposed_ = batch; }
  void committed(BatchNumber batch, raft::Index index);
  void confirmed(ReadRound round);
  // Releases the output behind the gates that have opened since the last call.
  void release();
  // Call this when the batches up to `last` are rolled back, and no round in flight will be
  // confirmed. True if any output was still held.
  bool roll_back(BatchNumber last);

  // Calls send(). The pushes that it sends to clients wait behind `gate`.
  template <typename Send>
  void push_behind(Gate gate, Send send) {
    const Gate before = std::exchange(push_gate_, gate);
    send();
    push_gate_ = before;
  }
  Gate push_gate() const { return push_gate_; }

 private:
  // A held output and its gate. The gate is copied here, so that release() need not touch the
  // memory of each connection.
  struct Waiting {
    GatedOutput* output = nullptr;  // null: forgotten
    Gate gate;
  };

  BatchNumber proposed_ = 0;
  BatchNumber committed_ = 0;
  raft::Index committed_index_ = 0;
  ReadRound confirmed_ = 0;
  bool opened_ = false;
  Gate push_gate_;
  std::vector<Waiting> waiting_;
};

}  // namespace raftkv::server
