#include "server/command/sorted_set/bounds.h"

#include <string>

#include "base/math/portable_float.h"

namespace raftkv::server::sorted_set {
namespace {

using data::SortedSet;

// Redis accepts more as a bound than as a score: an empty text, spaces in front, anything after a
// zero byte, and numbers outside of the range of a double.
std::optional<double> parse_bound(std::string_view text) {
  if (const auto score = data::parse_score(text)) return score;
  const auto parsed = parse_double(text.substr(0, text.find('\0')));
  return parsed ? std::optional(parsed->value) : std::nullopt;
}

// Reads "1.5", or "(1.5", which excludes the score itself.
std::optional<Bound> score_bound(std::string_view text) {
  const bool excluded = text.starts_with('(');
  text.remove_prefix(excluded ? 1 : 0);
  const auto score = parse_bound(text);
  if (!score) return std::nullopt;
  return Bound{.score = *score, .excluded = excluded};
}

// Reads "[member", "(member", which excludes the member itself, "-" or "+".
std::optional<Bound> member_bound(std::string_view text) {
  if (text == "-") return Bound{.infinity_sign = -1};
  if (text == "+") return Bound{.infinity_sign = 1};
  if (!text.starts_with('[') && !text.starts_with('(')) return std::nullopt;
  return Bound{.member = text.substr(1), .excluded = text.front() == '('};
}

// Counts the members before a BYLEX bound by binary search, for a set whose scores differ. Redis
// leaves that case unspecified, but it works there if the members' names are in score order, and
// applications rely on that.
uint64_t count_before_member(const SortedSet& set, const Bound& bound, bool behind) {
  uint64_t first = 0;
  uint64_t end = set.size();
  while (first < end) {
    const uint64_t middle = first + (end - first) / 2;
    const int order = set.at(middle).member().compare(bound.member);
    if (order < 0 || (order == 0 && behind)) {
      first = middle + 1;
    } else {
      end = middle;
    }
  }
  return first;
}

// How many members come before the bound. `behind`: including those that are equal to it.
uint64_t count_before(const SortedSet& set, RangeBy by, const Bound& bound, bool behind) {
  if (set.size() == 0 || bound.infinity_sign < 0) return 0;
  if (bound.infinity_sign > 0) return set.size();
  if (by == RangeBy::kScore) {
    return set.count_before(data::rank_key(bound.score) + (behind ? 1 : 0), "");
  }
  const double score = set.at(0).score();
  if (score != set.at(set.size() - 1).score()) return count_before_member(set, bound, behind);
  const uint64_t key = data::rank_key(score);
  if (!behind) return set.count_before(key, bound.member);
  return set.count_before(key, std::string(bound.member).append(1, '\0'));
}

}  // namespace

IndexRange Range::in(const SortedSet& set) const {
  if (by == RangeBy::kRank) return index_range(start, stop, set.size());
  const uint64_t first = count_before(set, by, low, low.excluded);
  const uint64_t end = count_before(set, by, high, !high.excluded);
  return first < end ? IndexRange{first, end - first} : IndexRange{};
}

Range range_of(ArgReader& in, RangeBy by, std::string_view low, std::string_view high) {
  if (by == RangeBy::kRank)
    return {.by = by, .start = in.integer_of(low), .stop = in.integer_of(high)};
  const auto bound_of = [&](std::string_view text) {
    return by == RangeBy::kScore
               ? in.require(score_bound(text), "ERR min or max is not a float")
               : in.require(member_bound(text), "ERR min or max not valid string range item");
  };
  return {.by = by, .low = bound_of(low), .high = bound_of(high)};
}

std::string canonical_score_bound(std::string_view text) {
  const std::optional<Bound> bound = score_bound(text);
  if (!bound) return std::string(text);
  data::ScoreBuffer buffer;
  return std::string(bound->excluded ? "(" : "").append(data::score_text(bound->score, buffer));
}

}  // namespace raftkv::server::sorted_set
