#include "server/command/json/select.h"

#include <algorithm>
#include <ctime>
#include <map>
#include <ranges>
#include <string>
#include <utility>

#include "base/memory_ceiling.h"
#include "server/command/json/regex.h"
#include "storage/data/json/text.h"

namespace raftkv::server::json {
namespace {

using data::json::Children;

// A step is about the work of visiting one value. A replay counts the steps of a Selection, too, so
// a change of their costs needs a new cluster version.
constexpr uint64_t kStepsForAnyDocument = 10'000'000;
constexpr uint64_t kStepsPerDocumentByte = 8;
constexpr uint64_t kBytesPerStep = 32;         // of text that is scanned
constexpr uint64_t kStepsPerMatch = 8;         // for its memory
constexpr uint64_t kNanosecondsPerStep = 100;  // for the budget of patterns
// Reading the clock would take longer than a match of less work.
constexpr uint64_t kTimedMatchWorkMin = 2000;
// Of a subject's bytes times a pattern's instructions. The time limit can't stop a match, and at
// worst one of this size takes most of a second.
constexpr uint64_t kMatchWorkMax = 100'000'000;
// Limits the stack: a query in a filter may begin at the root again.
constexpr uint32_t kLevelsMax = 4 * data::json::kDepthMax;
constexpr size_t kCompiledRegexesMax = 64;

// A node on the stack, which is copied to the Matches only if a match needs it.
struct Visit {
  Node node;
  Visit* parent = nullptr;
  const Node* kept = nullptr;
};

// What a query has selected so far.
struct Found {
  uint64_t limit = UINT64_MAX;
  Matches* matches = nullptr;  // null within a filter
  uint64_t count = 0;
  Value last{};
};

// The value of an expression: one of the document or the path, a number that a function has
// computed, or what the RFC calls Nothing.
class Operand {
 public:
  Operand() = default;
  explicit Operand(const Value& value) : value_(value) {}
  explicit Operand(uint64_t number) : number_(std::to_string(number)) {}

  explicit operator bool() const { return value_ || !number_.empty(); }
  Value operator*() const { return value_ ? *value_ : Value(number_); }
  bool is_string() const { return value_ && value_->is_string(); }
  std::string string() const { return data::json::unquote(value_->packed_text()); }

 private:
  std::optional<Value> value_;
  std::string number_;
};

const Node* keep(Visit& visit, Matches& matches) {
  if (visit.kept == nullptr) {
    if (visit.parent != nullptr) visit.node.parent = keep(*visit.parent, matches);
    visit.kept = &matches.memory.emplace_front(visit.node);
  }
  return visit.kept;
}

// The steps of a pass over the children of a container, or over a scalar.
uint64_t steps_to_scan(const Value& value) {
  return 1 + (value.is_packed() ? value.text_bytes() / kBytesPerStep : value.size());
}

// The indexes of a slice, as an ascending range (section 2.3.4.2.2 of the RFC).
struct IndexRange {
  int64_t first = 0;
  int64_t end = 0;
};
IndexRange range_of(const Selector& slice, int64_t size) {
  const auto bound = [&](std::optional<int64_t> index, int64_t otherwise, int64_t lowest) {
    if (!index) return otherwise;
    return std::clamp(*index < 0 ? *index + size : *index, lowest, size + lowest);
  };
  if (slice.step == 0) return {};
  if (slice.step > 0) return {bound(slice.start, 0, 0), bound(slice.end, size, 0)};
  const int64_t highest = bound(slice.start, size - 1, -1);
  const int64_t below = bound(slice.end, -1, -1);
  if (highest <= below) return {};
  return {highest - (highest - below - 1) / -slice.step * -slice.step, highest + 1};
}

uint64_t thread_time_ns() {
  timespec time{};
  clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time);
  return static_cast<uint64_t>(time.tv_sec) * 1'000'000'000 + static_cast<uint64_t>(time.tv_nsec);
}

// Runs the patterns of a path, within a budget of processor time. No estimate would do: the same
// program may take a thousand times longer for one subject than for another. A write may depend on
// this clock only because its results are logged, and a replay runs no pattern.
class Matcher {
 public:
  explicit Matcher(uint64_t steps) : ns_left_(steps * kNanosecondsPerStep) {}

  PatternResult match(Expression::Kind kind, const Value& subject, const Value& pattern) {
    using enum Regex::Syntax;
    if (ns_left_ == 0) return PatternResult::kTooMuchWork;
    const std::string text = data::json::unquote(subject.packed_text());
    const auto is_ascii = [](char c) { return (c & 0x80) == 0; };
    const Regex& regex = compiled(pattern, kind != Expression::Kind::kRedisSearch ? kInteroperable
                                           : std::ranges::all_of(text, is_ascii)  ? kRedisForAscii
                                                                                  : kRedis);
    const uint64_t work = subject.text_bytes() * regex.size();
    if (regex.is_oversized() || work > kMatchWorkMax) return PatternResult::kTooMuchWork;
    const bool timed = work >= kTimedMatchWorkMin;
    const uint64_t begin = timed ? thread_time_ns() : 0;
    const bool found =
        kind == Expression::Kind::kMatch ? regex.matches_all_of(text) : regex.matches_part_of(text);
    spend(timed ? thread_time_ns() - begin : work);
    return found ? PatternResult::kMatch : PatternResult::kNoMatch;
  }

