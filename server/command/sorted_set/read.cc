// Commands that return scores and ranks of members, some members, or random ones.

#include <algorithm>
#include <deque>
#include <string>
#include <vector>

#include "resp/double_text.h"
#include "server/command/args/container_args.h"
#include "server/command/args/number_args.h"
#include "server/command/args/repeated_values.h"
#include "server/command/args/scan_args.h"
#include "server/command/sorted_set/handlers.h"
#include "server/command/sorted_set/scored_reply.h"
#include "storage/data/type/sorted_set.h"

namespace raftkv::server::sorted_set {
namespace {

using data::SortedSet;

void reply_score(resp::ReplyWriter& reply, const std::optional<double>& score) {
  if (score) {
    reply.double_value(*score);
  } else {
    reply.null();
  }
}

void reply_rank(DataContext& context, bool from_highest) {
  const Args args = context.args;
  const bool with_score = args.size() == 4 && same_word(args[3], "WITHSCORE");
  if (args.size() > 3 && !with_score) return context.reply.error(kSyntaxError);
  const auto set = container_or_reply<SortedSet>(context, args[1]);
  if (!set) return;
  const auto rank = set->rank(args[2]);
  if (!rank) return with_score ? context.reply.null_array() : context.reply.null();
  if (with_score) context.reply.array(2);
  context.reply.integer(static_cast<int64_t>(from_highest ? set->size() - 1 - *rank : *rank));
  if (with_score) reply_score(context.reply, set->score(args[2]));
}

}  // namespace

void zcard(DataContext& context) {
  const auto set = container_or_reply<SortedSet>(context, context.args[1]);
  if (set) context.reply.integer(static_cast<int64_t>(set->size()));
}

void zscore(DataContext& context) {
  const auto set = container_or_reply<SortedSet>(context, context.args[1]);
  if (set) reply_score(context.reply, set->score(context.args[2]));
}

void zmscore(DataContext& context) {
  const auto set = container_or_reply<SortedSet>(context, context.args[1]);
  if (!set) return;
  const Args members = context.args.subspan(2);
  context.reply.array(members.size());
  for (const std::string_view member : members) reply_score(context.reply, set->score(member));
}

void zrank(DataContext& context) {
  reply_rank(context, false);
}
void zrevrank(DataContext& context) {
  reply_rank(context, true);
}

void zrandmember(DataContext& context) {
  const Args args = context.args;
  if (args.size() == 2) {
    const auto set = container_or_reply<SortedSet>(context, args[1]);
    if (!set) return;
    if (set->size() == 0) return context.reply.null();
    return context.reply.bulk(set->at(random_below(context, set->size())).member());
  }
  ArgReader in(args, 2);
  const int64_t count = read_signed_count(in);  // negative: that many members, with repetition
  if (count < -kRandomPicksWithRepeatsMax) in.fail(kOutOfRange);
  const bool with_scores = in.option("WITHSCORES");
  in.expect_end();
  if (with_scores && count > INT64_MAX / 2) in.fail(kOutOfRange);
  if (in.failed()) return context.reply.error(in.error());
  const auto set = container_or_reply<SortedSet>(context, args[1]);
  if (!set) return;
  const uint64_t size = set->size();
  std::vector<uint64_t> ranks;
  if (count >= 0) {
    ranks = distinct_random_below(context, size, static_cast<uint64_t>(count));
  } else if (size != 0) {
    for (int64_t i = count; i < 0; ++i) ranks.push_back(random_below(context, size));
  }
  RepeatedValues draws(context);
  context.reply.array(scored_array_length(context.reply, ranks.size(), with_scores));
  for (const uint64_t drawn_rank : ranks) {
    if (count < 0 && !draws.within_limit()) return;
    const SortedSet::Iterator at = set->at(drawn_rank);
    reply_scored(context.reply, at.member(), at.score(), with_scores);
  }
}

void zscan(DataContext& context) {
  const std::optional<uint64_t> cursor = cursor_or_reply(context, context.args[2]);
  if (!cursor) return;
  const auto set = container_or_reply<SortedSet>(context, context.args[1]);
  if (!set) return;
  // If the key does not exist, the options are not validated, as in Redis.
  ArgReader in(context.args, set->size() == 0 ? context.args.size() : 3);
  const ScanOptions options = read_scan_options(in, ScanTarget::kSortedSet);
  if (in.failed()) return context.reply.error(in.error());
  std::vector<std::string_view> found;
  std::deque<std::string> scores;
  const auto visit = [&](std::string_view member, double score) {
    if (!options.matches(member)) return;
    found.push_back(member);
    if (!options.only_names) found.push_back(scores.emplace_back(resp::DoubleText(score).view()));
  };
  const uint64_t next = set->scan(*cursor, options.count, visit);
  reply_scanned(context, next, found);
}

}  // namespace raftkv::server::sorted_set
