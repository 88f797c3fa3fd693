// Tracks for one search which operations are linearized ("done"), and which may be next.
#pragma once

#include <cstdint>
#include <vector>

#include "tests/linearizability/problem.h"

namespace raftkv::linearizability {

class OpOrder {
 public:
  // `problem` must outlive this.
  explicit OpOrder(const Problem& problem);

  // Operations that certainly took effect ("known") have numbers, in the order of their calls.
  // Optional operations that differ only in the time of their call are of the same kind. Within a
  // kind, the one that was called first is done first.
  struct Candidates {
    int64_t earliest_return = kNever;  // the earliest return of a known operation that is not done
    std::vector<uint32_t> known;
    std::vector<uint32_t> optional;
  };

  // An operation may be next if it is not done, and was called before any other one that is not
  // done returned. Sets `earliest_return` and `known`, in the order of calls.
  void find_candidates(Candidates& candidates) const;
  // Lists in `candidates.optional` the kinds of operations with an unknown outcome that may be
  // linearized next. Call find_candidates() first.
  void find_optional(Candidates& candidates) const;
  // Sorts by return time, the earliest first.
  void sort_by_return(std::vector<uint32_t>& numbers) const;

  void linearize_known(uint32_t number);
  void linearize_optional(uint32_t kind) { ++kinds_[kind].done; }
  // Operations must be undone in the reverse order.
  void unlinearize_known(uint32_t number);
  void unlinearize_optional(uint32_t kind) { --kinds_[kind].done; }

  [[nodiscard]] bool all_known_done() const { return done_count_ == known_.size(); }
  [[nodiscard]] uint32_t known_count() const { return static_cast<uint32_t>(known_.size()); }
  [[nodiscard]] uint32_t kind_count() const { return static_cast<uint32_t>(kinds_.size()); }
  [[nodiscard]] size_t size_of_kind(uint32_t kind) const { return kinds_[kind].calls.size(); }
  [[nodiscard]] const Entry& known(uint32_t number) const { return known_[number].entry; }
  [[nodiscard]] const Entry& optional(uint32_t kind) const { return kinds_[kind].example; }
  [[nodiscard]] bool is_read(uint32_t number) const { return known_[number].read; }

  // Appends an encoding of the set of linearized operations to `words`, for use as a hash key.
  void encode_linearized_set(std::vector<uint64_t>& words) const;

 private:
  struct KnownOperation {
    Entry entry;
    bool read = false;
    // The neighbours among the operations that are not done; known_.size() if there is none.
    uint32_t before = 0;
    uint32_t after = 0;
  };
  struct Kind {
    Entry example;
    std::vector<int64_t> calls;  // ascending
    size_t done = 0;
  };

  std::vector<KnownOperation> known_;
  uint32_t first_pending_ = 0;
  std::vector<Kind> kinds_;
  size_t done_count_ = 0;
  std::vector<uint32_t>
      done_end_stack_;  // after each linearize_known(): 1 + the highest number that is done
};

}  // namespace raftkv::linearizability
