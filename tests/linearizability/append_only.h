// Prunes the search for append-only keys.
//
// A counter that only increases has each value once. So the search need not go beyond a value that
// an operation which is not linearized yet must find.
//
// The value of a list that is only pushed to, or of a string that is only appended to, is a prefix
// of what every later read sees. So the search skips states that are no prefix of such a read's
// result. This leaves few orders, even if many writes were concurrent.
#pragma once

#include <map>
#include <utility>
#include <vector>

#include "tests/linearizability/op_order.h"
#include "tests/linearizability/states.h"

namespace raftkv::linearizability {

class AppendOnlyPruner {
 public:
  // Unless the problem has exactly one key, which is append-only, may_enter_state() is always true.
  AppendOnlyPruner(const Problem& problem, const OpOrder& order);

  // False if a pending operation could no longer see its value after `state`. `number`: the
  // operation that leads to `state`, or UINT32_MAX if that may never have happened.
  [[nodiscard]] bool may_enter_state(StateId state, uint32_t number) const;

  void done(uint32_t number) { count(number, -1); }
  void undone(uint32_t number) { count(number, 1); }

 private:
  using Sized = std::pair<int64_t, CellId>;  // a value with its length or its number as sort key

  void count(uint32_t number, int change);

  bool enabled_ = false;
  bool is_counter_ = false;  // the key is a counter
  const CellTable& cells_;
  std::vector<CellId> value_seen_;  // the value that each operation saw, or kNoCell
  std::map<Sized, int>
      pending_reads_;  // value -> how many reads that are not linearized yet saw it
};

}  // namespace raftkv::linearizability
