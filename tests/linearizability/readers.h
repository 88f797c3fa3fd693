// Counts for each value of a key the pending operations that need it, and those that can write it.
// The search must not overwrite a value that is still needed and can't be written again.
#pragma once

// Debian 12's Abseil uses uintptr_t without including this header.
#include <cstdint>

#include <absl/container/flat_hash_map.h>

#include <vector>

#include "tests/linearizability/op_order.h"
#include "tests/linearizability/states.h"

namespace raftkv::linearizability {

class PendingReaders {
 public:
  // `states` must outlive this.
  PendingReaders(const Problem& problem, const OpOrder& order, const StateTable& states);

  // False if going from state `from` to `to` overwrites for good a value that a pending operation
  // must still see. `number`: the operation that does so or, if `optional`, its OpOrder kind.
  [[nodiscard]] bool may_leave_state(StateId from, StateId to, uint32_t number,
                                     bool optional) const;

  void done(uint32_t number, bool optional) { count(number, optional, -1); }
  void undone(uint32_t number, bool optional) { count(number, optional, 1); }

 private:
  // What an operation needs and does on one key.
  struct KeyReadAndWrite {
    uint32_t key = 0;
    CellId required_value = kNoCell;    // the value that it must find; kNoCell if it is optional
    CellId written_value = kNoCell;     // the value that it writes
    bool writes_unknown_value = false;  // it may write a value that is not known in advance
  };
  struct Counts {
    int64_t readers = 0;
    int64_t writers = 0;
  };

  static std::vector<KeyReadAndWrite> key_reads_and_writes(const Problem& problem,
                                                           const Entry& entry);
  static uint64_t content(uint32_t key, CellId cell) { return uint64_t{key} << 32 | cell; }
  void count(uint32_t number, bool optional, int64_t change) {
    apply((optional ? optional_ : known_)[number], change);
  }
  void apply(const std::vector<KeyReadAndWrite>& roles, int64_t change);

  const StateTable& states_;
  std::vector<std::vector<KeyReadAndWrite>> known_;
  std::vector<std::vector<KeyReadAndWrite>> optional_;  // by kind
  absl::flat_hash_map<uint64_t, Counts> counts_;
  absl::flat_hash_map<uint32_t, int64_t> unknown_value_writers_;  // by key
};

}  // namespace raftkv::linearizability
