// SET and other commands that replace whole values, and GETEX, which changes a TTL.

#include <utility>

#include "server/command/args/args.h"
#include "server/command/strings/handlers.h"
#include "server/command/strings/match.h"
#include "server/command/strings/ttl_option.h"

namespace raftkv::server::strings {
namespace {

using data::kNoExpiry;
using data::TimeMs;

enum class OptionSyntax : uint8_t { kSet, kGet, kSetMany };

struct Options {
  bool nx = false;
  bool xx = false;
  bool get = false;
  std::optional<Match> match;  // IFEQ and its relatives
  std::string_view operand;
  TtlOption ttl_option = TtlOption::kNone;
  std::string_view time;
};

// Takes an option that restricts when the key may be set. A call can have only one such condition.
bool read_set_condition(ArgReader& in, OptionSyntax family, Options& options) {
  if (family == OptionSyntax::kGet || options.match) return false;
  if (!options.xx && in.flag("NX", options.nx)) return true;
  if (!options.nx && in.flag("XX", options.xx)) return true;
  if (family == OptionSyntax::kSet && !options.nx && !options.xx)
    options.match = in.keyword(kMatches);
  if (options.match) options.operand = in.word();
  return options.match.has_value();
}

Options read_options(ArgReader& in, OptionSyntax family) {
  const TtlOption foreign = family == OptionSyntax::kGet ? TtlOption::kKeep : TtlOption::kPersist;
  Options options;
  while (in.more()) {
    if (read_set_condition(in, family, options)) continue;
    if (family == OptionSyntax::kSet && in.flag("GET", options.get)) continue;
    const TtlOption kind = in.choice(kTtlOptions);
    const TtlOption before = std::exchange(options.ttl_option, kind);
    if (kind == foreign || (before != TtlOption::kNone && before != kind)) in.fail(kSyntaxError);
    if (takes_time(kind)) options.time = in.word();
  }
  return options;
}

bool may_set(const Options& options, const data::Entry* old) {
  if (options.match && old) return matches(*old, *options.match, options.operand);
  const bool must_exist =
      options.xx || options.match == Match::kEqual || options.match == Match::kDigestEqual;
  return old ? !options.nx : !must_exist;
}

// SET key value with options. The order of the checks is Redis's: a wrong time is reported before a
// wrong type.
void set_with_options(DataContext& context, std::string_view key, std::string_view value) {
  ArgReader in(context.args, 3);
  const Options options = read_options(in, OptionSyntax::kSet);
  TimeMs expiry = expiry_from_option(in, context, options.ttl_option, options.time, "set");
  if (options.match) check_operand(in, *options.match, options.operand);
  if (in.failed()) return context.reply.error(in.error());
  const data::Entry* old =
      options.get ? lookup_read(context, key) : context.keyspace.find(key, context.clock);
  if ((options.get || options.match) && !string_or_reply(context, old)) return;
  if (options.get) reply_value(context, old);
  if (!may_set(options, old)) {
    if (!options.get) context.reply.null();
    return;
  }
  if (options.ttl_option == TtlOption::kKeep && old) expiry = data::expiry_of(*old);
  store_string(context, key, value, expiry, takes_time(options.ttl_option));
  if (!options.get) context.reply.ok();
}

void set_with_ttl_argument(DataContext& context, TtlOption kind, std::string_view command) {
  ArgReader in(context.args, 2);
  const TimeMs expiry = expiry_from_option(in, context, kind, in.word(), command);
  if (in.failed()) return context.reply.error(in.error());
  store_string(context, context.args[1], in.word(), expiry, true);
  context.reply.ok();
}

// True if the arguments of MSET or MSETNX are key-value pairs, which the command's arity can't
// express. Else replies with an error.
bool pairs_or_reply(DataContext& context, const char* command) {
  if (context.args.size() % 2 == 1) return true;
  context.reply.error(wrong_number_of_arguments(command));
  return false;
}

void set_pairs(DataContext& context) {
  for (size_t i = 1; i < context.args.size(); i += 2) {
    notify_value_set(context, EventClass::kString, "set", context.args[i]);
    context.keyspace.set_string(context.args[i], context.args[i + 1]);
  }
}

// Sets a key of MSETEX. Redis sends other events for it than for SET, and in another order.
void set_one_of_many(DataContext& context, std::string_view key, std::string_view value,
                     TtlOption ttl_option, TimeMs expiry) {
  const data::Entry* old = context.keyspace.find(key, context.clock);
  if (ttl_option == TtlOption::kKeep && old) expiry = data::expiry_of(*old);
  if (old == nullptr) context.notify(EventClass::kNew, "new", key);
  if (takes_time(ttl_option)) context.notify(EventClass::kGeneric, "expire", key);
  context.notify(EventClass::kString, "set", key);
  if (data::is_due(expiry, context.clock.due_until())) {
    context.keyspace.erase(key);
    context.notify(EventClass::kExpired, "expired", key);
  } else {
    context.keyspace.set_string(key, value, expiry);
  }
}

}  // namespace

void set(DataContext& context) {
  const Args args = context.args;
  if (args.size() == 3) [[likely]] {
    notify_value_set(context, EventClass::kString, "set", args[1]);
    context.keyspace.set_string(args[1], args[2]);
    return context.reply.ok();
  }
  set_with_options(context, args[1], args[2]);
}

void setnx(DataContext& context) {
  if (lookup_write(context, context.args[1])) return context.reply.integer(0);
  notify_value_set(context, EventClass::kString, "set", context.args[1], nullptr);
  context.keyspace.set_string(context.args[1], context.args[2]);
  context.reply.integer(1);
}

void setex(DataContext& context) {
  set_with_ttl_argument(context, TtlOption::kSeconds, "setex");
}
void psetex(DataContext& context) {
  set_with_ttl_argument(context, TtlOption::kMilliseconds, "psetex");
}

void getex(DataContext& context) {
  const std::string_view key = context.args[1];
  ArgReader in(context.args, 2);
  const Options options = read_options(in, OptionSyntax::kGet);
  if (in.failed()) return context.reply.error(in.error());
  const data::Entry* entry = lookup_read(context, key);
  if (!entry) return context.reply.null();
  if (!string_or_reply(context, entry)) return;
  const TimeMs expiry = expiry_from_option(in, context, options.ttl_option, options.time, "getex");
  if (in.failed()) return context.reply.error(in.error());
  reply_value(context, entry);
  if (options.ttl_option == TtlOption::kPersist) {
    if (data::expiry_of(*entry) == kNoExpiry) return;
    context.keyspace.set_expiry(key, kNoExpiry);
    context.notify(EventClass::kGeneric, "persist", key);
  } else if (takes_time(options.ttl_option) && expiry <= context.clock.due_until()) {
    erase_live(context, key);
  } else if (takes_time(options.ttl_option)) {
    context.keyspace.set_expiry(key, expiry);
    context.notify(EventClass::kGeneric, "expire", key);
  }
}

void getset(DataContext& context) {
  const data::Entry* old = lookup_read(context, context.args[1]);
  if (!string_or_reply(context, old)) return;
  reply_value(context, old);
  notify_value_set(context, EventClass::kString, "set", context.args[1]);
  context.keyspace.set_string(context.args[1], context.args[2]);
}

void mset(DataContext& context) {
  if (!pairs_or_reply(context, "mset")) return;
  set_pairs(context);
  context.reply.ok();
}

void msetnx(DataContext& context) {
  if (!pairs_or_reply(context, "msetnx")) return;
  for (size_t i = 1; i < context.args.size(); i += 2) {
    if (context.keyspace.find(context.args[i], context.clock)) return context.reply.integer(0);
  }
  set_pairs(context);
  context.reply.integer(1);
}

// MSETEX numkeys key value [key value ...] [options]
void msetex(DataContext& context) {
  ArgReader in(context.args, 1);
  const size_t words = 2 * in.number({1, INT32_MAX}, "ERR invalid numkeys value");
  const Args pairs = in.words(words, "ERR wrong number of key-value pairs");
  const Options options = read_options(in, OptionSyntax::kSetMany);
  const TimeMs expiry = expiry_from_option(in, context, options.ttl_option, options.time, "msetex");
  if (in.failed()) return context.reply.error(in.error());
  for (size_t i = 0; i < words; i += 2) {
    if (!may_set(options, lookup_write(context, pairs[i]))) {
      return context.reply.integer(0);
    }
  }
  for (size_t i = 0; i < words; i += 2) {
    set_one_of_many(context, pairs[i], pairs[i + 1], options.ttl_option, expiry);
  }
  context.reply.integer(1);
}

}  // namespace raftkv::server::strings
