// Commands that return or find members.

#include <algorithm>
#include <vector>

#include "server/command/args/container_args.h"
#include "server/command/args/number_args.h"
#include "server/command/args/repeated_values.h"
#include "server/command/args/scan_args.h"
#include "server/command/set/handlers.h"
#include "storage/data/type/set.h"

namespace raftkv::server::set {

using data::Cursor;
using data::Set;

void scard(DataContext& context) {
  const auto set = container_or_reply<Set>(context, context.args[1]);
  if (set) context.reply.integer(static_cast<int64_t>(set->size()));
}

void sismember(DataContext& context) {
  ArgReader in(context.args, 3);
  const bool reports_absence = in.option("XX");
  in.expect_end();
  if (in.failed()) return context.reply.error(in.error());
  const auto set = container_or_reply<Set>(context, context.args[1]);
  if (!set) return;
  if (reports_absence && set->size() == 0) return context.reply.integer(-1);
  context.reply.integer(set->has(context.args[2]) ? 1 : 0);
}

void smismember(DataContext& context) {
  const auto set = container_or_reply<Set>(context, context.args[1]);
  if (!set) return;
  const Args members = context.args.subspan(2);
  context.reply.array(members.size());
  for (const std::string_view member : members) context.reply.integer(set->has(member) ? 1 : 0);
}

void smembers(DataContext& context) {
  const auto set = container_or_reply<Set>(context, context.args[1]);
  if (!set) return;
  context.reply.set(set->size());
  for (Cursor at = set->first(); at; at.next()) context.reply.bulk(at.key());
}

void srandmember(DataContext& context) {
  const Args args = context.args;
  if (args.size() > 3) return context.reply.error(kSyntaxError);
  if (args.size() == 2) {
    const auto set = container_or_reply<Set>(context, args[1]);
    if (!set) return;
    if (set->size() == 0) return context.reply.null();
    return context.reply.bulk(set->at(random_below(context, set->size())).key());
  }
  // A positive count asks for distinct members; a negative one for -count members, with repetition.
  ArgReader in(args, 2);
  const int64_t count = read_signed_count(in);
  if (count < -kRandomPicksWithRepeatsMax) in.fail(kOutOfRange);
  if (in.failed()) return context.reply.error(in.error());
  const auto set = container_or_reply<Set>(context, args[1]);
  if (!set) return;
  const uint64_t size = set->size();
  if (count < 0 && size != 0) {
    RepeatedValues draws(context);
    context.reply.array(static_cast<uint64_t>(-count));
    for (int64_t i = count; i < 0 && draws.within_limit(); ++i) {
      context.reply.bulk(set->at(random_below(context, size)).key());
    }
    return;
  }
  const auto wanted = static_cast<uint64_t>(std::max<int64_t>(count, 0));
  const std::vector<uint64_t> ranks = distinct_random_below(context, size, wanted);
  context.reply.array(ranks.size());
  for (const uint64_t rank : ranks) context.reply.bulk(set->at(rank).key());
}

void sscan(DataContext& context) {
  const std::optional<uint64_t> cursor = cursor_or_reply(context, context.args[2]);
  if (!cursor) return;
  const auto set = container_or_reply<Set>(context, context.args[1]);
  if (!set) return;
  // If the key does not exist, the options are not validated, as in Redis.
  ArgReader in(context.args, set->size() == 0 ? context.args.size() : 3);
  const ScanOptions options = read_scan_options(in, ScanTarget::kSet);
  if (in.failed()) return context.reply.error(in.error());
  std::vector<std::string_view> found;
  const uint64_t next = set->scan(*cursor, options.count, [&](const data::Record& member) {
    if (options.matches(member.key)) found.push_back(member.key);
  });
  reply_scanned(context, next, found);
}

}  // namespace raftkv::server::set
