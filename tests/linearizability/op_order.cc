#include "tests/linearizability/op_order.h"

#include <absl/container/flat_hash_map.h>

#include <algorithm>

namespace raftkv::linearizability {
namespace {

// Equal for operations that do the same and, if the reply matters, had the same reply.
std::vector<int64_t> kind_of(const History& history, const Entry& entry) {
  std::vector<int64_t> words = {entry.check_reply ? 1 : 0};
  for (const Action& action : history.actions_of(*entry.operation)) {
    const bool replied = entry.check_reply && action.has_result;
    words.insert(words.end(),
                 {static_cast<int64_t>(action.kind), action.key, action.value, action.expect,
                  action.amount, replied ? 1 : 0, replied ? action.result : 0});
  }
  return words;
}

}  // namespace

OpOrder::OpOrder(const Problem& problem) {
  const History& history = *problem.history;
  absl::flat_hash_map<std::vector<int64_t>, uint32_t> kinds;
  for (const Entry& entry : problem.entries) {
    if (is_ignorable(history, entry)) continue;
    if (!entry.optional) {
      known_.push_back({.entry = entry, .read = linearizability::is_read(history, entry)});
      continue;
    }
    const auto [it, is_new] = kinds.try_emplace(kind_of(history, entry), kind_count());
    if (is_new) kinds_.push_back({.example = entry, .calls = {}});
    kinds_[it->second].calls.push_back(entry.call);
  }
  const uint32_t count = known_count();
  for (uint32_t i = 0; i < count; ++i) {
    known_[i].before = i == 0 ? count : i - 1;
    known_[i].after = i + 1;
  }
}

void OpOrder::find_candidates(Candidates& candidates) const {
  candidates.known.clear();
  candidates.earliest_return = kNever;
  for (uint32_t i = first_pending_; i < known_count(); i = known_[i].after) {
    const Entry& entry = known_[i].entry;
    if (entry.call > candidates.earliest_return) break;
    candidates.earliest_return = std::min(candidates.earliest_return, entry.returned);
    candidates.known.push_back(i);
  }
}

void OpOrder::find_optional(Candidates& candidates) const {
  candidates.optional.clear();
  for (uint32_t i = 0; i < kind_count(); ++i) {
    const Kind& kind = kinds_[i];
    if (kind.done < kind.calls.size() && kind.calls[kind.done] <= candidates.earliest_return) {
      candidates.optional.push_back(i);
    }
  }
}

void OpOrder::sort_by_return(std::vector<uint32_t>& numbers) const {
  std::stable_sort(numbers.begin(), numbers.end(), [this](uint32_t a, uint32_t b) {
    return known_[a].entry.returned < known_[b].entry.returned;
  });
}

void OpOrder::linearize_known(uint32_t number) {
  const KnownOperation& known = known_[number];
  (known.before == known_count() ? first_pending_ : known_[known.before].after) = known.after;
  if (known.after < known_count()) known_[known.after].before = known.before;
  ++done_count_;
  done_end_stack_.push_back(
      std::max(done_end_stack_.empty() ? 0 : done_end_stack_.back(), number + 1));
}

void OpOrder::unlinearize_known(uint32_t number) {
  const KnownOperation& known = known_[number];
  (known.before == known_count() ? first_pending_ : known_[known.before].after) = number;
  if (known.after < known_count()) known_[known.after].before = number;
  --done_count_;
  done_end_stack_.pop_back();
}

void OpOrder::encode_linearized_set(std::vector<uint64_t>& words) const {
  const uint32_t reach = done_end_stack_.empty() ? 0 : done_end_stack_.back();
  const size_t header = words.size();
  words.push_back(0);
  // Encodes the set as `reach` plus the few operations below it that are not linearized.
  for (uint32_t i = first_pending_; i < reach; i = known_[i].after) words.push_back(i);
  const uint64_t open = words.size() - header - 1;
  words[header] = reach | open << 32;
  for (uint32_t i = 0; i < kind_count(); ++i) {
    if (kinds_[i].done != 0) words.push_back(uint64_t{i} << 32 | kinds_[i].done);
  }
}

}  // namespace raftkv::linearizability
