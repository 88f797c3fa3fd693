// The linearizability checker. Checks each partition of a history, and shrinks the earliest
// violation to the operations that contradict each other.
#pragma once

#include <string>
#include <vector>

#include "tests/linearizability/problem.h"
#include "tests/linearizability/search.h"

namespace raftkv::linearizability {

// Decides whether `problem` is linearizable, by the fastest exact method for it.
SearchResult decide_linearizability(const Problem& problem, const SearchLimits& limits);

struct Violation {
  Problem whole;            // all operations on these keys
  int64_t at = 0;           // the end time of the shortest prefix that is not linearizable
  std::vector<Entry> core;  // the operations that contradict each other, by call
  // True if there is a valid order without any one operation of the core. False if a limit ended
  // the reduction early, so that the core may be too large.
  bool minimal = false;
};

// Reduces `problem`, which must not be linearizable, to the operations that contradict each other.
// `not_before`: the history is known to be linearizable until this time; else kBeginningOfTime.
Violation shrink(const Problem& problem, int64_t not_before, const SearchLimits& limits);

struct CheckReport {
  Verdict verdict = Verdict::kLinearizable;
  size_t operations = 0;
  size_t keys = 0;
  size_t parts = 0;                      // sets of keys that were checked separately
  std::vector<uint32_t> violated_keys;   // the first key of each part
  std::vector<uint32_t> undecided_keys;  // the first key of each part
  std::string limit;                     // which limit left the first one undecided
  std::vector<Violation> violations;     // empty, or only the earliest one
};

CheckReport check_linearizable(History& history, const SearchLimits& limits);

}  // namespace raftkv::linearizability
