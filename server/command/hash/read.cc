// Commands that return fields and values, single ones or all.

#include "server/command/args/repeated_values.h"
#include "server/command/hash/field_args.h"
#include "server/command/hash/handlers.h"

namespace raftkv::server::hash {
namespace {

using data::Cursor;

void reply_value(resp::ReplyWriter& reply, const Cursor& at) {
  if (at) {
    reply.bulk(at.value());
  } else {
    reply.null();
  }
}

}  // namespace

void hget(DataContext& context) {
  const auto hash = hash_or_reply(context);
  if (hash) reply_value(context.reply, hash->find(context.args[2]));
}

void hmget(DataContext& context) {
  const auto hash = hash_or_reply(context);
  if (!hash) return;
  const Args fields = context.args.subspan(2);
  RepeatedValues values(context, fields);
  context.reply.array(fields.size());
  for (const std::string_view field : fields) {
    reply_value(context.reply, hash->find(field));
    if (!values.within_limit()) return;
  }
}

void hexists(DataContext& context) {
  const auto hash = hash_or_reply(context);
  if (hash) context.reply.integer(hash->find(context.args[2]) ? 1 : 0);
}

void hstrlen(DataContext& context) {
  const auto hash = hash_or_reply(context);
  if (!hash) return;
  const Cursor at = hash->find(context.args[2]);
  context.reply.integer(at ? static_cast<int64_t>(at.value().size()) : 0);
}

void hlen(DataContext& context) {
  const auto hash = hash_or_reply(context);
  if (hash) context.reply.integer(static_cast<int64_t>(hash->size()));
}

void hkeys(DataContext& context) {
  const auto hash = hash_or_reply(context);
  if (!hash) return;
  context.reply.array(hash->size());
  hash->for_each([&](const data::Record& field) { context.reply.bulk(field.key); });
}

void hvals(DataContext& context) {
  const auto hash = hash_or_reply(context);
  if (!hash) return;
  context.reply.array(hash->size());
  hash->for_each([&](const data::Record& field) { context.reply.bulk(field.value); });
}

void hgetall(DataContext& context) {
  const auto hash = hash_or_reply(context);
  if (!hash) return;
  context.reply.map(hash->size());
  hash->for_each([&](const data::Record& field) {
    context.reply.bulk(field.key);
    context.reply.bulk(field.value);
  });
}

}  // namespace raftkv::server::hash
