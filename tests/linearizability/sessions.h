// Checks the rules that hold even if reads may be stale:
// - A value that was read was written, and the write was called before the read returned.
// - A client never goes back in time (Terry et al., Session Guarantees, 1994). It reads its own
//   writes or newer ones (read your writes), and no older value than before (monotonic reads).
//
// The second rule needs to know which of two values is older. That is known for registers whose
// values are all different: from the times of the writes, and from the order in which each client
// saw the values. It is also known for keys that only grow: a counter, a list that is pushed to, a
// string that is appended to. For other keys only the first rule is checked.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "tests/linearizability/operation.h"

namespace raftkv::linearizability {

struct StaleViolation {
  uint32_t key = 0;
  std::string reason;
  std::vector<const Operation*> operations;  // which show the violation, by call
};

// Returns the first violation of read-your-writes or monotonic reads, or the first read of a value
// that was not written. Keys are checked in order.
std::optional<StaleViolation> check_sessions(const History& history);

}  // namespace raftkv::linearizability
