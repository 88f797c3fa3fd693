#include "tests/linearizability/search.h"

#include <algorithm>
#include <optional>

#include "tests/linearizability/append_only.h"
#include "tests/linearizability/configuration_set.h"
#include "tests/linearizability/op_order.h"
#include "tests/linearizability/readers.h"
#include "tests/linearizability/states.h"

namespace raftkv::linearizability {
namespace {

constexpr uint32_t kNone = UINT32_MAX;
constexpr uint64_t kStepsBetweenChecks = 1024;  // between two checks of the time and memory limits

class Search {
 public:
  Search(const Problem& problem, const SearchLimits& limits)
      : limits_(limits),
        cells_(problem.history->cells),
        cell_bytes_before_(cells_.memory_bytes()),
        states_(problem),
        order_(problem),
        readers_(problem, order_, states_),
        append_only_(problem, order_) {
    current_node_.state = states_.initial();
  }

  SearchResult run() {
    while (true) {
      if (order_.all_known_done()) return result(Verdict::kLinearizable);
      if (over_limit()) return result(Verdict::kUndecided);
      // Make the next move in this configuration. If there is none, go back one move.
      if (advance()) continue;
      if (frames_.empty()) return result(Verdict::kViolation);
      backtrack();
    }
  }

 private:
  // The current node of the search tree. order_ has the operations that are done.
  struct SearchNode {
    StateId state = 0;
    // If the last move was an optional operation: its number, and the state before it.
    uint32_t pending = kNone;
    StateId state_before_pending = 0;
    uint32_t next_choice = 0;  // the first candidate that was not tried here yet
    bool first_visit = true;   // the search has just come here for the first time
  };
  struct Frame {
    SearchNode from;
    uint32_t move = 0;
    bool optional = false;
  };

  bool advance() {
    order_.find_candidates(candidates_);
    if (current_node_.first_visit) {
      if (linearize_matching_read()) return true;
      current_node_.first_visit = false;
      violated_at_ = std::max(violated_at_, candidates_.earliest_return);
      if (!visited_.insert(configuration())) {
        current_node_.next_choice = kNone;
        return false;
      }
    }
    if (current_node_.next_choice == kNone) return false;
    const auto known = static_cast<uint32_t>(candidates_.known.size());
    order_.sort_by_return(candidates_.known);
    for (uint32_t choice = current_node_.next_choice; choice < known; ++choice) {
      const uint32_t number = candidates_.known[choice];
      const auto next = states_.after(order_.known(number), current_node_.state);
      if (!next || !may_move_to(*next, number, false) ||
          pending_is_needless(order_.known(number), *next, kNone)) {
        continue;
      }
      current_node_.next_choice = choice + 1;
      move(number, false, *next);
      return true;
    }
    return try_optional(known);
  }

  bool try_optional(uint32_t known) {
    order_.find_optional(candidates_);
    const auto count = static_cast<uint32_t>(candidates_.optional.size());
    for (uint32_t choice = std::max(current_node_.next_choice, known) - known; choice < count;
         ++choice) {
      const uint32_t number = candidates_.optional[choice];
      const auto next = states_.after(order_.optional(number), current_node_.state);
      if (!next || *next == current_node_.state || !may_move_to(*next, number, true) ||
          pending_is_needless(order_.optional(number), *next, number)) {
        continue;
      }
      current_node_.next_choice = known + choice + 1;
      move(number, true, *next);
      return true;
    }
    current_node_.next_choice = kNone;
    return false;
  }

  [[nodiscard]] bool may_move_to(StateId next, uint32_t number, bool optional) const {
    return readers_.may_leave_state(current_node_.state, next, number, optional) &&
           append_only_.may_enter_state(next, optional ? kNone : number);
  }

  // Linearizes a read whose reply matches the present state; false if there is none. That never
  // rules out a valid order, so backtracking tries no alternative to it.
  bool linearize_matching_read() {
    for (const uint32_t number : candidates_.known) {
      if (!order_.is_read(number)) continue;
      if (!states_.after(order_.known(number), current_node_.state)) continue;
      current_node_.next_choice = kNone;
      current_node_.first_visit = false;
      move(number, false, current_node_.state);
      return true;
    }
    return false;
  }

