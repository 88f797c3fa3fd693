// XCLAIM and XAUTOCLAIM, which give pending entries to another consumer.

#include <fmt/format.h>

#include <algorithm>

#include "server/command/args/number_args.h"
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
};

struct Claim {
  ClaimOptions terms;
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

std::optional<int64_t> integer_option_or_reply(DataContext& context, std::string_view name,
                                               std::string_view text) {
  const auto number = parse_integer(text);
  if (!number) {
    context.reply.error(fmt::format("ERR Invalid {} option argument for XCLAIM", name));
  }
  return number;
}

// Reads the option at `index`, which moves to the option's last word. False after an error reply.
bool parse_xclaim_option(DataContext& context, size_t& index, Claim& claim) {
  const std::string_view word = context.args[index];
  const bool more = index + 1 < context.args.size();
  const auto takes_argument = [&](const char* name) { return more && same_word(word, name); };
  if (same_word(word, "FORCE")) {
    claim.terms.force = true;
  } else if (same_word(word, "JUSTID")) {
    claim.terms.only_ids = true;
  } else if (takes_argument("IDLE")) {
    const auto idle_ms = integer_option_or_reply(context, "IDLE", context.args[++index]);
    if (!idle_ms) return false;
    if (__builtin_sub_overflow(context.clock.now, *idle_ms, &claim.terms.time_ms))
      claim.terms.time_ms = -1;
  } else if (takes_argument("TIME")) {
    const auto time_ms = integer_option_or_reply(context, "TIME", context.args[++index]);
    if (!time_ms) return false;
    claim.terms.time_ms = *time_ms < 0 ? -1 : context.from_unix(*time_ms);
  } else if (takes_argument("RETRYCOUNT")) {
    const auto count = integer_option_or_reply(context, "RETRYCOUNT", context.args[++index]);
    if (!count) return false;
    if (*count >= 0) claim.terms.count = static_cast<uint64_t>(*count);
  } else if (takes_argument("LASTID")) {
    const auto id = id_or_reply(context, context.args[++index]);
    if (!id) return false;
    claim.last_id = *id;
  } else if (context.clock.imported && (takes_argument("SEEN") || takes_argument("ACTIVE"))) {
    const auto time_ms = integer_option_or_reply(context, word, context.args[++index]);
    if (!time_ms) return false;
    (same_word(word, "SEEN") ? claim.seen_ms : claim.active_ms) = context.from_unix(*time_ms);
  } else {
    context.reply.error(fmt::format("ERR Unrecognized XCLAIM option '{}'", word));
    return false;
  }
  return true;
}

// Empty after an error reply.
std::optional<Claim> claim_or_reply(DataContext& context) {
  const Args args = context.args;
  const auto min_idle = number_or_reply(context, args[4], std::numeric_limits<int64_t>::min(),
                                        "ERR Invalid min-idle-time argument for XCLAIM");
  if (!min_idle) return std::nullopt;
  const data::TimeMs now = context.clock.now;
  Claim claim;
  claim.terms.min_idle_ms = static_cast<uint64_t>(std::max<int64_t>(*min_idle, 0));
  claim.terms.time_ms = now;
  size_t index = 5;
  for (; index < args.size(); ++index) {
    const auto id = parse_id(args[index]);
    if (!id) break;
    claim.ids.push_back(*id);
  }
  if (repeats_too_often(claim.ids)) {
    context.reply.error("ERR XCLAIM can claim the same entry 16 times at most");
    return std::nullopt;
  }
  for (; index < args.size(); ++index) {
    if (!parse_xclaim_option(context, index, claim)) return std::nullopt;
  }
  // Replace a negative or future delivery time by now: the client's clock may be ahead of the
  // log's. That of another shard stays as it is.
  if (claim.terms.time_ms < 0 || (claim.terms.time_ms > now && !claim.seen_ms))
    claim.terms.time_ms = now;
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
                 const ClaimOptions& terms, ClaimResult& outcome) {
  StreamGroups::Editor groups = stream.groups();
  const auto delivery = groups.delivery(group, id);
  if (!stream.find(id)) {
    if (groups.acknowledge(group, id)) outcome.deleted.push_back(id);
    return;
  }
  if (delivery ? !is_idle(context, *delivery, terms.min_idle_ms) : !terms.force) return;
  // An entry that was not pending counts as delivered once before, as in Redis.
  const uint64_t before = delivery ? delivery->count : 1;
  const uint64_t count = terms.count.value_or(terms.only_ids ? before : one_more_delivery(before));
  // Set active-time for the first entry only: it rewrites the consumer's name, which may be long.
  if (outcome.claimed.empty()) groups.set_active(group, outcome.consumer, context.clock.now);
  groups.deliver(group, id, {outcome.consumer, terms.time_ms, count});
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
  const auto claim = claim_or_reply(context);
  if (!claim || !consumer_name_or_reply(context, *found, args[3])) return;
  if (!claim->terms.only_ids && exceeds_repeated_entry_limit(found->stream, claim->ids)) {
    return context.reply.error(RepeatedBytesBudget::kError);
  }
  StreamGroups::Group group = found->group;
  auto stream = context.keyspace.edit<Stream>(args[1]);
  if (claim->last_id > group.last_id) {
    group.last_id = claim->last_id;
    stream->groups().set(group);
  }
  ClaimResult outcome = begin_claim(context, *stream, group.number);
  for (const StreamId id : claim->ids) {
    claim_entry(context, *stream, group.number, id, claim->terms, outcome);
  }
  if (claim->seen_ms) stream->groups().touch_consumer(group.number, args[3], *claim->seen_ms);
  if (claim->active_ms)
    stream->groups().set_active(group.number, outcome.consumer, *claim->active_ms);
  reply_claimed(context, *stream, outcome, claim->terms.only_ids);
}

namespace {

struct AutoClaim {
  ClaimOptions terms;
  StreamId from;
  uint64_t count = 100;
};

// Empty after an error reply.
std::optional<AutoClaim> auto_claim_or_reply(DataContext& context) {
  constexpr int64_t kCountMax = std::numeric_limits<int64_t>::max() / 16;
  const Args args = context.args;
  AutoClaim claim;
  const auto min_idle = number_or_reply(context, args[4], std::numeric_limits<int64_t>::min(),
                                        "ERR Invalid min-idle-time argument for XAUTOCLAIM");
  if (!min_idle) return std::nullopt;
  claim.terms.min_idle_ms = static_cast<uint64_t>(std::max<int64_t>(*min_idle, 0));
  claim.terms.time_ms = context.clock.now;
  const auto from = bound_or_reply(context, args[5], RangeEnd::kFirst);
  if (!from) return std::nullopt;
  claim.from = *from;
  for (size_t i = 6; i < args.size(); ++i) {
    if (same_word(args[i], "JUSTID")) {
      claim.terms.only_ids = true;
    } else if (same_word(args[i], "COUNT") && i + 1 < args.size()) {
      const auto count = parse_integer(args[++i]);
      if (!count || *count < 1 || *count > kCountMax) {
        context.reply.error("ERR COUNT must be > 0");
        return std::nullopt;
      }
      claim.count = static_cast<uint64_t>(*count);
    } else {
      context.reply.error(kSyntaxError);
      return std::nullopt;
    }
  }
  return claim;
}

}  // namespace

void xautoclaim(DataContext& context) {
  const Args args = context.args;
  const auto claim = auto_claim_or_reply(context);
  if (!claim) return;
  const auto found = group_or_reply(context, args[1], args[2]);
  if (!found || !consumer_name_or_reply(context, *found, args[3])) return;
  const uint64_t group = found->group.number;
  auto stream = context.keyspace.edit<Stream>(args[1]);
  ClaimResult outcome = begin_claim(context, *stream, group);
  std::optional<StreamId> next = claim->from;
  const auto found_all = [&] {
    return outcome.claimed.size() + outcome.deleted.size() == claim->count;
  };
  // Look at no more than 10 * COUNT pending entries, since those not idle enough are skipped.
  for (uint64_t seen = 0; next && seen < 10 * claim->count && !found_all(); ++seen) {
    const auto entry = stream->groups().pending(group, *next);
    if (!entry) break;
    const StreamId id = entry.id();
    claim_entry(context, *stream, group, id, claim->terms, outcome);
    next = data::id_after(id);
  }
  if (next) {
    const auto entry = stream->groups().pending(group, *next);
    next = entry ? entry.id() : StreamId{};
  }
  context.reply.array(3);
  reply_id(context, next.value_or(StreamId{}));
  reply_claimed(context, *stream, outcome, claim->terms.only_ids);
  context.reply.array(outcome.deleted.size());
  for (const StreamId id : outcome.deleted) reply_id(context, id);
}

}  // namespace raftkv::server::stream
