// Commands that set, return and remove the TTLs of keys.

#include <limits>

#include "server/command/args/args.h"
#include "server/command/generic/handlers.h"

namespace raftkv::server::generic {
namespace {

using data::kNoExpiry;
using data::TimeMs;

enum class ExpiryUnit : uint8_t { kSeconds, kMilliseconds };

struct Condition {
  bool nx = false;
  bool xx = false;
  bool gt = false;
  bool lt = false;
};

Condition read_condition(ArgReader& in) {
  Condition condition;
  while (in.flag("NX", condition.nx) || in.flag("XX", condition.xx) ||
         in.flag("GT", condition.gt) || in.flag("LT", condition.lt)) {
  }
  if (in.more()) in.fail(std::string("ERR Unsupported option ").append(in.peek()));
  if (condition.nx && (condition.xx || condition.gt || condition.lt)) {
    in.fail("ERR NX and XX, GT or LT options at the same time are not compatible");
  }
  if (condition.gt && condition.lt) {
    in.fail("ERR GT and LT options at the same time are not compatible");
  }
  return condition;
}

// A key without a TTL counts as having an infinite one.
bool expire_condition_holds(const Condition& condition, TimeMs old_expiry, TimeMs new_expiry) {
  const bool had = old_expiry != kNoExpiry;
  if (condition.nx && had) return false;
  if (condition.xx && !had) return false;
  if (condition.gt && (!had || new_expiry <= old_expiry)) return false;
  if (condition.lt && had && new_expiry >= old_expiry) return false;
  return true;
}

// `base` plus `given` units, in milliseconds; nothing if that overflows. A result in the past, also
// a negative one, is fine.
std::optional<TimeMs> expire_time_of(int64_t given, ExpiryUnit unit, TimeMs base) {
  constexpr TimeMs kMax = std::numeric_limits<TimeMs>::max();
  constexpr TimeMs kMin = std::numeric_limits<TimeMs>::min();
  if (unit == ExpiryUnit::kSeconds) {
    if (given > kMax / 1000 || given < kMin / 1000) return std::nullopt;
    given *= 1000;
  }
  if (given > kMax - base) return std::nullopt;
  return given + base;
}

// What a time in an argument or a reply counts from.
enum class TimeOrigin : uint8_t { kNow, kUnixEpoch };

void expire_with(DataContext& context, ExpiryUnit unit, TimeOrigin since,
                 std::string_view command) {
  const std::string_view key = context.args[1];
  ArgReader in(context.args, 3);
  const Condition condition = read_condition(in);
  const int64_t given = in.integer_of(context.args[2]);
  if (in.failed()) return context.reply.error(in.error());
  std::optional<TimeMs> expire_at =
      expire_time_of(given, unit, since == TimeOrigin::kNow ? context.clock.now : 0);
  if (!expire_at) return context.reply.error(invalid_expire_time(command));
  if (since == TimeOrigin::kUnixEpoch) expire_at = context.from_unix(*expire_at);
  const data::Entry* entry = lookup_write(context, key);
  if (!entry || !expire_condition_holds(condition, data::expiry_of(*entry), *expire_at)) {
    return context.reply.integer(0);
  }
  if (*expire_at <= context.clock.due_until()) {
    erase_live(context, key);
  } else {
    context.keyspace.set_expiry(key, *expire_at);
    context.notify(EventClass::kGeneric, "expire", key);
  }
  context.reply.integer(1);
}

// Rounds to the nearest second. Adding half a second before the division could overflow.
int64_t rounded_seconds(TimeMs time) {
  return time / 1000 + (time % 1000 >= 500 ? 1 : 0);
}

// Replies with the key's expiry; -2 without the key, -1 without a TTL.
void reply_expiry(DataContext& context, ExpiryUnit unit, TimeOrigin since) {
  const data::Entry* entry = lookup_read(context, context.args[1]);
  if (!entry) return context.reply.integer(-2);
  const TimeMs expire_at = data::expiry_of(*entry);
  if (expire_at == kNoExpiry) return context.reply.integer(-1);
  const TimeMs time =
      since == TimeOrigin::kNow ? expire_at - context.clock.now : context.to_unix(expire_at);
  context.reply.integer(unit == ExpiryUnit::kSeconds ? rounded_seconds(time) : time);
}

}  // namespace

void expire(DataContext& context) {
  expire_with(context, ExpiryUnit::kSeconds, TimeOrigin::kNow, "expire");
}

void pexpire(DataContext& context) {
  expire_with(context, ExpiryUnit::kMilliseconds, TimeOrigin::kNow, "pexpire");
}

void expireat(DataContext& context) {
  expire_with(context, ExpiryUnit::kSeconds, TimeOrigin::kUnixEpoch, "expireat");
}
void pexpireat(DataContext& context) {
  expire_with(context, ExpiryUnit::kMilliseconds, TimeOrigin::kUnixEpoch, "pexpireat");
}

void ttl(DataContext& context) {
  reply_expiry(context, ExpiryUnit::kSeconds, TimeOrigin::kNow);
}
void pttl(DataContext& context) {
  reply_expiry(context, ExpiryUnit::kMilliseconds, TimeOrigin::kNow);
}
void expiretime(DataContext& context) {
  reply_expiry(context, ExpiryUnit::kSeconds, TimeOrigin::kUnixEpoch);
}
void pexpiretime(DataContext& context) {
  reply_expiry(context, ExpiryUnit::kMilliseconds, TimeOrigin::kUnixEpoch);
}

void persist(DataContext& context) {
  const data::Entry* entry = lookup_write(context, context.args[1]);
  const bool had = entry && data::expiry_of(*entry) != kNoExpiry;
  if (had) {
    context.keyspace.set_expiry(context.args[1], kNoExpiry);
    context.notify(EventClass::kGeneric, "persist", context.args[1]);
  }
  context.reply.integer(had ? 1 : 0);
}

}  // namespace raftkv::server::generic
