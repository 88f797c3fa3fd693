#include "tests/linearizability/checker.h"

#include <algorithm>

#include "tests/linearizability/zones.h"

namespace raftkv::linearizability {
namespace {

// Limits for shrinking a violation to a small example: total time, and steps per search. Reaching
// them makes the example larger, but does not change the verdict.
constexpr auto kShrinkTimeMax = std::chrono::seconds(20);
constexpr uint64_t kShrinkStepsMax = 300'000;

// Returns the first return time at which the prefix of the history is a violation. All longer
// prefixes are violations, too, so an exponential search and then a binary search find it.
int64_t earliest_violation_time(const Problem& problem, int64_t not_before,
                                const SearchLimits& limits) {
  std::vector<int64_t> returns;
  for (const Entry& entry : problem.entries) {
    if (entry.returned != kNever && entry.returned >= not_before) returns.push_back(entry.returned);
  }
  std::sort(returns.begin(), returns.end());
  const auto violated = [&](size_t i) {
    return decide_linearizability(prefix(problem, returns[i]), limits).verdict ==
           Verdict::kViolation;
  };
  size_t low = 0;  // all below have a valid order, or are undecided
  size_t high = returns.size() - 1;
  for (size_t step = 1, i = 0; i < high; i += step, step *= 2) {
    if (violated(i)) {
      high = i;
      break;
    }
    low = i + 1;
  }
  while (low < high) {
    const size_t middle = low + (high - low) / 2;
    if (violated(middle)) {
      high = middle;
    } else {
      low = middle + 1;
    }
  }
  return returns[high];
}

// Finds a small set of operations that contradict each other, by leaving out others. A read that is
// left out is ignored. A write that is left out may have happened at any time or never, with any
// reply. So the rest is a violation whatever the others did.
class ViolationShrinker {
 public:
  ViolationShrinker(const Problem& problem, const SearchLimits& limits)
      : problem_(problem), limits_(limits), entry_kept_(problem.entries.size(), true) {}

  // Tries to leave out halves, then quarters, and at the end single operations. An operation that
  // is needed stays needed when there are fewer, so one pass of each size is enough.
  bool shrink() {
    for (size_t size = entry_kept_.size() / 2 + 1; size >= 1; size /= 2) {
      for (size_t from = 0; from < entry_kept_.size(); from += size) {
        try_without(from, std::min(from + size, entry_kept_.size()));
      }
    }
    return minimal_;
  }

  [[nodiscard]] std::vector<Entry> entries() const {
    std::vector<Entry> result;
    for (size_t i = 0; i < entry_kept_.size(); ++i) {
      if (entry_kept_[i]) result.push_back(problem_.entries[i]);
    }
    return result;
  }

 private:
  void try_without(size_t from, size_t to) {
    const std::vector<bool> before = entry_kept_;
    std::fill(entry_kept_.begin() + static_cast<ptrdiff_t>(from),
              entry_kept_.begin() + static_cast<ptrdiff_t>(to), false);
    if (entry_kept_ == before) return;
    const Verdict verdict = decide_linearizability(remaining_problem(), limits_).verdict;
    if (verdict == Verdict::kViolation) return;
    entry_kept_ = before;
    if (verdict == Verdict::kUndecided && to - from == 1) minimal_ = false;
  }

  [[nodiscard]] Problem remaining_problem() const {
    Problem result{.history = problem_.history, .keys = problem_.keys, .entries = {}};
    std::vector<Entry> free;
    for (size_t i = 0; i < entry_kept_.size(); ++i) {
      Entry entry = problem_.entries[i];
      if (entry_kept_[i]) {
        result.entries.push_back(entry);
      } else if (!is_read(*problem_.history, entry) || may_write_if_reply_ignored(entry)) {
        entry.call = kBeginningOfTime;
        entry.returned = kNever;
        entry.optional = true;
        entry.check_reply = false;
        if (!is_ignorable(*problem_.history, entry)) free.push_back(entry);
      }
    }
    result.entries.insert(result.entries.begin(), free.begin(), free.end());  // called first
    return result;
  }

  // True if `entry` could change its key once its reply is ignored. For example, a cas counts as a
  // read only because its reply says that it did not swap.
  [[nodiscard]] bool may_write_if_reply_ignored(Entry entry) const {
    entry.optional = true;
    entry.check_reply = false;
    return !is_ignorable(*problem_.history, entry);
  }

  const Problem& problem_;
  const SearchLimits& limits_;
  std::vector<bool> entry_kept_;
  bool minimal_ = true;
};

}  // namespace

SearchResult decide_linearizability(const Problem& problem, const SearchLimits& limits) {
  if (const auto answer = zones_linearizable(problem)) {
    SearchResult result;
    result.verdict = *answer ? Verdict::kLinearizable : Verdict::kViolation;
    result.violated_at = kBeginningOfTime;
    return result;
  }
  return search(problem, limits);
}

Violation shrink(const Problem& problem, int64_t not_before, const SearchLimits& limits) {
  SearchLimits each = limits;
  each.deadline = std::min(limits.deadline, std::chrono::steady_clock::now() + kShrinkTimeMax);
  each.steps_max = kShrinkStepsMax;
  Violation violation;
  violation.whole = problem;
  violation.at = earliest_violation_time(problem, not_before, each);
  const Problem until = prefix(problem, violation.at);
  ViolationShrinker core(until, each);
  violation.minimal = core.shrink();
  violation.core = core.entries();
  return violation;
}

CheckReport check_linearizable(History& history, const SearchLimits& limits) {
  CheckReport report;
  report.operations = history.operations.size();
  report.keys = history.keys.size();
  const std::vector<Problem> problems = split(history);
  report.parts = problems.size();
  const Problem* earliest = nullptr;
  int64_t earliest_at = kNever;
  SearchLimits shrink_limits = limits;
  shrink_limits.steps_max = kShrinkStepsMax;
  for (const Problem& problem : problems) {
    const SearchResult result = decide_linearizability(problem, limits);
    if (result.verdict == Verdict::kUndecided) {
      if (report.undecided_keys.empty()) report.limit = result.limit;
      report.undecided_keys.push_back(problem.keys[0]);
    }
    if (result.verdict != Verdict::kViolation) continue;
    report.violated_keys.push_back(problem.keys[0]);
    // The report shows the earliest violation. Its time needs a search for each part, so only the
    // first ones are compared.
    constexpr size_t kComparedMax = 20;
    if (report.violated_keys.size() > kComparedMax) continue;
    const int64_t at = earliest_violation_time(problem, result.violated_at, shrink_limits);
    if (earliest == nullptr || at < earliest_at) {
      earliest = &problem;
      earliest_at = at;
    }
  }
  if (earliest != nullptr) {
    report.violations.push_back(shrink(*earliest, earliest_at, limits));
    report.verdict = Verdict::kViolation;
  } else if (!report.undecided_keys.empty()) {
    report.verdict = Verdict::kUndecided;
  }
  return report;
}

}  // namespace raftkv::linearizability
