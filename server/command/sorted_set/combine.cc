// Commands that return, count or store unions, intersections and differences of sorted sets and
// sets.

#include <algorithm>
#include <cmath>
#include <functional>
#include <limits>
#include <variant>
#include <vector>

#include "base/memory_ceiling.h"
#include "server/command/args/container_args.h"
#include "server/command/args/number_args.h"
#include "server/command/sorted_set/handlers.h"
#include "server/command/sorted_set/scored_reply.h"
#include "storage/data/type/set.h"
#include "storage/data/type/sorted_set.h"

namespace raftkv::server::sorted_set {
namespace {

using data::Set;
using data::SortedSet;

enum class Operation : uint8_t { kUnion, kIntersection, kDifference };
enum class Aggregate : uint8_t { kSum, kLowest, kHighest, kCount };

// One of the sets that are combined. Members of a plain set have the score 1.
class Source {
 public:
  explicit Source(const data::Entry* entry)
      : set_(entry != nullptr && data::type_of(*entry) == Set::kType
                 ? std::variant<SortedSet, Set>(data::view_of<Set>(entry))
                 : std::variant<SortedSet, Set>(data::view_of<SortedSet>(entry))) {}

  uint64_t size() const {
    return std::visit([](const auto& set) { return set.size(); }, set_);
  }
  // Returns the member's score times the weight; nothing if there is no such member. The product
  // may be NaN (infinity times 0), which aggregate_scores() handles.
  std::optional<double> score(std::string_view member) const {
    if (const auto* sorted = std::get_if<SortedSet>(&set_)) {
      const auto score = sorted->score(member);
      return score ? std::optional(weighted(*score)) : std::nullopt;
    }
    return std::get<Set>(set_).has(member) ? std::optional(weight_) : std::nullopt;
  }
  // Calls visit() for each member until it returns false.
  void for_each(const std::function<bool(std::string_view member, double score)>& visit) const {
    if (const auto* sorted = std::get_if<SortedSet>(&set_)) {
      for (SortedSet::Iterator at = sorted->at(0); at; at.next()) {
        const double product = weighted(at.score());
        // Infinity times 0 is 0, as in Redis.
        if (!visit(at.member(), std::isnan(product) ? 0.0 : product)) return;
      }
      return;
    }
    for (data::Cursor at = std::get<Set>(set_).first(); at; at.next()) {
      if (!visit(at.key(), weight_)) return;
    }
  }
  void set_weight(double weight) { weight_ = weight; }
  // AGGREGATE COUNT: each member has the score 1, as in a plain set.
  void ignore_scores() { ignores_scores_ = true; }

 private:
  double weighted(double score) const { return ignores_scores_ ? weight_ : weight_ * score; }

