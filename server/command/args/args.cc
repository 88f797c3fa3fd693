#include "server/command/args/args.h"

#include <fmt/format.h>

#include <clocale>
#include <cstdio>

#include "base/math/portable_float.h"
#include "base/split_mix.h"

namespace raftkv::server {
namespace {

constexpr size_t kFloatBytesMax = 5 * 1024;  // Redis's bound; the largest number has 4933 digits

locale_t c_locale() {
  static const locale_t locale = newlocale(LC_ALL_MASK, "C", nullptr);
  return locale;
}

bool is_space(char c) {
  return c == ' ' || (c >= '\t' && c <= '\r');
}

// True if there may be an expired entry. O(1), and nearly always false: the
// leader deletes such entries soon.
bool has_expired_entries(const data::Keyspace& keyspace, const data::Clock& clock) {
  return data::is_due(keyspace.earliest_expiry(), clock.due_until());
}

// Deletes the key if it has expired. The event comes first, so that listeners can read the value.
bool expire(DataContext& context, uint32_t database, std::string_view key) {
  const auto notify = [&] { context.notify_in(database, EventClass::kExpired, "expired", key); };
  return context.databases.at(database).erase_if_due(key, context.clock.due_until(),
                                                     std::cref(notify));
}

}  // namespace

uint64_t DataContext::random() {
  return next_random(random_state);
}

uint64_t DataContext::random_state_at(uint64_t seed, uint64_t index) {
  return mix_bits(mix_bits(seed) + index);
}

std::optional<int64_t> integer_or_reply(DataContext& context, std::string_view text) {
  const std::optional<int64_t> value = parse_integer(text);
  if (!value) context.reply.error(kNotAnInteger);
  return value;
}

std::string wrong_number_of_arguments(std::string_view command) {
  return std::string("ERR wrong number of arguments for '").append(command).append("' command");
}

std::string out_of_range(int64_t min, int64_t max) {
  return fmt::format("{}, value must between {} and {}", kOutOfRange, min, max);
}

std::string invalid_expire_time(std::string_view command) {
  return std::string("ERR invalid expire time in '").append(command).append("' command");
}

std::optional<long double> parse_long_double(std::string_view text) {
  if (text.empty() || text.size() >= kFloatBytesMax || is_space(text.front())) return std::nullopt;
  const auto parsed = parse_extended(text);
  return parsed && !parsed->out_of_range ? std::optional(parsed->value) : std::nullopt;
}

std::string format_long_double(long double value) {
  // The integer part has up to 4933 digits.
  char digits[kFloatBytesMax];
  const locale_t before = uselocale(c_locale());
  const int length = std::snprintf(digits, sizeof digits, "%.17Lf", value);
  uselocale(before);
  std::string_view text(digits, static_cast<size_t>(length));
  text = text.substr(0, text.find_last_not_of('0') + 1);
  if (text.ends_with('.')) text.remove_suffix(1);
  return std::string(text == "-0" ? "0" : text);
}

bool is_live(const data::Entry& entry, data::Clock& clock) {
  const data::TimeMs expiry = data::expiry_of(entry);
  if (!data::is_due(expiry, clock.due_until())) return true;
  if (!data::is_due(expiry, clock.settled)) clock.unsettled = true;
  return false;
}

const data::Entry* lookup_quietly(DataContext& context, std::string_view key) {
  const data::Entry* entry = context.keyspace.find(key, context.clock);
  ++(entry ? context.keyspace_hits : context.keyspace_misses);
  return entry;
}

const data::Entry* lookup_read(DataContext& context, std::string_view key) {
  const data::Entry* entry = lookup_quietly(context, key);
  // No event if it is undecided whether the key has expired: the read is retried then.
  if (!entry && !context.clock.unsettled) context.notify(EventClass::kMiss, "keymiss", key);
  return entry;
}

const data::Entry* lookup_write(DataContext& context, std::string_view key) {
  const data::Entry* entry = context.keyspace.find(key, context.clock);
  if (!entry && has_expired_entries(context.keyspace, context.clock)) {
    expire(context, context.database, key);
  }
  return entry;
}

const data::Entry* lookup_write_in(DataContext& context, uint32_t database, std::string_view key) {
  const data::Keyspace& keyspace = context.databases.at(database);
  const data::Entry* entry = keyspace.find(key, context.clock);
  if (!entry && has_expired_entries(keyspace, context.clock)) expire(context, database, key);
  return entry;
}

bool erase_live(DataContext& context, std::string_view key) {
  if (has_expired_entries(context.keyspace, context.clock) &&
      expire(context, context.database, key)) {
    return false;
  }
  if (!context.keyspace.erase(key)) return false;
  context.notify(EventClass::kGeneric, "del", key);
  return true;
}

bool type_or_reply(DataContext& context, const data::Entry* entry, data::Type type) {
  if (!entry || data::type_of(*entry) == type) return true;
  context.reply.error(kWrongType);
  return false;
}

void store_string(DataContext& context, std::string_view key, std::string_view value,
                  data::TimeMs expiry, bool given) {
  if (data::is_due(expiry, context.clock.due_until())) {
    erase_live(context, key);
    return;
  }
  notify_value_set(context, EventClass::kString, "set", key);
  if (given) context.notify(EventClass::kGeneric, "expire", key);
  context.keyspace.set_string(key, value, expiry);
}

}  // namespace raftkv::server
