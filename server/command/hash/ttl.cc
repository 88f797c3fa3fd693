// Commands that set, show and remove the TTLs of fields.

#include <algorithm>

#include "server/command/args/repeated_values.h"
#include "server/command/hash/field_args.h"
#include "server/command/hash/handlers.h"

namespace raftkv::server::hash {
namespace {

using data::Cursor;
using data::Hash;
using data::kNoExpiry;
using data::TimeMs;

// The per-field reply codes of HEXPIRE, HTTL, HPERSIST and their relatives.
constexpr int64_t kNoField = -2;
constexpr int64_t kNoTtl = -1;
constexpr int64_t kConditionFails = 0;
constexpr int64_t kTtlChanged = 1;
constexpr int64_t kFieldDeleted = 2;

// A field without a TTL counts as one that expires last.
bool ttl_allows(TtlCall::Condition condition, TimeMs old, TimeMs expire_at) {
  switch (condition) {
    case TtlCall::Condition::kNx:
      return old == kNoExpiry;
    case TtlCall::Condition::kXx:
      return old != kNoExpiry;
    case TtlCall::Condition::kGt:
      return old != kNoExpiry && expire_at > old;
    case TtlCall::Condition::kLt:
      return old == kNoExpiry || expire_at < old;
    case TtlCall::Condition::kNone:
      break;
  }
  return true;
}

// An expire time in the past deletes the field.
int64_t set_field_expiry(DataContext& context, Hash::Editor& hash, std::string_view field,
                         TimeMs expire_at) {
  if (data::is_due(expire_at, context.clock.due_until())) {
    hash.erase(field);
    return kFieldDeleted;
  }
  hash.set_expiry(field, expire_at);
  return kTtlChanged;
}

void notify_field_expiry(DataContext& context, const Hash& hash, TimeMs expire_at) {
  const char* const event = data::is_due(expire_at, context.clock.due_until()) ? "hdel" : "hexpire";
  notify_removal(context, EventClass::kHash, event, context.args[1], hash.size());
}

// Valkey skips a field that has expired, but replicates the call with all its fields, and the
// field's deletion only later. Such an imported write could revive the field, so it is refused, and
// the importer copies the value. A call with one field is replicated only if that has changed.
// False after an error reply.
bool is_reproducible_or_reply(DataContext& context, const data::Entry* entry, Args fields) {
  if (!context.clock.imported || fields.size() == 1) return true;
  const auto hash = data::view_of<Hash>(entry);
  const auto has_expired = [&](std::string_view field) {
    return data::is_due(hash.expiry(field), context.clock.now);
  };
  if (std::ranges::none_of(fields, has_expired)) return true;
  context.reply.error("ERR cannot replay this write: a field may have expired at the source");
  return false;
}

void expire_fields(DataContext& context, const char* command, TimeForm form) {
  const data::Entry* entry = lookup_write(context, context.args[1]);
  if (!type_or_reply(context, entry, Hash::kType)) return;
  ArgReader in(context.args, 2);
  const TtlCall call = read_hexpire(in, context, command, form);
  if (in.failed()) return context.reply.error(in.error());
  if (!is_reproducible_or_reply(context, entry, call.fields)) return;
  delete_fields_if_expired(context, entry, {call.fields});
  auto hash = context.keyspace.edit<Hash>(context.args[1]);
  bool changed = false;
  context.reply.array(call.fields.size());
  for (const std::string_view field : call.fields) {
    if (!hash->find(field)) {
      context.reply.integer(kNoField);
    } else if (call.condition != TtlCall::Condition::kNone &&
               !ttl_allows(call.condition, hash->expiry(field), call.expire_at)) {
      context.reply.integer(kConditionFails);
    } else {
      context.reply.integer(set_field_expiry(context, *hash, field, call.expire_at));
      changed = true;
    }
  }
  if (changed) notify_field_expiry(context, *hash, call.expire_at);
}

// Seconds are rounded up, as in Redis.
void reply_field_ttls(DataContext& context, TimeForm form) {
  const auto hash = hash_or_reply(context);
  if (!hash) return;
  ArgReader in(context.args, 2);
  const Args fields = read_field_list(in);
  if (in.failed()) return context.reply.error(in.error());
  context.reply.array(fields.size());
  for (const std::string_view field : fields) {
    const TimeMs expiry = hash->all().expiry(field);
    if (!hash->find(field)) {
      context.reply.integer(kNoField);
    } else if (expiry == kNoExpiry) {
      context.reply.integer(kNoTtl);
    } else {
      const int64_t ms = form.absolute ? context.to_unix(expiry) : expiry - context.clock.now;
      context.reply.integer(ms / form.unit_ms + (ms % form.unit_ms != 0 ? 1 : 0));
    }
  }
}

// True if HGETEX repeats fields so often that its reply would exceed the limit of RepeatedValues.
// That class measures the reply, so a write can't use it: a replay of the log builds no reply.
bool exceeds_repeated_value_limit(const Hash& hash, Args fields) {
  if (fields.size() <= kSameNameRepeatsMax) return false;
  if (!repeats_too_often<std::string_view>({fields.begin(), fields.end()})) return false;
  size_t bytes = 0;
  for (const std::string_view field : fields) {
    if (const Cursor at = hash.find(field)) bytes += at.value().size();
  }
  return bytes > RepeatedValues::kBytesMax;
}

// Whether the conditions of HSETEX hold. `entry` may be null.
bool may_set_all(const TtlCall& call, const data::Entry* entry) {
  const auto holds = [](TtlCall::Condition condition, bool exists) {
    return condition != (exists ? TtlCall::Condition::kNx : TtlCall::Condition::kXx);
  };
  if (!holds(call.key_condition, entry != nullptr)) return false;
  if (call.condition == TtlCall::Condition::kNone) return true;
  const auto hash = data::view_of<Hash>(entry);
  for (size_t i = 0; i < call.fields.size(); i += 2) {
    if (!holds(call.condition, static_cast<bool>(hash.find(call.fields[i])))) return false;
  }
  return true;
}

}  // namespace

void hexpire(DataContext& context) {
  expire_fields(context, "hexpire", {.unit_ms = 1000});
}
void hpexpire(DataContext& context) {
  expire_fields(context, "hpexpire", {.unit_ms = 1});
}
void hexpireat(DataContext& context) {
  expire_fields(context, "hexpireat", {.unit_ms = 1000, .absolute = true});
}
void hpexpireat(DataContext& context) {
  expire_fields(context, "hpexpireat", {.unit_ms = 1, .absolute = true});
}

void httl(DataContext& context) {
  reply_field_ttls(context, {.unit_ms = 1000});
}
void hpttl(DataContext& context) {
  reply_field_ttls(context, {.unit_ms = 1});
}
void hexpiretime(DataContext& context) {
  reply_field_ttls(context, {.unit_ms = 1000, .absolute = true});
}
void hpexpiretime(DataContext& context) {
  reply_field_ttls(context, {.unit_ms = 1, .absolute = true});
}

void hpersist(DataContext& context) {
  const data::Entry* entry = lookup_write(context, context.args[1]);
  if (!type_or_reply(context, entry, Hash::kType)) return;
  ArgReader in(context.args, 2);
  const Args fields = read_field_list(in);
  if (in.failed()) return context.reply.error(in.error());
  if (!is_reproducible_or_reply(context, entry, fields)) return;
  delete_fields_if_expired(context, entry, {fields});
  auto hash = context.keyspace.edit<Hash>(context.args[1]);
  const uint64_t before = hash->size_with_expiry();
  context.reply.array(fields.size());
  for (const std::string_view field : fields) {
    const int64_t otherwise = hash->find(field) ? kNoTtl : kNoField;
    context.reply.integer(hash->persist(field) ? kTtlChanged : otherwise);
  }
  if (hash->size_with_expiry() != before)
    context.notify(EventClass::kHash, "hpersist", context.args[1]);
}

void hgetex(DataContext& context) {
  const data::Entry* entry = lookup_write(context, context.args[1]);
  if (!type_or_reply(context, entry, Hash::kType)) return;
  ArgReader in(context.args, 2);
  const TtlCall call = read_hgetex(in, context);
  if (in.failed()) return context.reply.error(in.error());
  if (exceeds_repeated_value_limit(data::view_of<Hash>(entry), call.fields))
    return context.reply.error(RepeatedValues::kError);
  delete_fields_if_expired(context, entry, {call.fields});
  auto hash = context.keyspace.edit<Hash>(context.args[1]);
  bool expires = false;
  bool persists = false;
  context.reply.array(call.fields.size());
  for (const std::string_view field : call.fields) {
    const Cursor at = hash->find(field);
    if (!at) {
      context.reply.null();
      continue;
    }
    context.reply.bulk(at.value());
    if (call.ttl == TtlCall::Ttl::kPersist) persists |= hash->persist(field);
    if (call.ttl != TtlCall::Ttl::kExpireAt) continue;
    set_field_expiry(context, *hash, field, call.expire_at);
    expires = true;
  }
  if (persists) context.notify(EventClass::kHash, "hpersist", context.args[1]);
  if (expires) notify_field_expiry(context, *hash, call.expire_at);
}

void hsetex(DataContext& context) {
  const std::string_view key = context.args[1];
  ArgReader in(context.args, 2);
  const TtlCall call = read_hsetex(in, context);
  if (in.failed()) return context.reply.error(in.error());
  const data::Entry* entry = lookup_write(context, key);
  if (!type_or_reply(context, entry, Hash::kType)) return;
  entry = delete_fields_if_expired(context, entry, {call.fields, 2});
  if (!may_set_all(call, entry)) return context.reply.integer(0);
  if (entry == nullptr) context.notify(EventClass::kNew, "new", key);
  auto hash = context.keyspace.edit<Hash>(key);
  for (size_t i = 0; i < call.fields.size(); i += 2) {
    const std::string_view field = call.fields[i];
    hash->set(field, call.fields[i + 1]);
    if (call.ttl == TtlCall::Ttl::kUnnamed) hash->persist(field);
    if (call.ttl == TtlCall::Ttl::kExpireAt)
      set_field_expiry(context, *hash, field, call.expire_at);
  }
  context.notify(EventClass::kHash, "hset", key);
  if (call.ttl == TtlCall::Ttl::kExpireAt) notify_field_expiry(context, *hash, call.expire_at);
  context.reply.integer(1);
}

}  // namespace raftkv::server::hash
