// Formats operations for human-readable reports.
#pragma once

#include <string>

#include "tests/linearizability/checker.h"

namespace raftkv::linearizability {

// Formats the command: "set 'b'", "cas 'a' -> 'b'", "txn(get; del)". `with_key` adds key names.
std::string command_text(const History& history, const Operation& operation, bool with_key);
// The reply that the client got: 'a' | 5 | swapped | ok | unknown.
std::string reply_text(const History& history, const Operation& operation);
// The time since `origin`: "1.250 ms"; "never" for kNever.
std::string time_text(int64_t time, int64_t origin);

// Explains the violation in a sentence or two. If it is not of a common kind, says only that no
// order explains the replies.
std::string explain(const Violation& violation);

}  // namespace raftkv::linearizability
