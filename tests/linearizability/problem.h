// The input of one linearizability search: a partition of the history. No other operation uses its
// keys.
#pragma once

#include <cstdint>
#include <limits>
#include <vector>

#include "tests/linearizability/operation.h"

namespace raftkv::linearizability {

constexpr int64_t kBeginningOfTime = std::numeric_limits<int64_t>::min();

// An operation as the search sees it. Its times and reply may be relaxed, to shrink a violation.
struct Entry {
  const Operation* operation = nullptr;
  int64_t call = 0;
  int64_t returned = kNever;
  bool optional = false;    // it may have had no effect; then `returned` is kNever
  bool check_reply = true;  // false: any reply is possible
};

struct Problem {
  History* history = nullptr;
  std::vector<uint32_t> keys;  // sorted
  std::vector<Entry> entries;  // sorted by call
};

// Splits a history into parts that can be checked separately. Linearizability is local (Herlihy &
// Wing 1990): a history is linearizable if its part on each object is. Here an object is a set of
// keys that transactions connect. Horn & Faulkner 2015 call this P-compositionality.
//
// Failed operations, and reads without a reply, are left out. The parts are in the order of their
// first key.
std::vector<Problem> split(History& history);

Entry entry_of(const Operation& operation);

// True if the entry changes nothing wherever it is linearized: all its actions are reads, and their
// replies are checked.
bool is_read(const History& history, const Entry& entry);

// True if the search can ignore the entry: it need not have happened, and changes no key.
bool is_ignorable(const History& history, const Entry& entry);

// The history until `time`, inclusive. Operations that returned by then did happen. Those that were
// only called by then are optional and keep their later reply. The others are left out.
Problem prefix(const Problem& problem, int64_t time);

// Removes optional writes whose value no other operation needs. This does not change the verdict:
// a valid order stays valid without such a write.
Problem without_unread_writes(const Problem& problem);

}  // namespace raftkv::linearizability
