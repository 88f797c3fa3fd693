// Decides linearizability without a search, for registers that are only set and read and whose
// values are written at most once (Gibbons & Korach, Testing Shared Memories, 1997).
#pragma once

#include <optional>

#include "tests/linearizability/problem.h"

namespace raftkv::linearizability {

// True if there is a valid order. Nothing if the problem is of another kind. Takes n log n steps.
//
// A write and the reads of its value form a cluster. Cluster A must come before B if the first
// return of A is before the last call of B. There is a valid order exactly if
// - no read returned before its write was called, and
// - there are no two clusters of which each must come before the other. (Longer cycles contain such
//   a pair.)
std::optional<bool> zones_linearizable(const Problem& problem);

}  // namespace raftkv::linearizability
