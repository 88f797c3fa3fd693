// Commands that return, store, count or remove ranges of members, by rank, score or name.

#include "server/command/args/container_args.h"
#include "server/command/sorted_set/bounds.h"
#include "server/command/sorted_set/handlers.h"
#include "server/command/sorted_set/scored_reply.h"

namespace raftkv::server::sorted_set {
namespace {

using data::SortedSet;

// The arguments of ZRANGE and its relatives.
struct Query {
  std::string_view key;
  Range range;
  bool from_highest = false;
  bool with_scores = false;
  int64_t offset = 0;
  int64_t limit = -1;  // negative: all
};

// The ZRANGE options that a command's name implies, such as BYSCORE and REV for ZREVRANGEBYSCORE.
// The call's arguments may choose only those that are unset here.
struct ImpliedRangeOptions {
  std::optional<RangeBy> by = std::nullopt;
  std::optional<bool> from_highest = std::nullopt;
  bool stores = false;
};

struct QueryOptions {
  RangeBy by = RangeBy::kRank;
  bool from_highest = false;
  bool with_scores = false;
  bool has_limit = false;
  int64_t offset = 0;
  int64_t limit = -1;
};

std::optional<QueryOptions> options_or_reply(DataContext& context, Args words,
                                             ImpliedRangeOptions preset) {
  QueryOptions options{.by = preset.by.value_or(RangeBy::kRank),
                       .from_highest = preset.from_highest.value_or(false)};
  for (size_t i = 0; i < words.size(); ++i) {
    const auto is = [&](std::string_view word) { return same_word(word, words[i]); };
    if (!preset.stores && is("WITHSCORES")) {
      options.with_scores = true;
    } else if (is("LIMIT") && i + 2 < words.size()) {
      const auto offset = integer_or_reply(context, words[i + 1]);
      if (!offset) return std::nullopt;
      const auto limit = integer_or_reply(context, words[i + 2]);
      if (!limit) return std::nullopt;
      options.has_limit = *limit != -1;
      options.offset = *offset;
      options.limit = *limit;
      i += 2;
    } else if (!preset.from_highest && is("REV")) {
      preset.from_highest = options.from_highest = true;
    } else if (!preset.by && is("BYSCORE")) {
      preset.by = options.by = RangeBy::kScore;
    } else if (!preset.by && is("BYLEX")) {
      preset.by = options.by = RangeBy::kMember;
    } else {
      context.reply.error(kSyntaxError);
      return std::nullopt;
    }
  }
  // A range of ranks accepts LIMIT with a count of -1, and ignores the offset, as in Redis.
  if (options.by == RangeBy::kRank) options.offset = 0;
  const char* error = nullptr;
  if (options.has_limit && options.by == RangeBy::kRank) {
    error = "ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX";
  } else if (options.with_scores && options.by == RangeBy::kMember) {
    error = "ERR syntax error, WITHSCORES not supported in combination with BYLEX";
  }
  if (error == nullptr) return options;
  context.reply.error(error);
  return std::nullopt;
}

// `args` begins with the key.
std::optional<Query> query_or_reply(DataContext& context, Args args,
                                    const ImpliedRangeOptions& preset) {
  const auto options = options_or_reply(context, args.subspan(3), preset);
  if (!options) return std::nullopt;
  // In reverse order, the call names the high end of a range of scores or members first.
  const bool swapped = options->from_highest && options->by != RangeBy::kRank;
  const auto range =
      range_or_reply(context, options->by, args[swapped ? 2 : 1], args[swapped ? 1 : 2]);
  if (!range) return std::nullopt;
  return Query{.key = args[0],
               .range = *range,
               .from_highest = options->from_highest,
               .with_scores = options->with_scores,
               .offset = options->offset,
               .limit = options->limit};
}

// The ranks that the query selects, counted from the lowest score.
IndexRange ranks_of(const Query& query, const SortedSet& set) {
  IndexRange range = query.range.in(set);
  // With REV, the call's ranks count from the highest score. Convert them to count from the lowest.
  if (query.from_highest && query.range.by == RangeBy::kRank) {
    range.first = set.size() - range.first - range.count;
  }
  if (query.offset < 0 || static_cast<uint64_t>(query.offset) >= range.count) return {};
  const auto offset = static_cast<uint64_t>(query.offset);
  const uint64_t left = range.count - offset;
  const uint64_t count =
      query.limit < 0 ? left : std::min(left, static_cast<uint64_t>(query.limit));
  if (query.from_highest) return {range.first + left - count, count};
  return {range.first + offset, count};
}

// Redis leaves a range of members unspecified if the scores differ, and its result depends on the
// encoding. So an imported write with such a range is refused, and the importer copies the value.
// False after an error reply.
bool is_reproducible_or_reply(DataContext& context, RangeBy by, const SortedSet& set) {
  if (!context.clock.imported || by != RangeBy::kMember || set.size() == 0) return true;
  if (set.at(0).score() == set.at(set.size() - 1).score()) return true;
  context.reply.error("ERR a range of members is unspecified if the scores differ");
  return false;
}

// Calls visit(cursor) in the order of the query.
template <typename Visit>
void for_each(const SortedSet& set, const IndexRange& range, bool from_highest, Visit visit) {
  if (range.count == 0) return;
  SortedSet::Iterator at = set.at(from_highest ? range.first + range.count - 1 : range.first);
  for (uint64_t i = 0; i < range.count; ++i) {
    visit(at);
    if (from_highest) {
      at.previous();
    } else {
      at.next();
    }
  }
}

void reply_range(DataContext& context, const ImpliedRangeOptions& preset) {
  const auto query = query_or_reply(context, context.args.subspan(1), preset);
  if (!query) return;
  const auto set = container_or_reply<SortedSet>(context, query->key);
  if (!set) return;
  const IndexRange range = ranks_of(*query, *set);
  context.reply.array(scored_array_length(context.reply, range.count, query->with_scores));
  for_each(*set, range, query->from_highest, [&](const SortedSet::Iterator& at) {
    if (!query->with_scores) return context.reply.bulk(at.member());
    reply_scored(context.reply, at.member(), at.score(), /*with_score=*/true);
  });
}

void count(DataContext& context, RangeBy by) {
  const auto range = range_or_reply(context, by, context.args[2], context.args[3]);
  if (!range) return;
  const auto set = container_or_reply<SortedSet>(context, context.args[1]);
  if (set) context.reply.integer(static_cast<int64_t>(range->in(*set).count));
}

void remove(DataContext& context, RangeBy by, std::string_view event) {
  const std::string_view key = context.args[1];
  const auto range = range_or_reply(context, by, context.args[2], context.args[3]);
  if (!range) return;
  const data::Entry* entry = lookup_write(context, key);
  if (!type_or_reply(context, entry, SortedSet::kType)) return;
  if (entry == nullptr) return context.reply.integer(0);
  if (!is_reproducible_or_reply(context, by, data::view_of<SortedSet>(entry))) return;
  auto set = context.keyspace.edit<SortedSet>(key);
  const IndexRange ranks = range->in(*set);
  if (ranks.count != 0) {
    set->erase(ranks.first, ranks.count);
    notify_removal(context, EventClass::kSortedSet, event, key, set->size());
  }
  context.reply.integer(static_cast<int64_t>(ranks.count));
}

}  // namespace

void zrange(DataContext& context) {
  reply_range(context, {});
}
void zrevrange(DataContext& context) {
  reply_range(context, {.by = RangeBy::kRank, .from_highest = true});
}
void zrangebyscore(DataContext& context) {
  reply_range(context, {.by = RangeBy::kScore, .from_highest = false});
}
void zrevrangebyscore(DataContext& context) {
  reply_range(context, {.by = RangeBy::kScore, .from_highest = true});
}
void zrangebylex(DataContext& context) {
  reply_range(context, {.by = RangeBy::kMember, .from_highest = false});
}
void zrevrangebylex(DataContext& context) {
  reply_range(context, {.by = RangeBy::kMember, .from_highest = true});
}

void zrangestore(DataContext& context) {
  const std::string_view destination = context.args[1];
  const auto query = query_or_reply(context, context.args.subspan(2), {.stores = true});
  if (!query) return;
  const data::Entry* entry = lookup_read(context, query->key);
  if (!type_or_reply(context, entry, SortedSet::kType)) return;
  const auto source = data::view_of<SortedSet>(entry);
  if (!is_reproducible_or_reply(context, query->range.by, source)) return;
  const IndexRange range = ranks_of(*query, source);
  data::Trees trees;
  data::LazyFreeQueue lazy_free;
  SortedSet::Editor result(trees, lazy_free);
  for_each(source, range, false,
           [&](const SortedSet::Iterator& at) { result.set(at.member(), at.score()); });
  store_result(context, EventClass::kSortedSet, "zrangestore", destination,
               data::ValueRef(SortedSet::kType, std::move(trees)), range.count);
}

void zcount(DataContext& context) {
  count(context, RangeBy::kScore);
}
void zlexcount(DataContext& context) {
  count(context, RangeBy::kMember);
}

void zremrangebyrank(DataContext& context) {
  remove(context, RangeBy::kRank, "zremrangebyrank");
}
void zremrangebyscore(DataContext& context) {
  remove(context, RangeBy::kScore, "zremrangebyscore");
}
void zremrangebylex(DataContext& context) {
  remove(context, RangeBy::kMember, "zremrangebylex");
}

}  // namespace raftkv::server::sorted_set
