// SET and other commands that replace whole values, and GETEX, which changes a TTL.

#include <limits>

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

// Reads a word that restricts when the key may be set. A call can have only one such condition.
bool parse_set_condition(std::string_view word, OptionSyntax family, Options& options) {
  if (family == OptionSyntax::kGet || options.match) return false;
  if (same_word(word, "NX") && !options.xx) return options.nx = true;
  if (same_word(word, "XX") && !options.nx) return options.xx = true;
  if (family == OptionSyntax::kSet && !options.nx && !options.xx) options.match = match_named(word);
  return options.match.has_value();
}

// Empty if the words are not options, or contradict each other.
std::optional<Options> parse_options(Args words, OptionSyntax family) {
  Options options;
  for (size_t i = 0; i < words.size(); ++i) {
    const std::string_view word = words[i];
    if (parse_set_condition(word, family, options)) {
      if (!options.match) continue;
      if (++i == words.size()) return std::nullopt;
      options.operand = words[i];
    } else if (family == OptionSyntax::kSet && same_word(word, "GET")) {
      options.get = true;
    } else {
      const TtlOption kind = ttl_option_named(word);
      const TtlOption foreign =
          family == OptionSyntax::kGet ? TtlOption::kKeep : TtlOption::kPersist;
      if (kind == TtlOption::kNone || kind == foreign) return std::nullopt;
      if (options.ttl_option != TtlOption::kNone && options.ttl_option != kind) return std::nullopt;
      options.ttl_option = kind;
      if (!takes_time(kind)) continue;
      if (++i == words.size()) return std::nullopt;
      options.time = words[i];
    }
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
void set_with(DataContext& context, std::string_view key, std::string_view value,
              const Options& options) {
  TimeMs expiry = kNoExpiry;
  if (takes_time(options.ttl_option)) {
    const auto time = expiry_or_reply(context, options.ttl_option, options.time, "set");
    if (!time) return;
    expiry = *time;
  }
  if (options.match) {
    const char* error = validate_operand(*options.match, options.operand);
    if (error != nullptr) return context.reply.error(error);
  }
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
  const auto expiry = expiry_or_reply(context, kind, context.args[2], command);
  if (!expiry) return;
  store_string(context, context.args[1], context.args[3], *expiry, true);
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
  const std::optional<Options> options = parse_options(args.subspan(3), OptionSyntax::kSet);
  if (!options) return context.reply.error(kSyntaxError);
  set_with(context, args[1], args[2], *options);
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
  const std::optional<Options> options = parse_options(context.args.subspan(2), OptionSyntax::kGet);
  if (!options) return context.reply.error(kSyntaxError);
  const data::Entry* entry = lookup_read(context, key);
  if (!entry) return context.reply.null();
  if (!string_or_reply(context, entry)) return;
  std::optional<TimeMs> expiry;
  if (takes_time(options->ttl_option)) {
    expiry = expiry_or_reply(context, options->ttl_option, options->time, "getex");
    if (!expiry) return;
  }
  reply_value(context, entry);
  if (options->ttl_option == TtlOption::kPersist) {
    if (data::expiry_of(*entry) == kNoExpiry) return;
    context.keyspace.set_expiry(key, kNoExpiry);
    context.notify(EventClass::kGeneric, "persist", key);
  } else if (expiry && *expiry <= context.clock.due_until()) {
    erase_live(context, key);
  } else if (expiry) {
    context.keyspace.set_expiry(key, *expiry);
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
  const Args args = context.args;
  constexpr int64_t kKeysMax = std::numeric_limits<int32_t>::max();
  const std::optional<int64_t> keys = parse_integer(args[1]);
  if (!keys || *keys < 1 || *keys > kKeysMax) {
    return context.reply.error("ERR invalid numkeys value");
  }
  const size_t words = 2 * static_cast<size_t>(*keys);
  if (words > args.size() - 2) return context.reply.error("ERR wrong number of key-value pairs");
  const Args pairs = args.subspan(2, words);
  const auto options = parse_options(args.subspan(2 + words), OptionSyntax::kSetMany);
  if (!options) return context.reply.error(kSyntaxError);
  TimeMs expiry = kNoExpiry;
  if (takes_time(options->ttl_option)) {
    const auto time = expiry_or_reply(context, options->ttl_option, options->time, "msetex");
    if (!time) return;
    expiry = *time;
  }
  for (size_t i = 0; i < words; i += 2) {
    if (!may_set(*options, context.keyspace.find(pairs[i], context.clock))) {
      return context.reply.integer(0);
    }
  }
  for (size_t i = 0; i < words; i += 2) {
    set_one_of_many(context, pairs[i], pairs[i + 1], options->ttl_option, expiry);
  }
  context.reply.integer(1);
}

}  // namespace raftkv::server::strings
