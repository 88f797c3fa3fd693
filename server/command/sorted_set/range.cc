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
  bool null_if_absent = false;  // XX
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

// `in` begins with the key.
Query read_query(ArgReader& in, ImpliedRangeOptions preset) {
  constexpr Keyword<RangeBy> kRanges[] = {{"BYSCORE", RangeBy::kScore},
                                          {"BYLEX", RangeBy::kMember}};
  Query query{.key = in.word(), .range = {}};
  std::string_view low = in.word();
  std::string_view high = in.word();
  while (in.more()) {
    if (!preset.by && (preset.by = in.keyword(kRanges))) continue;
    if (!preset.stores && in.flag("XX", query.null_if_absent)) continue;
    if (in.option("LIMIT", 2)) {
      query.offset = in.integer();
      query.limit = in.integer();
    } else if (!preset.from_highest && in.option("REV")) {
      preset.from_highest = true;
    } else if (preset.stores || !in.flag("WITHSCORES", query.with_scores)) {
      in.fail(kSyntaxError);
    }
  }
  const RangeBy by = preset.by.value_or(RangeBy::kRank);
  query.from_highest = preset.from_highest.value_or(false);
  // A range of ranks accepts LIMIT with a count of -1, and ignores the offset, as in Redis.
  if (by == RangeBy::kRank) query.offset = 0;
  if (by == RangeBy::kRank && query.limit != -1) {
    in.fail(
        "ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX");
  }
  if (by == RangeBy::kMember && query.with_scores) {
    in.fail("ERR syntax error, WITHSCORES not supported in combination with BYLEX");
  }
  // In reverse order, the call names the high end of a range of scores or members first.
  if (by != RangeBy::kRank && query.from_highest) std::swap(low, high);
  query.range = range_of(in, by, low, high);
  return query;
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
  context.reply.error(
      "ERR cannot replay this write: a lexicographical range is undefined when scores differ");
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
  ArgReader in(context.args, 1);
  const Query query = read_query(in, preset);
  if (in.failed()) return context.reply.error(in.error());
  const auto set = container_or_reply<SortedSet>(context, query.key);
  if (!set) return;
  if (query.null_if_absent && set->size() == 0) return context.reply.null_array();
  const IndexRange range = ranks_of(query, *set);
  context.reply.array(scored_array_length(context.reply, range.count, query.with_scores));
  for_each(*set, range, query.from_highest, [&](const SortedSet::Iterator& at) {
    if (!query.with_scores) return context.reply.bulk(at.member());
    reply_scored(context.reply, at.member(), at.score(), /*with_score=*/true);
  });
}

void count(DataContext& context, RangeBy by) {
  ArgReader in(context.args, 4);
  const Range range = range_of(in, by, context.args[2], context.args[3]);
  if (in.failed()) return context.reply.error(in.error());
  const auto set = container_or_reply<SortedSet>(context, context.args[1]);
  if (set) context.reply.integer(static_cast<int64_t>(range.in(*set).count));
}

void remove(DataContext& context, RangeBy by, std::string_view event) {
  const std::string_view key = context.args[1];
  ArgReader in(context.args, 4);
  const Range range = range_of(in, by, context.args[2], context.args[3]);
  if (in.failed()) return context.reply.error(in.error());
  const data::Entry* entry = lookup_write(context, key);
  if (!type_or_reply(context, entry, SortedSet::kType)) return;
  if (entry == nullptr) return context.reply.integer(0);
  if (!is_reproducible_or_reply(context, by, data::view_of<SortedSet>(entry))) return;
  auto set = context.keyspace.edit<SortedSet>(key);
  const IndexRange ranks = range.in(*set);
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
  ArgReader in(context.args, 2);
  const Query query = read_query(in, {.stores = true});
  if (in.failed()) return context.reply.error(in.error());
  const data::Entry* entry = lookup_read(context, query.key);
  if (!type_or_reply(context, entry, SortedSet::kType)) return;
  const auto source = data::view_of<SortedSet>(entry);
  if (!is_reproducible_or_reply(context, query.range.by, source)) return;
  const IndexRange range = ranks_of(query, source);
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
