// Whether the replicas have memory for a write. The leader asks this before the write enters the
// log. An entry for which there is not enough memory would end all replicas, and again at each
// start.
//
// How much memory a write takes is known when it is applied. Until then it counts with the most
// that it may take. If a write fits only without the writes that are under way, it waits until
// these are applied, and later writes wait as well. Then the answer is certain.
//
// What COPY takes depends on the writes before it. While some are under way, its growth is only a
// first guess, and a rehearsal decides with overflows().
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>

#include "server/command/growth.h"
#include "server/replica/memory/memory_limits.h"
#include "server/replica/state/state_machine.h"

namespace raftkv::server {

class MemoryBudget {
 public:
  enum class Room : uint8_t { kFits, kUnclear, kNone };

  // `state` must outlive the budget. `own_limit`: see MemoryLimits.
  MemoryBudget(const StateMachine& state, uint64_t own_limit) : state_(state), limits_(own_limit) {}

  MemoryLimits& limits() { return limits_; }
  const MemoryLimits& limits() const { return limits_; }
  // The memory of what has been applied. It does not include what FLUSHALL and installed snapshots
  // have left to be freed.
  size_t used() const { return state_.lent() ? used_before_ : count(); }
  // Call this before the dataset is lent. Until it is back, used() returns the value of now.
  void keep_facts() { used_before_ = count(); }
  bool exhausted() const { return limits_.smallest() != 0 && kept() > limits_.smallest(); }
  // Whether the data exceeds the limit by a large part of it, with the keys that are leaving.
  bool far_exceeded() const;

  // Bytes of keys that are being evicted (evictor.h).
  void set_leaving(size_t bytes) { leaving_ = bytes; }
  // How many bytes must be evicted to make room for this write and for those that are under way.
  // This is an estimate, because most writes take far less than they may.
  size_t excess(const Growth& growth) const;
  // Whether a write may take so large a part of the limit that it counts in full.
  bool is_large(const Growth& growth) const;
  // Whether there is memory for this write and for those that are under way, if they take all that
  // they may. Together they may exceed the limit by a quarter.
  bool bears(const Growth& growth) const;
  // Like room_for(), when keys can be evicted.
  Room room_by_eviction(const Growth& growth) const;
  // Improves the estimate of excess(): writes that might have taken `most` bytes were applied.
  // `before` and `after` are used(), as if nothing had been evicted.
  void learn(size_t most, size_t before, size_t after);

  // What a write in `database` may take. `bytes`: the size of its encoded arguments. While the
  // dataset is lent, call this only for writes that can be judged without it.
  Growth growth_of(const CommandSpec& spec, Args args, uint32_t database, size_t bytes) const;
  Room room_for(const Growth& growth) const;
  // For a write of a script, which can't wait until the writes in flight are applied. Their bounds
  // count only against the quarter by which all writes together may exceed the limit.
  bool fits_script(const Growth& growth) const;
  // Whether a write must be left out of a rehearsal, where the dataset has the effects of all
  // earlier writes. `taken`: the memory after the write. `batch_bytes`: what was added for its
  // batch.
  bool overflows(const Growth& growth, size_t taken, size_t batch_bytes) const;

  // A write was accepted. Its batch keeps the sum of the bytes for remove().
  void add(size_t bytes) { bytes_ += bytes; }
  // The writes for which these bytes were added are applied or refused.
  void remove(size_t bytes);
  // This node leads since the entry `first`. Until that is applied, it does not know how much
  // memory the writes of earlier leaders take.
  void lead_from(raft::Index first) { first_ = first; }
  bool known() const { return bytes_ == 0 && leaving_ == 0 && begun(); }
  // Whether the writes of earlier leaders are applied.
  bool begun() const { return state_.applied_index() >= first_; }

  // Counts the sessions that wait until known().
  void count_waiting(int change) { waiting_ += change; }
  bool awaited() const { return waiting_ > 0; }

 private:
  size_t count() const {
    return state_.databases().live_memory() + state_.once().bytes() + state_.scripts().bytes();
  }

  size_t kept() const {
    const size_t taken = used();
    return taken - std::min(taken, leaving_);
  }

  const StateMachine& state_;
  MemoryLimits limits_;
  raft::Index first_ = 0;
  size_t bytes_ = 0;  // that the writes under way may take
  size_t leaving_ = 0;
  int waiting_ = 0;
  // Sums over the calls of learn(), in which old values count less and less.
  double most_ = 1;
  double taken_ = 1;
  size_t used_before_ = 0;
};

}  // namespace raftkv::server