  std::variant<SortedSet, Set> set_;
  double weight_ = 1;
  bool ignores_scores_ = false;
};

struct CombineCall {
  Operation operation;
  std::vector<Source> sources;
  Aggregate aggregate = Aggregate::kSum;
  bool with_scores = false;
  uint64_t limit = std::numeric_limits<uint64_t>::max();
};

// Whether the command returns, stores or counts its result. This decides which options it accepts.
enum class ResultMode : uint8_t { kReply, kStore, kCount };

double aggregate_scores(Aggregate aggregate, double a, double b) {
  if (aggregate == Aggregate::kLowest) return std::min(a, b);
  if (aggregate == Aggregate::kHighest) return std::max(a, b);
  const double sum = a + b;
  return std::isnan(sum) ? 0.0 : sum;  // infinity minus infinity is 0, as in Redis
}

std::optional<Aggregate> aggregate_named(std::string_view word) {
  if (same_word(word, "SUM")) return Aggregate::kSum;
  if (same_word(word, "MIN")) return Aggregate::kLowest;
  if (same_word(word, "MAX")) return Aggregate::kHighest;
  if (same_word(word, "COUNT")) return Aggregate::kCount;
  return std::nullopt;
}

// Reads the options after the keys. False after an error reply.
bool read_options(DataContext& context, Args words, ResultMode purpose, CombineCall& call) {
  const auto refuse = [&](const char* error) {
    context.reply.error(error);
    return false;
  };
  const bool has_scores = call.operation != Operation::kDifference && purpose != ResultMode::kCount;
  while (!words.empty()) {
    const std::string_view word = words[0];
    size_t used = 1;
    if (has_scores && words.size() > call.sources.size() && same_word(word, "WEIGHTS")) {
      for (Source& source : call.sources) {
        const auto weight = data::parse_score(words[used++]);
        if (!weight) return refuse("ERR weight value is not a float");
        source.set_weight(*weight);
      }
    } else if (has_scores && words.size() > 1 && same_word(word, "AGGREGATE")) {
      const auto aggregate = aggregate_named(words[used++]);
      if (!aggregate) return refuse(kSyntaxError);
      call.aggregate = *aggregate;
    } else if (purpose == ResultMode::kReply && same_word(word, "WITHSCORES")) {
      call.with_scores = true;
    } else if (purpose == ResultMode::kCount && words.size() > 1 && same_word(word, "LIMIT")) {
      const auto limit = number_or_reply(context, words[used++], 0, "ERR LIMIT can't be negative");
      if (!limit) return false;
      if (*limit != 0) call.limit = static_cast<uint64_t>(*limit);
    } else {
      return refuse(kSyntaxError);
    }
    words = words.subspan(used);
  }
  return true;
}

// Returns a copy of `sources` sorted by size. Source is not assignable, so it can't sort in place.
std::vector<Source> smallest_first(const std::vector<Source>& sources) {
  std::vector<const Source*> order;
  for (const Source& source : sources) order.push_back(&source);
  std::ranges::stable_sort(order, {}, &Source::size);
  std::vector<Source> sorted;
  for (const Source* source : order) sorted.push_back(*source);
  return sorted;
}

// Parses the keys and options of ZUNION, ZINTER, ZDIFF and their variants. `words`: the arguments
// from numkeys on. Nothing after an error reply.
std::optional<CombineCall> call_or_reply(DataContext& context, Args words, Operation operation,
                                         ResultMode purpose) {
  const auto keys = integer_or_reply(context, words[0]);
  if (!keys) return std::nullopt;
  if (*keys < 1) {
    context.reply.error("ERR at least 1 input key is needed for '" + lower_word(context.args[0]) +
                        "' command");
    return std::nullopt;
  }
  if (static_cast<uint64_t>(*keys) > words.size() - 1) {
    context.reply.error(kSyntaxError);
    return std::nullopt;
  }
  CombineCall call{.operation = operation, .sources = {}};
  const Args names = words.subspan(1, static_cast<size_t>(*keys));
  if (repeats_too_often(std::vector(names.begin(), names.end()))) {
    context.reply.error("ERR a call can combine the same set 16 times at most");
    return std::nullopt;
  }
  for (const std::string_view key : names) {
    const data::Entry* entry = lookup_read(context, key);
    const bool plain = entry != nullptr && data::type_of(*entry) == Set::kType;
    if (!plain && !type_or_reply(context, entry, SortedSet::kType)) return std::nullopt;
    call.sources.emplace_back(entry);
  }
  const Args options = words.subspan(1 + call.sources.size());
  if (!read_options(context, options, purpose, call)) return std::nullopt;
  if (call.aggregate == Aggregate::kCount)
    std::ranges::for_each(call.sources, &Source::ignore_scores);
  // Begin with the smallest set, as Redis does: a floating-point sum depends on the order of terms.
  if (operation != Operation::kDifference) call.sources = smallest_first(call.sources);
  return call;
}

struct Scored {
  std::string_view member;
  double score = 0;
};

// Leaves one element for each member. Its scores are aggregated in the order in which they came.
void aggregate_members(std::vector<Scored>& all, Aggregate aggregate) {
  std::ranges::stable_sort(all, [](const Scored& a, const Scored& b) {
    MemoryCeiling::time_check_point();
    return a.member < b.member;
  });
  size_t kept = 0;
  for (const Scored& next : all) {
    if (kept > 0 && all[kept - 1].member == next.member) {
      all[kept - 1].score = aggregate_scores(aggregate, all[kept - 1].score, next.score);
    } else {
      all[kept++] = next;
    }
  }
  all.resize(kept);
}

// Sorts first, because to change a score in the result would take longer.
void unite(const CombineCall& call, SortedSet::Editor& result) {
  std::vector<Scored> all;
  size_t distinct = call.sources.back().size();  // at least
  for (const Source& source : call.sources) {
    // Bounds the memory if many sets have the same members.
    if (all.size() > 2 * distinct) {
      aggregate_members(all, call.aggregate);
      distinct = std::max(distinct, all.size());
    }
    source.for_each([&](std::string_view member, double score) {
      all.push_back({member, score});
      return true;
    });
  }
  aggregate_members(all, call.aggregate);
  std::ranges::stable_sort(all, {}, &Scored::score);
  if (all.size() > SortedSet::kSmallMembersMax) result.make_large();
  for (const auto& [member, score] : all) result.set(member, score);
}

// Calls visit(member, score) for the members that all sources have, until it returns false.
void intersect(const CombineCall& call,
               const std::function<bool(std::string_view, double)>& visit) {
  const Source& smallest = call.sources.front();
  smallest.for_each([&](std::string_view member, double score) {
    for (const Source& source : std::span(call.sources).subspan(1)) {
      const auto other = source.score(member);
      if (!other) return true;
      score = aggregate_scores(call.aggregate, score, *other);
    }
    return visit(member, score);
  });
}

void subtract(const CombineCall& call, SortedSet::Editor& result) {
  const Source& first = call.sources.front();
  const std::span<const Source> others = std::span(call.sources).subspan(1);
  uint64_t other_members = 0;
  for (const Source& source : others) other_members += source.size();
  // If the other sets are many and small, it is faster to look up their members in the first set.
  const bool many = others.size() > 16 && other_members < first.size() * others.size();
  std::vector<std::string_view> gone;
  for (const Source& source : many ? others : std::span<const Source>()) {
    source.for_each([&](std::string_view member, double) {
      if (first.score(member)) gone.push_back(member);
      return true;
    });
  }
  std::ranges::sort(gone);
  first.for_each([&](std::string_view member, double score) {
    const auto has = [&](const Source& source) { return source.score(member).has_value(); };
    const bool stays =
        many ? !std::ranges::binary_search(gone, member) : std::ranges::none_of(others, has);
    if (stays) result.set(member, score);
    return true;
  });
}

void combine(const CombineCall& call, SortedSet::Editor& result) {
  if (call.operation == Operation::kUnion) return unite(call, result);
  if (call.operation == Operation::kDifference) return subtract(call, result);
  intersect(call, [&](std::string_view member, double score) {
    result.set(member, score);
    return true;
  });
}

void reply_result(DataContext& context, Operation operation) {
  const auto call = call_or_reply(context, context.args.subspan(1), operation, ResultMode::kReply);
  if (!call) return;
  data::Trees trees;
  data::LazyFreeQueue lazy_free;
  SortedSet::Editor result(trees, lazy_free);
  combine(*call, result);
  context.reply.array(scored_array_length(context.reply, result.size(), call->with_scores));
  for (SortedSet::Iterator at = result.at(0); at; at.next()) {
    reply_scored(context.reply, at.member(), at.score(), call->with_scores);
  }
}

void store(DataContext& context, Operation operation, std::string_view event) {
  const auto call = call_or_reply(context, context.args.subspan(2), operation, ResultMode::kStore);
  if (!call) return;
  data::Trees trees;
  data::LazyFreeQueue lazy_free;
  SortedSet::Editor result(trees, lazy_free);
  combine(*call, result);
  const uint64_t size = result.size();
  store_result(context, EventClass::kSortedSet, event, context.args[1],
               data::ValueRef(SortedSet::kType, std::move(trees)), size);
}

}  // namespace

void zunion(DataContext& context) {
  reply_result(context, Operation::kUnion);
}
void zunionstore(DataContext& context) {
  store(context, Operation::kUnion, "zunionstore");
}
void zinter(DataContext& context) {
  reply_result(context, Operation::kIntersection);
}
void zinterstore(DataContext& context) {
  store(context, Operation::kIntersection, "zinterstore");
}
void zdiff(DataContext& context) {
  reply_result(context, Operation::kDifference);
}
void zdiffstore(DataContext& context) {
  store(context, Operation::kDifference, "zdiffstore");
}

void zintercard(DataContext& context) {
  const auto call =
      call_or_reply(context, context.args.subspan(1), Operation::kIntersection, ResultMode::kCount);
  if (!call) return;
  uint64_t found = 0;
  intersect(*call, [&](std::string_view, double) { return ++found < call->limit; });
  context.reply.integer(static_cast<int64_t>(found));
}

}  // namespace raftkv::server::sorted_set
