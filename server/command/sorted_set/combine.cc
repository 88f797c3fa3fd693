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

// Reads the options after the keys.
void read_combine_options(ArgReader& in, ResultMode purpose, CombineCall& call) {
  constexpr Keyword<Aggregate> kAggregates[] = {{"SUM", Aggregate::kSum},
                                                {"MIN", Aggregate::kLowest},
                                                {"MAX", Aggregate::kHighest},
                                                {"COUNT", Aggregate::kCount}};
  const bool has_scores = call.operation != Operation::kDifference && purpose != ResultMode::kCount;
  while (in.more()) {
    if (has_scores && in.option("WEIGHTS", call.sources.size())) {
      for (Source& source : call.sources) {
        source.set_weight(
            in.require(data::parse_score(in.word()), "ERR weight value is not a float"));
      }
    } else if (has_scores && in.option("AGGREGATE", 1)) {
      call.aggregate = in.choice(kAggregates);
    } else if (purpose == ResultMode::kCount && in.option("LIMIT", 1)) {
      const int64_t limit = in.number({.min = 0}, "ERR LIMIT can't be negative");
      if (limit != 0) call.limit = limit;
    } else if (purpose != ResultMode::kReply || !in.flag("WITHSCORES", call.with_scores)) {
      in.fail(kSyntaxError);
    }
  }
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

// Reads the arguments of ZUNION, ZINTER, ZDIFF and their variants, from numkeys on. It also looks
// the keys up, because Redis reports a wrong type before a wrong option.
CombineCall read_combine_call(ArgReader& in, DataContext& context, Operation operation,
                              ResultMode purpose) {
  const int64_t keys = in.integer();
  if (keys < 1) {
    in.fail("ERR at least 1 input key is needed for '" + lower_word(context.args[0]) + "' command");
  }
  const Args names = in.words(keys);
  if (repeats_too_often(std::vector(names.begin(), names.end()))) {
    in.fail("ERR the same set cannot be specified more than 16 times");
  }
  CombineCall call{.operation = operation, .sources = {}};
  for (size_t i = 0; i < names.size() && !in.failed(); ++i) {
    const data::Entry* entry = lookup_read(context, names[i]);
    const data::Type type = entry != nullptr ? data::type_of(*entry) : Set::kType;
    if (type == Set::kType || type == SortedSet::kType) {
      call.sources.emplace_back(entry);
    } else {
      in.fail(kWrongType);
    }
  }
  read_combine_options(in, purpose, call);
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
  ArgReader in(context.args, 1);
  const CombineCall call = read_combine_call(in, context, operation, ResultMode::kReply);
  if (in.failed()) return context.reply.error(in.error());
  data::Trees trees;
  data::LazyFreeQueue lazy_free;
  SortedSet::Editor result(trees, lazy_free);
  combine(call, result);
  context.reply.array(scored_array_length(context.reply, result.size(), call.with_scores));
  for (SortedSet::Iterator at = result.at(0); at; at.next()) {
    reply_scored(context.reply, at.member(), at.score(), call.with_scores);
  }
}

void store(DataContext& context, Operation operation, std::string_view event) {
  ArgReader in(context.args, 2);
  const CombineCall call = read_combine_call(in, context, operation, ResultMode::kStore);
  if (in.failed()) return context.reply.error(in.error());
  data::Trees trees;
  data::LazyFreeQueue lazy_free;
  SortedSet::Editor result(trees, lazy_free);
  combine(call, result);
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
  ArgReader in(context.args, 1);
  const CombineCall call =
      read_combine_call(in, context, Operation::kIntersection, ResultMode::kCount);
  if (in.failed()) return context.reply.error(in.error());
  uint64_t found = 0;
  intersect(call, [&](std::string_view, double) { return ++found < call.limit; });
  context.reply.integer(static_cast<int64_t>(found));
}

}  // namespace raftkv::server::sorted_set
