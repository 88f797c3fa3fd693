// XCLAIM and XAUTOCLAIM, which give pending entries to another consumer.

#include <fmt/format.h>

#include <algorithm>

#include "server/command/stream/group_args.h"
#include "server/command/stream/handlers.h"
#include "server/command/stream/repeats.h"

namespace raftkv::server::stream {
namespace {

// Which entries the consumer gets, and how their delivery is recorded.
struct ClaimOptions {
  uint64_t min_idle_ms = 0;
  int64_t time_ms = 0;            // the recorded time of the delivery
  std::optional<uint64_t> count;  // RETRYCOUNT
  bool force = false;             // also entries that are not pending
  bool only_ids = false;          // JUSTID: it does not count as a delivery
  bool activates = true;          // it sets the consumer's active-time
};

struct Claim {
  ClaimOptions options;
  StreamId last_id;
  std::vector<StreamId> ids;
  // Only in an import, from another shard: the consumer's times there.
  std::optional<int64_t> seen_ms;
  std::optional<int64_t> active_ms;
};

struct ClaimResult {
  uint64_t consumer = 0;  // the number that identifies the claiming consumer
  std::vector<StreamId> claimed = {};
  std::vector<StreamId> deleted = {};  // no longer in the stream, and so no longer pending
};

ClaimOptions read_min_idle_time(ArgReader& in, const DataContext& context, const char* error) {
  ClaimOptions options;
  options.min_idle_ms = std::max<int64_t>(in.integer(error), 0);
  options.time_ms = context.clock.now;
  return options;
}

Claim read_claim(ArgReader& in, const DataContext& context) {
  const data::TimeMs now = context.clock.now;
  Claim claim;
  ClaimOptions& options = claim.options;
  options = read_min_idle_time(in, context, "ERR Invalid min-idle-time argument for XCLAIM");
  for (; const auto id = parse_id(in.peek()); in.word()) claim.ids.push_back(*id);
  if (repeats_too_often(claim.ids))
    in.fail("ERR the same entry cannot be specified more than 16 times");
  while (in.more()) {
    if (in.option("IDLE", 1)) {
      const int64_t idle = in.integer("ERR Invalid IDLE option argument for XCLAIM");
      if (__builtin_sub_overflow(now, idle, &options.time_ms)) options.time_ms = -1;
    } else if (in.option("TIME", 1)) {
      const int64_t time = in.integer("ERR Invalid TIME option argument for XCLAIM");
      options.time_ms = time < 0 ? -1 : context.from_unix(time);
    } else if (in.option("RETRYCOUNT", 1)) {
      const int64_t count = in.integer("ERR Invalid RETRYCOUNT option argument for XCLAIM");
      if (count >= 0) options.count = count;
    } else if (in.option("LASTID", 1)) {
      claim.last_id = read_id(in);
    } else if (context.clock.imported && in.option("SEEN", 1)) {
      claim.seen_ms = context.from_unix(in.integer());
      options.activates = false;
    } else if (context.clock.imported && in.option("ACTIVE", 1)) {
      claim.active_ms = context.from_unix(in.integer());
    } else if (!in.flag("FORCE", options.force) && !in.flag("JUSTID", options.only_ids)) {
      in.fail(fmt::format("ERR Unrecognized XCLAIM option '{}'", in.peek()));
    }
  }
  // Replace a negative or future delivery time by now: the client's clock may be ahead of the
  // log's. That of another shard stays as it is.
  if (options.time_ms < 0 || (options.time_ms > now && !claim.seen_ms)) options.time_ms = now;
  return claim;
}

bool exceeds_repeated_entry_limit(const Stream& stream, std::vector<StreamId> ids) {
  std::ranges::sort(ids);
  RepeatedBytesBudget repeats;
  for (size_t i = 1; i < ids.size() && !repeats.too_many(); ++i) {
    if (ids[i] == ids[i - 1]) repeats.add_entry(stream.find(ids[i]));
  }
  return repeats.too_many();
}

// Creates the claiming consumer (args[3]) if needed and updates its seen-time, even if it goes on
// to claim nothing.
ClaimResult begin_claim(DataContext& context, Stream::Editor& stream, uint64_t group) {
  StreamGroups::Editor groups = stream.groups();
  return {.consumer = touch_consumer(context, groups, group, context.args[1], context.args[3])};
}

// Makes the entry `id` pending for the claiming consumer, if min-idle-time and FORCE allow it.
void claim_entry(DataContext& context, Stream::Editor& stream, uint64_t group, StreamId id,
                 const ClaimOptions& options, ClaimResult& outcome) {
  StreamGroups::Editor groups = stream.groups();
  const auto delivery = groups.delivery(group, id);
  if (!stream.find(id)) {
    if (groups.acknowledge(group, id)) outcome.deleted.push_back(id);
    return;
  }
  if (delivery ? !is_idle(context, *delivery, options.min_idle_ms) : !options.force) return;
  // An entry that was not pending counts as delivered once before, as in Redis.
  const uint64_t before = delivery ? delivery->count : 1;
  const uint64_t count =
      options.count.value_or(options.only_ids ? before : one_more_delivery(before));
  // Set active-time for the first entry only: it rewrites the consumer's name, which may be long.
  if (outcome.claimed.empty() && options.activates)
    groups.set_active(group, outcome.consumer, context.clock.now);
  groups.deliver(group, id, {outcome.consumer, options.time_ms, count});
  outcome.claimed.push_back(id);
}

void reply_claimed(DataContext& context, const Stream& stream, const ClaimResult& outcome,
                   bool only_ids) {
  context.reply.array(outcome.claimed.size());
  for (const StreamId id : outcome.claimed) {
    if (only_ids) {
      reply_id(context, id);
    } else {
      reply_entry(context, stream.find(id));
    }
  }
}

}  // namespace

void xclaim(DataContext& context) {
  const Args args = context.args;
  const auto found = group_or_reply(context, args[1], args[2]);
  if (!found) return;
  ArgReader in(args, 4);
  const Claim claim = read_claim(in, context);
  if (in.failed()) return context.reply.error(in.error());
  if (!consumer_name_or_reply(context, *found, args[3])) return;
  if (!claim.options.only_ids && exceeds_repeated_entry_limit(found->stream, claim.ids)) {
    return context.reply.error(RepeatedBytesBudget::kError);
  }
  StreamGroups::Group group = found->group;
  auto stream = context.keyspace.edit<Stream>(args[1]);
  if (claim.last_id > group.last_id) {
    group.last_id = claim.last_id;
    stream->groups().set(group);
  }
  ClaimResult outcome = begin_claim(context, *stream, group.number);
  for (const StreamId id : claim.ids) {
    claim_entry(context, *stream, group.number, id, claim.options, outcome);
  }
  if (claim.seen_ms) stream->groups().touch_consumer(group.number, args[3], *claim.seen_ms);
  if (claim.active_ms)
    stream->groups().set_active(group.number, outcome.consumer, *claim.active_ms);
  reply_claimed(context, *stream, outcome, claim.options.only_ids);
}

namespace {

struct AutoClaim {
  ClaimOptions options;
  StreamId from;
  uint64_t count = 100;
};

AutoClaim read_auto_claim(ArgReader& in, const DataContext& context) {
  AutoClaim claim;
  claim.options =
      read_min_idle_time(in, context, "ERR Invalid min-idle-time argument for XAUTOCLAIM");
  claim.from = bound_of(in, in.word(), RangeEnd::kFirst);
  while (in.more()) {
    if (in.option("COUNT", 1)) {
      claim.count = in.number({1, INT64_MAX / 16}, "ERR COUNT must be > 0");
    } else if (!in.flag("JUSTID", claim.options.only_ids)) {
      in.fail(kSyntaxError);
    }
  }
  return claim;
}

}  // namespace

void xautoclaim(DataContext& context) {
  const Args args = context.args;
  ArgReader in(args, 4);
  const AutoClaim claim = read_auto_claim(in, context);
  if (in.failed()) return context.reply.error(in.error());
  const auto found = group_or_reply(context, args[1], args[2]);
  if (!found || !consumer_name_or_reply(context, *found, args[3])) return;
  const uint64_t group = found->group.number;
  auto stream = context.keyspace.edit<Stream>(args[1]);
  ClaimResult outcome = begin_claim(context, *stream, group);
  std::optional<StreamId> next = claim.from;
  const auto found_all = [&] {
    return outcome.claimed.size() + outcome.deleted.size() == claim.count;
  };
  // Look at no more than 10 * COUNT pending entries, since those not idle enough are skipped.
  for (uint64_t seen = 0; next && seen < 10 * claim.count && !found_all(); ++seen) {
    const auto entry = stream->groups().pending(group, *next);
    if (!entry) break;
    const StreamId id = entry.id();
    claim_entry(context, *stream, group, id, claim.options, outcome);
    next = data::id_after(id);
  }
  if (next) {
    const auto entry = stream->groups().pending(group, *next);
    next = entry ? entry.id() : StreamId{};
  }
  context.reply.array(3);
  reply_id(context, next.value_or(StreamId{}));
  reply_claimed(context, *stream, outcome, claim.options.only_ids);
  context.reply.array(outcome.deleted.size());
  for (const StreamId id : outcome.deleted) reply_id(context, id);
}

}  // namespace raftkv::server::stream
