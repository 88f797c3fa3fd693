// DUMP and RESTORE: one value in the format that Redis servers use to exchange values.

#include <limits>
#include <memory>
#include <utility>

#include "server/command/args/args.h"
#include "server/command/generic/handlers.h"
#include "storage/data/access_meter.h"
#include "storage/snapshot/rdb/rdb_payload.h"

namespace raftkv::server::generic {
namespace {

using data::TimeMs;
using storage::PayloadError;

struct RestoreOptions {
  bool replace = false;
  bool absolute = false;  // ABSTTL: the TTL is a Unix time
  std::optional<int64_t> idle_seconds;
  std::optional<int64_t> frequency;
};

// The argument of IDLETIME or FREQ, within its bounds. Nothing after an error reply.
std::optional<int64_t> idletime_or_freq_or_reply(DataContext& context, std::string_view text,
                                                 int64_t max, const char* error) {
  const std::optional<int64_t> value = integer_or_reply(context, text);
  if (!value || (*value >= 0 && *value <= max)) return value;
  context.reply.error(error);
  return std::nullopt;
}

// Empty after an error reply. Of IDLETIME and FREQ only one may be given.
std::optional<RestoreOptions> options_or_reply(DataContext& context) {
  const Args words = context.args;
  RestoreOptions options;
  for (size_t i = 4; i < words.size(); ++i) {
    const bool more = i + 1 < words.size();
    if (same_word(words[i], "REPLACE")) {
      options.replace = true;
    } else if (same_word(words[i], "ABSTTL")) {
      options.absolute = true;
    } else if (same_word(words[i], "IDLETIME") && more && !options.frequency) {
      options.idle_seconds =
          idletime_or_freq_or_reply(context, words[++i], std::numeric_limits<int64_t>::max(),
                                    "ERR Invalid IDLETIME value, must be >= 0");
      if (!options.idle_seconds) return std::nullopt;
    } else if (same_word(words[i], "FREQ") && more && !options.idle_seconds) {
      options.frequency = idletime_or_freq_or_reply(
          context, words[++i], 255, "ERR Invalid FREQ value, must be >= 0 and <= 255");
      if (!options.frequency) return std::nullopt;
    } else {
      context.reply.error(kSyntaxError);
      return std::nullopt;
    }
  }
  return options;
}

// Applies IDLETIME or FREQ, whichever the current eviction policy uses.
void apply_idletime_or_freq(DataContext& context, std::string_view key,
                            const RestoreOptions& options) {
  const data::AccessMeter* meter = data::AccessScope::current().meter;
  if (meter == nullptr) return;
  const bool counts = meter->rules().frequency;
  const std::optional<int64_t>& given = counts ? options.frequency : options.idle_seconds;
  const data::TimeMs now = context.clock.now;
  const data::Entry* entry = given ? context.keyspace.find(key, context.clock) : nullptr;
  if (entry == nullptr) return;
  data::set_access(*entry, counts ? meter->bits_for_frequency(static_cast<uint32_t>(*given), now)
                                  : meter->bits_for_idle_time(*given, now));
}

std::string payload_error_text(const PayloadError& error) {
  if (error.kind == PayloadError::Kind::kFooter)
    return "ERR DUMP payload version or checksum are wrong";
  if (error.kind == PayloadError::Kind::kFormat) return "ERR Bad data format";
  return "ERR RaftKV can't hold keys " + error.text;
}

constexpr char kInvalidTtl[] = "ERR Invalid TTL value, must be >= 0";

}  // namespace

void dump(DataContext& context) {
  const data::Entry* entry = lookup_read(context, context.args[1]);
  if (!entry) return context.reply.null();
  storage::ValueDump dump =
      storage::dump_value(data::share(*entry), context.databases.unix_epoch());
  if (!dump.shared) return context.reply.bulk(dump.head + dump.tail);
  const auto value = std::make_shared<const data::ValueRef>(std::move(dump.shared));
  context.reply.bulk(dump.head, value, value->string(), dump.tail);
}

// Validates the arguments in the same order as Redis, so that a bad call gets the same error.
void restore(DataContext& context) {
  const std::string_view key = context.args[1];
  const std::optional<RestoreOptions> options = options_or_reply(context);
  if (!options) return;
  if (!options->replace && lookup_write(context, key)) {
    return context.reply.error("BUSYKEY Target key name already exists.");
  }
  const std::optional<int64_t> ttl = integer_or_reply(context, context.args[2]);
  if (!ttl) return;
  if (*ttl < 0) return context.reply.error(kInvalidTtl);
  auto value = storage::restore_value(context.args[3], context.databases.unix_epoch());
  if (!value) return context.reply.error(payload_error_text(value.error()));
  const TimeMs from = options->absolute ? 0 : context.clock.now;
  if (*ttl > std::numeric_limits<TimeMs>::max() - from) return context.reply.error(kInvalidTtl);
  // If the expire time has passed already, the old value is removed, and the new one is not stored.
  const TimeMs expiry = *ttl == 0           ? data::kNoExpiry
                        : options->absolute ? context.from_unix(*ttl)
                                            : from + *ttl;
  if (data::is_due(expiry, context.clock.due_until())) {
    erase_live(context, key);
  } else {
    context.keyspace.set_value(key, std::move(*value), expiry);
    apply_idletime_or_freq(context, key, *options);
    // Also with REPLACE, Redis sends "new", as if the key had been absent.
    context.notify(EventClass::kNew, "new", key);
    context.notify(EventClass::kGeneric, "restore", key);
  }
  context.reply.ok();
}

}  // namespace raftkv::server::generic