  // True if the optional operation that was just taken could be left out or come later, if `entry`
  // is next and leads to `after_both`. `number`: the kind of `entry` if that is optional, too.
  bool pending_is_needless(const Entry& entry, StateId after_both, uint32_t number) {
    if (current_node_.pending == kNone) return false;
    const auto without = states_.after(entry, current_node_.state_before_pending);
    if (!without) return false;
    if (*without == after_both) return true;
    // Two commuting operations with unknown outcomes are tried only in ascending order of kind.
    if (number != kNone && number >= current_node_.pending) return false;
    return states_.after(order_.optional(current_node_.pending), *without) == after_both;
  }

  void move(uint32_t number, bool optional, StateId next) {
    ++steps_;
    frames_.push_back({.from = current_node_, .move = number, .optional = optional});
    readers_.done(number, optional);
    if (optional) {
      order_.linearize_optional(number);
      current_node_ = {
          .state = next, .pending = number, .state_before_pending = current_node_.state};

    } else {
      order_.linearize_known(number);
      append_only_.done(number);
      current_node_ = {.state = next};
    }
  }

  void backtrack() {
    const Frame& frame = frames_.back();
    readers_.undone(frame.move, frame.optional);
    if (frame.optional) {
      order_.unlinearize_optional(frame.move);
    } else {
      order_.unlinearize_known(frame.move);
      append_only_.undone(frame.move);
    }
    current_node_ = frame.from;
    frames_.pop_back();
  }

  std::span<const uint64_t> configuration() {
    configuration_words_.clear();
    configuration_words_.push_back(
        current_node_.state |
        uint64_t{current_node_.pending == kNone ? kNone : current_node_.pending} << 32);
    configuration_words_.push_back(
        current_node_.pending == kNone ? 0 : current_node_.state_before_pending);
    order_.encode_linearized_set(configuration_words_);
    return configuration_words_;
  }

  bool over_limit() {
    if (steps_ > limits_.steps_max) limit_ = "steps";
    if (steps_ < next_check_) return *limit_ != '\0';
    next_check_ = steps_ + kStepsBetweenChecks;
    if (std::chrono::steady_clock::now() >= limits_.deadline) limit_ = "time";
    if (memory_bytes() > limits_.memory_bytes_max) limit_ = "memory";
    return *limit_ != '\0';
  }

  [[nodiscard]] size_t memory_bytes() const {
    return visited_.memory_bytes() + states_.memory_bytes() + cells_.memory_bytes() -
           cell_bytes_before_ + frames_.capacity() * sizeof(Frame);
  }

  [[nodiscard]] SearchResult result(Verdict verdict) const {
    return {.verdict = verdict, .violated_at = violated_at_, .steps = steps_, .limit = limit_};
  }

  const SearchLimits& limits_;
  const CellTable& cells_;
  const size_t cell_bytes_before_;
  StateTable states_;
  OpOrder order_;
  PendingReaders readers_;
  AppendOnlyPruner append_only_;
  ConfigurationSet visited_;
  std::vector<Frame> frames_;
  SearchNode current_node_;
  OpOrder::Candidates candidates_;
  std::vector<uint64_t> configuration_words_;
  int64_t violated_at_ = kBeginningOfTime;
  uint64_t steps_ = 0;
  uint64_t next_check_ = kStepsBetweenChecks;
  const char* limit_ = "";
};

}  // namespace

SearchResult search(const Problem& problem, const SearchLimits& limits) {
  CellTable& cells = problem.history->cells;
  const Problem reduced = without_unread_writes(problem);
  const size_t cells_before = cells.size();
  const SearchResult result = Search(reduced, limits).run();
  cells.truncate_cells(cells_before);
  return result;
}

}  // namespace raftkv::linearizability