 private:
  void spend(uint64_t ns) { ns_left_ -= std::min(ns, ns_left_); }

  const Regex& compiled(const Value& pattern, Regex::Syntax syntax) {
    const std::pair key(pattern.packed_text(), syntax);
    if (const auto known = regexes_.find(key); known != regexes_.end()) return known->second;
    const uint64_t begin = thread_time_ns();
    // The others stay, so that only the surplus patterns are compiled again for each value.
    if (regexes_.size() == kCompiledRegexesMax) regexes_.erase(regexes_.begin());
    const Regex& regex =
        regexes_.try_emplace(key, data::json::unquote(key.first), syntax).first->second;
    spend(thread_time_ns() - begin);
    return regex;
  }

  uint64_t ns_left_;
  std::map<std::pair<std::string_view, Regex::Syntax>, Regex> regexes_;
};

// A depth-first search. The methods that take a Found return whether it should go on.
class Selection {
 public:
  using Segments = std::span<const Segment>;

  Selection(const Value& root, PatternResults* pattern_results)
      : root_(root),
        steps_left_(kStepsForAnyDocument + kStepsPerDocumentByte * root.text_bytes()),
        pattern_results_(pattern_results) {}

  bool exhausted() const { return steps_left_ == 0; }

  void run(Segments segments, const Value& start, Found& found) {
    Visit visit{{start}};
    walk(segments, visit, found);
  }

 private:
  bool spend(uint64_t steps) {
    MemoryCeiling::time_check_point();
    steps_left_ -= std::min(steps, steps_left_);
    return !exhausted();
  }

  // --- segments

  bool walk(Segments segments, Visit& visit, Found& found) {
    const Value& value = visit.node.value;
    if (segments.empty()) {
      found.last = value;
      if (found.matches != nullptr) found.matches->nodes.push_back(keep(visit, *found.matches));
      return spend(found.matches != nullptr ? kStepsPerMatch : 1) && ++found.count < found.limit;
    }
    if (!value.is_container()) return true;
    for (const Selector& selector : segments.front().selectors) {
      if (!apply(selector, segments.subspan(1), visit, found)) return false;
    }
    return !segments.front().descendants || each_child(nullptr, segments, visit, found);
  }

  bool descend(Segments segments, Visit& parent, const Value& child, int64_t index, Found& found) {
    if (levels_ == kLevelsMax) steps_left_ = 0;
    if (!spend(1)) return false;
    Visit visit{parent.node.child(child, static_cast<uint32_t>(index)), &parent};
    ++levels_;
    const bool goes_on = walk(segments, visit, found);
    --levels_;
    return goes_on;
  }

  bool apply(const Selector& selector, Segments rest, Visit& visit, Found& found) {
    const Value& value = visit.node.value;
    switch (selector.kind) {
      case Selector::Kind::kName:
        return value.is_object() ? member(selector.name, rest, visit, found) : spend(1);
      case Selector::Kind::kIndex:
        return value.is_array() ? element(*selector.start, rest, visit, found) : spend(1);
      case Selector::Kind::kSlice:
        return value.is_array() ? slice(selector, rest, visit, found) : spend(1);
      case Selector::Kind::kFilter:
        return each_child(&selector.filter.front(), rest, visit, found);
      case Selector::Kind::kWildcard:
        break;
    }
    return each_child(nullptr, rest, visit, found);
  }

  bool each_child(const Expression* filter, Segments rest, Visit& visit, Found& found) {
    if (!spend(steps_to_scan(visit.node.value))) return false;
    for (Children at(visit.node.value); at && !exhausted(); at.next()) {
      if (filter != nullptr && !is_true(*filter, *at)) continue;
      if (!descend(rest, visit, *at, at.index(), found)) return false;
    }
    return !exhausted();
  }

  bool member(std::string_view name, Segments rest, Visit& visit, Found& found) {
    if (!spend(steps_to_scan(visit.node.value))) return false;
    Children at(visit.node.value);
    at.find(name);
    return !at || descend(rest, visit, *at, at.index(), found);
  }

  bool element(int64_t index, Segments rest, Visit& visit, Found& found) {
    const Value& array = visit.node.value;
    if (!spend(array.is_indexed() ? 1 : steps_to_scan(array))) return false;
    if (index < 0) index += array.size();
    if (index < 0) return true;
    Children at(array);
    at.skip(static_cast<uint64_t>(index));
    return !at || descend(rest, visit, *at, index, found);
  }

