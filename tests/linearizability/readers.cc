#include "tests/linearizability/readers.h"

#include <algorithm>

#include "tests/linearizability/semantics.h"

namespace raftkv::linearizability {

PendingReaders::PendingReaders(const Problem& problem, const OpOrder& order,
                               const StateTable& states)
    : states_(states) {
  for (uint32_t i = 0; i < order.known_count(); ++i) {
    known_.push_back(key_reads_and_writes(problem, order.known(i)));
    apply(known_.back(), 1);
  }
  for (uint32_t i = 0; i < order.kind_count(); ++i) {
    optional_.push_back(key_reads_and_writes(problem, order.optional(i)));
    for (KeyReadAndWrite& role : optional_.back())
      role.required_value = kNoCell;  // it need not happen
    apply(optional_.back(), static_cast<int64_t>(order.size_of_kind(i)));
  }
}

std::vector<PendingReaders::KeyReadAndWrite> PendingReaders::key_reads_and_writes(
    const Problem& problem, const Entry& entry) {
  CellTable& cells = problem.history->cells;
  std::vector<KeyReadAndWrite> roles;
  for (const Action& action : problem.history->actions_of(*entry.operation)) {
    auto role = std::find_if(roles.begin(), roles.end(),
                             [&](const KeyReadAndWrite& other) { return other.key == action.key; });
    if (role == roles.end()) {
      // Only the first command on a key sees what was there before.
      roles.push_back({.key = action.key});
      role = roles.end() - 1;
      if (entry.check_reply) role->required_value = required_cell(action, cells);
    }
    if (is_read_only(action.kind) || (entry.check_reply && is_read(action))) continue;
    // `written_value` is the value of the transaction's last write to the key. If that is a cas,
    // which may not swap, an earlier write's value may remain instead, so the role is
    // `writes_unknown_value`.
    const bool second = role->written_value != kNoCell || role->writes_unknown_value;
    role->written_value = produced_cell(action, entry.check_reply, cells);
    role->writes_unknown_value =
        role->written_value == kNoCell || (second && action.kind == ActionKind::kCas);
    // In an optional transaction, a command that would be refused is skipped.
    if (second && !entry.check_reply) role->writes_unknown_value = true;
  }
  return roles;
}

void PendingReaders::apply(const std::vector<KeyReadAndWrite>& roles, int64_t change) {
  for (const KeyReadAndWrite& role : roles) {
    if (role.required_value != kNoCell)
      counts_[content(role.key, role.required_value)].readers += change;
    if (role.written_value != kNoCell)
      counts_[content(role.key, role.written_value)].writers += change;
    if (role.writes_unknown_value) unknown_value_writers_[role.key] += change;
  }
}

bool PendingReaders::may_leave_state(StateId from, StateId to, uint32_t number,
                                     bool optional) const {
  for (const KeyReadAndWrite& role : (optional ? optional_ : known_)[number]) {
    const CellId cell = states_.cell(from, role.key);
    if (cell == states_.cell(to, role.key)) continue;
    const auto writes_unknown_value = unknown_value_writers_.find(role.key);
    if (writes_unknown_value != unknown_value_writers_.end() && writes_unknown_value->second > 0)
      continue;
    const auto found = counts_.find(content(role.key, cell));
    if (found == counts_.end() || found->second.writers > 0) continue;
    if (found->second.readers > (role.required_value == cell ? 1 : 0)) return false;
  }
  return true;
}

}  // namespace raftkv::linearizability
