// The general search, by the algorithm of Wing & Gong (1993) as improved by Lowe (2017). It tries
// each operation that may be next, depth first. It does not enter a configuration twice. A
// configuration is the set of operations that are ordered already, and the state after them.
//
// Four rules keep the search small. They do not change the answer; tests compare it with a search
// of all orders.
// - A read that fits the present state is taken at once. If a valid order has it later, that order
//   is also valid with the read here.
// - An operation that may not have happened is taken as late as possible: only directly before one
//   whose effect or reply depends on it.
// - Of several operations that do the same, the one that was called first is taken first.
// - If all values have known writers: a state is not left while a read still needs it and no
//   operation can write it again.
#pragma once

#include <chrono>
#include <cstdint>

#include "tests/linearizability/problem.h"

namespace raftkv::linearizability {

enum class Verdict : uint8_t { kLinearizable, kViolation, kUndecided };

struct SearchLimits {
  std::chrono::steady_clock::time_point deadline = std::chrono::steady_clock::time_point::max();
  size_t memory_bytes_max = size_t{2} << 30;  // of configurations and states
  uint64_t steps_max = UINT64_MAX;            // how often an operation is put into the order
};

struct SearchResult {
  Verdict verdict = Verdict::kUndecided;
  // Of a violation: the history before this time has a valid order. kBeginningOfTime if that is not
  // known.
  int64_t violated_at = 0;
  uint64_t steps = 0;
  const char* limit = "";  // if undecided: which limit ended the search
};

// Searches for a linearization of `problem`. Values that it interns in the history's CellTable are
// removed again before it returns.
SearchResult search(const Problem& problem, const SearchLimits& limits);

}  // namespace raftkv::linearizability