  bool slice(const Selector& selector, Segments rest, Visit& visit, Found& found) {
    const Value& array = visit.node.value;
    if (!spend(array.is_indexed() ? 1 : steps_to_scan(array))) return false;
    const IndexRange range = range_of(selector, array.size());
    std::vector<std::pair<Value, uint32_t>> backwards;  // Children can only go forward
    Children at(array);
    for (at.skip(static_cast<uint64_t>(range.first)); at && at.index() < range.end;
         at.skip(static_cast<uint64_t>(std::abs(selector.step)))) {
      if (selector.step < 0) {
        backwards.emplace_back(*at, at.index());
      } else if (!descend(rest, visit, *at, at.index(), found)) {
        return false;
      }
    }
    return spend(backwards.size()) &&
           std::ranges::all_of(std::views::reverse(backwards), [&](const auto& child) {
             return descend(rest, visit, child.first, child.second, found);
           });
  }

  // --- filters. Their results do not matter once the steps are exhausted.

  // Each query is always asked with the same limit.
  Found query(const Expression& expression, const Value& current, uint64_t limit) {
    if (expression.kind == Expression::Kind::kRelativeQuery) {
      Found found{limit};
      run(expression.segments, current, found);
      return found;
    }
    const auto [known, is_new] = absolute_queries_.try_emplace(&expression, Found{limit});
    if (is_new) run(expression.segments, root_, known->second);
    return known->second;
  }

  Operand value_of(const Expression& expression, const Value& current) {
    using enum Expression::Kind;
    if (!spend(1)) return {};
    if (expression.kind == kLiteral) return Operand(Value(expression.literal));
    if (expression.kind == kLength) return length_of(value_of(expression.operands[0], current));
    if (expression.kind == kCount)
      return Operand(query(expression.operands[0], current, UINT64_MAX).count);
    const Found found =
        query(expression.kind == kValue ? expression.operands[0] : expression, current, 2);
    return found.count == 1 ? Operand(found.last) : Operand();
  }

  Operand length_of(const Operand& operand) {
    if (!operand || !spend((*operand).is_packed() ? steps_to_scan(*operand) : 1)) return {};
    if ((*operand).is_container()) return Operand(uint64_t{(*operand).size()});
    if (!operand.is_string()) return {};
    const auto begins_character = [](char c) { return (c & 0xc0) != 0x80; };
    return Operand(
        static_cast<uint64_t>(std::ranges::count_if(operand.string(), begins_character)));
  }

  bool is_true(const Expression& expression, const Value& current) {
    using enum Expression::Kind;
    if (!spend(1)) return false;
    if (expression.is_query()) return query(expression, current, 1).count != 0;
    const auto holds = [&](const Expression& operand) { return is_true(operand, current); };
    if (expression.kind == kOr) return std::ranges::any_of(expression.operands, holds);
    if (expression.kind == kAnd) return std::ranges::all_of(expression.operands, holds);
    if (expression.kind == kNot) return !holds(expression.operands[0]);
    const Operand left = value_of(expression.operands[0], current);
    const Operand right = value_of(expression.operands[1], current);
    switch (expression.kind) {
      case kEqual:
        return is_equal(left, right);
      case kNotEqual:
        return !is_equal(left, right);
      case kLess:
        return is_less(left, right);
      case kLessOrEqual:
        return is_less(left, right) || is_equal(left, right);
      case kGreater:
        return is_less(right, left);
      case kGreaterOrEqual:
        return is_less(right, left) || is_equal(left, right);
      default:
        return matches(expression.kind, left, right);
    }
  }

  bool is_equal(const Operand& left, const Operand& right) {
    if (!left || !right) return !left && !right;
    const Value a = *left;
    const Value b = *right;
    const uint64_t steps = a.is_container() && a.kind() == b.kind()
                               ? (a.text_bytes() + b.text_bytes()) / 2
                               : std::min(a.text_bytes(), b.text_bytes()) / kBytesPerStep;
    return spend(steps) && data::json::equal(a, b, data::json::Numbers::kByValue);
  }

  bool is_less(const Operand& left, const Operand& right) {
    if (left.is_string() && right.is_string())
      return spend(steps_to_scan(*left) + steps_to_scan(*right)) && left.string() < right.string();
    return left && right && (*left).is_number() && (*right).is_number() &&
           data::json::compare_numbers(*left, *right) < 0;
  }

  bool matches(Expression::Kind kind, const Operand& subject, const Operand& pattern) {
    if (!subject.is_string() || !pattern.is_string() ||
        !spend(steps_to_scan(*subject) + steps_to_scan(*pattern)))
      return false;
    const auto match = [&] { return matcher_.match(kind, *subject, *pattern); };
    const PatternResult result =
        pattern_results_ != nullptr ? pattern_results_->next(match) : match();
    if (result == PatternResult::kTooMuchWork) steps_left_ = 0;
    return result == PatternResult::kMatch;
  }

  const Value root_;
  uint64_t steps_left_;
  Matcher matcher_{steps_left_};
  PatternResults* const pattern_results_;
  uint32_t levels_ = 0;
  std::map<const Expression*, Found> absolute_queries_;
};

}  // namespace

std::optional<Matches> select(std::span<const Segment> segments, const Value& root, uint64_t limit,
                              PatternResults* pattern_results) {
  Matches matches;
  Found found{limit, &matches};
  Selection selection(root, pattern_results);
  selection.run(segments, root, found);
  if (selection.exhausted()) return std::nullopt;
  return matches;
}

}  // namespace raftkv::server::json
