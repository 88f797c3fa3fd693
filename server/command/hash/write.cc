// Commands that set, increment and delete fields.

#include <charconv>
#include <cmath>

#include "base/math/portable_float.h"
#include "server/command/hash/field_args.h"
#include "server/command/hash/handlers.h"

namespace raftkv::server::hash {
namespace {

using data::Cursor;
using data::Hash;

// Sets the fields that the arguments name, and returns how many are new. Empty after an error
// reply.
std::optional<int64_t> set_fields_or_reply(DataContext& context, const char* command) {
  const Args args = context.args;
  if (args.size() % 2 != 0) {
    context.reply.error(wrong_number_of_arguments(command));
    return std::nullopt;
  }
  if (!prepare_field_write_or_reply(context, {args.subspan(2), 2})) return std::nullopt;
  auto hash = context.keyspace.edit<Hash>(args[1]);
  int64_t added = 0;
  for (size_t i = 2; i < args.size(); i += 2) {
    if (hash->set(args[i], args[i + 1])) {
      ++added;
    } else {
      hash->persist(args[i]);
    }
  }
  context.notify(EventClass::kHash, "hset", args[1]);
  return added;
}

}  // namespace

void hset(DataContext& context) {
  const std::optional<int64_t> added = set_fields_or_reply(context, "hset");
  if (added) context.reply.integer(*added);
}

void hmset(DataContext& context) {
  if (set_fields_or_reply(context, "hmset")) context.reply.ok();
}

void hsetnx(DataContext& context) {
  const Args args = context.args;
  if (!prepare_field_write_or_reply(context, {args.subspan(2, 1)})) return;
  auto hash = context.keyspace.edit<Hash>(args[1]);
  const bool absent = !hash->find(args[2]);
  if (absent) {
    hash->set(args[2], args[3]);
    context.notify(EventClass::kHash, "hset", args[1]);
  }
  context.reply.integer(absent ? 1 : 0);
}

void hdel(DataContext& context) {
  const std::string_view key = context.args[1];
  const data::Entry* entry = lookup_write(context, key);
  if (!type_or_reply(context, entry, Hash::kType)) return;
  if (!delete_fields_if_expired(context, entry, {context.args.subspan(2)}))
    return context.reply.integer(0);
  auto hash = context.keyspace.edit<Hash>(key);
  int64_t deleted = 0;
  for (const std::string_view field : context.args.subspan(2))
    deleted += hash->erase(field) ? 1 : 0;
  if (deleted != 0) notify_removal(context, EventClass::kHash, "hdel", key, hash->size());
  context.reply.integer(deleted);
}

void hgetdel(DataContext& context) {
  const Args args = context.args;
  const data::Entry* entry = lookup_write(context, args[1]);
  if (!type_or_reply(context, entry, Hash::kType)) return;
  ArgReader in(args, 2);
  const Args fields = read_field_list(in);
  if (in.failed()) return context.reply.error(in.error());
  delete_fields_if_expired(context, entry, {fields});
  context.reply.array(fields.size());
  auto hash = context.keyspace.edit<Hash>(args[1]);
  const uint64_t before = hash->size();
  for (const std::string_view field : fields) {
    const Cursor at = hash->find(field);
    at ? context.reply.bulk(at.value()) : context.reply.null();
    hash->erase(field);
  }
  if (hash->size() != before) {
    notify_removal(context, EventClass::kHash, "hdel", args[1], hash->size());
  }
}

void hincrby(DataContext& context) {
  const Args args = context.args;
  const std::optional<int64_t> amount = integer_or_reply(context, args[3]);
  if (!amount || !prepare_field_write_or_reply(context, {args.subspan(2, 1)})) return;
  auto hash = context.keyspace.edit<Hash>(args[1]);
  const Cursor at = hash->find(args[2]);
  const std::optional<int64_t> value = at ? parse_integer(at.value()) : 0;
  if (!value) return context.reply.error("ERR hash value is not an integer");
  int64_t sum = 0;
  if (__builtin_add_overflow(*value, *amount, &sum)) {
    return context.reply.error("ERR increment or decrement would overflow");
  }
  data::IntBuffer digits;
  const char* end = std::to_chars(digits, std::end(digits), sum).ptr;
  hash->set(args[2], {digits, static_cast<size_t>(end - digits)});
  context.notify(EventClass::kHash, "hincrby", args[1]);
  context.reply.integer(sum);
}

void hincrbyfloat(DataContext& context) {
  const Args args = context.args;
  const std::optional<long double> amount = parse_long_double(args[3]);
  if (!amount) return context.reply.error(kNotAFloat);
  if (!std::isfinite(*amount)) return context.reply.error("ERR value is NaN or Infinity");
  if (!prepare_field_write_or_reply(context, {args.subspan(2, 1)})) return;
  auto hash = context.keyspace.edit<Hash>(args[1]);
  const Cursor at = hash->find(args[2]);
  const std::optional<long double> value = at ? parse_long_double(at.value()) : 0.0L;
  if (!value) return context.reply.error("ERR hash value is not a float");
  const long double sum = add_extended(*value, *amount);
  if (!std::isfinite(sum)) {
    return context.reply.error("ERR increment would produce NaN or Infinity");
  }
  const std::string text = format_long_double(sum);
  hash->set(args[2], text);
  context.notify(EventClass::kHash, "hincrbyfloat", args[1]);
  context.reply.bulk(text);
}

}  // namespace raftkv::server::hash
