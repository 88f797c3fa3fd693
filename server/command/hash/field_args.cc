#include "server/command/hash/field_args.h"

#include <fmt/format.h>

#include <limits>
#include <string>
#include <utility>

namespace raftkv::server::hash {
namespace {

using data::Hash;

// Parses the options and the FIELDS list of HEXPIRE and its relatives, HGETEX and HSETEX, in any
// order. Stops at the first error. The error messages are those of Redis 8.
class TtlCallReader {
 public:
  using Ttl = TtlCall::Ttl;
  using Condition = TtlCall::Condition;

  TtlCallReader(DataContext& context, const char* command) : context_(context), command_(command) {}

  std::optional<TtlCall> read_hexpire(TimeForm form) {
    read_expire_time(form);
    while (has_more_args()) {
      if (consume_keyword("FIELDS")) {
        if (call_.fields.empty() && args_left() < 2) {
          fail("ERR FIELDS requires at least numfields and one field argument");
        }
        read_fields(1, "ERR Parameter `numFields` should be greater than 0");
      } else if (const Condition condition = consume_ttl_condition();
                 condition == Condition::kNone) {
        fail_unknown();
      } else if (const Condition before = std::exchange(call_.condition, condition);
                 before != Condition::kNone && before != condition) {
        fail("ERR Multiple condition flags specified");
      }
    }
    return finish();
  }

  std::optional<TtlCall> read_hgetex() {
    while (has_more_args()) {
      if (consume_keyword("FIELDS")) {
        read_fields(1, kInvalidCount);
      } else if (!consume_ttl_option("PERSIST", Ttl::kPersist)) {
        fail_unknown();
      }
    }
    return finish();
  }

  std::optional<TtlCall> read_hsetex() {
    while (has_more_args()) {
      if (consume_keyword("FIELDS")) {
        read_fields(2, kInvalidCount);
      } else if (!consume_ttl_option("KEEPTTL", Ttl::kKeep) &&
                 !consume_existence_condition("FNX", "FXX", call_.condition) &&
                 !consume_existence_condition("NX", "XX", call_.key_condition)) {
        fail_unknown();
      }
    }
    return finish();
  }

 private:
  static constexpr char kInvalidCount[] = "ERR invalid number of fields";

  size_t args_left() const { return context_.args.size() - next_; }
  bool has_more_args() const { return error_.empty() && args_left() != 0; }
  bool consume_keyword(std::string_view word) {
    const bool found = same_word(context_.args[next_], word);
    next_ += found ? 1 : 0;
    return found;
  }
  void fail(std::string error) {
    if (error_.empty()) error_ = std::move(error);
  }
  void fail_unknown() { fail(fmt::format("ERR unknown argument: {}", context_.args[next_])); }

  Condition consume_ttl_condition() {
    if (consume_keyword("NX")) return Condition::kNx;
    if (consume_keyword("XX")) return Condition::kXx;
    if (consume_keyword("GT")) return Condition::kGt;
    return consume_keyword("LT") ? Condition::kLt : Condition::kNone;
  }

  bool consume_existence_condition(const char* absent, const char* present, Condition& condition) {
    const bool wants_absent = consume_keyword(absent);
    if (!wants_absent && !consume_keyword(present)) return false;
    if (condition != Condition::kNone) {
      fail(fmt::format("ERR Only one of {} or {} arguments can be specified", present, absent));
    }
    condition = wants_absent ? Condition::kNx : Condition::kXx;
    return true;
  }

  // Consumes EX, PX, EXAT or PXAT with its time, or the word `other` (PERSIST or KEEPTTL), which
  // sets the call's TTL to `meaning`. False if the next word is none of these.
  bool consume_ttl_option(const char* other, Ttl meaning) {
    std::optional<TimeForm> form;
    if (consume_keyword("EX")) {
      form = {.unit_ms = 1000};
    } else if (consume_keyword("PX")) {
      form = {.unit_ms = 1};
    } else if (consume_keyword("EXAT")) {
      form = {.unit_ms = 1000, .absolute = true};
    } else if (consume_keyword("PXAT")) {
      form = {.unit_ms = 1, .absolute = true};
    } else if (!consume_keyword(other)) {
      return false;
    }
    if (std::exchange(call_.ttl, meaning) != Ttl::kUnnamed) {
      fail(fmt::format("ERR Only one of EX, PX, EXAT, PXAT or {} arguments can be specified",
                       other));
    }
    if (form) read_expire_time(*form);
    return true;
  }

  void read_expire_time(TimeForm form) {
    if (args_left() == 0) return fail("ERR missing expire time");
    const std::optional<int64_t> time = parse_integer(context_.args[next_++]);
    if (!time) return fail(kNotAnInteger);
    if (*time < 0) return fail("ERR invalid expire time, must be >= 0");
    const int64_t from = form.absolute ? 0 : context_.to_unix(context_.clock.now);
    if (*time > (Hash::kExpiryUnixMsMax - from) / form.unit_ms)
      return fail(invalid_expire_time(command_));
    const int64_t ms = *time * form.unit_ms;
    call_.ttl = Ttl::kExpireAt;
    call_.expire_at = form.absolute ? context_.from_unix(ms) : context_.clock.now + ms;
  }

  void read_fields(size_t step, const char* invalid_count) {
    constexpr char kTooFew[] = "ERR wrong number of arguments";
    if (!call_.fields.empty()) return fail("ERR FIELDS keyword specified multiple times");
    if (args_left() == 0) return fail(kTooFew);
    const std::optional<int64_t> count = parse_integer(context_.args[next_++]);
    if (!count || *count < 1 || *count > std::numeric_limits<int32_t>::max())
      return fail(invalid_count);
    const size_t words = static_cast<size_t>(*count) * step;
    if (words > args_left()) return fail(kTooFew);
    call_.fields = context_.args.subspan(next_, words);
    next_ += words;
  }

  std::optional<TtlCall> finish() {
    if (call_.fields.empty()) fail("ERR missing FIELDS argument");
    if (error_.empty()) return call_;
    context_.reply.error(error_);
    return std::nullopt;
  }

  DataContext& context_;
  const char* command_;
  size_t next_ = 2;
  TtlCall call_;
  std::string error_;
};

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

std::optional<Args> field_list_or_reply(DataContext& context) {
  const Args fields = context.args.subspan(4);
  const std::optional<int64_t> count = parse_integer(context.args[3]);
  if (!same_word(context.args[2], "FIELDS")) {
    context.reply.error("ERR Mandatory argument FIELDS is missing or not at the right position");
  } else if (!count || *count < 1) {
    context.reply.error("ERR Number of fields must be a positive integer");
  } else if (static_cast<size_t>(*count) != fields.size()) {
    context.reply.error("ERR The `numfields` parameter must match the number of arguments");
  } else {
    return fields;
  }
  return std::nullopt;
}

std::optional<TtlCall> hexpire_call_or_reply(DataContext& context, const char* command,
                                             TimeForm form) {
  return TtlCallReader(context, command).read_hexpire(form);
}

std::optional<TtlCall> hgetex_call_or_reply(DataContext& context) {
  return TtlCallReader(context, "hgetex").read_hgetex();
}

std::optional<TtlCall> hsetex_call_or_reply(DataContext& context) {
  return TtlCallReader(context, "hsetex").read_hsetex();
}

}  // namespace raftkv::server::hash
