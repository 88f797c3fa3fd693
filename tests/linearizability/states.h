// Interns the states of a search. A state is the values of all keys of the problem.
#pragma once

// Debian 12's Abseil uses uintptr_t without including this header.
#include <cstdint>

#include <absl/container/flat_hash_map.h>

#include <optional>
#include <vector>

#include "tests/linearizability/problem.h"

namespace raftkv::linearizability {

using StateId = uint32_t;

class StateTable {
 public:
  // `problem` must outlive this. If it has only one key, a state is the number of its value.
  explicit StateTable(const Problem& problem);

  [[nodiscard]] StateId initial() const { return initial_; }
  // The state after `entry` took effect in `state`. Nothing if that is impossible. If the replies
  // of a transaction are not checked, a command in it that would be refused is skipped, as in
  // Redis.
  std::optional<StateId> after(const Entry& entry, StateId state);

  // The value of `key` in `state`.
  [[nodiscard]] CellId cell(StateId state, uint32_t key) const {
    return problem_.keys.size() == 1 ? state
                                     : states_[state][indexes_[key - problem_.keys.front()]];
  }

  [[nodiscard]] size_t memory_bytes() const { return memory_bytes_; }

 private:
  StateId intern(std::vector<CellId> cells);

  const Problem& problem_;
  std::vector<std::vector<CellId>> states_;
  absl::flat_hash_map<std::vector<CellId>, StateId> ids_;
  std::vector<uint32_t> indexes_;  // key number minus that of the first key -> index in the state
  StateId initial_ = 0;
  size_t memory_bytes_ = 0;
};

}  // namespace raftkv::linearizability
