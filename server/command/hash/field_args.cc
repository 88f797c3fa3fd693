#include "server/command/hash/field_args.h"

#include <fmt/format.h>

#include <utility>

namespace raftkv::server::hash {
namespace {

using data::Hash;
using Ttl = TtlCall::Ttl;
using Condition = TtlCall::Condition;

constexpr char kInvalidFieldCount[] = "ERR invalid number of fields";
constexpr char kMissingFields[] = "ERR missing FIELDS argument";

void fail_unknown_argument(ArgReader& in) {
  in.fail(fmt::format("ERR unknown argument: {}", in.peek()));
}

void read_expire_time(ArgReader& in, const DataContext& context, const char* command, TimeForm form,
                      TtlCall& call) {
  if (!in.more()) in.fail("ERR missing expire time");
  const int64_t time = in.integer({.min = 0}, "ERR invalid expire time, must be >= 0");
  const int64_t from = form.absolute ? 0 : context.to_unix(context.clock.now);
  if (time > (Hash::kExpiryUnixMsMax - from) / form.unit_ms)
    return in.fail(invalid_expire_time(command));
  const int64_t ms = time * form.unit_ms;
  call.ttl = Ttl::kExpireAt;
  call.expire_at = form.absolute ? context.from_unix(ms) : context.clock.now + ms;
}

// Reads what follows FIELDS. With a `step` of 2, each field has a value.
void read_fields(ArgReader& in, size_t step, const char* invalid_count, TtlCall& call) {
  constexpr char kTooFew[] = "ERR wrong number of arguments";
  if (!call.fields.empty()) in.fail("ERR FIELDS keyword specified multiple times");
  if (!in.more()) in.fail(kTooFew);
  call.fields = in.words(step * in.number({1, INT32_MAX}, invalid_count), kTooFew);
}

// Takes EX, PX, EXAT or PXAT with its time, or the word `other` (PERSIST or KEEPTTL). False if the
// next word is none of these.
bool read_ttl_option(ArgReader& in, const DataContext& context, const char* command,
                     Keyword<Ttl> other, TtlCall& call) {
  constexpr Keyword<TimeForm> kForms[] = {{"EX", {.unit_ms = 1000}},
                                          {"PX", {.unit_ms = 1}},
                                          {"EXAT", {.unit_ms = 1000, .absolute = true}},
                                          {"PXAT", {.unit_ms = 1, .absolute = true}}};
  const std::optional<TimeForm> form = in.keyword(kForms);
  if (!form && !in.option(other.name)) return false;
  if (std::exchange(call.ttl, other.value) != Ttl::kUnnamed) {
    in.fail(fmt::format("ERR Only one of EX, PX, EXAT, PXAT or {} arguments can be specified",
                        other.name));
  }
  if (form) read_expire_time(in, context, command, *form, call);
  return true;
}

bool read_existence_condition(ArgReader& in, const char* absent, const char* present,
                              Condition& condition) {
  const auto given = in.keyword<Condition>({{absent, Condition::kNx}, {present, Condition::kXx}});
  if (given && std::exchange(condition, *given) != Condition::kNone) {
    in.fail(fmt::format("ERR Only one of {} or {} arguments can be specified", present, absent));
  }
  return given.has_value();
}

}  // namespace

std::optional<data::LiveHash> hash_or_reply(DataContext& context) {
  const auto hash = container_or_reply<Hash>(context, context.args[1]);
  if (!hash) return std::nullopt;
  return data::LiveHash(*hash, context.clock);
}

const data::Entry* delete_fields_if_expired(DataContext& context, const data::Entry* entry,
                                            Fields fields) {
  const data::TimeMs now = context.clock.due_until();
  if (!data::is_due(data::view_of<Hash>(entry).earliest_expiry(), now)) return entry;
  const std::string_view key = context.args[1];
  {
    auto hash = context.keyspace.edit<Hash>(key);
    const uint64_t before = hash->size();
    for (size_t i = 0; i < fields.words.size(); i += fields.step) {
      if (data::is_due(hash->expiry(fields.words[i]), now)) hash->erase(fields.words[i]);
    }
    if (hash->size() != before)
      notify_removal(context, EventClass::kHash, "hexpired", key, hash->size());
  }
  return context.keyspace.find(key, context.clock);
}

bool prepare_field_write_or_reply(DataContext& context, Fields fields) {
  const data::Entry* entry = lookup_write(context, context.args[1]);
  if (!type_or_reply(context, entry, Hash::kType)) return false;
  if (delete_fields_if_expired(context, entry, fields) == nullptr)
    context.notify(EventClass::kNew, "new", context.args[1]);
  return true;
}

Args read_field_list(ArgReader& in) {
  if (!in.option("FIELDS")) {
    in.fail("ERR Mandatory argument FIELDS is missing or not at the right position");
  }
  const int64_t count = in.number({.min = 1}, "ERR Number of fields must be a positive integer");
  if (count != std::ssize(in.rest())) {
    in.fail("ERR The `numfields` parameter must match the number of arguments");
  }
  return in.rest();
}

TtlCall read_hexpire(ArgReader& in, const DataContext& context, const char* command,
                     TimeForm form) {
  using enum TtlCall::Condition;
  constexpr Keyword<Condition> kConditions[] = {{"NX", kNx}, {"XX", kXx}, {"GT", kGt}, {"LT", kLt}};
  TtlCall call;
  read_expire_time(in, context, command, form, call);
  while (in.more()) {
    if (in.option("FIELDS")) {
      if (call.fields.empty() && in.left() < 2) {
        in.fail("ERR FIELDS requires at least numfields and one field argument");
      }
      read_fields(in, 1, "ERR Parameter `numFields` should be greater than 0", call);
    } else if (const auto condition = in.keyword(kConditions)) {
      const Condition before = std::exchange(call.condition, *condition);
      if (before != kNone && before != condition) in.fail("ERR Multiple condition flags specified");
    } else {
      fail_unknown_argument(in);
    }
  }
  if (call.fields.empty()) in.fail(kMissingFields);
  return call;
}

TtlCall read_hgetex(ArgReader& in, const DataContext& context) {
  TtlCall call;
  while (in.more()) {
    if (in.option("FIELDS")) {
      read_fields(in, 1, kInvalidFieldCount, call);
    } else if (!read_ttl_option(in, context, "hgetex", {"PERSIST", Ttl::kPersist}, call)) {
      fail_unknown_argument(in);
    }
  }
  if (call.fields.empty()) in.fail(kMissingFields);
  return call;
}

TtlCall read_hsetex(ArgReader& in, const DataContext& context) {
  TtlCall call;
  while (in.more()) {
    if (in.option("FIELDS")) {
      read_fields(in, 2, kInvalidFieldCount, call);
    } else if (!read_ttl_option(in, context, "hsetex", {"KEEPTTL", Ttl::kKeep}, call) &&
               !read_existence_condition(in, "FNX", "FXX", call.condition) &&
               !read_existence_condition(in, "NX", "XX", call.key_condition)) {
      fail_unknown_argument(in);
    }
  }
  if (call.fields.empty()) in.fail(kMissingFields);
  return call;
}

}  // namespace raftkv::server::hash
