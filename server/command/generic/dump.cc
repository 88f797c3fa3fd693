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
  bool staged = false;    // the payload is the key's present value, and its TTL stays
  std::optional<int64_t> idle_seconds;
  std::optional<int64_t> frequency;
};

// Of IDLETIME and FREQ only one may be given.
RestoreOptions read_restore_options(ArgReader& in) {
  RestoreOptions options;
  while (in.more()) {
    if (!options.frequency && in.option("IDLETIME", 1)) {
      options.idle_seconds = in.integer({.min = 0}, "ERR Invalid IDLETIME value, must be >= 0");
    } else if (!options.idle_seconds && in.option("FREQ", 1)) {
      options.frequency = in.integer({0, 255}, "ERR Invalid FREQ value, must be >= 0 and <= 255");
    } else if (!in.flag("REPLACE", options.replace) && !in.flag("ABSTTL", options.absolute) &&
               !in.flag("STAGED", options.staged)) {
      in.fail(kSyntaxError);
    }
  }
  return options;
}

// Applies IDLETIME or FREQ, whichever the current eviction policy uses. Without it, the key starts
// like a new one, even if it has replaced another.
void apply_idletime_or_freq(DataContext& context, std::string_view key,
                            const RestoreOptions& options) {
  const data::AccessMeter* meter = data::AccessScope::current().meter;
  if (meter == nullptr) return;
  const data::TimeMs now = context.clock.now;
  const auto frequency =
      static_cast<uint32_t>(options.frequency.value_or(data::AccessMeter::kInitialFrequency));
  data::set_access(*context.keyspace.find_stored(key),
                   meter->rules().frequency
                       ? meter->bits_for_frequency(frequency, now)
                       : meter->bits_for_idle_time(options.idle_seconds.value_or(0), now));
}

std::string payload_error_text(const DataContext& context, const PayloadError& error) {
  if (error.kind == PayloadError::Kind::kFooter)
    return "ERR DUMP payload version or checksum are wrong";
  if (error.kind == PayloadError::Kind::kFormat ||
      error.cluster_version > context.databases.cluster_version())
    return "ERR Bad data format";
  return "ERR RaftKV cannot store keys " + error.text;
}

constexpr char kInvalidTtl[] = "ERR Invalid TTL value, must be >= 0";

// raftkv-cli builds a payload that may not fit into a log entry with APPEND, and then restores it.
void restore_staged(DataContext& context) {
  const Args args = context.args;
  if (args.size() != 5 || args[2] != "0" || !args[3].empty())
    return context.reply.error(kSyntaxError);
  const data::Entry* entry = lookup_write(context, args[1]);
  if (entry == nullptr) return context.reply.error("ERR no such key");
  if (!type_or_reply(context, entry, data::Type::kString)) return;
  data::IntBuffer buffer;
  auto value =
      storage::restore_value(data::string_of(*entry, buffer), context.databases.unix_epoch());
  if (!value) return context.reply.error(payload_error_text(context, value.error()));
  context.keyspace.set_value(args[1], std::move(*value), data::expiry_of(*entry));
  context.notify(EventClass::kGeneric, "restore", args[1]);
  context.reply.ok();
}

}  // namespace

// Whether the key holds a valid payload tells something about its content.
const char* restore_option_that_reads(Args args) {
  return args.size() == 5 && same_word(args[4], "STAGED") ? "STAGED" : nullptr;
}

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
  ArgReader in(context.args, 4);
  const RestoreOptions options = read_restore_options(in);
  if (in.failed()) return context.reply.error(in.error());
  if (options.staged) return restore_staged(context);
  if (lookup_write(context, key) && !options.replace) {
    return context.reply.error("BUSYKEY Target key name already exists.");
  }
  const int64_t ttl = in.integer_of(context.args[2]);
  if (ttl < 0) in.fail(kInvalidTtl);
  if (in.failed()) return context.reply.error(in.error());
  auto value = storage::restore_value(context.args[3], context.databases.unix_epoch());
  if (!value) return context.reply.error(payload_error_text(context, value.error()));
  const TimeMs from = options.absolute ? 0 : context.clock.now;
  if (ttl > std::numeric_limits<TimeMs>::max() - from) return context.reply.error(kInvalidTtl);
  // If the expire time has passed already, the old value is removed, and the new one is not stored.
  const TimeMs expiry = ttl == 0           ? data::kNoExpiry
                        : options.absolute ? context.from_unix(ttl)
                                           : from + ttl;
  if (data::is_due(expiry, context.clock.due_until())) {
    erase_live(context, key);
  } else {
    context.keyspace.set_value(key, std::move(*value), expiry);
    apply_idletime_or_freq(context, key, options);
    // Also with REPLACE, Redis sends "new", as if the key had been absent.
    context.notify(EventClass::kNew, "new", key);
    context.notify(EventClass::kGeneric, "restore", key);
  }
  context.reply.ok();
}

}  // namespace raftkv::server::generic
