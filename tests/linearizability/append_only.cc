#include "tests/linearizability/append_only.h"

#include <algorithm>

namespace raftkv::linearizability {
namespace {

bool all_of_kinds(const Problem& problem, ActionKind write, ActionKind read) {
  return std::all_of(problem.entries.begin(), problem.entries.end(), [&](const Entry& entry) {
    const auto actions = problem.history->actions_of(*entry.operation);
    return std::all_of(actions.begin(), actions.end(), [&](const Action& action) {
      return action.kind == write || action.kind == read;
    });
  });
}

// True if there are only reads and increments by more than 0, and no transactions.
bool is_increasing_counter(const Problem& problem) {
  return std::all_of(problem.entries.begin(), problem.entries.end(), [&](const Entry& entry) {
    const auto actions = problem.history->actions_of(*entry.operation);
    if (actions.size() != 1) return false;
    const Action& action = actions[0];
    int64_t before = 0;
    return action.kind == ActionKind::kGet ||
           (action.kind == ActionKind::kIncr && action.amount > 0 &&
            !__builtin_sub_overflow(action.result, action.amount, &before));
  });
}

}  // namespace

AppendOnlyPruner::AppendOnlyPruner(const Problem& problem, const OpOrder& order)
    : cells_(problem.history->cells) {
  is_counter_ = problem.keys.size() == 1 && is_increasing_counter(problem);
  enabled_ = is_counter_ || (problem.keys.size() == 1 &&
                             (all_of_kinds(problem, ActionKind::kRpush, ActionKind::kLrange) ||
                              all_of_kinds(problem, ActionKind::kAppend, ActionKind::kGet)));
  if (!enabled_) return;
  for (uint32_t i = 0; i < order.known_count(); ++i) {
    const auto actions = problem.history->actions_of(*order.known(i).operation);
    // A read in a transaction may see its own writes, so it does not show the state before that.
    value_seen_.push_back(order.is_read(i) ? actions[0].value : kNoCell);
    if (is_counter_ && actions[0].kind == ActionKind::kIncr && actions[0].has_result) {
      value_seen_.back() =
          problem.history->cells.with_integer(actions[0].result - actions[0].amount);
    }
    count(i, 1);
  }
}

void AppendOnlyPruner::count(uint32_t number, int change) {
  if (!enabled_ || value_seen_[number] == kNoCell) return;
  const Sized sized = {is_counter_
                           ? cells_.integer(value_seen_[number]).value_or(0)
                           : static_cast<int64_t>(cells_.content_bytes(value_seen_[number])),
                       value_seen_[number]};
  const auto it = pending_reads_.try_emplace(sized, 0).first;
  it->second += change;
  if (it->second == 0) pending_reads_.erase(it);
}

bool AppendOnlyPruner::may_enter_state(StateId state, uint32_t number) const {
  if (!enabled_ || pending_reads_.empty()) return true;
  if (is_counter_) {
    auto least = pending_reads_.begin();
    // The value that the operation itself must find does not count any more.
    const bool own = number != UINT32_MAX && value_seen_[number] == least->first.second;
    if (own && least->second == 1) ++least;
    if (least == pending_reads_.end()) return true;
    return cells_.integer(state).value_or(0) <= least->first.first;
  }
  // The state must be a prefix of the shortest and of the longest value that a pending read saw.
  return cells_.begins_with(pending_reads_.begin()->first.second, state) &&
         cells_.begins_with(pending_reads_.rbegin()->first.second, state);
}

}  // namespace raftkv::linearizability
